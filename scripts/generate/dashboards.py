#!/usr/bin/env python3
"""Writes deploy/dashboards/*.json, and copies the dashboards and the alerts into the chart (helm/flamelake/files). With --check, it only compares.

Each panel is defined by a title, a unit and queries. The layout, colours and variables are shared by all dashboards."""
import json
import pathlib
import sys
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDER = ROOT / "deploy/dashboards"
N = '{namespace=~"$namespace"'
PUSHES = 'route=~"/push.v1.PusherService/Push|/ingest|/pyroscope/ingest|/profiling/v1/input|.*v1development.*"'
QUERIES = 'route=~"/querier.v1.*|/pyroscope/(render|render-diff|label-values|label-names)"'
JOB = 'job=~".*flamelake"'
FIVES = 'status_code=~"5.."'
OURS = 'outcome=~"internal|unavailable|unknown|deadline_exceeded|data_loss"'
CLIENTS = 'origin!="server"'
WRITES = 'operation=~"put.*|list.*"'
READS = 'operation=~"get.*|head.*"'
WRITTEN = 'direction="written"'
ERRORS = 'outcome=~"error|timed_out|out_of_space"'


# The definition of a panel, without its position on the dashboard.
Panel = dict[str, Any]


def sel(*matchers: str) -> str:
    return ", ".join([N, *matchers]) + "}"


def rate(metric: str, *matchers: str, by: str = "") -> str:
    total = f"sum by ({by}) " if by else "sum "
    return f"{total}(rate({metric}{sel(*matchers)}[$__rate_interval]))"


def quantile(q: float, metric: str, *matchers: str, by: str = "") -> str:
    labels = f"{by}, le" if by else "le"
    return f"histogram_quantile({q}, sum by ({labels}) (rate({metric}_bucket{sel(*matchers)}[$__rate_interval])))"


def latency(title: str, metric: str, *matchers: str, by: str = "") -> Panel:
    legend = f" {{{{{by}}}}}" if by else ""
    return panel(title, "s", *[(quantile(q, metric, *matchers, by=by), f"p{round(q * 100)}{legend}") for q in (0.5, 0.99)])


def or_zero(query: str) -> str:
    """Makes a query return 0 instead of no data, because a counter with labels is absent until its first increment."""
    return f"{query} or vector(0)"


def panel(title: str, unit: str, *queries: str | tuple[str, str], kind: str = "timeseries", stack: bool = False, text: str = "") -> Panel:
    return {"title": title, "unit": unit, "queries": [q if isinstance(q, tuple) else (q, "") for q in queries], "kind": kind,
            "stack": stack, "text": text}


def stat(title: str, unit: str, query: str, red: float | None = None, text: str = "") -> Panel:
    return panel(title, unit, query, kind="stat", text=text) | {"red": red}


def memory_and_cpu() -> list[dict[str, Any]]:
    return [
        panel("Memory", "bytes", (f"process_resident_memory_bytes{sel(JOB)}", "{{instance}}")),
        panel("CPU", "cores", (f"rate(process_cpu_seconds_total{sel(JOB)}[$__rate_interval])", "{{instance}}")),
    ]


def of_objective(rule: str, objective: str) -> str:
    """Selects the series of a recording rule of deploy/alerts/objectives.yaml."""
    return f"namespace_objective_source:flamelake_{rule}" + sel(f'objective="{objective}"')


def budget_stats(objective: str) -> list[Panel]:
    target = f'max(flamelake_objective:target:ratio{{objective="{objective}"}})'
    spent = f"max({of_objective('budget_burn:rate30d', objective)})"
    return [
        stat(f"Target for {objective}", "percentunit", target),
        stat(f"Good {objective}", "percentunit", f"1 - {spent} * (1 - {target})", text="By the servers or by the canary, whichever has seen the lower share."),
        stat(f"Budget of {objective} spent", "percentunit", spent, red=1),
    ]


def budget_panels(objective: str) -> list[Panel]:
    def burn_rate(window: str, alerts_from: float) -> Panel:
        rates = of_objective(f"budget_burn:rate{window}", objective)
        return panel(f"Burn rate over {window}", "short", (rates, "{{source}}"), (f"vector({alerts_from})", "alert"), text="A rate of 1 spends exactly the budget.")
    bad = panel(f"Bad {objective}", "reqps", (of_objective("bad_requests:rate2m", objective), "{{source}}"))
    return [bad, burn_rate("1h", 14.4), burn_rate("24h", 3)]


BOARDS = {
    "overview": ("Overview", {
        "Now": [
            stat("Processes up", "none", f"sum(up{sel(JOB)})"),
            stat("Processes down", "none", or_zero(f"count(up{sel(JOB)} == 0)"), red=1),
            stat("Members", "none", f"max(flamelake_ring_members{N}}})"),
            stat("Dead members", "none", f"max(flamelake_ring_members{N}}} - flamelake_ring_members_healthy{N}}})", red=1),
            stat("Processes without etcd", "none", or_zero(f"count(flamelake_ring_connected{N}}} == 0)"), red=1),
            stat("Profiles per second", "short", rate("flamelake_distributor_received_profiles_total")),
            stat("Pushes with server errors", "percentunit",
                 f"({or_zero(rate('flamelake_request_duration_seconds_count', PUSHES, FIVES))}) / {rate('flamelake_request_duration_seconds_count', PUSHES)}", red=0.01),
            stat("Queries with server errors", "percentunit",
                 f"({or_zero(rate('flamelake_querier_query_seconds_count', CLIENTS, OURS))}) / {rate('flamelake_querier_query_seconds_count', CLIENTS)}", red=0.01),
            stat("Oldest row not in a block", "s", f"max(flamelake_ingester_oldest_unflushed_seconds{N}}})", red=3600),
            stat("Recent rows: fullest ingester", "percentunit", f"max(flamelake_ingester_head_bytes{N}}} / flamelake_ingester_head_bytes_max{N}}})", red=0.8),
            stat("Damage", "none", f"sum(flamelake_journal_damaged_records_total{N}}}) + sum(flamelake_ingester_log_damage_total{N}}}) + sum(flamelake_catalog_damaged_objects_total{N}}}) + sum(flamelake_store_gateway_blocks_set_aside_total{N}}})",
                 red=1, text="Damaged records and places in logs, damaged catalog objects, and results that leave out a damaged block."),
            stat("Panics", "none", f"sum(flamelake_panics_total{N}}})", red=1),
        ],
        "Traffic": [
            panel("Pushes by status", "reqps", (rate("flamelake_request_duration_seconds_count", PUSHES, by="status_code"), "{{status_code}}"), stack=True),
            panel("Queries by outcome", "reqps", (rate("flamelake_querier_query_seconds_count", CLIENTS, by="outcome"), "{{outcome}}"), stack=True),
            latency("Duration of pushes", "flamelake_request_duration_seconds", PUSHES),
            latency("Duration of queries", "flamelake_querier_query_seconds", CLIENTS),
        ],
        "Processes": memory_and_cpu() + [
            panel("Versions", "none", (f"count by (version, revision) (flamelake_build_info{N}}})", "{{version}} {{revision}}")),
            panel("Open files", "percentunit", (f"process_open_fds{sel(JOB)} / process_max_fds", "{{instance}}")),
            panel("Certificates expire in", "s", (f"min by (file, use) (flamelake_certificate_expiry_timestamp_seconds{N}}} - time())", "{{file}} {{use}}")),
        ],
    }),
    "writes": ("Writes: from push to block", {
        "Distributor": [
            panel("Requests by route and status", "reqps", (rate("flamelake_request_duration_seconds_count", PUSHES, by="route, status_code"), "{{route}} {{status_code}}")),
            latency("Duration by route", "flamelake_request_duration_seconds", PUSHES, by="route"),
            panel("Received", "Bps", (rate("flamelake_distributor_received_bytes_total"), "uncompressed"), (rate("flamelake_request_message_bytes_sum", PUSHES), "as sent")),
            panel("Profiles and samples", "short", (rate("flamelake_distributor_received_profiles_total"), "profiles/s"), (rate("flamelake_distributor_received_samples_total"), "samples/s")),
            panel("Refused by reason", "short", (rate("flamelake_discarded_profiles_total", by="reason"), "{{reason}}"), stack=True),
            panel("Bytes being processed", "bytes", (f"flamelake_distributor_inflight_bytes{N}}}", "{{instance}}"), (f"max(flamelake_distributor_inflight_bytes_max{N}}})", "limit")),
        ],
        "Log": [
            latency("Time until a push is durable", "flamelake_journal_append_seconds"),
            latency("Duration of fsync", "flamelake_journal_fsync_seconds"),
            panel("Segments and bytes", "Bps", (rate("flamelake_journal_bytes_total"), "bytes/s"), (rate("flamelake_journal_segments_total"), "segments/s")),
            panel("Log not in blocks yet", "bytes", (f"flamelake_journal_uncovered_bytes{N}}}", "{{instance}}"), (f"max(flamelake_journal_uncovered_bytes_max{N}}})", "limit")),
            panel("Time to read the log at startup", "s", (f"flamelake_journal_replay_seconds_sum{N}}}", "{{instance}}")),
        ],
        "Recent rows and blocks": [
            panel("Memory for recent rows", "percentunit", (f"flamelake_ingester_head_bytes{N}}} / flamelake_ingester_head_bytes_max{N}}}", "{{instance}}")),
            panel("Profiles stored", "short", (rate("flamelake_ingester_profiles_total"), "stored"), (rate("flamelake_ingester_duplicates_total"), "retries recognised")),
            panel("Oldest row not in a block", "s", (f"flamelake_ingester_oldest_unflushed_seconds{N}}}", "{{instance}}")),
            panel("Flushes", "short", (rate("flamelake_ingester_flushes_total"), "done"), (rate("flamelake_ingester_flush_failures_total"), "failed")),
            latency("Duration of flushes", "flamelake_ingester_flush_seconds"),
            panel("Refused: memory for recent rows is full", "short", (rate("flamelake_ingester_head_full_total"), "pushes/s")),
            panel("Commits by outcome", "short", (rate("flamelake_catalog_commits_total", by="outcome"), "{{outcome}}")),
            panel("Remembered profile ids", "short", (f"flamelake_ingester_dedup_ids{N}}}", "{{instance}}")),
        ],
    }),
    "reads": ("Reads: queries and recording rules", {
        "Querier": [
            panel("Queries by method and outcome", "reqps", (rate("flamelake_querier_query_seconds_count", by="method, outcome"), "{{method}} {{outcome}}")),
            latency("Duration by method", "flamelake_querier_query_seconds", by="method"),
            panel("Plain routes and methods by status", "reqps", (rate("flamelake_request_duration_seconds_count", QUERIES, by="route, status_code"), "{{route}} {{status_code}}")),
            panel("Size of responses", "bytes", (quantile(0.99, "flamelake_response_message_bytes", QUERIES), "p99")),
            panel("Work", "short", (rate("flamelake_querier_blocks_total"), "blocks/s"), (rate("flamelake_querier_profiles_total"), "profiles/s"), (rate("flamelake_querier_samples_total"), "samples/s")),
            panel("Incomplete results", "short", (rate("flamelake_querier_partial_answers_total"), "results/s")),
            panel("Requests in progress", "short", (f"sum by (route) (flamelake_inflight_requests{sel(QUERIES)})", "{{route}}")),
            latency("Time to read a catalog", "flamelake_catalog_load_seconds"),
        ],
        "Recording rules": [
            panel("Delay", "s", (f"max by (instance) (flamelake_rules_lag_seconds{N}}})", "{{instance}}"), text="Samples that wait for longer than recording-rules.catch-up (1 hour) are lost."),
            panel("Samples by outcome", "short", (or_zero(rate("flamelake_rules_samples_total", by="outcome")), "{{outcome}}"), stack=True),
            panel("Windows retried and skipped", "short", (rate("flamelake_rules_retries_total"), "retried"), (rate("flamelake_rules_skipped_windows_total"), "skipped")),
        ],
        "Store-gateway": [
            latency("Duration of requests", "flamelake_store_gateway_query_seconds"),
            panel("Blocks", "short", (rate("flamelake_store_gateway_blocks_read_total"), "read"), (rate("flamelake_store_gateway_blocks_opened_total"), "opened")),
            panel("Cache hits", "percentunit", (f"1 - {rate('flamelake_store_gateway_blocks_opened_total')} / {rate('flamelake_store_gateway_blocks_read_total')}", "share")),
            panel("Cache", "bytes", (f"flamelake_store_gateway_cache_bytes{N}}}", "{{instance}}")),
            panel("Samples read", "short", (rate("flamelake_store_gateway_samples_total"), "samples/s")),
            panel("Damaged or missing blocks", "short", (rate("flamelake_store_gateway_blocks_set_aside_total"), "damaged"), (rate("flamelake_store_gateway_blocks_missing_total"), "missing")),
        ],
    }),
    "ring": ("Ring: members of the cluster", {
        "Members": [
            panel("Members, all and alive", "none", (f"flamelake_ring_members{N}}}", "known to {{instance}}"), (f"flamelake_ring_members_healthy{N}}}", "alive for {{instance}}")),
            panel("Connected to etcd", "none", (f"flamelake_ring_connected{N}}}", "{{instance}}")),
            panel("Epoch", "none", (f"flamelake_ring_epoch{N}}}", "{{instance}}")),
            panel("Last response from etcd", "dateTimeFromNow", (f"flamelake_ring_last_contact_timestamp_seconds{N}}} * 1000", "{{instance}}")),
        ],
        "Problems": [
            panel("Leases lost", "none", (f"flamelake_ring_leases_lost_total{N}}}", "{{instance}}")),
            panel("Registrations", "none", (f"flamelake_ring_registrations_total{N}}}", "{{instance}}")),
            panel("Member lists read again", "none", (f"flamelake_ring_relists_total{N}}}", "{{instance}}")),
            panel("Member lists held back", "none", (f"flamelake_ring_snapshots_refused_total{N}}}", "{{instance}}")),
            panel("Ingesters recovered, by", "none", (f"flamelake_ingester_peers_recovered_total{N}}}", "{{instance}}")),
            panel("New logs after a takeover", "none", (f"flamelake_ingester_logs_reopened_total{N}}}", "{{instance}}")),
        ],
        "Calls between members": [
            panel("Requests by route and status", "reqps", (rate("flamelake_request_duration_seconds_count", by="route, status_code"), "{{route}} {{status_code}}")),
            panel("Connections", "none", (f"flamelake_tcp_connections{N}}}", "{{instance}}")),
            panel("Clients of full ports", "ops", (rate("flamelake_tcp_connections_limited_total", by="port, effect"), "{{port}} {{effect}}")),
        ],
    }),
    "compactor": ("Compactor: merges and retention", {
        "Blocks": [
            panel("Blocks by level", "none", (f"sum by (level) (flamelake_compactor_blocks{N}}})", "level {{level}}"), stack=True),
            panel("Blocks that cannot be merged", "none", (f"max(flamelake_compactor_blocks_aside{N}}})", "blocks")),
            panel("Deleted", "short", (rate("flamelake_catalog_swept_total", by="kind"), "{{kind}}"), (rate("flamelake_compactor_blocks_expired_total"), "expired")),
        ],
        "Merges": [
            panel("Merges by level of the result", "short", (rate("flamelake_compactor_merges_total", by="level"), "level {{level}}")),
            latency("Duration of merges", "flamelake_compactor_merge_seconds"),
            panel("Failed and discarded merges", "short", (rate("flamelake_compactor_merge_failures_total"), "failed"), (rate("flamelake_compactor_lost_races_total"), "another commit was first")),
            panel("Bytes", "Bps", (rate("flamelake_compactor_merged_bytes_total", by="direction"), "{{direction}}")),
            panel("Rows", "short", (rate("flamelake_compactor_merged_rows_total", by="kind"), "{{kind}}")),
        ],
        "Cleanup": [
            panel("Tenants cleaned up", "short", (rate("flamelake_compactor_cleanups_total"), "done"), (rate("flamelake_compactor_cleanup_failures_total"), "failed")),
            panel("Blocks whose commit was lost", "none", (f"sum(flamelake_catalog_rescued_blocks_total{N}}})", "rescued"), (f"sum(flamelake_ingester_blocks_adopted_total{N}}})", "adopted")),
        ],
    }),
    "object-store": ("Object store: requests and cost", {
        "Requests": [
            panel("By operation", "reqps", (rate("flamelake_object_storage_request_seconds_count", by="operation"), "{{operation}}"), stack=True),
            panel("Failed after all attempts", "reqps", (or_zero(rate("flamelake_object_storage_request_seconds_count", ERRORS)), "requests/s")),
            panel("Retries", "reqps", (rate("flamelake_object_storage_retries_total", by="operation"), "{{operation}}")),
            panel("p99 by operation", "s", (quantile(0.99, "flamelake_object_storage_request_seconds", by="operation"), "{{operation}}")),
            panel("Bytes", "Bps", (rate("flamelake_object_storage_bytes_total", by="direction"), "{{direction}}")),
        ],
        "Cost per month at the current rate, with S3 list prices ($5 per million writes and lists, $0.40 per million reads)": [
            panel("Writes and lists", "currencyUSD", (f"{rate('flamelake_object_storage_request_seconds_count', WRITES)} * 2592000 * 5 / 1e6", "per month")),
            panel("Reads", "currencyUSD", (f"{rate('flamelake_object_storage_request_seconds_count', READS)} * 2592000 * 0.4 / 1e6", "per month")),
            panel("New bytes per day", "bytes", (f"{rate('flamelake_object_storage_bytes_total', WRITTEN)} * 86400", "log and blocks")),
        ],
    }),
    "tenants": ("Tenants: what each one sends and queries", {
        "Tenants": [
            panel("Profiles by tenant", "short", (f"topk(20, {rate('flamelake_distributor_received_profiles_total', by='tenant')})", "{{tenant}}")),
            panel("Bytes by tenant", "Bps", (f"topk(20, {rate('flamelake_distributor_received_bytes_total', by='tenant')})", "{{tenant}}")),
            panel("Samples by tenant", "short", (f"topk(20, {rate('flamelake_distributor_received_samples_total', by='tenant')})", "{{tenant}}")),
            panel("Refused by tenant and reason", "short", (f"topk(20, {rate('flamelake_discarded_profiles_total', by='tenant, reason')})", "{{tenant}} {{reason}}")),
            panel("Refused bytes", "Bps", (f"topk(20, {rate('flamelake_discarded_bytes_total', by='tenant, reason')})", "{{tenant}} {{reason}}")),
            panel("Share of all bytes", "percentunit", (f"topk(20, {rate('flamelake_distributor_received_bytes_total', by='tenant')} / scalar({rate('flamelake_distributor_received_bytes_total')}))", "{{tenant}}")),
        ],
        "Queries": [
            panel("Queries by tenant and outcome", "reqps", (f"topk(20, {rate('flamelake_querier_tenant_queries_total', by='tenant, outcome')})", "{{tenant}} {{outcome}}")),
            panel("Queries in progress by tenant", "short", (f"topk(20, {rate('flamelake_querier_tenant_query_seconds_sum', by='tenant')})", "{{tenant}}"),
                  text="The average number of queries that were queued or running. A query counts when it ends."),
            panel("p99 by tenant", "s", (f"topk(20, {quantile(0.99, 'flamelake_querier_tenant_query_seconds', by='tenant')})", "{{tenant}}")),
        ],
    }),
    "objectives": ("Objectives: error budgets of pushes and queries", {
        "Last 30 days": [*budget_stats("pushes"), *budget_stats("queries")],
        "Pushes": budget_panels("pushes"),
        "Queries": budget_panels("queries"),
    }),
}


def grafana_panel(spec: dict[str, Any], number: int, x: int, y: int, width: int, height: int) -> dict[str, Any]:
    defaults = {"unit": spec["unit"], "min": 0}
    if spec["kind"] == "stat":
        steps = [{"color": "green", "value": None}] + ([{"color": "red", "value": spec["red"]}] if spec["red"] else [])
        defaults["thresholds"] = {"mode": "absolute", "steps": steps}
    else:
        defaults["custom"] = {"fillOpacity": 10, "showPoints": "never", "stacking": {"mode": "normal" if spec["stack"] else "none"}}
    targets = [{"refId": chr(65 + n), "expr": expr, "legendFormat": legend, "datasource": {"type": "prometheus", "uid": "$datasource"}}
               for n, (expr, legend) in enumerate(spec["queries"])]
    return {"id": number, "title": spec["title"], "description": spec["text"], "type": spec["kind"],
            "datasource": {"type": "prometheus", "uid": "$datasource"}, "gridPos": {"x": x, "y": y, "w": width, "h": height},
            "fieldConfig": {"defaults": defaults, "overrides": []}, "targets": targets}


def board(name: str, title: str, rows: dict[str, list[Panel]]) -> dict[str, Any]:
    panels: list[dict[str, Any]] = []
    y = 0
    for row, specs in rows.items():
        panels.append({"id": len(panels) + 1, "type": "row", "title": row, "collapsed": False, "panels": [],
                       "gridPos": {"x": 0, "y": y, "w": 24, "h": 1}})
        y += 1
        width, height = (4, 4) if specs[0]["kind"] == "stat" else (8, 8)
        for n, spec in enumerate(specs):
            panels.append(grafana_panel(spec, len(panels) + 1, n * width % 24, y + n * width // 24 * height, width, height))
        y += -(-len(specs) * width // 24) * height
    variables = [
        {"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Prometheus"},
        {"name": "namespace", "type": "query", "query": "label_values(flamelake_build_info, namespace)", "includeAll": True, "allValue": ".*",
         "multi": False, "refresh": 2, "datasource": {"type": "prometheus", "uid": "$datasource"}, "current": {"text": "All", "value": "$__all"}},
    ]
    return {"uid": f"flamelake-{name}", "title": f"Flamelake / {title}", "tags": ["flamelake"], "schemaVersion": 39, "editable": True,
            "time": {"from": "now-3h", "to": "now"}, "refresh": "30s", "templating": {"list": variables}, "panels": panels,
            "links": [{"type": "dashboards", "tags": ["flamelake"], "asDropdown": True, "title": "Flamelake", "includeVars": True, "keepTime": True}]}


def files() -> dict[pathlib.Path, str]:
    """Returns the contents of every file that this script generates, by path."""
    wanted = {FOLDER / f"{name}.json": json.dumps(board(name, *spec), indent=1) + "\n" for name, spec in BOARDS.items()}
    in_chart = {ROOT / "helm/flamelake/files/dashboards" / path.name: text for path, text in wanted.items()}
    in_chart |= {ROOT / "helm/flamelake/files/alerts" / path.name: path.read_text() for path in (ROOT / "deploy/alerts").glob("*.yaml")}
    return wanted | in_chart


def main() -> None:
    for path, text in files().items():
        if "--check" in sys.argv:
            if not path.exists() or path.read_text() != text:
                sys.exit(f"{path.relative_to(ROOT)} is old: run scripts/generate/dashboards.py")
        else:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)


if __name__ == "__main__":
    main()
