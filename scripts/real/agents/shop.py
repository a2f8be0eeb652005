"""The shop in Python. README.md describes its endpoints and faults."""
import logging
import os
import threading
import time
from collections.abc import Callable

IS_FAULTY = os.environ["VERSION"] == "1.1"
orders: list[bytes] = []
Work = Callable[[], object]


def match_items() -> int:
    return sum(range(600_000))


def rank_items() -> int:
    return sum(range(1_050_000 if IS_FAULTY else 150_000))  # fault: slower


def reserve_stock(stock: threading.Lock) -> None:
    with stock:  # fault: wait
        time.sleep(0.2 if IS_FAULTY else 0.001)


def remember_order() -> None:
    del orders[len(orders) if IS_FAULTY else 0:]
    orders.append(b"x" * (1 << 18))  # fault: leak


def price_coupons() -> int:
    return sum(range(40_000_000))  # fault: request


def start_pyroscope() -> Callable[[str, Work], str]:
    import pyroscope
    from opentelemetry.sdk.trace import TracerProvider
    from pyroscope.otel import PyroscopeSpanProcessor

    advice = dict(mem_enabled=True) if "ADVISED" in os.environ else {}
    tags = {"pod": os.environ["POD"], "version": os.environ["VERSION"]}
    pyroscope.configure(application_name=os.environ["SERVICE"], server_address=os.environ["SERVER"], tags=tags, **advice)
    provider = TracerProvider()
    provider.add_span_processor(PyroscopeSpanProcessor())

    def trace(name: str, work: Work) -> str:
        with provider.get_tracer("shop").start_as_current_span(name) as span:
            work()
            return f"{span.get_span_context().trace_id:032x}"

    return trace


def start_datadog() -> Callable[[str, Work], str]:
    import ddtrace.auto
    import ddtrace.trace

    def trace(_name: str, work: Work) -> str:
        work()
        # The tracer has begun the span by itself, because it knows Flask.
        span = ddtrace.trace.tracer.current_root_span()
        return f"{span.trace_id:032x} {span.span_id}"

    return trace


def main() -> None:
    # An agent must start before the libraries that it watches are loaded.
    trace = start_datadog() if os.environ["AGENT"] == "datadog" else start_pyroscope()
    import flask

    app = flask.Flask("shop")
    stock = threading.Lock()

    def serve(path: str, work: Work) -> None:
        app.add_url_rule(path, path, lambda: trace(f"GET {path}", work))

    serve("/search", lambda: match_items() + rank_items())
    serve("/reserve", lambda: reserve_stock(stock))
    serve("/order", remember_order)
    serve("/checkout", price_coupons)
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    app.run("127.0.0.1", int(os.environ["PORT"]))


main()
