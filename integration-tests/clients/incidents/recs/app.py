"""A service that waits for its backend, which its SDK does not record by default."""
import json
import logging
import os
import time

import pyroscope
from flask import Flask
from opentelemetry import trace
from opentelemetry.instrumentation.flask import FlaskInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from pyroscope.otel import PyroscopeSpanProcessor

app = Flask(__name__)


def similarity(one: list[int], other: list[int]) -> int:
    return sum(x * y for x, y in zip(one, other, strict=True))


def similar() -> str:
    vectors = [[(i * j) % 17 for j in range(64)] for i in range(900)]
    return json.dumps(sorted(similarity(vectors[1], vector) for vector in vectors)[-10:])


def fetch_features() -> None:
    time.sleep(1.2)  # incident: backend


def personal() -> str:
    fetch_features()
    return "[]"


def main() -> None:
    # ADVICE holds further arguments of the SDK in JSON.
    advice = json.loads(os.environ.get("ADVICE", "{}"))
    tags = {"pod": os.environ["POD"], "version": os.environ["VERSION"], "env": "prod"}
    pyroscope.configure(application_name=os.environ["SERVICE"], server_address=os.environ["SERVER"], tags=tags, **advice)
    provider = TracerProvider()
    provider.add_span_processor(PyroscopeSpanProcessor())
    trace.set_tracer_provider(provider)
    app.add_url_rule("/similar", view_func=similar)
    app.add_url_rule("/personal", view_func=personal)
    FlaskInstrumentor().instrument_app(app)
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    app.run("127.0.0.1", int(os.environ["PORT"]))


main()
