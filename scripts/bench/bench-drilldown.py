#!/usr/bin/env python3
"""Response time and bytes of every request that a page of Grafana's Profiles Drilldown sends, after the load of docs/benchmarks.md.
Requests are those of integration-tests/tests/it/compatibility/grafana.rs: the app's own in JSON, and the data source's in protobuf. One at a time, warm, the
median of RUNS. The range moves by 15 seconds with each run.
Usage: scripts/bench/bench-drilldown.py [--runs RUNS, default 15] [--cold [--latency 250]] [SCALE..., default 1]. FLAMELAKE_BIN names another server.
--cold: what each request costs a server that was just started: GETs of the object store, rounds of them one after the other, and milliseconds.
Each GET takes --latency there. With 250 ms, a response time tells its rounds. Ranges of one file count as one GET, as the folder reads them."""
import argparse
import base64
import gzip
import http.client
import json
import pathlib
import struct
import sys
import time
import urllib.parse
from typing import Any

import measuring

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised

CPU = "process_cpu:cpu:nanoseconds:cpu:nanoseconds"
HEAP = "memory:inuse_space:bytes:space:bytes"
# Each pod sends 60 CPU profiles at scale 1, one every 15 seconds (crates/tools/loadgen/src/fleet.rs).
ROUNDS, INTERVAL_MS = 60, 15_000
QUERIER = "/querier.v1.QuerierService/"


def message(*fields: tuple[int, Any]) -> bytes:
    """Protobuf: pairs of number and value; texts, numbers, doubles, and lists of texts."""
    def field(number: int, value: Any) -> bytes:
        if isinstance(value, list):
            return b"".join(field(number, each) for each in value)
        if isinstance(value, str):
            return exercised.varint(number << 3 | 2) + exercised.varint(len(value.encode())) + value.encode()
        if isinstance(value, float):
            return exercised.varint(number << 3 | 1) + struct.pack("<d", value)
        return exercised.varint(number << 3) + exercised.varint(value)

    return b"".join(field(*each) for each in fields)


def requests(start: int, end: int, adhoc: Adhoc) -> list[tuple[str, str, str, Any]]:
    """View, name, path, body: a dict is JSON of the browser, bytes are protobuf of the data source, None is a GET."""
    checkout = f'{{service_name="{adhoc.service}",}}'
    matchers = [f'{{__profile_type__="{CPU}", service_name="{adhoc.service}"}}']
    span = {"start": start, "end": end}

    def flame(selector: str, kind: str = CPU) -> bytes:
        return message((1, kind), (2, selector), (3, start), (4, end), (5, 16384))

    def series(selector: str, groups: list[str], kind: str = CPU, exemplars: int = 1) -> bytes:
        return message((1, kind), (2, selector), (3, start), (4, end), (5, groups), (6, 15.0), (10, exemplars))

    def heatmap(kind: int) -> bytes:
        return message((1, CPU), (2, checkout), (3, start), (4, end), (5, max(15.0, (end - start) / 64_000)), (7, kind), (8, 1))

    query = urllib.parse.quote(CPU + checkout, safe="")
    render = f"/pyroscope/render?query={query}&from={start}&until={end}&max-nodes=100&format="
    half = (start + end) // 2
    diff = (f"/pyroscope/render-diff?leftQuery={query}&leftFrom={start}&leftUntil={half}"
            f"&rightQuery={query}&rightFrom={half}&rightUntil={end}&max-nodes=16384")
    details = {"profile_typeID": CPU, "label_selector": checkout, **span, "maxNodes": 16384,
               "stackTraceSelector": {"call_site": [{"name": adhoc.function}]}}
    settings, rules, files = "/settings.v1.SettingsService/", "/settings.v1.RecordingRulesService/", "/adhocprofiles.v1.AdHocProfileService/"
    return [
        ("start", "Series: services and types", QUERIER + "Series",
         {**span, "labelNames": ["service_name", "__profile_type__"], "matchers": []}),
        ("start", "GetProfileStats", QUERIER + "GetProfileStats", {}),
        ("start", "Settings/Get", settings + "Get", {}),
        ("start", "GetFeatureFlags", "/capabilities.v1.FeatureFlagsService/GetFeatureFlags", {}),
        ("start", "ListRecordingRules", rules + "ListRecordingRules", {}),
        ("all services", "SelectSeries: CPU of a service", QUERIER + "SelectSeries", series(checkout, ["service_name"])),
        ("profile types", "SelectSeries: heap of a service", QUERIER + "SelectSeries", series(checkout, [], HEAP)),
        ("labels", "LabelNames", QUERIER + "LabelNames", {**span, "matchers": matchers}),
        ("labels", "LabelValues of pod", QUERIER + "LabelValues", {**span, "name": "pod", "matchers": matchers}),
        ("labels", "SelectSeries by pod", QUERIER + "SelectSeries", series(checkout, ["pod"])),
        ("labels", "SelectSeries by pod, exemplars", QUERIER + "SelectSeries", series(checkout, ["pod"], exemplars=2)),
        ("flame graph", "SelectSeries, total", QUERIER + "SelectSeries", series(checkout, [])),
        ("flame graph", "SelectHeatmap of profiles", QUERIER + "SelectHeatmap", heatmap(1)),
        ("flame graph", "SelectHeatmap of spans", QUERIER + "SelectHeatmap", heatmap(2)),
        ("flame graph", "SelectMergeStacktraces, 16,384 nodes", QUERIER + "SelectMergeStacktraces", flame(checkout)),
        ("flame graph", "SelectMergeStacktraces, all services", QUERIER + "SelectMergeStacktraces", flame("{}")),
        ("flame graph", "AnalyzeQuery", QUERIER + "AnalyzeQuery", {**span, "query": CPU + checkout}),
        ("flame graph", "SelectMergeProfile: details of a function", QUERIER + "SelectMergeProfile", details),
        ("flame graph", "SelectMergeProfile: export", QUERIER + "SelectMergeProfile", flame(checkout)),
        ("flame graph", "render as DOT, 100 nodes", render + "dot", None),
        ("flame graph", "render as JSON, 100 nodes", render + "json", None),
        ("diff", "render-diff, 16,384 nodes", diff, None),
        ("ad hoc", "List", files + "List", {}),
        ("ad hoc", "Get", files + "Get", {"id": adhoc.id}),
    ]


class Grafana:
    """One connection, as Grafana's proxy and data source keep it."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def ask(self, path: str, body: Any) -> tuple[float, int, bytes]:
        """Seconds, bytes on the wire, and the answer unpacked."""
        headers = {"X-Scope-OrgID": measuring.TENANT, "Accept-Encoding": "gzip", "Accept": "application/json; allow-utf8-labelnames=true"}
        if isinstance(body, bytes):
            headers |= {"Content-Type": "application/proto", "Connect-Protocol-Version": "1", "Accept": "*/*; allow-utf8-labelnames=true"}
        elif body is not None:
            headers |= {"Content-Type": "application/json", "X-Grafana-Org-Id": "1"}
            body = json.dumps(body)
        started = time.monotonic()
        self.connection.request("GET" if body is None else "POST", path, body, headers)
        answer = self.connection.getresponse()
        content = answer.read()
        took = time.monotonic() - started
        if answer.status != 200:
            sys.exit(f"{path}: {answer.status} {content[:500]!r}")
        plain = gzip.decompress(content) if answer.headers.get("Content-Encoding") == "gzip" else content
        return took, len(content), plain


class Adhoc:
    """An uploaded profile, and a service and a function to look into."""

    def __init__(self, grafana: Grafana, start: int, end: int, service: str = "checkout") -> None:
        self.service = service
        query = urllib.parse.quote(f'{CPU}{{service_name="{service}"}}')
        render = f"/pyroscope/render?query={query}&from={start}&until={end}&format=json&max-nodes=100"
        graph = json.loads(grafana.ask(render, None)[2])["flamebearer"]
        # The outermost call of the first stack.
        self.function = graph["names"][graph["levels"][1][3]]
        pprof = grafana.ask(QUERIER + "SelectMergeProfile", message((1, CPU), (2, f'{{service_name="{service}"}}'), (3, start), (4, end)))[2]
        upload = {"name": "cpu.pb.gz", "profile": base64.b64encode(gzip.compress(pprof)).decode()}
        self.id = json.loads(grafana.ask("/adhocprofiles.v1.AdHocProfileService/Upload", upload)[2])["id"]


def load(scale: int, server: measuring.Server) -> tuple[int, int]:
    """Sends the profiles, and returns their range in milliseconds."""
    end = measuring.loadgen([server], f"--scale={scale}", "--flush", "--push-only").now_ns // 1_000_000
    return end - ROUNDS * scale * INTERVAL_MS, end


def print_warm(scale: int, runs: int) -> None:
    with measuring.folder() as data, measuring.started(data) as server:
        start, end = load(scale, server)
        grafana = Grafana(server.port)
        adhoc = Adhoc(grafana, start, end)
        shifts = [run * INTERVAL_MS % ((end - start) // 2) for run in range(runs + 1)]
        print(f"| {scale}x: view | request | ms | bytes sent | unpacked |\n|---|---|---|---|---|")
        for moving in zip(*(requests(start + shift, end + shift, adhoc) for shift in shifts), strict=True):
            (view, name, _, _), answers = moving[0], [grafana.ask(path, body) for _, _, path, body in moving]
            took = sorted(answer[0] for answer in answers[1:])[runs // 2] * 1000
            print(f"| {view} | {name} | {took:.1f} | {answers[0][1]:,} | {len(answers[0][2]):,} |", flush=True)


def gets(server: measuring.Server) -> int:
    """GETs of the object store since the server started."""
    return int(measuring.metric(server, r'flamelake_object_storage_request_seconds_count\{[^}]*operation="get'))


def print_cold(scale: int, latency: int) -> None:
    """GETs and rounds of each request, each on a server of its own."""
    with measuring.folder() as data:
        with measuring.started(data) as server:
            start, end = load(scale, server)
            asked = requests(start, end, Adhoc(Grafana(server.port), start, end))
        print(f"| {scale}x, cold: view | request | GETs | rounds | ms |\n|---|---|---|---|---|")
        for view, name, path, body in asked:
            with measuring.started(data, f"--testing.storage-faults=get * delay:{latency}ms", measuring.NO_MERGING) as server:
                before = gets(server)
                took = Grafana(server.port).ask(path, body)[0] * 1000
                print(f"| {view} | {name} | {gets(server) - before} | {int(took / latency)} | {took:.0f} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=15)
    parser.add_argument("--cold", action="store_true")
    parser.add_argument("--latency", type=int, default=250, help="milliseconds")
    parser.add_argument("scale", type=int, nargs="*", default=[1])
    arguments = parser.parse_args()
    for scale in arguments.scale:
        if arguments.cold:
            print_cold(scale, arguments.latency)
        else:
            print_warm(scale, arguments.runs)


if __name__ == "__main__":
    main()
