"""Makes the requests that OpenTelemetry's eBPF profiler would send for the shop in Go. That profiler needs rights in the kernel, which tests do not have."""
import json
import random
from typing import Any

from agent_recordings import Fault, Recording, Request, Run

START_MS = 1_795_359_600_000
REPORT_SECONDS, SAMPLES_PER_SECOND, MINUTES = 5, 20, 8
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
FAULTS = {"slower": Fault("rankItems", 42, 44), "wait": Fault("reserveStock", 48, 49), "leak": Fault("rememberOrder", 54, 55), "request": Fault("priceCoupons", 58, 60)}
# The cores that each function takes in each version.
CORES = {"1.0": {"matchItems": 0.2, "rankItems": 0.05}, "1.1": {"matchItems": 0.2, "rankItems": 0.35}}
LINES = {"matchItems": 38, "rankItems": 44, "priceCoupons": 60}


def encode_report(version: str, at_ms: int, samples: list[tuple[str, str, str]]) -> bytes:
    """Each sample has its function, its endpoint and its trace. The profiler sends the labels of Go's goroutines with a prefix."""
    strings = {text: at for at, text in enumerate(["", "samples", "count", "cpu", "nanoseconds", "shop/shop.go"])}
    intern = lambda text: strings.setdefault(text, len(strings))
    attributes: list[dict[str, Any]] = [{}]
    rows: list[dict[str, Any]] = []
    for function, endpoint, trace in samples:
        labels = {"span_name": endpoint, "trace_id": trace, "span_id": trace[:16]}
        indices = list(range(len(attributes), len(attributes) + len(labels)))
        attributes += [{"keyStrindex": intern(f"process.context.label.{key}"), "value": {"stringValue": value}} for key, value in labels.items()]
        rows.append({"stackIndex": list(LINES).index(function) + 1, "timestampsUnixNano": [str(at_ms * 10**6 + len(rows))], "attributeIndices": indices})
    functions = [{"nameStrindex": intern(f"main.{name}"), "filenameStrindex": intern("shop/shop.go")} for name in LINES]
    locations = [{"lines": [{"functionIndex": at, "line": line}]} for at, line in enumerate(LINES.values(), 1)]
    profile = {"sampleType": {"typeStrindex": 1, "unitStrindex": 2}, "periodType": {"typeStrindex": 3, "unitStrindex": 4}, "samples": rows,
               "period": 10**9 // SAMPLES_PER_SECOND, "timeUnixNano": str(at_ms * 10**6), "durationNano": str(REPORT_SECONDS * 10**9)}
    names = {"service.name": "ebpf", "service.version": version, "version": version, "k8s.pod.name": f"shop-{version}"}
    resource = {"attributes": [{"key": key, "value": {"stringValue": value}} for key, value in names.items()]}
    dictionary = {"stringTable": list(strings), "attributeTable": attributes, "linkTable": [{}], "mappingTable": [{}], "functionTable": [{}, *functions],
                  "locationTable": [{}, *locations], "stackTable": [{}, *({"locationIndices": [at + 1]} for at in range(len(LINES)))]}
    return json.dumps({"resourceProfiles": [{"resource": resource, "scopeProfiles": [{"profiles": [profile]}]}], "dictionary": dictionary}).encode()


def make_recording() -> Recording:
    draws = random.Random(1)
    release_ms, end_ms = START_MS + MINUTES * 60_000, START_MS + 2 * MINUTES * 60_000
    requests = []
    for at_ms in range(START_MS, end_ms, REPORT_SECONDS * 1000):
        version = "1.0" if at_ms < release_ms else "1.1"
        samples = [(function, "GET /search", draws.randbytes(16).hex()) for function, cores in CORES[version].items()
                   for _ in range(REPORT_SECONDS * SAMPLES_PER_SECOND) if draws.random() < cores]
        if at_ms == release_ms + 180_000:
            samples += [("priceCoupons", "GET /checkout", TRACE)] * SAMPLES_PER_SECOND
        requests.append(Request("/v1development/profiles", {"content-type": "application/json"}, encode_report(version, at_ms, samples)))
    return Recording([Run("ebpf", release_ms, end_ms, TRACE, TRACE[:16], sum(CORES["1.1"].values()))], FAULTS, "", requests)
