"""Two teams and their pull requests behind one agent, by the commands of docs/operations/tenants.md#a-tenant-for-each-team.

As in profiler.py, only the sampling is not real. The Collector also sends everything to the tenant `whole`, which is not split, for comparison.
"""
import json
import os
import re
import subprocess
import urllib.parse
import urllib.request

from helm_release import Object, Release, require, run, wait_until
from manual_reader import Reader

PAGE = "operations/tenants.md"
RETENTIONS = {"shop": "90d", "bank": "14d", "previews": "2d"}
# The namespaces of the shop have its label, the bank's has no label, and a rule joins those of the pull requests.
TEAMS = {"shop": "shop", "jobs": "shop", "bank": "bank", "pr-1": "previews", "pr-2": "previews"}
# These pods claim in every way that they belong to the bank.
LIARS = ["jobs", "pr-1"]
CLAIMS = ["namespace", "k8s.namespace.name", "team"]
FLOOD_PROCESSES = 200


class Queries:
    """The queries of the start page."""

    def __init__(self, url: str, token: str) -> None:
        self.url, self.token = url, token

    def get(self, path: str, tenant: str) -> Object:
        headers = {"authorization": f"Bearer {self.token}"} | ({"x-scope-orgid": tenant} if tenant else {})
        with urllib.request.urlopen(urllib.request.Request(self.url + path, headers=headers), timeout=60) as answer:
            return json.load(answer)

    def sums(self, label: str, tenant: str = "") -> dict[str, tuple[int, int]]:
        """Returns the number of profiles and the CPU time for each value of a label."""
        groups = self.get("/api/v1/readings?" + urllib.parse.urlencode({"query": "cpu{}", "groupBy": label}), tenant)["groups"]
        return {group["labels"].get(label, ""): (group["profiles"], group["sum"]) for group in groups}


def start_pod(namespace: str) -> str:
    """Returns the id of the container of a new pod in a new namespace."""
    metadata: Object = {"name": f"web-{namespace}", "labels": {"app.kubernetes.io/name": "web"}}
    if namespace in LIARS:
        metadata["labels"] |= dict.fromkeys([*CLAIMS, "kubernetes.io/metadata.name"], "bank")
        metadata["annotations"] = {f"resource.opentelemetry.io/{name}": "bank" for name in CLAIMS}
    spec = {"containers": [{"name": "web", "image": f"{os.environ['REGISTRY']}/acme/shop:1.4.2"}], "tolerations": [{"operator": "Exists"}]}
    run("kubectl", "create", "namespace", namespace)
    if TEAMS[namespace] == "shop":
        run("kubectl", "label", "namespace", namespace, "team=shop")
    wait_until(lambda: run("kubectl", "get", "serviceaccounts", f"--namespace={namespace}"), "the namespace has its service account")
    run("kubectl", "create", f"--namespace={namespace}", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
    run("kubectl", "wait", f"--namespace={namespace}", "--for=condition=Ready", "pod", metadata["name"], "--timeout=120s")
    pod = json.loads(run("kubectl", "get", f"--namespace={namespace}", "pod", metadata["name"], "--output=json"))
    return pod["status"]["containerStatuses"][0]["containerID"].split("://")[1]


def install(release: Release) -> tuple[Reader, Queries]:
    """Follows the manual up to the limits, and returns the operator's shell and queries."""
    run("kubectl", "label", "--overwrite", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=privileged")
    release.install("values.yaml", {})
    reader = Reader(release)
    reader.follow("operations/kubernetes.md", "Tenants and tokens")
    operator = Queries(release.url("flamelake"), (reader.folder / "operator.txt").read_text().split()[0])
    reader.variables |= {"FLAMELAKE_URL": operator.url, "FLAMELAKE_TOKEN": operator.token}
    whole = {"endpoint": "http://flamelake:4040", "headers": {"x-scope-orgid": "whole", "authorization": f"Bearer {operator.token}"}}
    release.upgrade({"profiler": {"config": {
        "receivers": {"otlp": {"protocols": {"grpc": {"endpoint": "0.0.0.0:4317"}}}}, "exporters": {"otlp_http/whole": whole},
        "service": {"pipelines": {"profiles": {"receivers": ["otlp"], "exporters": ["otlp_http", "otlp_http/whole"]}}}}}})
    reader.follow(PAGE, "Turn it on")
    reader.follow(PAGE, "Join namespaces by a rule")
    reader.follow(PAGE, "Set the limits")
    wait_until(lambda: "ns-shop" in reader.type("flamelake admin tenants list\n"), "the server has the limits")
    release.kubectl("rollout", "status", "daemonset/flamelake-profiler", "--timeout=120s")
    return reader, operator


def report(release: Release, operator: Queries, processes: list[str]) -> None:
    """Lets the agent send four more reports of these processes."""
    agent = release.pods("profiler")[0]["status"]["podIP"]

    def count() -> int:
        return operator.sums("namespace", "whole").get("shop", (0, 0))[0]
    before = count()
    with subprocess.Popen([os.environ["REPORT"], f"{agent}:4317", *processes]) as reporter:
        try:
            wait_until(lambda: count() >= before + 4, "the agent has sent four reports")
        finally:
            reporter.kill()


def teams(release: Release) -> None:
    containers = {namespace: start_pod(namespace) for namespace in TEAMS}
    for liar in LIARS:
        containers[liar] += "".join(f",{name}=bank" for name in [*CLAIMS, "flamelake:namespace", "flamelake:team"])
    reader, operator = install(release)
    tokens = {name: re.findall(r"flk_\w+", reader.type(reader.read(PAGE, "Give access").replace("shop", name).replace("create platform", f"create platform-{name}")))
              for name in RETENTIONS}
    platform = Queries(operator.url, tokens["shop"][1])
    release.say("followed the manual")

    def by_tenant_if_whole() -> dict[str, tuple[int, int]]:
        totals: dict[str, tuple[int, int]] = {}
        for namespace, (profiles, cpu) in operator.sums("namespace", "whole").items():
            tenant = f"ns-{TEAMS[namespace]}" if namespace else "pods"
            earlier_profiles, earlier_cpu = totals.get(tenant, (0, 0))
            totals[tenant] = (earlier_profiles + profiles, earlier_cpu + cpu)
        return totals
    # The last process runs outside of any pod.
    report(release, operator, [*containers.values(), ",namespace=bank,k8s.namespace.name=bank,team=bank"])
    wait_until(lambda: platform.sums("__tenant_id__") == by_tenant_if_whole(), "the platform's page adds up to the whole")
    wait_until(lambda: operator.sums("namespace", "pods") == {"": operator.sums("namespace", "whole")[""]}, "the agent's tenant has only the process without a pod")
    for name, retention in RETENTIONS.items():
        team = Queries(operator.url, tokens[name][0])
        own_pods = {f"web-{namespace}" for namespace, owner in TEAMS.items() if owner == name}
        for tenant in ("", "~ns-*"):
            pods = set(team.sums("k8s.pod.name", tenant))
            require(pods == own_pods, f"the team {name} sees the pods {pods}")
        shown = reader.type(f"flamelake admin tenants show ns-{name}\n")
        require(re.search(rf"^retention_period +file +\S+ +{retention}$", shown, re.M), f"ns-{name} does not keep {retention}: {shown}")
    reader.type("flamelake query labels service_name --tenant ns-bank\n", False, FLAMELAKE_TOKEN=tokens["shop"][0])
    release.say(f"each team sees only its pods, and has its own retention; the platform sees {platform.sums('__tenant_id__')}")

    reader.type("flamelake admin tenants set ns-previews ingestion_rate_mb=0.001 ingestion_burst_size_mb=0.01\n")
    report(release, operator, [containers["shop"], containers["bank"], *[containers["pr-1"]] * FLOOD_PROCESSES])

    def list_losers() -> list[str]:
        stored = platform.sums("__tenant_id__")
        return [tenant for tenant, sums in by_tenant_if_whole().items() if stored[tenant] != sums]
    wait_until(lambda: list_losers() == ["ns-previews"], "only the flooding team has lost profiles")
    reasons = {refusal["reason"] for refusal in Queries(operator.url, tokens["previews"][0]).get("/api/v1/discarded", "")["discarded"]}
    require(reasons == {"rate_limited"}, f"the flooding team is told {reasons}")
    logs = release.kubectl("logs", "daemonset/flamelake-profiler")
    require("tenant ns-previews: push rate limit" in logs and "Will retry" not in logs, f"the Collector must log the refusal, and not retry: {logs[-3000:]}")
    release.say(f"a flood was refused: sent {by_tenant_if_whole()}, stored {platform.sums('__tenant_id__')}")
    release.uninstall()
    run("kubectl", "delete", "namespace", *TEAMS, "--wait=false")
