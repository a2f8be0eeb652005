"""A webhook that collects the messages which a server sends to a chat."""
import contextlib
import http.server
import json
import threading
from collections.abc import Iterator


@contextlib.contextmanager
def receive_messages(outage: threading.Event | None = None) -> Iterator[tuple[str, list[str]]]:
    """Stands in for Slack. Yields its address, and the texts that it accepts. It refuses all while `outage` is set."""
    texts: list[str] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            is_down = outage is not None and outage.is_set()
            text = json.loads(self.rfile.read(int(self.headers["content-length"])))["text"]
            if not is_down:
                texts.append(text)
            self.send_response(503 if is_down else 200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Keeps the output clean."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", texts
        server.shutdown()
