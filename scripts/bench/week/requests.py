"""The main kinds of request of Grafana, the web UI, Prometheus and MCP. Where an answer has a total, it is compared with what was pushed."""
import concurrent.futures
import json
import urllib.parse
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import measuring

import exercised

from .company import LARGE, MANY_PODS, TRACED, Truth

CPU, HEAP = exercised.TYPE, "memory:inuse_space:bytes:space:bytes"
NODES = 16_384
# A browser opens this many connections to a server.
CONNECTIONS = 6


class WrongAnswer(Exception):
    """A request was refused, or its total is wrong."""


class Client(NamedTuple):
    """Sends requests for one time range, in Unix seconds. `step` is that of a chart."""
    server: measuring.Server
    truth: Truth
    start: int
    end: int
    step: int

    def send(self, path: str, body: Any = None) -> str:
        headers = {**measuring.HEADERS, "Content-Type": "application/json", "Accept": "application/json, text/event-stream"}
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
        status, text = exercised.ask(self.server.url + path, method, data, headers, measuring.TIMEOUT_SECONDS)
        if status != 200:
            raise WrongAnswer(f"{status} {text[:200]}")
        return text

    def get(self, path: str, **parameters: Any) -> str:
        return self.send(f"{path}?{urllib.parse.urlencode({'from': self.start, 'until': self.end, **parameters}, doseq=True)}")

    def readings(self, service: str | None, **parameters: Any) -> str:
        return self.get("/api/v1/readings", query=f"cpu{select(service)}", **parameters)

    def call(self, method: str, **fields: Any) -> Any:
        return json.loads(self.send(f"/querier.v1.QuerierService/{method}", {"start": self.start * 1000, "end": self.end * 1000, **fields}))

    def call_for(self, method: str, service: str | None, kind: str = CPU, **fields: Any) -> Any:
        return self.call(method, profileTypeID=kind, labelSelector=select(service), **fields)

    def pushed(self, service: str | None) -> int:
        return self.truth.total([service] if service else list(self.truth.cpu), self.start, self.end)

    def chart(self, service: str | None, **fields: Any) -> None:
        series = self.call_for("SelectSeries", service, step=self.step, **fields).get("series", [])
        # The first point is at the start of the range, and sums the step before it.
        points = [point for one in series for point in one["points"] if int(point["timestamp"]) > self.start * 1000]
        require_total(round(sum(point.get("value", 0) for point in points)), self.pushed(service))

    def flame_graph(self, service: str | None) -> None:
        require_total(int(self.call_for("SelectMergeStacktraces", service, maxNodes=NODES)["flamegraph"].get("total", 0)), self.pushed(service))

    def export(self) -> None:
        samples = self.call_for("SelectMergeProfile", LARGE, maxNodes=NODES).get("sample", [])
        require_total(sum(int(sample["value"][-1]) for sample in samples), self.pushed(LARGE))

    def span_flame_graph(self) -> None:
        answer = self.call_for("SelectMergeSpanProfile", TRACED, spanSelector=[self.truth.span_id], maxNodes=NODES)
        require_total(int(answer["flamegraph"].get("total", 0)), self.truth.span_nanoseconds)

    def trace(self) -> None:
        if TRACED not in self.get("/api/v1/traces", id=self.truth.trace_id):
            raise WrongAnswer(f"the trace does not show {TRACED}")

    def heatmap(self, service: str, query_type: str, exemplar_type: str) -> None:
        self.call_for("SelectHeatmap", service, step=(self.end - self.start) / 60, queryType=f"HEATMAP_QUERY_TYPE_{query_type}", exemplarType=f"EXEMPLAR_TYPE_{exemplar_type}")

    def halves(self) -> list[tuple[int, int]]:
        middle = (self.start + self.end) // 2
        return [(self.start, middle), (middle, self.end)]

    def diff(self) -> None:
        left, right = ({"profileTypeID": CPU, "labelSelector": select(LARGE), "start": start * 1000, "end": end * 1000, "maxNodes": NODES} for start, end in self.halves())
        answer = json.loads(self.send("/querier.v1.QuerierService/Diff", {"left": left, "right": right}))
        require_total(int(answer["flamegraph"]["total"]), self.pushed(LARGE))

    def compare(self) -> None:
        baseline, candidate = ({"query": select(LARGE), "from": str(start), "until": str(end)} for start, end in self.halves())
        self.send("/api/v1/compare", {"profile_type": "cpu", "baseline": baseline, "candidate": candidate})

    def service_page(self) -> None:
        parts: list[dict[str, Any]] = [{"include": "series", "step": self.step, "limit": 20}, {"include": "tree,functions", "limit": 4000, "maxNodes": NODES},
                                       {"include": "functions", "stacks": "own", "limit": 4000}, {"groupBy": ["service_name", "version"], "limit": 2000}]
        for_each_at_once(lambda part: self.readings(LARGE, **part), parts)

    def promql(self, outer: str, metric: str, **labels: str) -> None:
        matchers = ",".join(f'{name}="{value}"' for name, value in {"profile_type": CPU, **labels}.items())
        query = f"{outer} (rate({metric}{{{matchers}}}[{max(1200, 4 * self.step)}s]))"
        self.send(f"/prometheus/api/v1/query_range?{urllib.parse.urlencode({'query': query, 'start': self.start, 'end': self.end, 'step': self.step})}")

    def mcp(self, tool: str, **arguments: str) -> None:
        parameters = {"name": tool, "arguments": {**arguments, "from": str(self.start), "until": str(self.end)}}
        text = self.send("/mcp", {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": parameters})
        if '"isError":true' in text or '"result"' not in text:
            raise WrongAnswer(text[:200])


def select(service: str | None) -> str:
    return f'{{service_name="{service}"}}' if service else "{}"


def require_total(found: int, pushed: int) -> None:
    if found != pushed:
        raise WrongAnswer(f"the total is {found}, but {pushed} was pushed")


def for_each_at_once(send: Callable[[Any], object], items: Sequence[Any]) -> None:
    with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as browser:
        list(browser.map(send, items))


Work = Callable[[Client], object]
REQUESTS: dict[str, Work] = {
    "services and their types": lambda client: client.call("Series", labelNames=["service_name", "__profile_type__"]),
    "values of a label": lambda client: client.call("LabelValues", name="pod"),
    "chart of a service": lambda client: client.chart(LARGE),
    "chart of each service": lambda client: for_each_at_once(client.chart, list(client.truth.cpu)),
    "chart of many pods": lambda client: client.chart(MANY_PODS),
    "chart of many pods, with exemplars": lambda client: client.chart(MANY_PODS, exemplarType="EXEMPLAR_TYPE_INDIVIDUAL"),
    "chart of a call site": lambda client: client.call_for("SelectSeries", LARGE, step=client.step, stackTraceSelector={"callSite": [{"name": name} for name in client.truth.call_site]}),
    "heatmap of many pods": lambda client: client.heatmap(MANY_PODS, "INDIVIDUAL", "INDIVIDUAL"),
    "heatmap of spans": lambda client: client.heatmap(TRACED, "SPAN", "SPAN"),
    "flame graph of a service": lambda client: client.flame_graph(LARGE),
    "flame graph of a small service": lambda client: client.flame_graph("small-00"),
    "flame graph of a service, a day earlier": lambda client: client._replace(start=client.start - 86_400, end=client.end - 86_400).flame_graph(LARGE),
    "flame graph of a heap": lambda client: client.call_for("SelectMergeStacktraces", LARGE, HEAP, maxNodes=NODES),
    "flame graph of all services": lambda client: client.flame_graph(None),
    "flame graph of a span": Client.span_flame_graph,
    "diff of two halves": Client.diff,
    "export as pprof": Client.export,
    "web UI: start page, costs": lambda client: client.readings(None, groupBy="service_name", include="series", step=client.step),
    "web UI: start page, marks": lambda client: client.get("/api/v1/overview/marks"),
    "web UI: first page of a service": Client.service_page,
    "web UI: overview": lambda client: client.get("/api/v1/overview", query=select(LARGE)),
    "web UI: comparison": Client.compare,
    "web UI: functions over time": lambda client: client.readings(LARGE, include="series,functions,function_series", step=client.step, limit=8),
    "web UI: callers and callees": lambda client: client.readings(LARGE, include="callers,callees", function=client.truth.call_site[-1], depth=64, maxNodes=NODES),
    "web UI: lines of a function": lambda client: client.readings(LARGE, include="lines", function=client.truth.call_site[-1]),
    "web UI: functions of all services": lambda client: client.readings(None, include="functions", limit=200),
    "web UI: search for a function": lambda client: client.get("/api/v1/functions", regex="(?i)step12", limit=50),
    "web UI: one trace": Client.trace,
    "PromQL: cores by service": lambda client: client.promql("sum by (service_name)", "flamelake_profile_value"),
    "PromQL: one function": lambda client: client.promql("sum", "flamelake_function_value", service_name=LARGE, function=client.truth.call_site[-1]),
    "MCP: find_hotspots": lambda client: client.mcp("find_hotspots", service=LARGE),
    "MCP: find_function": lambda client: client.mcp("find_function", name="Step12"),
}
