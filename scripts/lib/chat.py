"""A webhook that collects the messages which a server sends to a chat."""
import contextlib
import http.server
import json
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def receive_messages() -> Iterator[tuple[str, list[str]]]:
    """Stands in for Slack. Yields its address, and the texts that it gets."""
    texts: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            texts.append(json.loads(self.rfile.read(int(self.headers["content-length"])))["text"])
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Keeps the output clean."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", texts
        server.shutdown()
