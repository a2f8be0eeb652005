#!/usr/bin/env python3
"""Builds programs with the public Rust SDK, and checks that their profiles of CPU time and of the heap arrive. FLAMELAKE_BIN names the server.

With --record, the program pushes to this script instead. The request is then saved in integration-tests/testdata/rust-sdk, which `make test` replays."""
import argparse
import http.server
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import urllib.parse

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

RECORDING = exercised.ROOT / "integration-tests/testdata/rust-sdk"
# The SDK pushes every ten seconds.
SPIN_SECONDS = 12
HELD_BYTES = 64 << 20


def build_client() -> pathlib.Path:
    target = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", pathlib.Path.home() / ".cache/flamelake/target"), "clients")
    manifest = exercised.ROOT / "integration-tests/clients/rust/Cargo.toml"
    subprocess.run(["cargo", "build", "--quiet", "--locked", "--release", "--manifest-path", manifest, "--target-dir", target], check=True)
    return target / "release/flamelake-rust-client"


def run_client(client: pathlib.Path, url: str) -> None:
    subprocess.run([client, url, str(SPIN_SECONDS)], check=True, stdout=subprocess.DEVNULL)


def check(client: pathlib.Path) -> None:
    query = urllib.parse.urlencode({"query": exercised.TYPE + '{service_name="rustbusy", region="eu"}', "format": "collapsed"})
    with exercised.server() as url:
        run_client(client, url)
        status, stacks = exercised.ask(f"{url}/pyroscope/render?{query}")
    if status != 200 or "rust_spin_here" not in stacks:
        sys.exit(f"no profile with rust_spin_here arrived: {status} {stacks}")
    print("the profile of the Rust SDK arrived")
    check_heap(client.with_name("service"))


def check_heap(service: pathlib.Path) -> None:
    """Follows the recipe for jemalloc in docs/agents.md. The memory must be charged to a function of the service, and not to the allocator."""
    with exercised.server() as url, subprocess.Popen([service, "0", url, "heap"], env={"_RJEM_MALLOC_CONF": "prof:true"}) as process:
        top = [exercised.binary(), "top", "shop", "-t", "inuse_space", "--own", "--output=json", f"--url={url}"]
        deadline = time.monotonic() + exercised.PATIENCE_SECONDS
        while (answer := subprocess.run(top, capture_output=True, text=True)).returncode and time.monotonic() < deadline:
            time.sleep(1)
        process.kill()
    first = json.loads(answer.stdout or "[{}]")[0]
    if not first.get("function", "").startswith("service::") or abs(first["self_reading"] / HELD_BYTES - 1) > 0.1:
        sys.exit(f"no function of the service holds {HELD_BYTES} bytes: {answer.stdout} {answer.stderr}")
    print("the heap profile of the Rust SDK arrived")


def record(client: pathlib.Path) -> None:
    requests: list[tuple[dict[str, object], bytes]] = []

    class Recorder(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            # The others describe the connection.
            headers = {name: value for name, value in self.headers.items() if name not in ("host", "content-length")}
            requests.append(({"path": self.path, "headers": headers, "sent_at_ms": int(time.time() * 1000)}, body))
            self.send_response(200)
            self.send_header("content-length", "0")
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Recorder) as recorder:
        threading.Thread(target=recorder.serve_forever, daemon=True).start()
        run_client(client, f"http://127.0.0.1:{recorder.server_port}")
        recorder.shutdown()
    request, body = max(requests, key=lambda recorded: len(recorded[1]))
    RECORDING.mkdir(exist_ok=True)
    (RECORDING / "request.json").write_text(json.dumps(request, indent=1) + "\n")
    (RECORDING / "body.bin").write_bytes(body)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", action="store_true")
    action = record if parser.parse_args().record else check
    action(build_client())


if __name__ == "__main__":
    main()
