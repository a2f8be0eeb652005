"""A mock of one bucket of Google Cloud Storage, written from the documentation of the XML API: https://cloud.google.com/storage/docs/xml-api/overview

It has objects with generations, ranges, listings and multipart uploads. Where the documentation allows a choice, it takes the one that is harder for a client:
a name can change once a second, and the pages of a listing are short. It checks the account and expiry of a token, but not its signature."""
import base64
import dataclasses
import email.utils
import hashlib
import http.server
import json
import re
import threading
import time
import urllib.parse
import uuid
from xml.etree import ElementTree
from xml.sax.saxutils import escape

SECONDS_BETWEEN_WRITES = 1.0
PAGE_ENTRIES_MAX = 5
PART_BYTES_MIN = 5 << 20


@dataclasses.dataclass
class Response:
    status: int
    body: bytes = b""
    headers: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Object:
    data: bytes
    # The object's generation number, which is its creation time in microseconds.
    generation: int
    etag: str

    def headers(self) -> dict[str, str]:
        return {"ETag": self.etag, "x-goog-generation": str(self.generation), "Last-Modified": email.utils.formatdate(self.generation / 1e6, usegmt=True)}


class Refusal(Exception):
    def __init__(self, status: int, code: str, message: str) -> None:
        self.response = Response(status, document("Error", elements(Code=code, Message=message)))


def elements(**texts: object) -> str:
    return "".join(f"<{name}>{escape(str(text))}</{name}>" for name, text in texts.items())


def document(root: str, content: str) -> bytes:
    return f"<?xml version='1.0' encoding='UTF-8'?><{root}>{content}</{root}>".encode()


def etag_of(data: bytes) -> str:
    return f'"{hashlib.md5(data).hexdigest()}"'


class Bucket:
    """The objects of the bucket, with one method for each kind of request. The caller must hold the lock."""

    def __init__(self) -> None:
        self.objects: dict[str, Object] = {}
        self.changed_at: dict[str, float] = {}
        self.uploads: dict[tuple[str, str], dict[int, bytes]] = {}

    def find(self, name: str) -> Object:
        if name not in self.objects:
            raise Refusal(404, "NoSuchKey", "The object does not exist.")
        return self.objects[name]

    def check_rate(self, name: str) -> None:
        if name in self.changed_at and time.monotonic() - self.changed_at[name] < SECONDS_BETWEEN_WRITES:
            raise Refusal(429, "SlowDown", "The object was changed less than a second ago.")

    def put(self, name: str, data: bytes, if_generation: str | None = None) -> Response:
        self.check_rate(name)
        if if_generation is not None and int(if_generation) != (self.objects[name].generation if name in self.objects else 0):
            raise Refusal(412, "PreconditionFailed", "The generation does not match.")
        self.objects[name] = Object(data, time.time_ns() // 1000, etag_of(data))
        self.changed_at[name] = time.monotonic()
        return Response(200, headers=self.objects[name].headers())

    def delete(self, name: str) -> Response:
        self.find(name)
        self.check_rate(name)
        del self.objects[name]
        self.changed_at[name] = time.monotonic()
        return Response(204)

    def get(self, name: str, byte_range: str | None) -> Response:
        found = self.find(name)
        if byte_range is None:
            return Response(200, found.data, found.headers())
        size, bounds = len(found.data), re.fullmatch(r"bytes=(\d+)-(\d*)", byte_range)
        if not bounds or int(bounds[1]) >= size:
            raise Refusal(416, "InvalidRange", "The range is outside the object.")
        first, last = int(bounds[1]), min(int(bounds[2] or size), size - 1)
        return Response(206, found.data[first:last + 1], found.headers() | {"Content-Range": f"bytes {first}-{last}/{size}"})

    def list_page(self, query: dict[str, str]) -> Response:
        prefix, delimiter = query.get("prefix", ""), query.get("delimiter")
        after = max(query.get("start-after", ""), bytes.fromhex(query.get("continuation-token", "")).decode())
        entries: dict[str, Object | None] = {}
        for name, found in self.objects.items():
            if name.startswith(prefix):
                rest = name.removeprefix(prefix)
                if delimiter and delimiter in rest:
                    entries[prefix + rest.split(delimiter)[0] + delimiter] = None
                else:
                    entries[name] = found
        names = sorted(name for name in entries if name > after)
        page = names[:min(int(query.get("max-keys", PAGE_ENTRIES_MAX)), PAGE_ENTRIES_MAX)]
        is_truncated = len(page) < len(names)
        content = elements(KeyCount=len(page), IsTruncated=json.dumps(is_truncated))
        if is_truncated:
            content += elements(NextContinuationToken=page[-1].encode().hex())
        for name in page:
            if listed := entries[name]:
                seconds, micros = divmod(listed.generation, 1_000_000)
                modified = f"{time.strftime('%Y-%m-%dT%H:%M:%S', time.gmtime(seconds))}.{micros // 1000:03}Z"
                content += f"<Contents>{elements(Key=name, Generation=listed.generation, LastModified=modified, ETag=listed.etag, Size=len(listed.data))}</Contents>"
        content += "".join(f"<CommonPrefixes>{elements(Prefix=name)}</CommonPrefixes>" for name in page if not entries[name])
        return Response(200, document("ListBucketResult", content))

    def begin_upload(self, name: str) -> Response:
        upload_id = uuid.uuid4().hex
        self.uploads[name, upload_id] = {}
        return Response(200, document("InitiateMultipartUploadResult", elements(Key=name, UploadId=upload_id)))

    def parts(self, name: str, upload_id: str) -> dict[int, bytes]:
        if (name, upload_id) not in self.uploads:
            raise Refusal(404, "NoSuchUpload", "The upload does not exist.")
        return self.uploads[name, upload_id]

    def put_part(self, name: str, upload_id: str, number: int, data: bytes) -> Response:
        self.parts(name, upload_id)[number] = data
        return Response(200, headers={"ETag": etag_of(data)})

    def complete_upload(self, name: str, upload_id: str, body: bytes) -> Response:
        parts = self.parts(name, upload_id)
        named = [(int(part.findtext("{*}PartNumber", "0")), part.findtext("{*}ETag")) for part in ElementTree.fromstring(body)]
        if not named or any(number not in parts or etag != etag_of(parts[number]) for number, etag in named):
            raise Refusal(400, "InvalidPart", "A part does not exist, or has another ETag.")
        if named != sorted(named):
            raise Refusal(400, "InvalidPartOrder", "The parts are not in ascending order.")
        if any(len(parts[number]) < PART_BYTES_MIN for number, _ in named[:-1]):
            raise Refusal(400, "InvalidArgument", "A part other than the last is smaller than 5 MiB.")
        response = self.put(name, b"".join(parts[number] for number, _ in named))
        del self.uploads[name, upload_id]
        response.body = document("CompleteMultipartUploadResult", elements(Key=name, ETag=self.objects[name].etag))
        return response

    def abort_upload(self, name: str, upload_id: str) -> Response:
        self.parts(name, upload_id)
        del self.uploads[name, upload_id]
        return Response(204)


class GcsMock(http.server.ThreadingHTTPServer):
    """Serves the bucket `name` on a free loopback port, to the service account `account` only."""

    request_queue_size = 256

    def __init__(self, name: str, account: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.name, self.account, self.bucket, self.lock = name, account, Bucket(), threading.Lock()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: GcsMock

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:
            # Tests kill their clients, so a broken connection is expected.
            return

    def log_message(self, format: str, *args: object) -> None:
        """Suppresses the access log."""

    def respond(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionAbortedError
        try:
            self.check_token()
            with self.server.lock:
                response = self.route(body)
        except Refusal as refusal:
            response = refusal.response
        self.send_response(response.status)
        for name, value in (response.headers | {"Content-Length": str(len(response.body))}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(response.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = respond

    def check_token(self) -> None:
        token = re.fullmatch(r"Bearer [\w-]+\.([\w-]+)\.[\w-]+", self.headers.get("Authorization", ""))
        claims = json.loads(base64.urlsafe_b64decode(token[1] + "==")) if token else {}
        if claims.get("exp", 0) < time.time():
            raise Refusal(401, "AuthenticationRequired", "The request has no valid token.")
        if claims.get("iss") != self.server.account:
            raise Refusal(403, "AccessDenied", "The account has no access to the bucket.")

    def route(self, body: bytes) -> Response:
        path, _, parameters = self.path.partition("?")
        bucket_name, _, name = urllib.parse.unquote(path).removeprefix("/").partition("/")
        query, bucket = dict(urllib.parse.parse_qsl(parameters, keep_blank_values=True)), self.server.bucket
        if bucket_name != self.server.name:
            raise Refusal(404, "NoSuchBucket", "The bucket does not exist.")
        if self.command in ("PUT", "POST") and "Content-Length" not in self.headers:
            raise Refusal(411, "MissingContentLength", "The request has no Content-Length.")
        match self.command, bool(name), query:
            case "GET", False, {"list-type": "2"}:
                return bucket.list_page(query)
            case "POST", True, {"uploads": _}:
                return bucket.begin_upload(name)
            case "PUT", True, {"uploadId": upload_id, "partNumber": number}:
                return bucket.put_part(name, upload_id, int(number), body)
            case "POST", True, {"uploadId": upload_id}:
                return bucket.complete_upload(name, upload_id, body)
            case "DELETE", True, {"uploadId": upload_id}:
                return bucket.abort_upload(name, upload_id)
            case "GET" | "HEAD", True, _ if not query:
                return bucket.get(name, self.headers.get("Range"))
            case "PUT", True, _ if not query and "x-goog-copy-source" not in self.headers:
                return bucket.put(name, body, self.headers.get("x-goog-if-generation-match"))
            case "DELETE", True, _ if not query:
                return bucket.delete(name)
        raise Refusal(501, "NotImplemented", "The mock does not implement this request.")
