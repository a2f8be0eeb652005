#!/usr/bin/env python3
"""Checks the responses of a real server against the OpenAPI document. The test fails if a response has a field that the document lacks, or if a route
with a typed response was never called. FLAMELAKE_BIN is the path of the server binary."""
import base64
import json
import pathlib
import sys
import time
import urllib.parse
from typing import Any

import jsonschema

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from api_server import COMPARISON, TENANT, push_versions, start_server

DOCUMENT = json.loads((exercised.ROOT / "crates/server/flamelake/openapi.json").read_text())
OPERATIONS = {it["operationId"]: (method.upper(), path, it) for path, item in DOCUMENT["paths"].items() for method, it in item.items()}
# These operations require GitHub, an identity provider or a binary with symbols, so the integration tests cover them instead.
NOT_CALLED = ("VCS_", "create_session", "Debuginfo_UploadFinished")


def forbid_other_fields(schema: Any) -> Any:
    if isinstance(schema, list):
        return [forbid_other_fields(it) for it in schema]
    if not isinstance(schema, dict):
        return schema
    is_object = schema.get("type") == "object" and "properties" in schema
    return {**({"additionalProperties": False} if is_object else {}), **{key: forbid_other_fields(it) for key, it in schema.items()}}


COMPONENTS = forbid_other_fields(DOCUMENT["components"])


def find_schema(message: dict[str, Any]) -> Any:
    return message.get("content", {}).get("application/json", {}).get("schema")


def validate(name: str, value: Any, schema: Any) -> None:
    errors = [f"{it.json_path}: {it.message[:300]}" for it in jsonschema.Draft202012Validator({**schema, "components": COMPONENTS}).iter_errors(value)]
    assert not errors, f"{name} does not match the OpenAPI document: {errors}"


class Api:
    def __init__(self, url: str, token: str) -> None:
        self.url, self.token = url, token
        self.called: set[str] = set()

    def __call__(self, operation_id: str, body: Any = None, status: int = 200, /, **parameters: Any) -> Any:
        method, path, operation = OPERATIONS[operation_id]
        form = operation.get("requestBody", {}).get("content", {}).get("application/x-www-form-urlencoded")
        known = form["schema"]["properties"] if form else [it["name"] for it in operation.get("parameters", [])]
        assert set(parameters) <= set(known), f"{operation_id} does not document all of the parameters {list(parameters)}"
        query = urllib.parse.urlencode({name: it for name, it in parameters.items() if f"{{{name}}}" not in path}, doseq=True)
        headers = {"Authorization": f"Bearer {self.token}", "X-Scope-OrgID": TENANT, "Content-Type": "application/json"}
        if body is not None:
            validate(f"the request of {operation_id}", body, find_schema(operation["requestBody"]))
        data = None if body is None else json.dumps(body).encode()
        if form:
            data, query, headers["Content-Type"] = query.encode(), "", "application/x-www-form-urlencoded"
        found, text = exercised.ask(f"{self.url}{path.format(**parameters)}?{query}", method, data, headers)
        assert found == status, f"{operation_id}: {found} {text}"
        self.called.add(operation_id)
        if not (schema := find_schema(operation["responses"][str(status) if status < 400 else "default"])):
            return text
        validate(operation_id, json.loads(text), schema)
        return json.loads(text)


def wait_for_finding(call: Api) -> str:
    """Returns the id of a finding. A request checks new services for two seconds at most, so on a busy machine it can return no findings."""
    deadline = time.monotonic() + 120
    while not (findings := call("list_findings")["findings"]):
        assert time.monotonic() < deadline, "list_findings returned no findings for two minutes"
        time.sleep(0.1)
    return str(findings[0]["id"])


def call_queries(call: Api) -> None:
    cpu, by_id = {"query": "cpu{}"}, {"query": exercised.TYPE + "{}"}
    for suffix in ("", "_by_form"):
        parts = ["series", "sums", "functions", "function_series", "packages", "callers", "callees", "tree", "lines", "places"]
        assert call("get_readings" + suffix, **cpu, include=parts, function="main.pay", groupBy="version", stacks="hide=none")["functions"]
        assert call("list_kinds" + suffix)["kinds"]
    call("get_readings", None, 400, include="colours")
    assert call("get_overview", query='{service_name="shop"}')["kinds"]
    assert call("rank_changes", query='{service_name="shop"}', since="now-5m")["summary"]
    assert call("list_marks")["marks"] == []
    assert call("find_trace", id="4bf92f3577b34da6a3ce929d0e0e4736")["summary"]
    assert call("read_ids", text="span=0xB7AD6B7169203331")["spans"] == ["b7ad6b7169203331"]
    assert call("read_times", until="2026-11-22 16:00", zone="Europe/Berlin")["until"]["unix_ms"] == 1_795_359_600_000
    assert call("explain_empty", query='cpu{colour="red"}')["reason"] == "no_label"
    assert call("find_functions", q="pay", shares="true", **by_id)["functions"]
    assert call("get_function_series", groupBy="version", **by_id)["functions"]
    assert call("compare", {**COMPARISON, "all_functions": True})["changed"][0]["function"] == "main.pay"
    finding = wait_for_finding(call)
    assert [(it["id"], it["scope"]) for it in call("list_findings", id=finding, active_from="now-1h")["findings"]] == [(finding, "all_pods")]
    assert not call("list_findings", active_until="now-30d")["findings"]
    dismissal = call("dismiss_finding", id=finding, duration="2h", reason="known")["dismissal"]
    assert (dismissal["until_ms"] - dismissal["since_ms"], dismissal["reason"]) == (7_200_000, "known") and "operator" in dismissal["by"], dismissal
    call("dismiss_finding", None, 400, id=finding, duration="soon")
    assert [event["kind"] for event in call("restore_finding", id=finding)["events"]] == ["opened", "dismissed", "restored"]
    assert call("dismiss_service", service="shop", duration="1d")["dismissals"] and not call("list_findings")["findings"]
    assert call("restore_service", service="shop")["findings"]
    assert call("dismiss_service", service="shpo")["notes"][-1]["kind"] == "unknown_service"
    assert "url_file" in call("test_receivers")["receivers"][0]["answer"]
    assert call("post_alerts", {"alerts": [{"status": "firing", "labels": {"alertname": "Slow", "service": "shop"}}]})["accepted"] == 1
    assert call("explain_alert", labels="alertname=Slow,service=shop")["service"] == "shop"
    call("refresh_findings")
    assert call("list_releases", service="shop", version="2")["releases"]
    exercised.ask(call.url + "/ingest?name=old&from=1&until=2", "POST", b"a;b 1", {"Authorization": f"Bearer {call.token}", "X-Scope-OrgID": TENANT})
    assert call("list_refusals")["recent"] and call("list_costs")["services"] and call("get_cardinality")["labels"]


def call_receivers(call: Api) -> None:
    # The server itself stands in for a chat, and refuses the test message.
    call("patch_tenant", {"limits": {"findings_receiver_hosts": urllib.parse.urlsplit(call.url).netloc}}, tenant=TENANT)
    call("set_own_receiver", {"url": call.url + "/hook", "kinds": ["leak"]}, name="own")
    assert [it["name"] for it in call("list_own_receivers")["receivers"]] == ["own"]
    assert not call("test_receiver", name="own")["receivers"][0]["is_accepted"]
    assert not call("remove_own_receiver", name="own")["receivers"]


def call_methods(call: Api) -> None:
    times = {"start": int(time.time() - 3600) * 1000, "end": int(time.time() + 60) * 1000}
    selection = {**times, "profileTypeID": exercised.TYPE, "labelSelector": "{}"}
    profile = base64.b64encode(exercised.PROFILE.read_bytes()).decode()
    file = call("AdHocProfile_Upload", {"name": "cpu.pprof", "profile": profile})["id"]
    rule = call("RecordingRules_UpsertRecordingRule", {"metricName": "profiles_cpu", "matchers": [f'{{__profile_type__="{exercised.TYPE}"}}']})["rule"]["id"]
    # If a protobuf field occurs twice, the last value wins. Appending field 9 (`time_nanos`) therefore changes the profile's time.
    recent = base64.b64encode(exercised.PROFILE.read_bytes() + b"\x48" + exercised.varint(time.time_ns())).decode()
    labels = [{"name": "__name__", "value": "process_cpu"}, {"name": "service_name", "value": "till"}]
    build = {"gnuBuildId": "0123456789abcdef"}
    bodies: dict[str, Any] = {
        "Pusher_Push": {"series": [{"labels": labels, "samples": [{"rawProfile": recent}]}]},
        "Querier_ProfileTypes": times, "Querier_LabelNames": times, "Querier_LabelValues": {**times, "name": "version"},
        "Querier_Series": times, "Querier_SelectMergeStacktraces": selection, "Querier_SelectMergeProfile": selection,
        "Querier_SelectMergeSpanProfile": {**selection, "spanSelector": ["0102030405060708"]}, "Querier_SelectSeries": {**selection, "step": 60, "groupBy": ["pod"]},
        "Querier_SelectHeatmap": {**selection, "step": 60, "queryType": "HEATMAP_QUERY_TYPE_INDIVIDUAL", "exemplarType": "EXEMPLAR_TYPE_INDIVIDUAL"},
        "Querier_Diff": {"left": selection, "right": selection}, "AdHocProfile_Get": {"id": file}, "AdHocProfile_Diff": {"leftId": file, "rightId": file},
        "AdHocProfile_Delete": {"id": file},
        "Settings_Set": {"setting": {"name": "colour", "value": "blue"}}, "Settings_Get": {}, "Settings_Delete": {"name": "colour"},
        "RecordingRules_ListRecordingRules": {}, "RecordingRules_GetRecordingRule": {"id": rule}, "RecordingRules_DeleteRecordingRule": {"id": rule},
        "Debuginfo_ShouldInitiateUpload": {"file": build}, "Debuginfo_ListDebuginfo": {}, "Debuginfo_DeleteDebuginfo": build,
    }
    for name in [*bodies, *(name for name in OPERATIONS if name[0].isupper() and name not in {*bodies, *call.called} and not name.startswith(NOT_CALLED))]:
        call(name, bodies.get(name, {}))


def call_operators(call: Api) -> None:
    call("create_token", {"tenants": [TENANT], "rights": ["push"], "expires_at_ms": 4 * 10**12}, name="agents")
    call("list_tokens")
    call("revoke_token", name="agents")
    exercised.ask(call.url + "/ingest?name=shop", "POST", b"a 1", {"Authorization": "Bearer unknown"})
    assert call("list_refused_senders")["senders"]
    call("flush", None, 204)
    call("get_delete", id=call("create_delete", {"selector": '{version="1"}', "start": 1})["id"])
    call("put_plan", {"limits": {"monthly_quota_bytes": "1GiB"}}, plan="gold")
    assert call("patch_plan", {"limits": {"ingestion_rate_mb": 8}}, plan="gold") == call("list_plans")["plans"][0]
    call("patch_tenant", {"plan": "gold"}, tenant=TENANT)
    assert call("get_own_usage")["quota"]["state"] == "ok"
    call("patch_tenant", {"plan": ""}, tenant=TENANT)
    assert call("remove_plan", plan="gold")["plans"] == []
    assert call("close_month", month="2020-01")["closed_at_ms"]
    call("patch_tenant", {"limits": {"ingestion_rate_mb": 9, "retention_period": None}}, tenant=TENANT)
    for name in ("get_usage", "get_own_usage"):
        assert call(name, by="day,service")["rows"]
    call("get_ring", format="json")
    assert call("list_queries", tenant=TENANT)["unanswered"] == []
    call("cancel_query", None, 404, id="0123456789abcdef")
    for name in ("list_deletes", "list_members", "list_changes", "repair_directory", "get_build_info", "get_tenant_limits", "get_compactor_status",
                 "get_shutdown", "prepare_downscale", "get_downscale", "cancel_downscale"):
        call(name)
    for name in ("get_tenant", "recount_tenant", "suspend_tenant", "resume_tenant", "remove_tenant"):
        call(name, tenant=TENANT)
    assert call("list_tenants")["tenants"][0]["removal"]


def avoid_midnight() -> None:
    """Sleeps until midnight UTC if that is less than three minutes away, because the usage report is empty when a new month begins."""
    seconds_left = 86_400 - time.time() % 86_400
    if seconds_left < 180:
        time.sleep(seconds_left)


def main() -> None:
    avoid_midnight()
    with start_server() as (url, token):
        call = Api(url, token)
        call("put_tenant", {"title": "Acme"}, tenant=TENANT)
        push_versions(url, token)
        for calls in (call_queries, call_receivers, call_methods, call_operators):
            calls(call)
    typed = {name for name, (_, _, it) in OPERATIONS.items() if find_schema(it["responses"].get("200", {})) and not name.startswith(NOT_CALLED)}
    assert typed <= call.called, f"not called: {sorted(typed - call.called)}"
    print(f"api: the answers of {len(call.called)} operations agree with the document")


if __name__ == "__main__":
    main()
