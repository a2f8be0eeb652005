#!/usr/bin/env python3
"""Runs the real OpenTelemetry Collector with the example of docs/collectors.md. Only the addresses are replaced.

Over gRPC and over HTTP, it must lose nothing and count nothing twice under a rate limit, and log the cause of each refusal.
Every compression that the page lists must arrive. FLAMELAKE_BIN names the server."""
import concurrent.futures
import contextlib
import functools
import json
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from cluster import TOOLS, Processes

PAGE = (exercised.ROOT / "docs/collectors.md").read_text().split("\n## OpenTelemetry\n")[1].split("\n## ")[0]
EXAMPLE = PAGE.split("```yaml\n")[1].split("```")[0]
FLAGS = re.findall(r"`(--feature-gates=[^`]+)`", PAGE)
# The compression algorithms that the page's table lists for each exporter.
COMPRESSIONS = {name: re.findall(r"`(\w+)`", row) for name, row in re.findall(r"^\| `(otlp_\w+)` \|(.*)", PAGE, re.MULTILINE)}
TENANT = "team-a"
JSON = {"content-type": "application/json"}
# A request of three profiles has about 5 kB, so the burst holds four.
RATE_LIMIT = ["--distributor.ingestion-rate-limit-mb=0.01", "--distributor.ingestion-burst-size-mb=0.02"]
# The Collector pauses for up to 45 s between two attempts.
WAIT_SECONDS = 180


def export(values: dict[str, int], time_ns: int) -> bytes:
    """An OTLP request with one CPU profile for each service, whose total is the given value."""
    resources = [{
        "resource": {"attributes": [{"key": "service.name", "value": {"stringValue": service}}]},
        "scopeProfiles": [{"profiles": [{
            "sampleType": {"typeStrindex": 1, "unitStrindex": 2}, "periodType": {"typeStrindex": 1, "unitStrindex": 2}, "period": "1",
            "timeUnixNano": str(time_ns), "samples": [{"stackIndex": 1, "values": [str(value)]}],
        }]}],
    } for service, value in values.items()]
    dictionary = {
        "stringTable": ["", "cpu", "nanoseconds", "work_" + "x" * 1500], "mappingTable": [{}], "linkTable": [{}], "attributeTable": [{}],
        "functionTable": [{}, {"nameStrindex": 3}], "locationTable": [{}, {"lines": [{"functionIndex": 1}]}],
        "stackTable": [{}, {"locationIndices": [1]}],
    }
    return json.dumps({"resourceProfiles": resources, "dictionary": dictionary}).encode()


class Pipeline(Processes):
    """A Collector in front of a server."""

    def start_server(self, *flags: str) -> None:
        self.start("server", exercised.binary(), "--target=all", f"--storage.filesystem.dir={self.folder}/data", "--auth.multitenancy-enabled=true",
                   "--server.http-listen-address=127.0.0.1", f"--server.http-listen-port={self.port('server')}", "--server.grpc-listen-port=0", *flags)
        self.ready("server")

    def start_collector(self, exporters: dict[str, dict[str, Any]]) -> None:
        """Starts the Collector with the example's configuration. `exporters` maps each exporter of the pipeline to settings that override the
        example."""
        example = EXAMPLE
        for address, name in (("flamelake:4040", "server"), ("localhost:4317", "grpc"), ("localhost:4318", "collector")):
            assert address in example, f"the example no longer has {address}"
            example = example.replace(address, f"127.0.0.1:{self.port(name)}")
        # Disable the Collector's own metrics, which would listen on a fixed port.
        service = {"pipelines": {"profiles": {"exporters": list(exporters)}}, "telemetry": {"metrics": {"level": "none"}}}
        (self.folder / "example.yaml").write_text(example)
        (self.folder / "test.yaml").write_text(json.dumps({"exporters": exporters, "service": service}))
        self.start("collector", TOOLS / "otelcol", *FLAGS, *(f"--config=file:{self.folder}/{name}.yaml" for name in ("example", "test")))
        self.wait_for("the start of the Collector", self.is_collector_listening)
        assert "deprecated" not in self.log().lower(), "the example uses a deprecated name"

    def is_collector_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port("collector"))) == 0

    def log(self) -> str:
        return (self.logs / "collector.log").read_text()

    def wait_for(self, what: str, is_done: Callable[[], bool]) -> None:
        end = time.monotonic() + WAIT_SECONDS
        while not is_done():
            assert time.monotonic() < end and self.processes["collector"].poll() is None, f"timed out waiting for {what}"
            time.sleep(0.5)

    def send(self, request: bytes) -> None:
        answer = exercised.ask(self.url("collector") + "/v1development/profiles", "POST", request, JSON)
        assert answer[0] == 200, answer

    def answered(self, status: int) -> int:
        """The number of OTLP requests that the server has answered with this status."""
        pattern = rf'^flamelake_request_duration_seconds_count{{.*v1development.*status_code="{status}".*}} (\d+)'
        return sum(map(int, re.findall(pattern, exercised.ask(self.url("server") + "/metrics")[1], re.MULTILINE)))

    def wait_for_accepted(self, requests: int) -> None:
        self.wait_for(f"{requests} accepted requests", lambda: self.answered(200) >= requests or "Dropping data" in self.log())
        assert "Dropping data" not in self.log(), "the Collector has dropped profiles"

    def totals(self, tenant: str) -> dict[str, int]:
        """Queries the server, and returns the total of each service."""
        now_ms = time.time_ns() // 1_000_000
        query = {"profileTypeID": exercised.TYPE, "labelSelector": "{}", "start": now_ms - 3_600_000, "end": now_ms + 60_000, "step": 60,
                 "groupBy": ["service_name"]}
        status, text = exercised.ask(self.url("server") + "/querier.v1.QuerierService/SelectSeries", "POST", json.dumps(query).encode(),
                                     JSON | {"x-scope-orgid": tenant})
        assert status == 200, text
        return {one["labels"][0]["value"]: sum(point["value"] for point in one["points"]) for one in json.loads(text).get("series", [])}


@contextlib.contextmanager
def pipeline() -> Iterator[Pipeline]:
    with tempfile.TemporaryDirectory(prefix="flamelake-collector-") as folder:
        started = Pipeline(folder)
        try:
            yield started
        except BaseException:
            for log in sorted(started.logs.iterdir()):
                print(f"--- {log.name}\n{log.read_text()[-6000:]}", file=sys.stderr)
            raise
        finally:
            started.end()


def check_rate_limit(exporter: str) -> str:
    with pipeline() as run:
        run.start_collector({exporter: {}})
        # The last request is larger than the burst.
        batches = [{f"s{batch}-{at}": 1000 * batch + at + 1 for at in range(size)} for batch, size in enumerate([3] * 8 + [16])]
        requests = [export(batch, time.time_ns()) for batch in batches]
        run.send(requests[0])
        run.wait_for("a failed attempt while the server is down", lambda: "Will retry" in run.log())
        run.start_server(*RATE_LIMIT)
        run.wait_for_accepted(1)
        # One request is sent twice, as an agent would do if the response were lost.
        for request in [*requests[1:], requests[1]]:
            run.send(request)
        run.wait_for_accepted(len(requests) + 1)
        refusals = run.answered(429)
        assert refusals > 0 and "push rate limit" in run.log(), "the Collector has not logged the rate limit"

        run.send(export({"old": 1}, 1))
        run.wait_for("the refusal of an old profile", lambda: "Dropping data" in run.log())
        assert "reject_older_than" in run.log(), "the Collector has not logged why the old profile was refused"
        run.stop("collector")
        sent, found = {service: value for batch in batches for service, value in batch.items()}, run.totals(TENANT)
        assert found == sent, f"sent {sent}, but found {found}"
        return f"{exporter}: {len(found)} of {len(sent)} profiles arrived once, after {refusals} refusals by the rate limit"


def check_compressions() -> str:
    assert list(COMPRESSIONS) == ["otlp_grpc", "otlp_http"] and all(COMPRESSIONS.values()), COMPRESSIONS
    with pipeline() as run:
        run.start_server()
        tenants = {f"{name}/{compression}": f"{name}-{compression}" for name, listed in COMPRESSIONS.items() for compression in listed}
        run.start_collector({
            name: {"endpoint": run.url("server"), "tls": {"insecure": True}, "compression": name.split("/")[1],
                   "headers": {"x-scope-orgid": tenant}}
            for name, tenant in tenants.items()
        })
        run.send(export({"shop": 7}, time.time_ns()))
        run.wait_for_accepted(len(tenants))
        for name, tenant in tenants.items():
            assert run.totals(tenant) == {"shop": 7}, name
        return f"compressions: {', '.join(tenants)} arrived"


def main() -> None:
    subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "collector"], check=True)
    checks: list[Callable[[], str]] = [check_compressions, *(functools.partial(check_rate_limit, name) for name in COMPRESSIONS)]
    # Run the checks in parallel, because they mostly wait for the Collector's retry delays.
    with concurrent.futures.ThreadPoolExecutor(len(checks)) as pool:
        results = [pool.submit(check) for check in checks]
    for result in results:
        if error := result.exception():
            traceback.print_exception(error)
        else:
            print(result.result())
    sys.exit(any(result.exception() for result in results))


if __name__ == "__main__":
    main()
