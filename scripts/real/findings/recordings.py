"""Records the uploads that the SDKs of shop.go and Shop.java send, and replays them with new timestamps. The values of the profiles are not
changed."""
import base64
import collections
import email.message
import gzip
import http.server
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import exercised

HERE = pathlib.Path(__file__).resolve().parent
AGENT = "io.pyroscope:agent:2.9.2"
# The versions of the shop, and for how many seconds each is recorded. Only the second one changes the code.
VERSIONS = {"1.0.0": 180, "1.1.0": 65, "1.2.0": 65}
PODS = 2
# The seconds between two uploads in the replay. With these steps, the shop's later versions run just long enough to get a verdict.
SHOP_STEP, MEMORY_STEP = 75, 600


@dataclass
class Upload:
    """One request of an SDK."""
    query: dict[str, str]
    content_type: str
    body: bytes

    def label(self, name: str) -> str:
        found = re.search(rf"[{{,]{name}=([^,}}]*)", self.query["name"])
        return found[1] if found else ""

    @property
    def service(self) -> str:
        return self.query["name"].split("{")[0]


def record(file: pathlib.Path) -> None:
    """Builds and runs both programs, which takes six minutes."""
    lines = []

    class Sink(http.server.BaseHTTPRequestHandler):
        def chunks(self) -> Iterator[bytes]:
            while size := int(self.rfile.readline(), 16):
                yield self.rfile.read(size + 2)[:-2]
            self.rfile.readline()

        def do_POST(self) -> None:
            length = self.headers["content-length"]
            body = self.rfile.read(int(length)) if length else b"".join(self.chunks())
            # A program can end in the middle of an upload.
            if length and len(body) < int(length):
                return
            body = gzip.compress(body, 1) if body.startswith(b"FLR") else body
            query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query))
            lines.append(json.dumps([query, self.headers["content-type"], base64.b64encode(body).decode()]) + "\n")
            self.send_response(200)
            self.send_header("connection", "close")
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with tempfile.TemporaryDirectory() as folder, http.server.ThreadingHTTPServer(("127.0.0.1", 0), Sink) as sink:
        threading.Thread(target=sink.serve_forever, daemon=True).start()

        def run(program: list[str], service: str, versions: dict[str, int], pod: int) -> None:
            for version, seconds in versions.items():
                name = f"{service}-{version.replace('.', '')}-{pod}"
                subprocess.run([*program, f"http://127.0.0.1:{sink.server_port}", service, version, name, str(seconds)], check=True)

        whole = {"1.0.0": sum(VERSIONS.values())}
        plans = [("shop", VERSIONS), ("sessions", whole), ("catalog", whole)]
        jobs = [(program, *plan, pod) for program in build(pathlib.Path(folder)) for plan in plans for pod in range(PODS)]
        with ThreadPoolExecutor(len(jobs)) as pool:
            list(pool.map(lambda job: run(*job), jobs))
        sink.shutdown()
    file.write_text("".join(lines))


def fetch_agent(folder: pathlib.Path) -> pathlib.Path:
    subprocess.run(["mvn", "--quiet", "--batch-mode", "dependency:copy", f"-Dartifact={AGENT}", f"-DoutputDirectory={folder}"], check=True, cwd=folder)
    return next(folder.glob("agent-*.jar"))


def find_jdk() -> pathlib.Path:
    """Returns the home of a JDK 25 or later, because older JDKs do not record the size of old objects."""
    for home in [pathlib.Path(os.environ.get("JAVA_HOME", ".")), *sorted(pathlib.Path("/usr/lib/jvm").glob("*"))]:
        found = re.search(r'JAVA_VERSION="(\d+)', (home / "release").read_text()) if (home / "release").is_file() else None
        if found and int(found[1]) >= 25:
            return home
    raise SystemExit("JDK 25 or later is required: set JAVA_HOME")


def build(folder: pathlib.Path) -> list[list[str]]:
    """Builds the Go and the Java program, and returns the command that runs each one."""
    for source in (HERE / "shop.go", *(exercised.ROOT / "integration-tests/clients/go").glob("go.*")):
        shutil.copy(source, folder)
    subprocess.run(["go", "build", "-o", "shop", "."], check=True, cwd=folder)
    agent = fetch_agent(folder)
    jdk = find_jdk()
    subprocess.run([jdk / "bin/javac", "-cp", agent, "-d", folder, HERE / "Shop.java"], check=True)
    flags = ["-Xmx1g", "-XX:+UseG1GC", "-XX:+UnlockDiagnosticVMOptions", "-XX:+DebugNonSafepoints", "--enable-native-access=ALL-UNNAMED",
             "-XX:FlightRecorderOptions:old-object-queue-size=20000"]
    return [[str(folder / "shop")], [str(jdk / "bin/java"), *flags, "-cp", f"{agent}{os.pathsep}{folder}", "Shop"]]


def shift_pprof(upload: Upload, start: int) -> bytes:
    """Sets the time of an uploaded pprof profile by appending the field again, because the last value of a protobuf field wins."""
    header = email.message.Message()
    header["content-type"] = upload.content_type
    boundary = b"\r\n--" + str(header.get_boundary()).encode()
    parts = (b"\r\n" + upload.body).split(boundary)
    for at, part in enumerate(parts):
        head, gap, content = part.partition(b"\r\n\r\n")
        if b'name="profile"' in head:
            parts[at] = head + gap + gzip.compress(gzip.decompress(content) + b"\x48" + exercised.varint(start * 10**9), 1)
    return boundary.join(parts)[2:]


def schedule(uploads: list[Upload], now: int) -> Iterator[tuple[Upload, int]]:
    """Gives each upload its new time. The versions of a service follow each other, and the last one ends now."""
    streams: dict[str, dict[str, dict[tuple[str, bytes], list[Upload]]]] = collections.defaultdict(dict)
    for upload in uploads:
        # The Go SDK sends each kind of profile in a separate upload. Only the `sample_type_config` part identifies the kind.
        kind = upload.body.partition(b'name="sample_type_config"')[2].partition(b"\r\n--")[0]
        streams[upload.service].setdefault(upload.label("version"), {}).setdefault((upload.label("pod"), kind), []).append(upload)
    for service, versions in streams.items():
        step, end = SHOP_STEP if service.endswith("shop") else MEMORY_STEP, now
        for version in sorted(versions, reverse=True):
            count = max(map(len, versions[version].values()))
            end -= count * step
            for (pod, _), stream in versions[version].items():
                # An SDK can skip uploads on a busy machine, so spread the recorded ones evenly over the version's time range.
                yield from ((upload, end + at * count // len(stream) * step + int(pod[-1])) for at, upload in enumerate(stream))


def replay(file: pathlib.Path, url: str) -> int:
    """Sends the recorded uploads to the server with their new times, and returns their number."""
    uploads = [Upload(query, kind, base64.b64decode(body)) for query, kind, body in map(json.loads, file.read_text().splitlines())]
    for upload, start in sorted(schedule(uploads, int(time.time())), key=lambda pair: pair[1]):
        is_jfr = upload.query.get("format") == "jfr"
        seconds = 1 if upload.service.endswith("shop") else 2
        query = urllib.parse.urlencode({**upload.query, "from": start, "until": start + seconds})
        body = upload.body if is_jfr else shift_pprof(upload, start)
        status, text = exercised.ask(f"{url}/ingest?{query}", "POST", body, {"content-type": upload.content_type})
        assert status == 200, (status, text)
    return len(uploads)
