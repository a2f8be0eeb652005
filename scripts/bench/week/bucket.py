"""An S3 server over a folder, which counts requests, bytes and round trips. It keeps all writes in memory, so the folder never changes."""
import contextlib
import dataclasses
import email.utils
import pathlib
import re
import selectors
import socket
import threading
import time
import urllib.parse
from collections.abc import Iterator, Sequence
from typing import NamedTuple

NAME = "week"
# A round is answered after the server has been found idle this many times in a row, a millisecond apart.
IDLE_POLLS = 3


class Request(NamedTuple):
    connection: socket.socket
    method: str
    target: str
    headers: dict[str, str]
    body: bytes


class Response(NamedTuple):
    status: int
    body: bytes = b""
    headers: Sequence[tuple[str, str | int]] = ()


@dataclasses.dataclass
class Traffic:
    """Only what concerns tenants is counted, because the server polls other objects in the background."""
    requests: int = 0
    read_bytes: int = 0
    round_trips: int = 0


def can_run(pid: int) -> bool:
    """Whether a thread of the process is running, or waits for a core or a disk."""
    try:
        return any(stat.read_text().rpartition(") ")[2][:1] in "RD" for stat in pathlib.Path(f"/proc/{pid}/task").glob("*/stat"))
    except OSError:
        # A thread has just ended.
        return True


def parse_request(connection: socket.socket, received: bytearray) -> Request | None:
    """Returns None while the request is incomplete."""
    head, separator, body = received.partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
    if not separator or len(body) < int(headers.get("content-length", 0)):
        return None
    method, target, _ = first.split()
    return Request(connection, method, target, headers, bytes(body))


def size_of(content: bytes | pathlib.Path) -> int:
    return len(content) if isinstance(content, bytes) else content.stat().st_size


def read_range(content: bytes | pathlib.Path, start: int, end: int) -> bytes:
    if isinstance(content, bytes):
        return content[start:end]
    with content.open("rb") as file:
        file.seek(start)
        return file.read(end - start)


class Bucket:
    """Serves on loopback until the script ends."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.files = {str(file.relative_to(folder)): file for file in folder.rglob("*") if file.is_file()}
        self.objects: dict[str, bytes | pathlib.Path] = dict(self.files)
        self.traffic = Traffic()
        self.watched_pid: int | None = None
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.listener, selectors.EVENT_READ)
        threading.Thread(target=self.serve, daemon=True).start()

    def flags(self) -> list[str]:
        """A request that is held back must neither be repeated nor time out."""
        return ["--storage.backend=s3", f"--storage.s3.endpoint=127.0.0.1:{self.listener.getsockname()[1]}", "--storage.s3.insecure=true",
                f"--storage.s3.bucket-name={NAME}", "--storage.s3.region=local", "--storage.s3.force-path-style=true", "--storage.s3.access-key-id=key",
                "--storage.s3.secret-access-key=secret", "--storage.hedge-after=0", "--storage.request-timeout=5m", "--log.url=bucket"]

    def forget_writes(self) -> None:
        self.objects = dict(self.files)

    @contextlib.contextmanager
    def counting(self, pid: int) -> Iterator[Traffic]:
        """Holds all requests until the process is idle, and then answers them together. So the round trips do not depend on how busy the machine is."""
        self.traffic, self.watched_pid = Traffic(), pid
        try:
            yield self.traffic
        finally:
            self.traffic, self.watched_pid = Traffic(), None

    def serve(self) -> None:
        held: list[Request] = []
        idle_polls = 0
        while True:
            events = self.selector.select(0.001 if held else None)
            held += filter(None, (self.receive(key) for key, _ in events))
            pid = self.watched_pid
            idle_polls = 0 if events or not held or (pid and can_run(pid)) else idle_polls + 1
            if held and (not pid or idle_polls >= IDLE_POLLS):
                self.answer_round(held)
                held, idle_polls = [], 0

    def receive(self, key: selectors.SelectorKey) -> Request | None:
        connection = key.fileobj
        assert isinstance(connection, socket.socket)
        if connection is self.listener:
            accepted, _ = connection.accept()
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.selector.register(accepted, selectors.EVENT_READ, bytearray())
            return None
        data = b""
        with contextlib.suppress(OSError):
            data = connection.recv(1 << 20)
        if not data:
            self.selector.unregister(connection)
            connection.close()
            return None
        key.data.extend(data)
        request = parse_request(connection, key.data)
        if request:
            key.data.clear()
        return request

    def answer_round(self, requests: Sequence[Request]) -> None:
        self.traffic.round_trips += any("tenants" in request.target for request in requests)
        for request in requests:
            status, body, headers = self.answer(request)
            if "tenants" in request.target:
                self.traffic.requests += 1
                self.traffic.read_bytes += len(body)
            fields = {"Content-Length": len(body), "ETag": '"1"', "Last-Modified": email.utils.formatdate(usegmt=True), **dict(headers)}
            head = "".join([f"HTTP/1.1 {status} -\r\n", *(f"{name}: {value}\r\n" for name, value in fields.items()), "\r\n"])
            # The server may have stopped meanwhile.
            with contextlib.suppress(OSError):
                request.connection.sendall(head.encode() + body)

    def answer(self, request: Request) -> Response:
        url = urllib.parse.urlsplit(request.target)
        key, query = urllib.parse.unquote(url.path).removeprefix(f"/{NAME}/"), dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        if "list-type" in query:
            return self.list_objects(query.get("prefix", ""), query.get("start-after", ""), has_delimiter="delimiter" in query)
        if "delete" in query:
            return self.delete_objects(re.findall("<Key>(.*?)</Key>", request.body.decode()))
        if request.method == "DELETE":
            self.objects.pop(key, None)
            return Response(204)
        if request.method == "PUT":
            if "if-none-match" in request.headers and key in self.objects:
                return Response(412, b"<Error><Code>PreconditionFailed</Code></Error>")
            self.objects[key] = request.body
            return Response(200)
        return self.read_object(key, request) if key in self.objects else Response(404)

    def read_object(self, key: str, request: Request) -> Response:
        content = self.objects[key]
        size = size_of(content)
        if request.method == "HEAD":
            return Response(200, headers=[("Content-Length", size)])
        if "range" not in request.headers:
            return Response(200, read_range(content, 0, size))
        first, last = request.headers["range"].removeprefix("bytes=").split("-")
        start, end = (int(first), min(size, int(last or size) + 1)) if first else (max(0, size - int(last)), size)
        return Response(206, read_range(content, start, end), [("Content-Range", f"bytes {start}-{end - 1}/{size}")])

    def list_objects(self, prefix: str, start_after: str, has_delimiter: bool) -> Response:
        folders, contents, modified = set(), [], time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime())
        for key, content in sorted(item for item in self.objects.items() if item[0].startswith(prefix) and item[0] > start_after):
            folder, slash, _ = key.removeprefix(prefix).partition("/")
            if has_delimiter and slash:
                folders.add(f"<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>")
            else:
                contents.append(f'<Contents><Key>{key}</Key><Size>{size_of(content)}</Size><LastModified>{modified}</LastModified><ETag>"1"</ETag></Contents>')
        return Response(200, "".join(["<ListBucketResult>", *sorted(folders), *contents, "</ListBucketResult>"]).encode())

    def delete_objects(self, keys: Sequence[str]) -> Response:
        for key in keys:
            self.objects.pop(key, None)
        return Response(200, "".join(["<DeleteResult>", *(f"<Deleted><Key>{key}</Key></Deleted>" for key in keys), "</DeleteResult>"]).encode())
