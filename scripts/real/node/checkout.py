"""The service in Python. Its argument is the version, and 1.1 is slower."""
import http.server
import json
import random
import sys
import time
import zlib

RANKINGS = {"1.0": 3, "1.1": 24}[sys.argv[1]]
PRICES = random.sample(range(100_000), 500)
ORDER = [{"name": f"item{at}", "price": at} for at in range(100)]


def render_receipt() -> bytes:
    return zlib.compress(json.dumps(ORDER).encode())


def rank_items() -> None:
    for _ in range(RANKINGS):
        sorted(PRICES)  # fault: slower


def reserve_stock() -> None:
    for _ in range(20):
        time.sleep(0.02)  # fault: wait


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        body = b""
        if self.path == "/reserve":
            reserve_stock()
        else:
            rank_items()
            body = render_receipt()
        self.send_response_only(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


http.server.ThreadingHTTPServer(("127.0.0.1", 8002), Handler).serve_forever()
