#!/usr/bin/env python3
"""Tests of the chart, without a cluster: rendering, validity for five versions of Kubernetes, refusal of wrong values, and what every
workload must have. Called by scripts/check/helm-test.sh. FLAMELAKE_BIN: the server, to try the rendered configuration and `helm test`."""
import base64
import contextlib
import functools
import http.server
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import urllib.request

import kubernetes_validate
import yaml
from kubernetes_validate import utils
from relabelling import Container, Pod, scraped

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
sys.path.insert(0, str(ROOT / "scripts/lib"))
import exercised  # noqa: E402
import runbooks  # noqa: E402
from ports import free_port  # noqa: E402

CHART = ROOT / "helm/flamelake"
VERSIONS = ["1.33", "1.34", "1.35", "1.36", "1.37"]
SHIPPED = ["values.yaml", "values-microservices.yaml", "values-zones.yaml", "values-trial.yaml"]
# Where people run it, each also an example of the documentation.
ENVIRONMENTS = [f"../tests/environments/{path.name}" for path in sorted((ROOT / "helm/tests/environments").glob("*.yaml"))]
# Kinds that Kubernetes itself does not have.
FOREIGN = {"ServiceMonitor", "PodMonitor", "PrometheusRule", "HTTPRoute", "GRPCRoute", "Issuer", "Certificate", "ScaledObject"}
ALL_ON = {
    "ingress": {"enabled": True, "hosts": ["flame.example"], "className": "nginx"},
    "route": {"enabled": True, "parentRefs": [{"name": "gateway"}], "hostnames": ["flame.example"]},
    "authProxy": {"enabled": True, "existingSecret": {"name": "users"}},
    "networkPolicy": {"enabled": True, "metrics": [{"namespaceSelector": {}}]},
    "serviceMonitor": {"enabled": True}, "podMonitor": {"enabled": True},
    "prometheusRule": {"enabled": True}, "dashboards": {"enabled": True}, "canary": {"enabled": True},
    "flamelake": {"multitenancyEnabled": True, "tenantOverrides": {"team-a": {"ingestion_rate_mb": 20}},
                  "structuredConfig": {"limits": {"retention_period": "90d"}, "server": {"request_bodies_bytes_max": "2GiB"}}},
}
LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
# The library reads its schemas (megabytes) anew for each object.
utils.schema_contents = functools.cache(utils.schema_contents)
passed = failed = 0


def check(name, test):
    global passed, failed
    try:
        test()
        passed += 1
    except Exception as error:  # one test's failure must not hide the others
        failed += 1
        print(f"chart: FAILED {name}: {str(error)[-1500:]}")


def helm(*args, values=None, ok=True):
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(json.dumps(values or {}))
        file.flush()
        done = subprocess.run(["helm", *args, "--values", file.name], capture_output=True, text=True)
    assert (done.returncode == 0) == ok, done.stdout[-500:] + done.stderr
    return done.stdout if ok else done.stderr


def render(shipped="values.yaml", values=None, version="1.37"):
    text = helm("template", "fl", str(CHART), "--namespace=profiling", f"--kube-version={version}.0",
                f"--values={CHART / shipped}", values=values)
    return [each for each in yaml.load_all(text, LOADER) if each]


def of(objects, kind):
    return [each for each in objects if each["kind"] == kind]


def pods(objects):
    """(name, kind, pod spec) of everything that starts pods."""
    for each in objects:
        if each["kind"] in ("Deployment", "StatefulSet", "Job"):
            yield each["metadata"]["name"], each["kind"], each["spec"]["template"]
        elif each["kind"] == "Pod":
            # A test, which runs to its end as a job does.
            yield each["metadata"]["name"], "Job", each


def refused(words, values, shipped="values.yaml"):
    def test():
        told = helm("template", "fl", str(CHART), f"--values={CHART / shipped}", values=values, ok=False)
        assert re.search(words, told), told
    check(f"refused: {words}", test)


def valid(shipped, version, values):
    for each in render(shipped, values, version):
        if each["kind"] not in FOREIGN:
            kubernetes_validate.validate(each, version, strict=True)


def page_keys():
    text = (ROOT / "docs/configuration.md").read_text()
    names = re.findall(r"^\| (?:<a [^>]+></a>)?`([\w.-]+)`", text, re.M) + re.findall(r"Or `([a-z0-9.-]+-file)`", text)
    return {name.replace("_", "-") for name in names}


def leaves(tree, prefix=""):
    for name, value in tree.items():
        key = (prefix + name).replace("_", "-")
        if isinstance(value, dict) and value:
            yield from leaves(value, key + ".")
        else:
            yield key


def config_keys_exist(shipped, values=None):
    known, objects = page_keys(), render(shipped, values)
    config = next(each for each in of(objects, "ConfigMap") if "flamelake.yaml" in each["data"])
    used = set(leaves(yaml.safe_load(config["data"]["flamelake.yaml"])))
    for _, _, pod in pods(objects):
        for arg in pod["spec"]["containers"][0].get("args", []):
            if pod["spec"]["containers"][0]["name"] == "flamelake":
                used.add(arg.removeprefix("--").split("=")[0])
    unknown = used - known - {"config.file"}
    assert not unknown, f"not in docs/configuration.md: {unknown}"


# Distributors serve these too, although they are no pushes.
OF_DISTRIBUTORS = ["/debuginfo.v1alpha1.DebuginfoService/ListDebuginfo", "/debuginfo.v1alpha1.DebuginfoService/DeleteDebuginfo"]


def of_distributors():
    """Paths that only a process with a distributor answers: all that the server wants the right to push for, and some."""
    found = re.findall(r'\("([^"]+)", PUSH\)', (ROOT / "crates/server/flamelake/src/access.rs").read_text())
    assert len(found) > 5, "access.rs is not what it was"
    return found + OF_DISTRIBUTORS


def goes_to(role, path, rules):
    """Whose prefix is the longest."""
    prefix, service = max(((prefix, service) for prefix, service in rules if path.startswith(prefix)), key=lambda each: len(each[0]))
    assert service == f"fl-flamelake-{role}", f"{path} goes to {service} by {prefix}"


def routes(**more):
    """Of all ingresses, and of the gateway: (path, whether it is one path only, service)."""
    objects = render("values-microservices.yaml", {"ingress": ALL_ON["ingress"] | more, "route": ALL_ON["route"] | more})
    ingress = [(each["path"], each["pathType"] == "Exact", each["backend"]["service"]["name"])
               for one in of(objects, "Ingress") for each in one["spec"]["rules"][0]["http"]["paths"]]
    rules = of(objects, "HTTPRoute")[0]["spec"]["rules"]
    assert not of(objects, "GRPCRoute") and sum(rule["backendRefs"][0]["port"] == 4042 and "headers" in rule["matches"][0] for rule in rules) == 4
    assert all(("." in each["path"]) == (each["pathType"] == "ImplementationSpecific")
               for one in of(objects, "Ingress") for each in one["spec"]["rules"][0]["http"]["paths"]), "ingress-nginx refuses a Prefix with a dot"
    assert len(rules) <= 16 and all(len(rule["matches"]) <= 8 for rule in rules), "more than a gateway takes"
    gateway = [(match["path"]["value"], match["path"]["type"] == "Exact", rule["backendRefs"][0]["name"]) for rule in rules for match in rule["matches"]]
    return ingress, gateway


def routes_know_the_roles():
    for found in (*routes(), *routes(exposeAll=True)):
        prefixes = [(prefix, service) for prefix, is_exact, service in found if not is_exact]
        for path in of_distributors():
            goes_to("distributor", path, prefixes)
        goes_to("compactor", "/api/v1/delete", prefixes)
        goes_to("querier", "/api/v1/readings", prefixes)


def routes_lead_to_all_that_users_call():
    """Every path of access.rs but those of operators, and /metrics and /healthz, which tell how the server is."""
    text = (ROOT / "crates/server/flamelake/src/access.rs").read_text()
    paths = dict(re.findall(r'^    \("([^"]+)", ([\w:]+)\)', text, re.M))
    hidden = {"/metrics", "/healthz"} | {path for path, wanted in paths.items() if wanted == "ADMIN" and not path.startswith(("/api/v1/", "/status.v1."))}
    assert len(paths) > 40 and "/config" in hidden, "access.rs is not what it was"
    grpc = ("/grpc.", "/opentelemetry.")
    for n, found in enumerate(routes()):
        for path in paths:
            # By segments, as ingresses and gateways compare.
            leads = any(path == prefix if is_exact else (path.rstrip("/") + "/").startswith(prefix.rstrip("/") + "/") for prefix, is_exact, _ in found)
            assert leads == (path not in hidden) or (n == 1 and path.startswith(grpc)), f"{path}: {leads}"
    for found in routes(exposeAll=True):
        assert any(prefix == "/" and not is_exact for prefix, is_exact, _ in found)


def proxies_know_distributors():
    objects = render("values-microservices.yaml", {"authProxy": ALL_ON["authProxy"], "flamelake": {"multitenancyEnabled": True}})
    proxy = next(each["data"]["nginx.conf"] for each in of(objects, "ConfigMap") if "nginx.conf" in each["data"])
    for name, text in (("auth proxy", proxy), ("compose", (ROOT / "deploy/compose/nginx.conf").read_text())):
        locations = [part.split(maxsplit=2) for part in re.split(r"^ *location ", text, flags=re.M)[1:]]
        for path in of_distributors():
            taken = next((body for kind, pattern, body in locations if (kind, pattern) == ("=", path) or (kind == "^~" and path.startswith(pattern))), None) or next(
                (body for kind, pattern, body in locations if kind == "~" and re.match(pattern, path)), "no location of its own")
            assert re.search("http://(push|fl-flamelake-distributor)", taken), f"{name}: {path}: {taken}"
    hidden = next(each.split()[1] for each in proxy.split("location ") if "return 404" in each)
    assert all(re.match(hidden, path) for path in ("/config", "/metrics", "/debug/pprof/heap", "/ingester/ring", "/api/v1/status/config"))
    assert not re.match(hidden, "/api/v1/status/buildinfo"), "Grafana asks for it"


def hardened(shipped, values=None):
    for name, kind, pod in pods(render(shipped, values)):
        spec = pod["spec"]
        assert spec["automountServiceAccountToken"] is False, name
        assert spec["securityContext"]["runAsNonRoot"], name
        assert shipped.endswith("openshift.yaml") or spec["securityContext"]["runAsUser"] > 0, name
        assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}, name
        for container in spec["containers"] + spec.get("initContainers", []):
            security = container["securityContext"]
            assert security["readOnlyRootFilesystem"] and not security["allowPrivilegeEscalation"], name
            assert security["capabilities"] == {"drop": ["ALL"]}, name
            assert container["resources"]["limits"]["memory"] and container["terminationMessagePolicy"] == "FallbackToLogsOnError", name
            if kind != "Job" and container in spec["containers"]:
                assert {"readinessProbe", "livenessProbe"} <= set(container), name
            if container["name"] == "flamelake":
                assert "startupProbe" in container and container["livenessProbe"]["httpGet"]["path"] == "/healthz", name
                # Queries in flight get 120 s, other requests 5 s; heads are committed before. The sleep counts too.
                sleep = container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)
                holds_rows = {"all", "ingester", "write"} & set("".join(container["args"][1:2]).replace("--target=", "").split(","))
                grace, args = spec["terminationGracePeriodSeconds"], " ".join(container["args"])
                queries = holds_rows | {"querier", "read"} & set("".join(container["args"][1:2]).replace("--target=", "").split(","))
                # The trial loses its bucket when it is uninstalled, and must not wait for it.
                is_short = holds_rows and shipped == "values-trial.yaml"
                assert grace <= 30 if is_short else grace >= sleep + (300 if holds_rows else 125 if queries else 30), name
                assert ("--ingester.shutdown-timeout=" in args) == bool(holds_rows), name


def no_secret_outside_secrets():
    objects = render("values-trial.yaml")
    secret = base64.b64decode(of(objects, "Secret")[0]["data"]["secret-access-key"]).decode()
    assert len(secret) >= 32
    for each in objects:
        assert each["kind"] == "Secret" or secret not in json.dumps(each), each["metadata"]["name"]
    values = {"storage": {"backend": "s3", "s3": {"bucketName": "b", "existingSecret": {"name": "bucket-key"}}},
              "externalEtcd": {"endpoints": ["e:2379"], "existingSecret": {"name": "etcd-user"}, "tls": {"enabled": True, "existingSecret": "etcd-tls"}}}
    objects = render(values=values)
    spec = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]
    mounted = {volume["secret"]["secretName"] for volume in spec["volumes"] if "secret" in volume}
    assert mounted == {"bucket-key", "etcd-user", "etcd-tls"} and not of(objects, "Secret"), mounted


def overrides_restart_nothing():
    before, after = (dict((name, pod) for name, _, pod in pods(render(values={"flamelake": values}))) for values in (
        {}, {"tenantOverrides": {"a": {"ingestion_rate_mb": 1}}}))
    assert before == after, "an override changed a pod"
    config = dict((name, pod) for name, _, pod in pods(render(values={"flamelake": {"log": {"level": "debug"}}})))
    assert config["fl-flamelake"] != before["fl-flamelake"], "a changed configuration must restart the pods"


def budgets_only_for_more_than_one():
    names = lambda objects: {each["metadata"]["name"] for each in of(objects, "PodDisruptionBudget")}
    assert names(render()) == set()
    assert names(render("values-microservices.yaml")) == {f"fl-flamelake-{role}" for role in ("distributor", "ingester", "store-gateway", "querier")}


def zones():
    sets = {each["metadata"]["name"]: each for each in of(render("values-zones.yaml"), "StatefulSet")}
    assert set(sets) == {f"fl-flamelake-ingester-zone-{zone}" for zone in "abc"}, set(sets)
    for zone in "abc":
        spec = sets[f"fl-flamelake-ingester-zone-{zone}"]["spec"]["template"]["spec"]
        assert f"--ring.instance-zone={zone}" in spec["containers"][0]["args"]
        assert spec["nodeSelector"] == {"topology.kubernetes.io/zone": f"eu-central-1{zone}"}


    budgets = {each["metadata"]["name"]: each["spec"] for each in of(render("values-zones.yaml"), "PodDisruptionBudget") if "ingester" in each["metadata"]["name"]}
    assert set(budgets) == {"fl-flamelake-ingester"} and budgets["fl-flamelake-ingester"]["maxUnavailable"] == 1, budgets


def zones_are_rolled_one_after_the_other():
    one_each = {"flamelake": {"components": {"ingester": {"replicaCount": 1}}}}
    objects = render("values-zones.yaml", one_each)
    assert "fl-flamelake-ingester" in {each["metadata"]["name"] for each in of(objects, "PodDisruptionBudget")}, "three zones of one pod need a budget too"
    names = [f"fl-flamelake-ingester-zone-{zone}" for zone in "abc"]
    for each in of(objects, "StatefulSet"):
        assert each["spec"]["updateStrategy"] == {"type": "OnDelete"}, "a zone goes before its turn"
    waves = [each["metadata"].get("annotations", {}).get("argocd.argoproj.io/sync-wave", "0") for each in of(objects, "StatefulSet")]
    assert waves == ["0", "1", "2"], waves
    job, = of(objects, "Job")
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "post-upgrade,post-rollback"
    spec = job["spec"]["template"]["spec"]
    steps = [each["args"] for each in spec["initContainers"] + spec["containers"]]
    assert len(steps) == 9, steps

    def revisions(objects):
        return [each["spec"]["template"]["metadata"]["labels"]["flamelake/revision"] for each in of(objects, "StatefulSet")]
    for n, (name, revision) in enumerate(zip(names, revisions(objects))):
        replace, await_, verify = steps[3 * n:3 * n + 3]
        assert replace == ["delete", "pod", f"--field-selector=metadata.name={name}-0", f"--selector=flamelake/revision!={revision}"], replace
        assert await_[-1] == verify[-1] == f"pod/{name}-0" and "--for=condition=Ready" in await_ and verify[1].endswith(f"={revision}")
    sets, own_pods = of(objects, "Role")[0]["rules"]
    assert sets["resourceNames"] == names and sets["verbs"] == ["get", "list", "watch"], "only Helm may write a StatefulSet"
    assert own_pods["resourceNames"] == [f"{name}-0" for name in names]
    assert revisions(render("values-zones.yaml")) == revisions(objects), "scaling must not restart a pod"
    assert not set(revisions(render("values-zones.yaml", {"flamelake": {"image": {"tag": "next"}}}))) & set(revisions(objects))
    assert [each["spec"]["containers"][0]["args"][-1] for each in of(objects, "Pod")][2:] == [f"statefulset/{name}" for name in names]
    none = render("values-zones.yaml", {"flamelake": {"components": {"ingester": {"replicaCount": 0}}}})
    assert not of(none, "Job") and [rule["resources"] for rule in of(none, "Role")[0]["rules"]] == [["statefulsets"]]
    for off, strategy in (({"architecture": {"zoneRollout": {"enabled": False}}}, "RollingUpdate"), ({"flamelake": {"updateStrategy": "OnDelete"}}, "OnDelete")):
        objects = render("values-zones.yaml", off)
        assert not of(objects, "Role") and all(each["spec"]["updateStrategy"] == {"type": strategy} for each in of(objects, "StatefulSet"))


def common_values_reach_every_pod():
    placement = {"nodeSelector": {"pool": "a"}, "tolerations": [{"key": "pool", "operator": "Exists"}]}
    values = ALL_ON | NO_BUCKET | {
        "global": {"imageRegistry": "mirror.example/x", "imagePullSecrets": [{"name": "pull"}]}, "flamelake": ALL_ON["flamelake"] | placement,
        "externalEtcd": {"endpoints": []}, "trial": {"s3": {"enabled": True}, "etcd": {"enabled": True}}}
    own_etcd = {"enabled": True, "tls": {"existingSecret": "mine"}}
    for more in ({}, {"trial": {"s3": {"enabled": True}}, "etcd": own_etcd}):
        images = set()
        for name, _, pod in pods(render("values-zones.yaml", values | more)):
            spec = pod["spec"]
            assert spec["imagePullSecrets"] == [{"name": "pull"}] and spec["tolerations"] == placement["tolerations"] and spec["nodeSelector"]["pool"] == "a", name
            images |= {each["image"].rpartition(":")[0] for each in spec["containers"] + spec.get("initContainers", [])}
        paths = ("flamelake/flamelake", "coreos/etcd", "busybox", "kubectl", "versity/versitygw", "nginxinc/nginx-unprivileged")
        assert images == {f"mirror.example/x/{path}" for path in paths}, images
    for image in ("mirror.example/x/etcd:3", "other.example/etcd:3"):
        objects = render("values-zones.yaml", values | {"trial": {}, "storage": {}, "etcd": own_etcd | {"image": image, "nodeSelector": {"disk": "fast"}}})
        spec = next(pod["spec"] for name, _, pod in pods(objects) if name.endswith("etcd"))
        assert spec["containers"][0]["image"] == image and spec["nodeSelector"] == {"disk": "fast"}, spec


def agent_of(objects, name):
    """The pod and the configuration of an agent."""
    own = lambda kind: next(each for each in of(objects, kind) if each["metadata"]["name"].endswith(name))
    return own("DaemonSet")["spec"]["template"], next(iter(own("ConfigMap")["data"].values()))


def agents_reach_a_closed_server():
    access = {"enabled": True, "tenant": "team-a", "token": {"existingSecret": {"name": "push"}}, "clientCertificate": {"existingSecret": {"name": "client"}}}
    values = SECURE | {"profiler": access, "alloy": access, "flamelake": {"multitenancyEnabled": True, "nodeSelector": {"pool": "a"}},
                       "networkPolicy": {"enabled": True, "clients": [{"podSelector": {"matchLabels": {"app": "grafana"}}}]}}
    valid("values-microservices.yaml", VERSIONS[-1], values)
    objects = render("values-microservices.yaml", values)
    (profiler, collector), (alloy, alloy_config) = agent_of(objects, "profiler"), agent_of(objects, "alloy")
    assert yaml.safe_load(collector)["exporters"]["otlp_http"] == {
        "endpoint": "https://fl-flamelake-distributor:4040", "headers": {"authorization": "Bearer ${env:FLAMELAKE_TOKEN}", "x-scope-orgid": "team-a"},
        "tls": {"insecure": False, "ca_file": "/authorities/ca.crt", "cert_file": "/certificate/client.pem", "key_file": "/certificate/client.pem"}}
    servers = next(each["spec"] for each in of(objects, "NetworkPolicy") if each["metadata"]["name"] == "fl-flamelake")
    admitted = [peer["podSelector"]["matchLabels"] for rule in servers["ingress"] if {"port": 4040} in rule["ports"] for peer in rule["from"]]
    for pod, config in ((profiler, collector), (alloy, alloy_config)):
        container, labels = pod["spec"]["containers"][0], pod["metadata"]["labels"]
        assert labels in admitted and not servers["podSelector"]["matchLabels"].items() <= labels.items()
        assert set(re.findall(r"NODE_NAME|FLAMELAKE_\w+", config)) <= {each["name"] for each in container["env"]}
        assert set(re.findall(r"(/\w+)/\w+\.(?:crt|pem)", config)) == {"/authorities", "/certificate"} <= {each["mountPath"] for each in container["volumeMounts"]}
        assert "pool" not in pod["spec"]["nodeSelector"]
    assert profiler["spec"]["hostPID"] and "hostPID" not in alloy["spec"] and alloy["spec"]["securityContext"]["runAsNonRoot"]
    assert 'pyroscope.scrape "cpu"' not in alloy_config, "CPU time would count twice"


def one_value_gives_each_namespace_a_tenant():
    def rendered(**more):
        values = {"profiler": {"enabled": True}, "alloy": {"enabled": True, "tenant": "scraped"},
                  "flamelake": {"multitenancyEnabled": True, "tenantOverrides": {"pods": {"ingestion_rate_mb": 9}, "~ns-*": {"retention_period": "7d"}}}}
        objects = render(values=values | more)
        [limits] = [each["data"]["overrides.yaml"] for each in of(objects, "ConfigMap") if "overrides.yaml" in each["data"]]
        return yaml.safe_load(limits)["overrides"], yaml.safe_load(agent_of(objects, "profiler")[1])
    limits, collector = rendered()
    assert set(limits) == {"pods", "~ns-*"} and not [name for name in collector["processors"] if name.startswith("resource")]
    limits, collector = rendered(tenantPerNamespace={"enabled": True})
    split = {"tenant_from_label": "namespace", "tenant_prefix": "ns-"}
    assert limits == {"pods": split | {"ingestion_rate_mb": 9}, "scraped": split, "~ns-*": {"retention_period": "7d"}}, limits
    assert collector["service"]["pipelines"]["profiles"]["processors"] == ["resource/distrust", "transform/process", "k8s_attributes", "transform/node", "resource/namespace"]


def a_label_of_the_namespace_chooses_the_tenant() -> None:
    objects = render(values={"profiler": {"enabled": True}, "alloy": {"enabled": True}, "flamelake": {"multitenancyEnabled": True},
                             "tenantPerNamespace": {"enabled": True, "label": "example.org/owner"}})
    [limits] = [each["data"]["overrides.yaml"] for each in of(objects, "ConfigMap") if "overrides.yaml" in each["data"]]
    assert yaml.safe_load(limits)["overrides"]["pods"]["tenant_from_label"] == "team", limits
    processors = yaml.safe_load(agent_of(objects, "profiler")[1])["processors"]
    assert {"from": "namespace", "key": "example.org/owner", "tag_name": "flamelake:team"} in processors["k8s_attributes"]["extract"]["labels"]
    assert {"action": "delete", "key": "flamelake:team"} in processors["resource/distrust"]["attributes"]
    steps = [(step["action"], step.get("from_attribute")) for step in processors["resource/namespace"]["attributes"] if step["key"] == "team"]
    assert steps == [("delete", None), ("insert", "flamelake:team"), ("insert", "namespace")], steps
    alloy = agent_of(objects, "alloy")[1]
    after_pod_labels = alloy[alloy.index('"labelmap"'):]
    sources = re.findall(r'source_labels = \["(\w+)"\]\n.*\n *target_label = "team"', after_pod_labels)
    assert sources == ["namespace", "__meta_kubernetes_namespace_label_example_org_owner"] and "namespace = true" in alloy, sources


def one_value_records_waits():
    def rendered(**own):
        return yaml.safe_load(agent_of(render(values={"profiler": {"enabled": True} | own}), "profiler")[1])
    assert "off" not in json.dumps(rendered())
    own = {"extensions": {"health_check": {}}, "service": {"extensions": ["health_check"], "pipelines": {"profiles": {"processors": ["k8s_attributes"]}}}}
    for given, one_in in (({}, 100), ({"oneWaitIn": 1}, 1), ({"oneWaitIn": 2000}, 2000)):
        collector = rendered(offCpu={"enabled": True} | given, config=own)
        assert collector["extensions"] == {"health_check": {}, "offcpu": {"threshold": 1 / one_in}}, collector["extensions"]
        assert collector["service"]["extensions"] == ["health_check", "offcpu"] and collector["receivers"]["profiling"]["probes"] == ["offcpu"]
        assert collector["service"]["pipelines"]["profiles"]["processors"] == ["k8s_attributes", "transform/off_cpu"]
        assert f"set(profile.period, {one_in})" in json.dumps(collector["processors"]["transform/off_cpu"])


def alloy_of(**values):
    return agent_of(render(values={"alloy": {"enabled": True} | values}), "alloy")


def alloy_scrapes_each_address_once():
    _, config = alloy_of()
    defined = {f"{kind}.{name}" for kind, name in re.findall(r'^([\w.]+) "(\w+)" {', config, re.M)}
    assert set(re.findall(r"((?:discovery|pyroscope)\.\w+\.\w+)\.\w+", config)) <= defined and config.count("{") == config.count("}")
    sidecars = [Container("nginx", {"web": 80}), Container("logs"), Container("istio-proxy", {"stats": 15090}), Container("setup", is_init=True)]
    declaring = Container("shop", {"http": 8080, "debug": 6060}, "r.example:5000/shop:1.4@sha256:00")
    silent = Container("shop", image="shop:1.4")
    default = {"kubectl.kubernetes.io/default-container": "nginx"}
    for kind in ("cpu", "memory", "goroutine", "block", "mutex", "fgprof"):
        def pod(ip, containers, more=None, **own):
            annotations = {f"profiles.grafana.com/{kind}.{name}": value for name, value in ({"scrape": "true"} | own).items()}
            return Pod(ip, containers, annotations | (more or {}))
        # All pods are on one node, so that what one declares could affect another.
        node = [
            pod("10.0.0.1", [*sidecars, declaring], port="6060"),
            pod("10.0.0.2", [*sidecars, declaring], default, port="6060"),
            pod("10.0.0.3", [*sidecars, declaring], default, port_name="debug"),
            pod("10.0.0.4", [*sidecars, declaring], port="6060", port_name="http"),
            pod("10.0.0.11", [*sidecars, silent], port="6060"),
            pod("10.0.0.12", [*sidecars, silent], default, port="6060"),
            pod("10.0.0.13", [silent], {"resource.opentelemetry.io/service.version": "7"}, port="6060"),
            pod("fd00::1", [*sidecars, silent], port="6060"),
            pod("fd00::2", [*sidecars, declaring], port="6060"),
            pod("10.0.0.21", [Container("shop", {"debug": 6060}, "shop:2"), *sidecars[1:]]),
            pod("10.0.0.31", [*sidecars, declaring], port="6060", scrape="false"),
            pod("10.0.0.32", [*sidecars, silent], port_name="debug"),
        ]
        found = sorted((each["__address__"], each.get("container"), each.get("version")) for each in scraped(config, kind, node))
        assert found == sorted([
            *((f"{ip}:6060", "shop", "1.4@sha256:00") for ip in ("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "[fd00::2]")),
            *((f"{ip}:6060", None, None) for ip in ("10.0.0.11", "10.0.0.12", "[fd00::1]")),
            ("10.0.0.13:6060", None, "7"), ("10.0.0.21:6060", "shop", "2")]), found
        assert len(scraped(config, kind, node[4:5])) == 1, "no pod of the node declares its port"
        [target] = scraped(config, kind, [pod("10.0.0.1", [*sidecars, silent], port="6060", scheme="https", path="/internal")])
        assert (target["__scheme__"], target["__profile_path__"], target["namespace"], target["pod"]) == ("https", "/internal", "prod", "shop-1")
    pod, config = alloy_of(ebpf=True)
    assert pod["spec"]["hostPID"] and "pyroscope.ebpf" in config and 'pyroscope.scrape "cpu"' not in config


def both_agents_give_a_pod_the_same_service():
    _, config = alloy_of()
    _, collector = agent_of(render(values={"profiler": {"enabled": True}}), "profiler")
    extract = yaml.safe_load(collector)["processors"]["k8s_attributes"]["extract"]
    scrape = {"profiles.grafana.com/memory.scrape": "true", "profiles.grafana.com/memory.port": "6060"}

    def labels_of(annotations, labels, controller=("ReplicaSet", "shop-api-5d9c7b")):
        [target] = scraped(config, "memory", [Pod("10.0.0.1", [Container("app")], scrape | annotations, labels, controller)])
        return target
    # The Collector applies the rules for labels, then its well-known labels, the rules for annotations, and OpenTelemetry's annotations.
    rules = lambda where: [(where, rule["key"]) for rule in extract[where] if rule["tag_name"] == "service.name"]
    sources = [*rules("labels"), ("labels", "app.kubernetes.io/name"), ("labels", "app.kubernetes.io/instance"),
               *rules("annotations"), ("annotations", "resource.opentelemetry.io/service.name")]
    assert extract["otel_annotations"] and {"profiles.grafana.com/service_name", "pyroscope.io/service_name"} < {key for _, key in sources}
    given = {"annotations": {}, "labels": {}}
    for number, (where, key) in enumerate(sources):
        given[where][key] = f"name-{number}"
        assert labels_of(**given)["service_name"] == f"name-{number}", key
    for controller, labels, name in [
        (("ReplicaSet", "shop-api-5d9c7b"), {"pod-template-hash": "5d9c7b"}, "shop-api"), (("ReplicaSet", "bare-set"), {}, "bare-set"),
        (("StatefulSet", "db-main"), {}, "db-main"), (("DaemonSet", "logs"), {}, "logs"), (("Job", "report-29871234"), {}, "report"),
        (("Job", "once-7"), {}, "once-7"), (("Node", "worker"), {}, "shop-1"), (None, {}, "shop-1"),
    ]:
        assert labels_of({}, labels, controller)["service_name"] == name, controller
    source = {"service_repository": "https://git.example/shop", "service_git_ref": "1f2e", "service_root_path": "api"}
    target = labels_of({f"profiles.grafana.com/{key}": value for key, value in source.items()}, {"team.example/owner": "cart", "namespace": "x"})
    assert (source | {"team_example_owner": "cart", "namespace": "prod"}).items() <= target.items(), target
    assert set(source) < {rule["tag_name"] for rule in extract["annotations"]}


def alloy_derives_the_version_as_the_collector_does() -> None:
    _, config = alloy_of()
    for name in ("shop", "r.example:5000/acme/shop"):
        for suffix, version in (("", None), (":1.4", "1.4"), ("@sha256:00", "sha256:00"), (":1.4@sha256:00", "1.4@sha256:00")):
            pod = Pod("10.0.0.1", [Container("shop", {"debug": 6060}, name + suffix)], {"profiles.grafana.com/memory.scrape": "true"})
            assert [target.get("version") for target in scraped(config, "memory", [pod])] == [version], name + suffix


def the_notes_warn_of_a_profiler_that_cannot_work() -> None:
    own = {"enabled": True, "offCpu": {"enabled": True}}
    warnings = lambda more: re.findall("extension offcpu|probabilistic_threshold", notes({"profiler": own | more}))
    assert warnings({}) == []
    assert warnings({"image": {"tag": "0.162.0"}}) == ["extension offcpu"]
    assert warnings({"config": {"receivers": {"profiling": {"probabilistic_threshold": 50}}}}) == ["probabilistic_threshold"]


def a_configuration_of_the_user_runs_as_in_the_chart_of_alloy():
    def of_alloy(content="pyroscope.scrape {}", controller=None, **inner):
        values = {"alloy": {"enabled": True, "alloy": {"configMap": {"content": content}} | inner, "controller": controller or {}}, "networkPolicy": {"enabled": True}}
        valid("values.yaml", VERSIONS[-1], values)
        return {each["kind"]: each for each in render(values=values) if "alloy" in each["metadata"]["name"]}, notes(values)
    objects, said = of_alloy(extraEnv=[{"name": "NODE_NAME", "value": "mine"}])
    pod = objects["DaemonSet"]["spec"]["template"]
    [container], service = pod["spec"]["containers"], objects["Service"]
    assert {"--cluster.enabled=true", f"--cluster.join-addresses={service['metadata']['name']}", "--server.http.listen-addr=0.0.0.0:12345"} < set(container["args"])
    assert service["spec"]["selector"] == pod["metadata"]["labels"] and service["spec"]["clusterIP"] == "None"
    assert objects["NetworkPolicy"]["spec"]["ingress"] == [{"from": [{"podSelector": {"matchLabels": pod["metadata"]["labels"]}}], "ports": [{"port": 12345}]}]
    assert {"name": "HOSTNAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}} in container["env"]
    assert [each for each in container["env"] if each["name"] == "NODE_NAME"] == [{"name": "NODE_NAME", "value": "mine"}]
    assert "count several times" in said and "count several times" not in of_alloy("clustering { enabled = true }")[1]
    objects, said = of_alloy(controller={"type": "statefulset"}, clustering={"enabled": False})
    assert objects["Deployment"]["spec"]["replicas"] == 1 and not {"DaemonSet", "Service"} & set(objects) and "count several times" not in said
    assert "cluster" not in " ".join(alloy_of(alloy={"clustering": {"enabled": True}})[0]["spec"]["containers"][0]["args"]), "ours selects its node"


@contextlib.contextmanager
def changed_chart(file, change):
    """The path of a copy of the chart in which one file has another text."""
    with tempfile.TemporaryDirectory() as scratch:
        chart = pathlib.Path(shutil.copytree(CHART, f"{scratch}/flamelake"))
        (chart / file).write_text(change((chart / file).read_text()))
        yield str(chart)


def notes(values, version="1.37.0"):
    """The text of NOTES.txt, which `helm template` does not print."""
    with changed_chart("templates/NOTES.txt", lambda text: '{{- define "notes" }}' + text + "{{ end }}") as chart:
        pathlib.Path(chart, "templates/notes.yaml").write_text('notes: {{ include "notes" . | toJson }}')
        return yaml.safe_load(helm("template", "fl", chart, f"--kube-version={version}", "--show-only=templates/notes.yaml", values=values))["notes"]


def what_a_cluster_cannot_run_is_said():
    eks = "v1.34.1-eks-113cf36"

    def install(values, ok, version="1.37.0", **listed):
        """Helm's `lookup` finds nothing without a cluster, so the copy of the chart has its answer."""
        answer = f"(get (fromJson {json.dumps(json.dumps(listed))}) .kind)"
        values = values | {"clusterChecks": {"enabled": True}}
        with changed_chart("templates/_cluster.tpl", lambda text: text.replace('(lookup .apiVersion .kind "" "").items', answer)) as chart:
            return helm("template", "fl", chart, f"--kube-version={version}", values=values, ok=ok)
    gp2 = {"metadata": {"name": "gp2"}}
    default = {"metadata": {"name": "gp3", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}
    assert "set flamelake.persistence.storageClassName (the cluster has gp2)" in install({}, False, eks, StorageClass=[gp2])
    install({}, True, eks, StorageClass=[gp2, default])
    for example in (ROOT / "helm/tests/environments").glob("eks-*.yaml"):
        install(yaml.safe_load(example.read_text()), True, eks, StorageClass=[gp2])
    assert "WARNING: EKS has none" in notes({}, eks) and "StorageClass" not in notes({"flamelake": {"persistence": {"storageClassName": "gp2"}}}, eks)

    plain = {"metadata": {"name": "worker"}}
    fargate = {"metadata": {"name": "fargate-1", "labels": {"eks.amazonaws.com/compute-type": "fargate"}}}
    autopilot = {"metadata": {"name": "gk3-shop-pool-1"}}
    kind = {"metadata": {"name": "kind-control-plane"}, "spec": {"providerID": "kind://docker/kind/kind-control-plane"}}
    profiler, scraping, ebpf = {"profiler": {"enabled": True}}, {"alloy": {"enabled": True}}, {"alloy": {"enabled": True, "ebpf": True}}
    for values, node, words in ((scraping, fargate, "Fargate"), (profiler, autopilot, "Autopilot"), (ebpf, autopilot, "Autopilot"), (ebpf, kind, "as in kind")):
        assert words in install(values, False, Node=[node]), words
        install(values, True, Node=[node, plain])
    install(scraping, True, Node=[autopilot])
    install(profiler, True, Node=[kind])

    def affinity(**own):
        return agent_of(render(values={"profiler": {"enabled": True} | own}), "profiler")[0]["spec"]["affinity"]
    assert '"eks.amazonaws.com/compute-type", "operator": "NotIn", "values": ["fargate"]' in json.dumps(affinity())
    assert affinity(affinity={"podAffinity": {}}) == {"podAffinity": {}}


def rights_in_one_namespace_are_enough() -> None:
    """Helm fails at any `lookup` that its user may not make, so the copy of the chart fails in its place."""
    def forbid(text: str) -> str:
        return text.replace('(lookup .apiVersion .kind "" "").items', '(fail "forbidden")')
    with changed_chart("templates/_cluster.tpl", forbid) as chart:
        command = ("template", "fl", chart, "--kube-version=v1.34.1-eks-113cf36")
        helm(*command, values={"profiler": {"enabled": True}})
        assert "forbidden" in helm(*command, values={"clusterChecks": {"enabled": True}}, ok=False)


def the_notes_give_advice_that_works() -> None:
    closed = {"flamelake": {"multitenancyEnabled": True}, "tokens": SECURE["tokens"], "tests": SECURE["tests"]}
    text = notes(closed)
    assert "flamelake admin tenants create" in text and "tenants create" not in notes({})
    [advice] = re.findall(r"`--set (profiler[^`]+)`", text)
    helm("template", "fl", str(CHART), f"--set={advice}", values=closed)


def the_tag_of_a_role_is_reported_and_can_be_removed() -> None:
    values = yaml.safe_load((CHART / "values-trial.yaml").read_text())
    values["flamelake"] |= {"image": {"tag": "patched"}, "components": {role: {"image": {"tag": "older"}} for role in ("querier", "ingester")}}
    [advice] = re.findall(r"^  --set (.*)", notes(values), re.M)
    objects = [each for each in yaml.load_all(helm("template", "fl", str(CHART), f"--set={advice}", values=values), LOADER) if each]
    images = {pod["spec"]["containers"][0]["image"] for _, _, pod in pods(objects)}
    assert {image.rpartition(":")[2] for image in images if "flamelake" in image} == {"patched"}, images
    assert "tag of their own" not in notes({})


def the_manual_gives_the_requests_of_each_size() -> None:
    units = {"m": 0.001, "": 1, "Mi": 1 / 1024, "Gi": 1}

    def amount(quantity: str) -> float:
        number = quantity.rstrip("mMGi")
        return float(number) * units[quantity.removeprefix(number)]

    page = (ROOT / "docs/operations/kubernetes.md").read_text()
    surroundings = {"storage": {"backend": "s3", "s3": {"bucketName": "b"}}, "externalEtcd": {"endpoints": ["e:2379"]},
                    "architecture": {"microservices": {"enabled": True}}}
    for name, row in (("values-small.yaml", "`values-small.yaml`"), ("values.yaml", "the defaults"), ("values-large.yaml", "`values-large.yaml`")):
        valid(name, VERSIONS[-1], surroundings)
        hardened(name, surroundings)
        cores = gibibytes = 0.0
        for each in render(name, surroundings):
            if each["kind"] in ("Deployment", "StatefulSet"):
                requests = each["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]
                cores += each["spec"]["replicas"] * amount(requests["cpu"])
                gibibytes += each["spec"]["replicas"] * amount(requests["memory"])
        expected = f"| {round(cores, 1):g} | {round(gibibytes, 1):g} GiB |"
        assert re.search(rf"^\| {row}.*{re.escape(expected)}$", page, re.M), f"{name}: {expected}"


def a_restore_has_all_that_the_backup_has() -> None:
    values = {"backup": {"enabled": True, "to": {"backend": "s3"}, "existingSecret": {"name": "keys"}}, "architecture": {"stopped": True}}
    valid("values-zones.yaml", VERSIONS[-1], values)
    objects = render("values-microservices.yaml", values)
    backup, restore = (each["spec"] for each in of(objects, "CronJob"))
    assert backup["suspend"] and restore["suspend"]
    backup_pod, restore_pod = (each["jobTemplate"]["spec"]["template"] for each in (backup, restore))
    backup_args = backup_pod["spec"]["containers"][0].pop("args")
    container = restore_pod["spec"]["containers"][0]
    assert container.pop("command") == ["flamelake", "admin", "snapshots"] and ["admin", "backup", "--keep=7d", *container.pop("args")] == backup_args
    assert restore_pod == backup_pod
    assert {each["spec"]["replicas"] for each in of(objects, "Deployment") + of(objects, "StatefulSet")} == {0} and not of(objects, "HorizontalPodAutoscaler")


def services_keep_their_names() -> None:
    """The names are those of release 0.4.0."""
    roles = ("distributor", "ingester", "store-gateway", "querier", "compactor")
    cluster = {f"-{role}{end}" for role in roles for end in ("", "-admin")} | {"-ingester-headless"}
    for shipped, values, ends in (("values.yaml", {}, {"", "-admin", "-headless"}), ("values-microservices.yaml", ALL_ON, cluster | {"-auth-proxy"})):
        names = {each["metadata"]["name"] for each in of(render(shipped, values), "Service")}
        assert names >= {f"fl-flamelake{end}" for end in ends}, names


def the_values_of_every_release_render():
    """`helm upgrade --reuse-values` puts the defaults of the installed release in the place of values.yaml."""
    backup = {"backup": {"enabled": True, "to": {"backend": "s3", "s3.bucket-name": "copy"}}}
    agents = {"profiler": {"enabled": True}, "alloy": {"enabled": True}}
    names = lambda objects: {(each["kind"], each["metadata"]["name"]) for each in objects}
    releases = sorted((ROOT / "helm/tests/previous/values").glob("*.yaml"))
    assert len(releases) >= 6
    for shipped, values in (("values-trial.yaml", agents), ("values-zones.yaml", ALL_ON | agents | backup), (None, {"profiler": {"enabled": True}})):
        expected = render(shipped or "values.yaml", values)
        for release in releases:
            with changed_chart("values.yaml", lambda _: release.read_text()) as chart:
                more = [f"--values={CHART / shipped}"] if shipped else []
                text = helm("template", "fl", chart, "--namespace=profiling", "--kube-version=1.37.0", *more, values=values)
            objects = [each for each in yaml.load_all(text, LOADER) if each]
            assert names(objects) == names(expected), (release.name, names(objects) ^ names(expected))
            assert [each["spec"] for each in of(objects, "DaemonSet")] == [each["spec"] for each in of(expected, "DaemonSet")], release.name
    pod, _ = agent_of(render(values={"profiler": {"enabled": True, "tolerations": None}}), "profiler")
    assert not pod["spec"]["tolerations"], "a default that the user has removed stays removed"


def the_admin_port_stays_inside():
    for kind in ("LoadBalancer", "NodePort"):
        objects = render("values-microservices.yaml", {"flamelake": {"service": {"type": kind}}})
        for each in of(objects, "Service"):
            ports = {port["port"] for port in each["spec"]["ports"]}
            assert each["spec"].get("type", "ClusterIP") == "ClusterIP" or ports == {4040, 4042}, each
        assert {"fl-flamelake-ingester-admin", "fl-flamelake-querier-admin"} <= {each["metadata"]["name"] for each in of(objects, "Service")}
    # A ServiceMonitor finds each pod once.
    objects = render("values-microservices.yaml", {"serviceMonitor": {"enabled": True}})
    wanted = of(objects, "ServiceMonitor")[0]["spec"]["selector"]["matchLabels"]
    scraped = [each["metadata"]["name"] for each in of(objects, "Service") if wanted.items() <= each["metadata"]["labels"].items()]
    assert sorted(scraped) == sorted(f"fl-flamelake-{role}-admin" for role in ("distributor", "ingester", "store-gateway", "querier", "compactor")), scraped


def server_config(objects):
    return yaml.safe_load(next(each["data"] for each in of(objects, "ConfigMap") if "flamelake.yaml" in each["data"])["flamelake.yaml"])


def both_spellings():
    """The server refuses a key that is there twice, so one of the chart and one of the user must become one."""
    for given in ({"auth": {"multitenancy_enabled": True}}, {"auth": {"multitenancy-enabled": True}}, {"multitenancy_enabled": True}):
        assert server_config(render(values={"flamelake": {"structuredConfig": given}}))["auth"] == {"multitenancy-enabled": True}, given
    given = {"runtime_config": {"file": "/x"}, "log": {"level": "debug"}, "server": {"http_idle_timeout": "1m"},
             "limits": {"max-query-length": "1d", "max_query_lookback": "2d", "distributor_usage_groups": {"my_shop": '{service_name="shop"}'}}}
    config = server_config(render(values={"flamelake": {"structuredConfig": given}}))
    render(values={"flamelake": {"tenantOverrides": {"a": {"ingestion-rate-mb": 1}}}})
    assert config["runtime-config"] == {"file": "/x"} and config["server"]["http-idle-timeout"] == "1m" and "runtime_config" not in config
    assert config["limits"] == given["limits"], config["limits"]


def the_bucket_of_structured_config_is_the_bucket():
    own = render(values={"storage": {"backend": "s3", "s3": {"bucketName": "b", "endpoint": "http://minio:9000"}}, "networkPolicy": {"enabled": True}})
    given = {"storage": {"backend": "s3", "s3": {"bucket_name": "b", "endpoint": "http://minio:9000"}}}
    same = render(values={"flamelake": {"structuredConfig": given}, "networkPolicy": {"enabled": True}})
    assert own == same, "storage.backend of structuredConfig has another effect"
    assert "--log.url=file:///data/log" in of(own, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]["args"], "the disk is unused"


def roles_restart_for_their_own_keys():
    def sums(config=None, components=None):
        objects = render("values-microservices.yaml", {"flamelake": {"structuredConfig": config or {}, "components": components or {}}})
        return {pod["metadata"]["labels"]["app.kubernetes.io/component"]: pod for _, kind, pod in pods(objects) if kind != "Job"}
    before = sums()

    def changed(config=None, components=None):
        after = sums(config, components)
        return {role for role in before if before[role] != after[role]}
    assert changed({"compactor": {"cleanup_interval": "1h"}}) == {"compactor"}
    assert changed({"store_gateway": {"cache-bytes-max": "1GiB"}}) == {"store-gateway"}
    assert changed({"recording-rules": {"remote-write-url": "http://prometheus:9090/api/v1/write"}}) == {"querier"}
    assert changed({"findings": {"webhook-url": "http://alertmanager:9093/api/v2/alerts"}}) == {"querier"}
    assert changed({"querier": {"timeout": "3m"}}) == set(before), "it bounds the end of every process"
    assert changed({"memory": {"limit": "1GiB"}}) == set(before)
    assert changed(components={"querier": {"image": {"tag": "next"}}}) == {"querier"}
    digest = {"image": {"digest": "sha256:" + "0" * 64}}
    objects = render("values-microservices.yaml", {"flamelake": digest | {"components": {"querier": {"image": {"tag": "next"}}}}})
    images = {name: pod["spec"]["containers"][0]["image"] for name, kind, pod in pods(objects) if kind != "Job"}
    assert images["fl-flamelake-querier"].endswith("/flamelake:next") and images["fl-flamelake-ingester"].endswith("0" * 64), images


def images_are_where_releases_are():
    workflow = (ROOT / ".github/workflows/image.yaml").read_text()
    repository = json.loads((CHART / "files/addresses.json").read_text())["repository"]
    home = repository.removeprefix("https://github.com/") or "flamelake/flamelake"
    pushed = re.search(r'"IMAGE=(.*?)"', workflow)[1].replace("${GITHUB_REPOSITORY,,}", home.lower())
    image = lambda **own: of(render(values={"flamelake": {"image": own}}), "StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]["image"]
    version = subprocess.check_output([ROOT / "scripts/release/version.sh"], text=True).strip()
    assert image() == f"{pushed}:{version}", image()
    assert image(repository="registry.example/a/flamelake") == f"registry.example/a/flamelake:{version}"
    assert image(repository="localhost/flamelake", tag="x") == "localhost/flamelake:x"
    assert image(registry="r:5000", repository="flamelake") == f"r:5000/flamelake:{version}"


def egress(**values):
    """Ports that pods may call: (address or None, port)."""
    policy = of(render("values-microservices.yaml", {"networkPolicy": {"enabled": True}} | values), "NetworkPolicy")[0]["spec"]
    found = set()
    for rule in policy["egress"]:
        for port in rule.get("ports", []):
            for to in rule.get("to", [{}]):
                found.add((to.get("ipBlock", {}).get("cidr"), port["port"]))
    return found, policy["ingress"]


def a_network_policy_knows_what_is_configured():
    minio = {"backend": "s3", "s3": {"bucketName": "b", "endpoint": "https://minio:9000", "existingSecret": {"name": "key"}}}
    found, _ = egress(storage=minio, externalEtcd={"endpoints": ["https://a:12379", "[fd00::1]:2380"]})
    assert {port for address, port in found if address is None} == {53, 9000, 12379, 2380}, found
    dns = lambda **own: [rule.get("to") for policy in of(render(values={"networkPolicy": {"enabled": True} | own, "alloy": {"enabled": True}}), "NetworkPolicy")
                         for rule in policy["spec"]["egress"] if {"port": 53, "protocol": "UDP"} in rule.get("ports", [])]
    resolver = [{"ipBlock": {"cidr": "169.254.20.10/32"}}]
    assert dns() == [None] * 3 and dns(dns={"to": resolver}) == [resolver] * 3, "Cloud DNS and EKS Auto Mode answer outside of pods"
    found, _ = egress(storage=minio, flamelake={"structuredConfig": {
        "tracing": {"otlp_endpoint": "http://collector:4317"}, "recording-rules": {"remote-write-url": "http://prometheus:9090/api/v1/write"}}})
    assert {(None, 4317), (None, 9090)} <= found, found
    found, _ = egress(storage=minio, flamelake={"structuredConfig": {"findings": {"webhook_url_file": "/hook", "prometheus-url": "http://p:7"}}})
    assert {(None, 443), (None, 9093), (None, 7)} <= found, found
    found, _ = egress(storage=minio, networkPolicy={"enabled": True, "storage": {"ports": [9001]}, "etcd": {"ports": [1]}})
    assert {port for address, port in found if address is None} == {53, 9001, 1}, "what is given counts"
    # Identities: keys come from addresses of the node, or from the provider.
    identities = {address for address, _ in egress()[0]}
    assert {"169.254.170.23/32", "fd00:ec2::23/128"} <= identities and (None, 443) in egress()[0]
    found, _ = egress(storage=NO_BUCKET["storage"] | {"backend": "gcs", "gcs": {"bucketName": "b"}})
    assert {("169.254.169.252/32", 988), ("169.254.169.254/32", 80), (None, 443)} <= found, found
    assert not any("169.254.169" in str(address) for address, _ in egress(storage=minio)[0])
    # The admin port: for members, and for Prometheus if something of it is on.
    admin = lambda ingress: [rule["from"] for rule in ingress if {"port": 4041} in rule["ports"]]
    assert len(admin(egress()[1])) == 1
    assert admin(egress(serviceMonitor={"enabled": True})[1])[1:] == [
        [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": "prometheus"}}}]]


def the_chart_can_be_a_dependency() -> None:
    with tempfile.TemporaryDirectory() as parent:
        shutil.copytree(CHART, f"{parent}/charts/flamelake")
        dependency = {"name": "flamelake", "version": "*", "condition": "flamelake.enabled"}
        pathlib.Path(parent, "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}))
        for is_enabled in (True, False):
            assert ("kind: StatefulSet" in helm("template", "all", parent, values={"flamelake": ALL_ON | {"enabled": is_enabled}})) == is_enabled


def only_secret_addresses_are_refused() -> None:
    first, second, chat = "http://a:1/alertmanager/api/v2/alerts", "http://[fd00::1]:2/api/v2/alerts", "https://chat.example/hooks/secret"
    for urls in (f"{first} {second}", f"{first},{second}", f"{first}, {second}", f"{first}\n{second}\n", [first, second]):
        found, _ = egress(flamelake={"structuredConfig": {"findings": {"webhook-url": urls, "prometheus-url": "http://mimir:3/prometheus"}},
                                     "tenantOverrides": {"a": {"findings_webhook_url": urls}}})
        assert {(None, 1), (None, 2), (None, 3)} <= found and (None, 9093) not in found, (urls, found)
    for urls in (chat, f"{chat},{first}", [first, chat], f"{first}?key=secret", first.replace("//", "//user:secret@")):
        told = helm("template", "fl", str(CHART), values={"flamelake": {"tenantOverrides": {"a": {"findings_webhook_url": urls}}}}, ok=False)
        assert "would be readable" in told, told


def receivers_keep_their_secrets_and_are_reachable() -> None:
    def policy(*receivers: dict[str, str], ok: bool = True) -> str:
        values = {"networkPolicy": {"enabled": True}, "flamelake": {"tenantOverrides": {"a": {"findings_receivers": receivers}}}}
        return helm("template", "fl", str(CHART), "--show-only=templates/networkpolicy.yaml", values=values, ok=ok)

    mimir = {"url": "http://mimir:8081/alertmanager/api/v2/alerts", "token_file": "/alerts/token"}
    assert "{port: 443}" not in policy(mimir)
    for chat in ({"url": "${CHAT}"}, {"url_file": "/alerts/chat"}):
        assert {"8081", "443"} <= set(re.findall(r"port: (\d+)", policy(mimir, chat)))
    assert "findings-receivers.url would be readable" in policy(mimir, {"url": "https://chat.example/hooks/secret"}, ok=False)


def a_webhook_comes_from_a_secret(server: str) -> None:
    objects = render(values={"flamelake": {
        "extraEnvFrom": [{"secretRef": {"name": "alerts"}}],
        "extraVolumes": [{"name": "alerts", "secret": {"secretName": "alerts"}}], "extraVolumeMounts": [{"name": "alerts", "mountPath": "/alerts"}],
        "tenantOverrides": {"a": {"findings_webhook_url": "${CHAT_A}"}, "b": {"findings_webhook_url_file": "/alerts/CHAT_B"}}}})
    spec = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]
    [container] = spec["containers"]
    [overrides] = [each["data"]["overrides.yaml"] for each in of(objects, "ConfigMap") if "overrides.yaml" in each["data"]]
    for missing, named in (("", ""), ("CHAT_A", "CHAT_A"), ("CHAT_B", "findings_webhook_url_file")):
        secrets = {"alerts": {key: b"http://127.0.0.1/hooks/secret" for key in ("CHAT_A", "CHAT_B") if key != missing}}
        with tempfile.TemporaryDirectory() as scratch:
            file = pathlib.Path(scratch, "overrides.yaml")
            file.write_text(overrides.replace("/alerts", mounted(spec, container, secrets, file.parent)["/alerts"]))
            done = subprocess.run([server, f"--runtime-config.file={file}", "--config.check"], capture_output=True, text=True,
                                  env=secrets[container["envFrom"][0]["secretRef"]["name"]])
        assert (done.returncode != 0) == bool(missing) and named in done.stderr, done.stderr


def an_etcd_with_certificates():
    on = {"externalEtcd": {"endpoints": []}, "etcd": {"enabled": True, "tls": {"existingSecret": "mine"}}}
    objects = render("values-microservices.yaml", on)
    config, members = server_config(objects)["ring"]["etcd"], [f"fl-flamelake-ring-etcd-{n}.fl-flamelake-ring-etcd" for n in range(3)]
    assert config["endpoints"] == [f"{member}:2379" for member in members] and config["tls-enabled"] and config["tls-server-name"] == "fl-flamelake-ring-etcd"
    etcd = next(each for each in of(objects, "StatefulSet") if each["metadata"]["name"] == "fl-flamelake-ring-etcd")["spec"]["template"]["spec"]
    assert "http://" not in " ".join(arg for arg in etcd["containers"][0]["args"] if "metrics" not in arg)
    assert etcd["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0]["topologyKey"] == "kubernetes.io/hostname"
    on["etcd"]["tls"] = {"certManager": {"enabled": True}}
    certificates = {each["metadata"]["name"]: each["spec"] for each in of(render("values-microservices.yaml", on), "Certificate")}
    assert set(members) < set(certificates["fl-flamelake-ring-etcd"]["dnsNames"])
    assert certificates["fl-flamelake-ring-etcd"]["secretName"] == "fl-flamelake-ring-etcd-tls"


def values_of_pyroscope():
    """The same under `pyroscope:` as under `flamelake:`, and what the chart of that one calls otherwise."""
    names = {"extraEnvVars": {"B": 1, "A": "b"}, "replicaCount": 1, "podAnnotations": {"x": "y"}}
    assert render(values={"pyroscope": names}) == render(values={"flamelake": names})
    objects = render("../tests/environments/pyroscope.yaml")
    spec = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]
    assert {"name": "GOMAXPROCS", "value": "4"} in spec["containers"][0]["env"] and spec["imagePullSecrets"] == [{"name": "registry"}]
    assert spec["dnsPolicy"] == "ClusterFirst" and spec["serviceAccountName"] == "pyroscope" == of(objects, "ServiceAccount")[-1]["metadata"]["name"]
    init = [{"name": "wait", "image": "busybox"}]
    spec = of(render(values={"flamelake": {"initContainers": init, "annotations": {"a": "b"}}}), "StatefulSet")[0]
    assert spec["spec"]["template"]["spec"]["initContainers"] == init and spec["metadata"]["annotations"] == {"a": "b"}


def ingesters_ask_for_what_they_may_use():
    memory = lambda **own: {name: pod["spec"]["containers"][0]["resources"] for name, _, pod in pods(render("values-microservices.yaml", {
        "flamelake": {"components": {"ingester": own}}}))}["fl-flamelake-ingester"]
    assert memory()["requests"]["memory"] == memory()["limits"]["memory"] == "4Gi"
    assert memory(resources={"limits": {"memory": "16Gi"}})["requests"] == {"cpu": "1", "memory": "16Gi"}
    assert memory(resources={"requests": {"memory": "1Gi"}})["requests"]["memory"] == "1Gi"


def rendered_twice_is_the_same(shipped):
    """Argo CD compares what `helm template` writes with what is there."""
    text = lambda: helm("template", "fl", str(CHART), f"--values={CHART / shipped}")
    assert text() == text()


def examples_are_in_the_documentation():
    page = (ROOT / "docs/operations/kubernetes.md").read_text()
    for path in ENVIRONMENTS:
        assert f"(../../{(CHART / path).resolve().relative_to(ROOT)})" in page, f"docs/operations/kubernetes.md does not link to {path}"


def the_runbooks_forward_to_ports_that_exist(shipped: str, values: dict | None = None) -> None:
    """Runs the runbooks' script for Kubernetes with a kubectl that knows only the rendered Services."""
    services = {f"service/{each['metadata']['name']}": each for each in of(render(shipped, values), "Service")}
    section = next(each for each in runbooks.sections() if (each.page, each.title) == ("README.md", "In Kubernetes"))
    [script] = re.findall(r"^```sh,norun\n(.*?)^```", section.text, re.S | re.M)
    kubectl = r"""kubectl() {
      if [ "$1" = port-forward ]; then echo "$2 ${3#*:}"; return; fi
      [[ "$*" =~ ^get\ service\ -o\ name\ -l\ app.kubernetes.io/instance=fl,app.kubernetes.io/component\ in\ \((.*)\)$ ]] || return
      grep -E " (${BASH_REMATCH[1]//,/|})$" <<<"$SERVICES" | cut -d' ' -f1
    }
    """
    listed = "\n".join(f"{name} {each['metadata']['labels'].get('app.kubernetes.io/component')}" for name, each in services.items()
                       if each["metadata"]["labels"]["app.kubernetes.io/instance"] == "fl")
    told = subprocess.run(["bash", "-c", f"{kubectl}{script}wait"], env=os.environ | {"RELEASE": "fl", "POD": "any", "SERVICES": listed},
                          capture_output=True, text=True, check=True).stdout
    forwards = [line.split(" ") for line in told.splitlines() if not line.startswith("pod/")]
    assert len(forwards) == 3, told
    for name, port in forwards:
        assert name in services and port in [each["name"] for each in services[name]["spec"]["ports"]], told


def the_runbooks_fit_every_example() -> None:
    surroundings = {"storage": {"backend": "s3", "s3": {"bucketName": "b"}}, "externalEtcd": {"endpoints": ["e:2379"]}}
    for shipped in SHIPPED + ENVIRONMENTS:
        the_runbooks_forward_to_ports_that_exist(shipped)
    for shipped in ("values-small.yaml", "values-large.yaml"):
        the_runbooks_forward_to_ports_that_exist(shipped, surroundings)
    groups = {name: {"enabled": name in ("write", "read", "backend")}
              for name in ("write", "read", "backend", "distributor", "ingester", "querier", "store-gateway", "compactor")}
    the_runbooks_forward_to_ports_that_exist("values-microservices.yaml", {"flamelake": {"components": groups}})


def values_on_eks() -> tuple[dict, dict]:
    """The values that the page for EKS gives to one process, and to a cluster."""
    files = re.findall(r"^cat > [\w-]+.yaml <<END\n(.*?)^END", (ROOT / "docs/operations/eks.md").read_text(), re.S | re.M)
    single, added = (yaml.safe_load(re.sub(r"\$[A-Z]+", "example", text)) for text in files)
    return single, single | added


def the_page_for_eks_begins_small_and_closes_the_cluster() -> None:
    single, cluster = values_on_eks()
    objects = render(values=single)
    assert of(objects, "NetworkPolicy") and not of(objects, "StatefulSet") + of(objects, "Certificate") and "ring" not in server_config(objects)
    assert server_config(render("values-small.yaml", cluster))["ring"]["etcd"]["tls-cert-path"]


def the_addresses_of_the_manual_exist() -> None:
    def addresses(shipped: str, values: dict | None = None) -> set[str]:
        text = helm("template", "flamelake", str(CHART), "--namespace=profiling", f"--values={CHART / shipped}", values=values)
        return {f"http://{each['metadata']['name']}.profiling:{port['port']}"
                for each in yaml.load_all(text, LOADER) if each and each["kind"] == "Service" for port in each["spec"]["ports"]}

    def named(page: str) -> set[str]:
        return set(re.findall(r"http://flamelake[\w.-]*:\d+", (ROOT / "docs" / page).read_text()))

    single, cluster = values_on_eks()
    on_eks = addresses("values.yaml", single) | addresses("values-small.yaml", cluster)
    assert named("operations/eks.md") <= on_eks
    assert named("grafana.md") <= on_eks | addresses("values.yaml")


def links_lead_to_published_runbooks():
    objects = render(values={"prometheusRule": {"enabled": True, "runbookUrl": "https://wiki.example/flamelake/"}})
    alerts = [rule for group in of(objects, "PrometheusRule")[0]["spec"]["groups"] for rule in group["rules"] if "alert" in rule]
    assert alerts
    for rule in alerts:
        page, anchor = rule["annotations"]["runbook_url"].removeprefix("https://wiki.example/flamelake/").split("#")
        assert f"\n## {rule['alert']}\n" in (ROOT / "docs/runbooks" / page).read_text() and anchor == rule["alert"].lower(), rule["alert"]


def the_default_image_is_never_pulled():
    def list_policies(values):
        containers = (each for _, _, pod in pods(render("values-zones.yaml", values)) for each in pod["spec"]["containers"])
        return {each["imagePullPolicy"] for each in containers if "/flamelake/flamelake" in each["image"]}

    canary = {"canary": {"enabled": True}}
    assert list_policies(canary) == {"Never"}
    assert list_policies(canary | {"flamelake": {"image": {"registry": "ghcr.io", "pullPolicy": "Always"}}}) == {"Never"}
    assert list_policies(canary | {"flamelake": {"image": {"registry": "registry.example"}}}) == {"IfNotPresent"}
    assert list_policies(canary | {"global": {"imageRegistry": "mirror.example"}}) == {"IfNotPresent"}


def all_without_a_disk():
    values = {"flamelake": {"persistence": {"enabled": False}}, "storage": {"backend": "s3", "s3": {"bucketName": "b"}}}
    workload = of(render(values=values), "Deployment")[0]
    assert workload["spec"]["strategy"] == {"type": "Recreate"}, workload["spec"]["strategy"]
    values["flamelake"]["replicaCount"], values["externalEtcd"] = 3, {"endpoints": ["e:2379"]}
    workload = of(render(values=values), "Deployment")[0]
    assert workload["spec"]["strategy"]["type"] == "RollingUpdate"


def groups():
    off = {name: {"enabled": False} for name in ("distributor", "ingester", "store-gateway", "querier", "compactor")}
    on = {name: {"enabled": True} for name in ("write", "read", "backend")}
    objects = render("values-microservices.yaml", {"flamelake": {"components": {**off, **on}}, "ingress": {"enabled": True, "hosts": ["h"]}})
    assert {name for name, kind, _ in pods(objects) if kind != "Job"} == {f"fl-flamelake-{name}" for name in on}
    backends = {path["backend"]["service"]["name"] for path in of(objects, "Ingress")[0]["spec"]["rules"][0]["http"]["paths"]}
    assert backends == {"fl-flamelake-write", "fl-flamelake-read", "fl-flamelake-backend"}, backends


def selectors_find_pods():
    for shipped in SHIPPED:
        objects = render(shipped, ALL_ON)
        labels = [pod["metadata"]["labels"] for _, _, pod in pods(objects)]
        wanted = [each["spec"]["selector"] for each in of(objects, "Service")]
        wanted += [each["spec"]["selector"]["matchLabels"] for each in of(objects, "PodDisruptionBudget")]
        for selector in wanted:
            assert any(selector.items() <= have.items() for have in labels), selector
        services = {each["metadata"]["name"]: {port["name"] for port in each["spec"]["ports"]} for each in of(objects, "Service")}
        for path in [path for each in of(objects, "Ingress") for path in each["spec"]["rules"][0]["http"]["paths"]]:
            assert path["backend"]["service"]["port"]["name"] in services[path["backend"]["service"]["name"]]


def probes_speak_tls_where_the_port_does():
    for key in ("admin-tls-cert-path", "admin_tls_cert_path"):
        values = {"flamelake": {"structuredConfig": {"server": {key: "/tls/tls.crt"}}}, "podMonitor": {"enabled": True}}
        objects = render(values=values)
        container = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]
        schemes = {probe: container[probe]["httpGet"]["scheme"] for probe in ("startupProbe", "livenessProbe", "readinessProbe")}
        assert schemes == {"startupProbe": "HTTPS", "livenessProbe": "HTTPS", "readinessProbe": "HTTP"}, schemes
        assert of(objects, "PodMonitor")[0]["spec"]["podMetricsEndpoints"][0]["scheme"] == "https"


def secrets_make_ports_speak_tls():
    objects = render(values=SECURE_CLUSTER | {"podMonitor": {"enabled": True, "tlsConfig": {"insecureSkipVerify": True}}, "externalEtcd": {"endpoints": ["e:2379"]}})
    config = yaml.safe_load(next(each["data"] for each in of(objects, "ConfigMap") if "flamelake.yaml" in each["data"])["flamelake.yaml"])
    server = config["server"]
    assert server["http-tls-client-auth"] == server["grpc-tls-client-auth"] == "require" and config["rpc"]["tls-server-name"] == "flamelake-internal"
    assert config["auth"]["tokens-file"] == "/etc/flamelake/tokens/tokens"
    container = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]["containers"][0]
    # Kubelet cannot show a certificate, so that readiness is asked at the operators' port.
    assert {(probe, container[probe]["httpGet"]["port"], container[probe]["httpGet"]["scheme"]) for probe in ("livenessProbe", "readinessProbe")} == {
        ("livenessProbe", "admin", "HTTPS"), ("readinessProbe", "admin", "HTTPS")}
    assert of(objects, "PodMonitor")[0]["spec"]["podMetricsEndpoints"][0]["tlsConfig"] == {"insecureSkipVerify": True}
    protocols = {(port["port"], port["appProtocol"]) for each in of(objects, "Service") for port in each["spec"]["ports"] if "appProtocol" in port}
    assert protocols == {(4040, "https"), (4041, "https"), (4042, "https"), (9095, "tcp")}, protocols
    # No pod but the servers' has a key.
    job = of(objects, "Pod")[0]["spec"]
    shown = {volume["secret"]["secretName"]: volume["secret"].get("items") for volume in job["volumes"] if "secret" in volume}
    assert shown == {"public": [{"key": "ca.crt", "path": "ca.crt"}], "test-client": [{"key": "client.pem", "path": "client.pem"}]}, shown


def only_roles_that_await_their_upgrade_allow_insecure() -> None:
    """With tokens, pods of 0.8.0 start only with that key, and an upgrade by roles restarts them with this chart."""
    def list_roles(**values: object) -> set[str]:
        objects = render("values-microservices.yaml", {"tokens": SECURE["tokens"], "tests": SECURE["tests"], **values})
        assert "allow-insecure" not in server_config(objects).get("rpc", {})
        return {name.removeprefix("fl-flamelake-") for name, _, pod in pods(objects) if "--rpc.allow-insecure=true" in pod["spec"]["containers"][0]["args"]}

    upgraded = {"components": {role: {"image": {"tag": "next"}} for role in ("store-gateway", "querier", "compactor")}}
    assert list_roles(flamelake=upgraded) == {"ingester", "distributor"}
    assert not list_roles()
    assert not list_roles(flamelake=upgraded, networkPolicy={"enabled": False})
    assert not list_roles(flamelake=upgraded, tls=SECURE_CLUSTER["tls"])


def the_chart_opens_its_ports() -> None:
    assert server_config(render())["server"]["http-listen-address"] == ""
    own = {"flamelake": {"structuredConfig": {"server": {"http_listen_address": "0.0.0.0"}}}}
    assert server_config(render(values=own))["server"]["http-listen-address"] == "0.0.0.0"


def the_etcd_of_a_trial_keeps_its_protocol() -> None:
    def render_beside(**found: object) -> list[dict]:
        """Helm's `lookup` finds nothing without a cluster, so the copy of the chart has an answer for each kind."""
        def answer(text: str) -> str:
            return re.sub(r'\(lookup "[\w/]+" "(\w+)" (?:[^()]|\([^()]*\))*\)', lambda call: f"(fromJson {json.dumps(json.dumps(found.get(call[1], {})))})", text)
        with changed_chart("templates/_helpers.tpl", answer) as chart:
            certificates = pathlib.Path(chart, "templates/_tls.tpl")
            certificates.write_text(answer(certificates.read_text()))
            text = helm("template", "fl", chart, f"--values={CHART / 'values-trial.yaml'}")
        return [each for each in yaml.load_all(text, LOADER) if each]

    def find_certificate(objects: list[dict]) -> dict | None:
        secret = next((each for each in of(objects, "Secret") if each["metadata"]["name"] == "fl-flamelake-etcd-tls"), None)
        etcd = next(pod["spec"] for name, _, pod in pods(objects) if name == "fl-flamelake-etcd")
        assert ("--client-cert-auth=true" in etcd["containers"][0]["args"]) == ("tls-cert-path" in server_config(objects)["ring"]["etcd"]) == bool(secret)
        return secret

    exists = {"metadata": {}}
    created = find_certificate(render_beside(ConfigMap=exists))
    assert created and set(created["data"]) == {"ca.crt", "tls.crt", "tls.key"}
    assert find_certificate(render_beside(ConfigMap=exists, StatefulSet=exists, Secret=created)) == created
    assert not find_certificate(render_beside(ConfigMap=exists, StatefulSet=exists)), "an etcd that runs in plain text stays so"
    assert not find_certificate(render_beside()), "Argo CD must get the same objects each time"


def values_without_effect_are_refused() -> None:
    def given(**config: object) -> dict:
        return {"flamelake": {"structuredConfig": config}}

    bucket = {"storage": {"backend": "s3", "s3": {"bucketName": "b"}}}
    single, cluster, trial = "values.yaml", "values-microservices.yaml", "values-trial.yaml"
    for words, shipped, values in [
        ("set storage.backend=s3", single, {"storage": {"s3": {"bucketName": "b"}}}),
        ("set storage.backend=s3", single, given(storage={"s3": {"bucket_name": "b"}})),
        ("set storage.backend=gcs", cluster, {"storage": {"gcs": {"bucketName": "b"}}}),
        ("set storage.backend=azure", single, {"storage": {"azure": {"containerName": "c"}}}),
        ("set trial.s3.enabled=false", trial, bucket),
        ("trial.s3.enabled selects s3", trial, given(storage={"backend": "gcs"})),
        ("structuredConfig selects s3", single, {"storage": {"backend": "gcs"}} | given(storage={"backend": "s3", "s3": {"bucket_name": "b"}})),
        ("without externalEtcd.endpoints", trial, {"externalEtcd": {"existingSecret": {"name": "user"}}}),
        ("ring.etcd.endpoints names another", trial, given(ring={"etcd": {"endpoints": "e:2379"}})),
        ("without tls.public.existingSecret", single, {"tls": {"public": {"clientAuth": "require"}}}),
        ("without tls.internal.existingSecret", cluster, {"tls": {"internal": {"optional": True}}}),
        ("has no internal port", single, {"tls": {"internal": {"existingSecret": "mine"}}}),
        ("tls.internal.certManager.enabled=false", cluster, {"tls": {"internal": {"existingSecret": "mine", "certManager": {"enabled": True}}}}),
        ("podMonitor.tlsConfig", single, {"podMonitor": {"enabled": True, "tlsConfig": {"serverName": "a"}}}),
        ("gateway.enabled=false", single, {"gateway": {"enabled": True}}),
        ("components.ROLE.replicaCount", cluster, {"flamelake": {"replicaCount": 3}}),
        ("components.ingester.enabled", "values-zones.yaml", {"flamelake": {"components": {"ingester": {"enabled": False}, "write": {"enabled": True}}}}),
        ("authProxy forwards no token", single, ALL_ON | {"tokens": SECURE["tokens"], "tests": SECURE["tests"], "canary": {}}),
        ("structuredConfig.target", single, given(target="querier")),
        ("names another file", single, {"flamelake": ALL_ON["flamelake"] | {"structuredConfig": {"runtime_config": {"file": "/x"}}}}),
        ("log.url", single, bucket | given(log={"url": "bucket"})),
        ("set authProxy.enabled", single, {"authProxy": {"existingSecret": {"name": "users"}}}),
        ("set networkPolicy.enabled", single, {"networkPolicy": {"clients": [{"podSelector": {}}]}}),
        ("set backup.enabled", cluster, {"backup": {"to": {"backend": "s3"}}}),
    ]:
        told = helm("template", "fl", str(CHART), f"--values={CHART / shipped}", values=values, ok=False)
        assert words in told, (words, told)
    assert not of(render(cluster, {"backup": {"enabled": False, "to": {"backend": "s3"}}}), "CronJob")


def one_value_gives_the_members_certificates() -> None:
    def cluster(**more: object) -> list[dict]:
        internal = {"certManager": {"enabled": True}} | more
        return render("values-microservices.yaml", {"tokens": SECURE["tokens"], "tests": SECURE["tests"], "tls": {"internal": internal}})

    objects = cluster()
    [certificate] = [each["spec"] for each in of(objects, "Certificate") if not each["spec"].get("isCA")]
    rpc = server_config(objects)["rpc"]
    assert certificate["dnsNames"] == [rpc["tls-server-name"]] and "tls-optional" not in rpc, rpc
    volume = {"name": "tls-internal", "secret": {"secretName": certificate["secretName"]}}
    assert all((volume in pod["spec"].get("volumes", [])) == (kind != "Job") for _, kind, pod in pods(objects))
    assert server_config(cluster(optional=True))["rpc"] == rpc | {"tls-optional": True}


def the_notes_say_what_other_pods_can_do() -> None:
    safe = values_on_eks()[1] | {"tokens": SECURE["tokens"], "tests": SECURE["tests"], "profiler": {}, "flamelake": ALL_ON["flamelake"] | values_on_eks()[0]["flamelake"]}
    assert "WARNING" not in notes(safe)
    assert "WARNING" not in notes(safe | {"tokens": {}, "networkPolicy": {}, "flamelake": values_on_eks()[0]["flamelake"]})
    for words, change in {
        "unless your network plugin enforces .* trial's etcd": {"etcd": {}, "trial": {"etcd": {"enabled": True}}},
        "without networkPolicy.enabled.* bypass authProxy": {"tokens": {}, "networkPolicy": {}, "authProxy": ALL_ON["authProxy"]},
        "with auth.open-admin": {"tokens": {}, "flamelake": {"structuredConfig": {"auth": {"open_admin": True}}}},
        "etcd without a user": {"etcd": {}, "externalEtcd": {"endpoints": ["etcd:2379"]}},
        "etcd admits every certificate": {"etcd": {"enabled": True, "tls": {"certManager": {"enabled": True, "issuerRef": {"name": "company"}}}}},
        "published without tokens": {"tokens": {}, "ingress": ALL_ON["ingress"]},
    }.items():
        assert re.search(words, notes(safe | change), re.S), words


def the_backup_runs_with_the_configuration_of_the_servers() -> None:
    values = {"backup": {"enabled": True, "tenants": ["a"], "to": {"backend": "s3", "s3.bucket-name": "copy"}, "existingSecret": {"name": "keys"}}}
    valid("values-microservices.yaml", VERSIONS[-1], values)
    job, _ = of(render("values-microservices.yaml", values), "CronJob")
    pod = job["spec"]["jobTemplate"]["spec"]["template"]["spec"]
    [container] = pod["containers"]
    assert container["args"] == ["admin", "backup", "a", "--keep=7d", "--config.file=/etc/flamelake/config/flamelake.yaml", "--backup.backend=s3",
                                 "--backup.s3.bucket-name=copy", "--backup.config.file=/etc/flamelake/backup/backup.yaml"], container["args"]
    assert {mount["name"] for mount in container["volumeMounts"]} == {volume["name"] for volume in pod["volumes"]} >= {"config", "tmp", "backup-config"}
    assert job["spec"]["concurrencyPolicy"] == "Forbid" and "readinessProbe" not in container and container["securityContext"]["readOnlyRootFilesystem"]


def the_backup_ends_and_is_missed() -> None:
    objects = render("../tests/environments/istio.yaml", {"backup": {"enabled": True, "keep": "", "to": {"backend": "s3", "s3.bucket-name": "copy"}}})
    job = of(objects, "CronJob")[0]["spec"]["jobTemplate"]["spec"]
    annotations = job["template"]["metadata"]["annotations"]
    assert annotations["sidecar.istio.io/nativeSidecar"] == "true" and "traffic.sidecar.istio.io/excludeOutboundPorts" in annotations, annotations
    assert job["activeDeadlineSeconds"] < 24 * 3600 and not any("--keep" in arg for arg in job["template"]["spec"]["containers"][0]["args"])
    [config] = [each["data"]["flamelake.yaml"] for each in of(objects, "ConfigMap") if "flamelake.yaml" in each["data"]]
    assert yaml.safe_load(config)["compactor"] == {"backup-age-max": "36h"}


def only_the_backup_reaches_its_place() -> None:
    def ports(job: dict[str, object], **policy: object) -> list[int]:
        values = {"backup": {"enabled": True} | job, "networkPolicy": {"enabled": True} | policy}
        valid("values-microservices.yaml", VERSIONS[-1], values)
        objects = render("values-microservices.yaml", values)
        shared, *own, of_test = of(objects, "NetworkPolicy")
        assert [shared, of_test] == of(render("values-microservices.yaml", {"networkPolicy": {"enabled": True}}), "NetworkPolicy")
        labels = of(objects, "CronJob")[0]["spec"]["jobTemplate"]["spec"]["template"]["metadata"]["labels"]
        assert all(each["spec"]["podSelector"]["matchLabels"] == labels for each in own)
        return [port["port"] for each in own for rule in each["spec"]["egress"] for port in rule["ports"]]

    secret = {"existingSecret": {"name": "keys"}}
    assert ports({"to": {"backend": "s3", "s3.endpoint": "minio.other:9000"}} | secret) == [9000]
    assert ports({"to": {"backend": "S3", "s3.endpoint": "minio.other", "s3.insecure": True}} | secret) == [80]
    assert ports({"to": {"backend": "gcs", "gcs.bucket_name": "copy"}}) == [443, 988, 80]
    assert ports(dict(secret)) == [443] and ports(dict(secret), backup={"ports": [7480]}) == [7480]
    assert ports({"to": {"filesystem.dir": "/backup"}}) == []


def names_fit():
    text = helm("template", "a-release-with-a-very-long-name-indeed", str(CHART), f"--values={CHART / 'values-zones.yaml'}",
                values=ALL_ON | {"architecture": {"microservices": {"enabled": True}, "zones": [{"name": "zone-12345", "topologyZone": "z"}]}})
    for each in filter(None, yaml.load_all(text, LOADER)):
        longest = {"Service": 63, "StatefulSet": 52, "Deployment": 52, "Job": 57}.get(each["kind"], 253)
        assert len(each["metadata"]["name"]) <= longest, each["metadata"]["name"]


def what_users_add_is_there():
    digest = "sha256:" + "0" * 64
    objects = render(values={
        "extraObjects": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "{{ .Release.Name }}-more"}}, "apiVersion: v1\nkind: Secret\nmetadata: {name: text}"],
        "global": {"imageRegistry": "registry.example", "imagePullSecrets": [{"name": "pull"}]},
        "flamelake": {"image": {"digest": digest}, "extraArgs": {"querier.max-concurrent": 8}, "priorityClassName": "high",
                      "extraEnvVars": [{"name": "A", "value": "b"}], "extraVolumes": [{"name": "v", "emptyDir": {}}],
                      "extraVolumeMounts": [{"name": "v", "mountPath": "/v"}], "podLabels": {"team": "x"}}})
    assert {"fl-more", "text"} <= {each["metadata"]["name"] for each in objects}
    pod = of(objects, "StatefulSet")[0]["spec"]["template"]
    container = pod["spec"]["containers"][0]
    assert container["image"] == f"registry.example/flamelake/flamelake@{digest}", container["image"]
    assert "--querier.max-concurrent=8" in container["args"] and {"name": "A", "value": "b"} in container["env"]
    assert pod["spec"]["imagePullSecrets"] == [{"name": "pull"}] and pod["spec"]["priorityClassName"] == "high"
    assert pod["metadata"]["labels"]["team"] == "x" and {"name": "v", "mountPath": "/v"} in container["volumeMounts"]


def numbers_arrive_as_they_were_typed() -> None:
    given = {"A": 5000000, "B": 123456789012, "C": 0.00001, "D": -1234567, "E": True, "F": 0, "G": "007", "H": "a: b # c", "I": ""}
    texts = {name: str(value) for name, value in given.items()} | {"C": "0.00001", "E": "true"}
    as_list = [{"name": name, "value": value} for name, value in given.items()]
    objects = render("values-microservices.yaml", {
        "flamelake": {"extraArgs": given, "extraEnvVars": given, "terminationGracePeriodSeconds": 1000000,
                      "components": {"querier": {"extraEnvVars": as_list, "terminationGracePeriodSeconds": 2000000}},
                      "structuredConfig": {"limits": {"max_query_samples": 200000000000}}, "tenantOverrides": {"a": {"max_stored_bytes": 5000000000}}},
        "backup": {"enabled": True, "to": {"backend": "s3", "s3.bucket-name": 20240101}, "activeDeadlineSeconds": 1000000},
        "alloy": {"enabled": True, "alloy": {"extraEnv": as_list}},
        "ingress": ALL_ON["ingress"] | {"timeoutSeconds": 1000000}, "route": ALL_ON["route"]})
    assert not re.search(r"\de[+-]\d\d\b", json.dumps([each for each in objects if "alloy" not in each["metadata"]["name"] or each["kind"] != "ConfigMap"]))
    backup = of(objects, "CronJob")[0]["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]
    assert "--backup.s3.bucket-name=20240101" in backup["args"]
    servers = [backup, *(pod["spec"]["containers"][0] for name, _, pod in pods(objects) if name.endswith(("-querier", "-ingester")))]
    assert len(servers) == 3
    for container in servers:
        assert {f"--{name}={text}" for name, text in texts.items()} <= set(container["args"]), container["args"]
    for container in (*servers, of(objects, "DaemonSet")[0]["spec"]["template"]["spec"]["containers"][0]):
        assert {each["name"]: each["value"] for each in container["env"] if each["name"] in texts} == texts, container["env"]


def every_rule_of_the_route_has_a_timeout() -> None:
    def read_timeouts(**values: object) -> dict[str, str | None]:
        objects = render("values-microservices.yaml", {"route": ALL_ON["route"] | values, "ingress": {"timeoutSeconds": 400}})
        rules = of(objects, "HTTPRoute")[0]["spec"]["rules"]
        return {match["path"]["value"] + "#grpc" * ("headers" in match): rule.get("timeouts", {}).get("request") for rule in rules for match in rule["matches"]}

    for timeouts in (read_timeouts(), read_timeouts(exposeAll=True)):
        assert set(timeouts.values()) == {"400s", "3600s"}, timeouts
        assert {timeouts[path] for path in ("/", "/ingest", "/querier.v1.QuerierService#grpc")} == {"400s"}
        assert {timeouts[path] for path in ("/debuginfo.v1alpha1.DebuginfoService", "/api/v1/delete", "/prometheus")} == {"3600s"}
    assert set(read_timeouts(timeouts=False).values()) == {None}


def the_route_has_no_timeouts_on_gke() -> None:
    gke = "v1.34.1-gke.1829001"

    def has_timeouts(*flags: str, **own: object) -> bool:
        text = helm("template", "fl", str(CHART), "--show-only=templates/routes.yaml", *flags, values={"route": ALL_ON["route"] | own})
        objects = yaml.load_all(text, LOADER)
        return any("timeouts" in rule for each in objects if each for rule in each["spec"]["rules"])

    assert has_timeouts() and has_timeouts(f"--kube-version={gke}", timeouts=True)
    assert not has_timeouts(f"--kube-version={gke}") and not has_timeouts("--api-versions=networking.gke.io/v1")
    assert not has_timeouts(f"--values={ROOT / 'helm/tests/environments/gke.yaml'}")
    assert "route.timeouts=true" in notes({"route": ALL_ON["route"]}, gke)
    assert "WARNING: GKE's own gateway rejects" in notes({"route": ALL_ON["route"] | {"timeouts": True}}, gke)
    elsewhere = notes({"route": ALL_ON["route"]})
    assert "describe httproute fl-flamelake" in elsewhere and "GKE" not in elsewhere and "httproute" not in notes({})


def alloy_follows_no_redirect() -> None:
    scrapes = re.findall(r'^pyroscope\.scrape "\w+" {\n(.*?)^}', alloy_of()[1], re.M | re.S)
    assert len(scrapes) == 6 and all("\n  follow_redirects = false\n" in body for body in scrapes), scrapes

    def warns(content: str) -> bool:
        values = {"alloy": {"enabled": True, "alloy": {"configMap": {"content": content}}}, "tenantPerNamespace": {"enabled": True},
                  "flamelake": {"multitenancyEnabled": True}}
        return "follows redirects" in notes(values)
    safe = 'pyroscope.scrape "a" { follow_redirects = false }\n'
    assert warns(safe + 'pyroscope.scrape "b" { }') and not warns(safe)


def list_image_values(tree: dict, path: str = "") -> dict[str, object]:
    """The values of all keys named `image`, by their paths."""
    found = {path + "image": tree["image"]} if "image" in tree else {}
    for name, value in tree.items():
        if isinstance(value, dict):
            found |= list_image_values(value, f"{path}{name}.")
    return found


def dependabot_can_update_every_image_and_strings_still_work() -> None:
    defaults = list_image_values(yaml.safe_load((CHART / "values.yaml").read_text()))
    del defaults["flamelake.image"]
    # This tag follows the cluster, so Dependabot must not find one.
    assert defaults["architecture.zoneRollout.image"].setdefault("tag", "v1.37.0") == "v1.37.0"
    for path, image in defaults.items():
        # Dependabot joins these three texts. It would put a slash in front for an empty registry.
        assert isinstance(image, dict) and isinstance(image["tag"], str) and image["repository"] and image.get("registry") != "", path
    common = {"externalEtcd": {"endpoints": []}, "profiler": {"enabled": True}, "alloy": {"enabled": True}}
    installations = [common | NO_BUCKET | {"trial": {"s3": {"enabled": True}, "etcd": {"enabled": True}}, "gateway": {"enabled": True}},
                     common | ALL_ON | {"etcd": {"enabled": True, "tls": {"existingSecret": "mine"}}}]

    def list_images(*settings: str) -> set[str]:
        flags = ["--kube-version=1.37.2", f"--values={CHART / 'values-zones.yaml'}", *(f"--set={each}" for each in settings)]
        text = "".join(helm("template", "fl", str(CHART), *flags, values=values) for values in installations)
        return {image for image in re.findall(r"^ *image: (\S+)$", text, re.M) if "/flamelake/flamelake:" not in image}

    names = {"/".join(filter(None, [image.get("registry"), image["repository"]])): image["tag"] for image in defaults.values()}
    assert list_images() == {f"{name}:{tag}" for name, tag in names.items()}, "every image of a third party is a value"
    assert list_images(*(f"{path}.tag=next" for path in defaults)) == {f"{name}:next" for name in names}
    digest = "sha256:" + "0" * 64
    assert list_images(*(f"{path}.digest={digest}" for path in defaults)) == {f"{name}@{digest}" for name in names}
    strings = {path: f"mine.example/{path.lower()}:1" for path in defaults}
    assert list_images(*(f"{path}={image}" for path, image in strings.items())) == set(strings.values())
    assert "mine.example/shell:1" in list_images("etcd.shellImage=mine.example/shell:1")


def autoscaled(role: str, **own: object) -> dict:
    return {"flamelake": {"components": {role: {"autoscaling": {"enabled": True} | own}}}}


def ingesters_scale_slowly_and_on_cpu() -> None:
    def autoscalers(values: dict, shipped: str = "values-microservices.yaml") -> dict[str, dict]:
        valid(shipped, VERSIONS[-1], values)
        return {each["metadata"]["name"].removeprefix("fl-flamelake"): each["spec"] for each in of(render(shipped, values), "HorizontalPodAutoscaler")}

    found = autoscalers(autoscaled("ingester"))
    ingester = found["-ingester"]
    assert ingester["metrics"] == [{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 60}}}]
    grace = yaml.safe_load((CHART / "values.yaml").read_text())["flamelake"]["terminationGracePeriodSeconds"]
    assert ingester["behavior"]["scaleDown"]["policies"] == [{"type": "Pods", "value": 1, "periodSeconds": grace}], "only one may leave at a time"
    assert "behavior" not in found["-querier"]
    changed = autoscalers(autoscaled("ingester", behavior={"scaleUp": {"stabilizationWindowSeconds": 0}}))["-ingester"]["behavior"]
    assert changed == ingester["behavior"] | {"scaleUp": ingester["behavior"]["scaleUp"] | {"stabilizationWindowSeconds": 0}}, changed
    one_kind = {"architecture": {"microservices": {"enabled": False}}, "flamelake": {"persistence": {"enabled": False}, "autoscaling": {"enabled": True}}}
    assert autoscalers(one_kind)[""]["behavior"] == ingester["behavior"]
    assert set(autoscalers(autoscaled("ingester"), "../tests/environments/argocd.yaml")) == {f"-ingester-zone-{zone}" for zone in "abc"}


def unsafe_autoscaling_is_refused() -> None:
    def with_ingester(role: str = "ingester", **own: object) -> dict:
        return {"flamelake": {"components": {role: {"autoscaling": {"enabled": True}} | own}}}

    cluster, disk = "values-microservices.yaml", {"persistence": {"enabled": True}}
    memory = {"type": "Resource", "resource": {"name": "memory", "target": {"type": "Utilization", "averageUtilization": 80}}}
    refused("ingester keeps its log on a disk", with_ingester(**disk), cluster)
    refused("ingester keeps its log on a disk", with_ingester(autoscaling={"enabled": True, "external": True}, **disk), cluster)
    refused("ingester keeps its log on a disk", with_ingester(extraArgs={"log.url": "file:///tmp/log"}), cluster)
    refused("querier keeps its log on a disk", with_ingester("querier", target="querier,ingester", kind="StatefulSet", **disk), cluster)
    refused("all keeps its log on a disk", {"flamelake": {"autoscaling": {"enabled": True}}})
    refused("which need an etcd", {"storage": {"backend": "s3", "s3": {"bucketName": "b"}},
                                   "flamelake": {"persistence": {"enabled": False}, "autoscaling": {"enabled": True}}})
    refused("would only add pods", autoscaled("ingester", metrics=[memory]), cluster)
    refused("zoneRollout.enabled=false", autoscaled("ingester"), "values-zones.yaml")
    refused("external of compactor has no effect", autoscaled("compactor", enabled=False, external=True), cluster)


def every_role_can_leave_its_replicas_to_keda() -> None:
    objects = render("values-microservices.yaml", {"flamelake": {"autoscaling": {"enabled": True, "external": True}}})
    workloads = of(objects, "Deployment") + of(objects, "StatefulSet")
    assert len(workloads) == len(of(objects, "PodDisruptionBudget")) == 5 and not of(objects, "HorizontalPodAutoscaler")
    assert not any("replicas" in each["spec"] for each in workloads)

    objects = render("../tests/environments/keda.yaml")
    unset = {(each["kind"], each["metadata"]["name"]) for each in objects if each["kind"] in ("Deployment", "StatefulSet") and "replicas" not in each["spec"]}
    targets = [each["spec"]["scaleTargetRef"] for each in of(objects, "ScaledObject")]
    assert len(unset) == 2 and unset == {(target["kind"], target["name"]) for target in targets}, unset
    assert not of(render("../tests/environments/keda.yaml", {"architecture": {"stopped": True}}), "ScaledObject")


def the_queries_for_keda_give_the_number_of_pods() -> None:
    """KEDA divides the result of a query by its threshold. Here, 80 queries are in progress, and two ingesters are 90 % full without their caches."""
    values = {"querier_query_seconds_sum": "0+2400x5", "ingester_head_bytes": "95x5", "ingester_retained_bytes": "5x5", "ingester_head_bytes_max": "100x5"}
    assert all(f"`flamelake_{name.removesuffix('_sum')}`" in (ROOT / "docs/metrics.md").read_text() for name in values)
    series = [{"series": f'flamelake_{name}{{namespace="{namespace}",pod="{pod}"}}', "values": points}
              for name, points in values.items() for namespace in ("profiling", "other") for pod in "ab"]
    triggers = [each["spec"]["triggers"][1]["metadata"] for each in of(render("../tests/environments/keda.yaml"), "ScaledObject")]
    cases = [{"expr": f"round({trigger['query']} / {trigger['threshold']}, 0.5)", "eval_time": "5m", "exp_samples": [{"labels": "{}", "value": count}]}
             for trigger, count in zip(triggers, (5, 3), strict=True)]
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
        file.write(json.dumps({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": cases}]}))
        file.flush()
        done = subprocess.run(["promtool", "test", "rules", file.name], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def every_policy_admits_the_platform() -> None:
    def open_ports(environment: str, *flags: str) -> list[set[tuple[int, str]]]:
        text = helm("template", "fl", str(CHART), f"--values={ROOT}/helm/tests/environments/{environment}.yaml", *flags, values={"profiler": {"enabled": True}})
        policies = of([each for each in yaml.load_all(text, LOADER) if each], "NetworkPolicy")
        assert len(policies) == 3, "the servers, the agent and the test each have a policy"
        return [{(port["port"], port.get("protocol", "TCP")) for rule in each["spec"]["egress"] for port in rule.get("ports", [])} for each in policies]

    istiod, resolver = {(15012, "TCP")}, {(5353, "UDP"), (5353, "TCP")}
    assert all(ports & (istiod | resolver) == istiod for ports in open_ports("istio"))
    assert all(ports & (istiod | resolver) == resolver for ports in open_ports("openshift", "--api-versions=security.openshift.io/v1"))
    refused("mesh.to has no effect", {"networkPolicy": {"enabled": True, "mesh": {"to": [{"namespaceSelector": {}}]}}})


def openshift_chooses_the_user_of_every_pod() -> None:
    more = {"architecture": {"zones": [{"name": "a", "topologyZone": "a"}]}, "alloy": {"enabled": True}, "backup": {"enabled": True, "to": {"backend": "s3"}}}
    for values in (more, ALL_ON):
        for each in render("../tests/environments/openshift.yaml", values):
            assert not re.search(r'"(runAsUser|runAsGroup|fsGroup)": \d', json.dumps(each)), each["metadata"]["name"]


def only_zones_hold_up_zones() -> None:
    objects = render("../tests/environments/argocd.yaml", autoscaled("ingester") | {"backup": {"enabled": True, "to": {"backend": "s3"}}})
    waves = lambda kind: [int(each["metadata"].get("annotations", {}).get("argocd.argoproj.io/sync-wave", 0)) for each in of(objects, kind)]
    assert max(waves("StatefulSet")) == 2 and waves("CronJob") == [3, 3] and waves("HorizontalPodAutoscaler") == [3, 3, 3]


def the_job_of_the_zones_fits_the_cluster() -> None:
    def kubectl_pods(version: str, **own: object) -> list[dict]:
        text = helm("template", "fl", str(CHART), f"--kube-version={version}", f"--values={CHART / 'values-zones.yaml'}", values={"architecture": {"zoneRollout": own}})
        found = [pod for name, _, pod in pods([each for each in yaml.load_all(text, LOADER) if each]) if re.search("-zones$|-is-updated$", name)]
        assert len(found) == 4, "the job, and a test for each zone"
        return found

    for version, own, tag in (("1.37.2", {}, "v1.37.0"), ("v1.33.5-eks-3cfe0ce", {}, "v1.33.0"), ("1.25.0", {}, "v1.28.0"), ("1.37.2", {"image": {"tag": "mine"}}, "mine")):
        assert {pod["spec"]["containers"][0]["image"] for pod in kubectl_pods(version, **own)} == {f"registry.k8s.io/kubectl:{tag}"}, version
    for pod in kubectl_pods("1.37.0", podLabels={"kuma.io/sidecar-injection": "disabled"}):
        labels, annotations = pod["metadata"]["labels"], pod["metadata"]["annotations"]
        assert labels["sidecar.istio.io/inject"] == "false" and labels["kuma.io/sidecar-injection"] == annotations["linkerd.io/inject"] == "disabled"


def identity_instead_of_keys():
    values = {"storage": {"backend": "gcs", "gcs": {"bucketName": "b"}},
              "serviceAccount": {"annotations": {"iam.gke.io/gcp-service-account": "a@b"}}}
    objects = render(values=values)
    assert of(objects, "ServiceAccount")[0]["metadata"]["annotations"] == values["serviceAccount"]["annotations"]
    volumes = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]["volumes"]
    assert not any("secret" in volume for volume in volumes), volumes


def monitoring_is_whole():
    objects = render("values-microservices.yaml", ALL_ON)
    rules = of(objects, "PrometheusRule")[0]["spec"]["groups"]
    alerts = sorted(path.name for path in (ROOT / "deploy/alerts").glob("*.yaml"))
    assert {group["name"] for group in rules} == {group["name"] for name in alerts
                                                  for group in yaml.safe_load((ROOT / "deploy/alerts" / name).read_text())["groups"]}
    boards = [each for each in of(objects, "ConfigMap") if each["metadata"]["labels"].get("grafana_dashboard")]
    assert len(boards) == len(list((ROOT / "deploy/dashboards").glob("*.json")))
    for board in boards:
        for text in board["data"].values():
            json.loads(text)
    for folder, pattern in (("alerts", "*.yaml"), ("dashboards", "*.json")):
        for path in (ROOT / "deploy" / folder).glob(pattern):
            assert (CHART / "files" / folder / path.name).read_bytes() == path.read_bytes(), f"{path.name} of the chart is old: run scripts/generate/dashboards.py"


class Operators(dict):
    """Secrets that an operator would have made: certificates, keys and tokens for whatever name."""

    def __init__(self, folder, server):
        super().__init__()
        secure = secure_secrets(folder, server)
        self.files = secure["internal"] | secure["tokens"] | {name: b"secret" for name in (
            "access-key-id", "secret-access-key", "account-key", "username", "password")} | {"service-account.json": b"{}"}

    def __missing__(self, name):
        return self.files


def configurations_are_good(shipped, server, values=None):
    objects = render(shipped, values)
    with tempfile.TemporaryDirectory() as scratch:
        secrets = Operators(scratch, server)
        for name, _, pod in pods(objects):
            container = pod["spec"]["containers"][0]
            if container["name"] != "flamelake":
                continue
            own = pathlib.Path(scratch, name)
            own.mkdir()
            # The check opens the files that the configuration names.
            folders = mounted(pod["spec"], container, secrets, own) | {"/etc/flamelake/overrides": str(own)}
            for each in of(objects, "ConfigMap"):
                for file, text in each.get("data", {}).items():
                    for path, folder in sorted(folders.items(), reverse=True):
                        text = text.replace(f"{path}/", f"{folder}/")
                    (own / file).write_text(text)
            env = {"POD_NAME": "pod-0", "POD_IP": "fd00::7" if "ipv6" in shipped else "10.0.0.1", "FLAMELAKE_S3_ACCESS_KEY_ID": "id"}
            args = [f"--config.file={own}/flamelake.yaml" if arg.startswith("--config.file") else arg for arg in container["args"]]
            done = subprocess.run([server, *args, "--config.check"], capture_output=True, text=True, env=env)
            assert done.returncode == 0, f"{name}: {done.stderr}"


# TLS on every port, certificates of clients demanded, request tokens: what `helm test` must pass too.
SECURE = {
    "tls": {"public": {"existingSecret": "public", "keys": {"clientCa": "ca.crt"}, "clientAuth": "require"}, "admin": {"existingSecret": "admin"}},
    "tokens": {"existingSecret": {"name": "tokens"}},
    "tests": {"token": {"existingSecret": {"name": "test-token"}}, "clientCertificate": {"existingSecret": {"name": "test-client"}}},
}
SECURE_CLUSTER = SECURE | {"tls": SECURE["tls"] | {"internal": {"existingSecret": "internal", "serverName": "flamelake-internal"}}}
# Removes the bucket that a shipped file names, so that another store can take its place.
NO_BUCKET = {"storage": {"s3": {"bucketName": "", "region": ""}}}


def secure_secrets(folder, server, addresses=("127.0.0.1",)):
    """The Secrets that SECURE names: name -> key -> bytes."""
    folder = pathlib.Path(folder)

    def openssl(*words):
        subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)
    new = ("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2")
    ca, ca_key = folder / "ca.crt", folder / "ca.key"
    openssl(*new, "-subj", "/CN=chart test", "-keyout", ca_key, "-out", ca, "-addext", "keyUsage=critical,keyCertSign")
    names = ",".join(["DNS:localhost", "DNS:flamelake-internal", "DNS:fl-flamelake-ring-etcd", "DNS:fl-flamelake-gateway", *(f"IP:{address}" for address in addresses)])

    def issued(name):
        openssl(*new, "-subj", f"/CN={name}", "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.crt", "-CA", ca, "-CAkey", ca_key,
                "-addext", "basicConstraints=critical,CA:FALSE", "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", f"subjectAltName={names}")
        return {"tls.crt": (folder / f"{name}.crt").read_bytes(), "tls.key": (folder / f"{name}.key").read_bytes(), "ca.crt": ca.read_bytes()}
    secrets = {name: issued(name) for name in ("public", "admin", "internal", "client")}
    drawn = subprocess.run([server, "token", "--for", "*", "--right", "push,query", "--name", "helm test"], capture_output=True, text=True, check=True)
    token, line = drawn.stdout.strip().split("\n", 1)
    client = secrets.pop("client")
    return secrets | {"tokens": {"tokens": line.encode() + b"\n"}, "test-token": {"token": token.encode()},
                      "test-client": {"client.pem": client["tls.crt"] + client["tls.key"]}}


def mounted(spec, container, secrets, scratch):
    """Mounted path -> folder with the files of its Secret."""
    volumes = {each["name"]: each["secret"] for each in spec.get("volumes", []) if "secret" in each}
    found = {}
    for mount in container.get("volumeMounts", []):
        if mount["name"] in volumes:
            secret = volumes[mount["name"]]
            folder = scratch / f"secret-{mount['name']}"
            folder.mkdir(exist_ok=True)
            files = secrets[secret["secretName"]]
            for item in secret.get("items", [{"key": key, "path": key} for key in files]):
                (folder / item["path"]).write_bytes(files[item["key"]])
            found[mount["mountPath"]] = str(folder)
    return found


def rendered_configuration_serves_and_the_test_tests(server, values=None):
    """Starts what the chart's `all` pod would start, and runs the commands of `helm test`."""
    objects = render(values=values)
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        secrets = secure_secrets(scratch, server) if values else {}
        pod = of(objects, "StatefulSet")[0]["spec"]["template"]["spec"]
        container = pod["containers"][0]
        folders = mounted(pod, container, secrets, scratch)
        for each in of(objects, "ConfigMap"):
            for name, text in each.get("data", {}).items():
                for path, folder in folders.items():
                    text = text.replace(path, folder)
                (scratch / name).write_text(text.replace("dir: /data", f"dir: {scratch}/data").replace("/etc/flamelake/overrides", str(scratch)))
            for name, packed in each.get("binaryData", {}).items():
                (scratch / name).write_bytes(base64.b64decode(packed))
        port, admin = free_port(), free_port()
        args = [arg.replace("/etc/flamelake/config", str(scratch)) for arg in container["args"]]
        args += [f"--server.http-listen-port={port}", f"--server.admin-listen-port={admin}", "--server.grpc-listen-port=0",
                 "--server.http-listen-address=127.0.0.1", "--server.admin-listen-address=127.0.0.1"]
        process = subprocess.Popen([server, *args], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                   env={"POD_NAME": "fl-flamelake-0", "POD_IP": "127.0.0.1"})
        try:
            ports = {"http": port, "admin": admin}
            for probe in ("startupProbe", "readinessProbe", "livenessProbe"):
                asked = container[probe]["httpGet"]
                wait_for(f"{asked['scheme'].lower()}://127.0.0.1:{ports[asked['port']]}{asked['path']}", process)
            spec = of(objects, "Pod")[0]["spec"]
            test, = spec["containers"]

            def run(query_port=port, wait="1m", without=()):
                args = [re.sub(r"--push-url=(https?)://.*", rf"--push-url=\1://127.0.0.1:{port}", arg) for arg in test["args"]]
                args = [re.sub(r"--url=(https?)://.*", rf"--url=\1://127.0.0.1:{query_port}", arg) for arg in args]
                args = [re.sub(r"--wait=.*", f"--wait={wait}", arg) for arg in args]
                env = {}
                for each in test.get("env", []):
                    reference = each.get("valueFrom", {}).get("secretKeyRef")
                    env[each["name"]] = secrets[reference["name"]][reference["key"]].decode() if reference else each["value"]
                for path, folder in mounted(spec, test, secrets, scratch).items():
                    env = {name: value.replace(path, folder) for name, value in env.items()}
                return subprocess.run([server, *args], capture_output=True, text=True, env={name: env[name] for name in env if name not in without})
            done = run()
            assert done.returncode == 0, f"helm test fails on a good server: {done.stderr}"
            for variable in [each["name"] for each in test.get("env", [])]:
                assert run(wait="1s", without=[variable]).returncode != 0, f"helm test passes without {variable}"
            if not values:
                with a_server_that_knows_nothing() as query_port:
                    done = run(query_port, "1s")
                assert done.returncode != 0 and "does not find it" in done.stderr, f"helm test passes though what was pushed is not there: {done.stderr}"
        finally:
            process.terminate()
            assert process.wait(30) == 0, process.stderr.read().decode()[-1000:]


@contextlib.contextmanager
def a_server_that_knows_nothing():
    """Its port: every query is answered with an empty message."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(200)
            self.send_header("content-type", "application/proto")
            self.send_header("content-length", "0")
            self.end_headers()

        def log_message(self, *_):
            pass
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        yield listener.server_port
        listener.shutdown()


def wait_for(url, process):
    for _ in exercised.attempts():
        try:
            # As kubelet, which believes any certificate.
            return urllib.request.urlopen(url, timeout=1, context=ssl._create_unverified_context()).read()
        except OSError:
            assert process.poll() is None, process.stderr.read().decode()[-1000:]
    raise AssertionError(f"{url} does not answer")


def main():
    check("schema is up to date", lambda: subprocess.run([sys.executable, ROOT / "scripts/generate/chart-schema.py", "--check"], check=True))
    check("lint", lambda: [helm("lint", "--strict", str(CHART), f"--values={CHART / each}") for each in SHIPPED])
    for shipped in SHIPPED + ENVIRONMENTS:
        check(f"{shipped}: rendered twice", lambda: rendered_twice_is_the_same(shipped))
    for shipped in ENVIRONMENTS:
        check(f"{shipped} is valid", lambda: valid(shipped, VERSIONS[-1], None))
        check(f"{shipped}: config keys", lambda: config_keys_exist(shipped))
        check(f"{shipped}: hardened", lambda: hardened(shipped))
    for shipped in SHIPPED:
        for version in VERSIONS:
            check(f"{shipped} on {version}", lambda: valid(shipped, version, None))
        check(f"{shipped} with everything on", lambda: valid(shipped, "1.37", ALL_ON))
        check(f"{shipped} with TLS and tokens", lambda: valid(shipped, "1.37", SECURE if shipped == "values.yaml" else SECURE_CLUSTER))
        check(f"{shipped}: config keys", lambda: config_keys_exist(shipped, ALL_ON))
        check(f"{shipped}: hardened", lambda: hardened(shipped, ALL_ON))
    check("routes know what each role answers", routes_know_the_roles)
    check("routes lead to all that users call", routes_lead_to_all_that_users_call)
    check("proxies know what distributors answer", proxies_know_distributors)
    check("old Kubernetes: no sleep before the stop", lambda: valid("values-microservices.yaml", "1.25", None))
    for test in (no_secret_outside_secrets, overrides_restart_nothing, budgets_only_for_more_than_one, zones, all_without_a_disk, groups,
                 selectors_find_pods, probes_speak_tls_where_the_port_does, secrets_make_ports_speak_tls, names_fit, what_users_add_is_there, identity_instead_of_keys, monitoring_is_whole,
                 zones_are_rolled_one_after_the_other, common_values_reach_every_pod, the_admin_port_stays_inside, both_spellings, the_bucket_of_structured_config_is_the_bucket,
                 roles_restart_for_their_own_keys, images_are_where_releases_are, a_network_policy_knows_what_is_configured, an_etcd_with_certificates,
                 values_of_pyroscope, ingesters_ask_for_what_they_may_use, examples_are_in_the_documentation,
                 the_runbooks_fit_every_example, the_addresses_of_the_manual_exist, links_lead_to_published_runbooks, the_default_image_is_never_pulled,
                 the_backup_runs_with_the_configuration_of_the_servers,
                 the_backup_ends_and_is_missed, only_the_backup_reaches_its_place, agents_reach_a_closed_server, alloy_scrapes_each_address_once,
                 one_value_gives_each_namespace_a_tenant, a_label_of_the_namespace_chooses_the_tenant, one_value_records_waits,
                 both_agents_give_a_pod_the_same_service, a_configuration_of_the_user_runs_as_in_the_chart_of_alloy, what_a_cluster_cannot_run_is_said,
                 the_values_of_every_release_render, services_keep_their_names, rights_in_one_namespace_are_enough, the_notes_give_advice_that_works,
                 the_tag_of_a_role_is_reported_and_can_be_removed, the_manual_gives_the_requests_of_each_size, a_restore_has_all_that_the_backup_has,
                 numbers_arrive_as_they_were_typed, every_rule_of_the_route_has_a_timeout, the_route_has_no_timeouts_on_gke, alloy_follows_no_redirect,
                 the_chart_can_be_a_dependency, only_secret_addresses_are_refused, receivers_keep_their_secrets_and_are_reachable,
                 alloy_derives_the_version_as_the_collector_does, the_notes_warn_of_a_profiler_that_cannot_work,
                 one_value_gives_the_members_certificates, the_notes_say_what_other_pods_can_do, the_page_for_eks_begins_small_and_closes_the_cluster,
                 dependabot_can_update_every_image_and_strings_still_work, only_roles_that_await_their_upgrade_allow_insecure, the_chart_opens_its_ports,
                 the_etcd_of_a_trial_keeps_its_protocol, values_without_effect_are_refused, ingesters_scale_slowly_and_on_cpu,
                 unsafe_autoscaling_is_refused, every_role_can_leave_its_replicas_to_keda, the_queries_for_keda_give_the_number_of_pods,
                 every_policy_admits_the_platform, openshift_chooses_the_user_of_every_pod, only_zones_hold_up_zones,
                 the_job_of_the_zones_fits_the_cluster):
        check(test.__name__, test)

    refused("additional ?propert.*flamelak", {"flamelak": {}})
    refused("replicaCount", {"flamelake": {"replicaCount": "many"}})
    refused("ACCOUNT is a number with more digits", {"flamelake": {"extraEnvVars": {"ACCOUNT": 12345678901234567891}}})
    refused("ingestion_rat['\" ]", {"flamelake": {"tenantOverrides": {"a": {"ingestion_rat": 1}}}})
    refused("'a/b' does not match", {"flamelake": {"tenantOverrides": {"a/b": {}}}})
    refused("http_listen_prot", {"flamelake": {"structuredConfig": {"server": {"http_listen_prot": 1}}}})
    refused("backend", {"storage": {"backend": "floppy"}})
    refused("terminationGracePeriodSeconds", {"flamelake": {"terminationGracePeriodSeconds": 1}})
    refused("need an etcd", {"externalEtcd": {"endpoints": []}}, "values-microservices.yaml")
    refused("need a bucket", {"storage": {"backend": "filesystem"}}, "values-microservices.yaml")
    refused("need an etcd .* and a bucket", {"flamelake": {"replicaCount": 2}})
    refused("lost with the pod", {"flamelake": {"persistence": {"enabled": False}}})
    refused("requires a bucket", {"backup": {"enabled": True, "to": {"backend": "s3"}}})
    refused("place of the backup", {"backup": {"enabled": True}}, "values-microservices.yaml")
    refused("readable in the CronJob", {"backup": {"enabled": True, "to": {"s3.secret-access-key": "x"}}}, "values-microservices.yaml")
    refused("bucketName", {"storage": {"backend": "s3"}})
    for key in (CHART / "files/secret-keys.txt").read_text().split():
        nested = "https://user:secret@hooks.example"
        for level in reversed(key.split(".")):
            nested = {level: nested}
        refused("use existingSecret", {"flamelake": {"structuredConfig": nested}})
    refused("use existingSecret", {"flamelake": {"extraArgs": {"ring.etcd.password": "x"}}})
    refused("kind must be StatefulSet", {"flamelake": {"components": {"querier": {"persistence": {"enabled": True}}}}}, "values-microservices.yaml")
    refused("authProxy speaks plain text", {"authProxy": {"enabled": True, "existingSecret": {"name": "users"}}, "flamelake": {"multitenancyEnabled": True},
                                            "tls": {"public": {"existingSecret": "public"}}})
    refused("belong together", {"tls": {"public": {"existingSecret": "public", "clientAuth": "require"}}})
    refused("helm test needs a token", {"tokens": {"existingSecret": {"name": "tokens"}}})
    refused("helm test needs a certificate", {"tls": SECURE["tls"]})
    refused("cannot forward client certificates", SECURE | {"gateway": {"enabled": True}}, "values-microservices.yaml")
    refused("authProxy needs", {"authProxy": {"enabled": True}})
    refused("ingress.hosts", {"ingress": {"enabled": True}})
    refused("route.parentRefs", {"route": {"enabled": True}})
    refused("given twice, with - and with _", {"flamelake": {"structuredConfig": {"server": {"http-idle-timeout": "1m", "http_idle_timeout": "1m"}}}})
    refused("always listen on 4040", {"flamelake": {"structuredConfig": {"server": {"http_listen_port": 80}}}})
    refused("use existingSecret", {"flamelake": {"structuredConfig": {"storage": {"s3": {"secret_access_key": "canary"}}}}})
    refused("bucketName", {"flamelake": {"structuredConfig": {"storage": {"backend": "s3"}}}})
    refused("memberlist", {"pyroscope": {"memberlist": {"port": 7946}}})
    refused("query-frontend", {"pyroscope": {"components": {"query-frontend": {"replicaCount": 2}}}})
    refused("minio", {"minio": {"enabled": True}})
    etcd = {"externalEtcd": {"endpoints": []}, "etcd": {"enabled": True, "tls": {"certManager": {"enabled": True}}}}
    refused("never be lost", etcd | {"flamelake": {"structuredConfig": {"log": {"arbiter": "etcd"}}}}, "values-microservices.yaml")
    refused("needs certificates", {"externalEtcd": {"endpoints": []}, "etcd": {"enabled": True}}, "values-microservices.yaml")
    refused("choose one", {"etcd": etcd["etcd"]}, "values-microservices.yaml")
    refused("agent needs a token", SECURE | {"tls": {}, "profiler": {"enabled": True}})
    refused("oneWaitIn", {"profiler": {"enabled": True, "offCpu": {"enabled": True, "oneWaitIn": 0}}})
    refused("requires tenants", {"tenantPerNamespace": {"enabled": True}})
    refused("counts twice", {"profiler": {"enabled": True}, "alloy": {"enabled": True, "ebpf": True}})
    refused("mounts", {"alloy": {"enabled": True, "alloy": {"mounts": {"varlog": True}}}})
    refused("canary needs a token", SECURE | {"tls": {}, "canary": {"enabled": True}})

    server = os.environ.get("FLAMELAKE_BIN", "")
    if os.access(server, os.X_OK):
        for shipped in SHIPPED:
            check(f"{shipped}: every pod's configuration is good", lambda: configurations_are_good(shipped, server, ALL_ON))
        for shipped in ENVIRONMENTS:
            check(f"{shipped}: every pod's configuration is good", lambda: configurations_are_good(shipped, server))
        check("a webhook comes from a Secret", lambda: a_webhook_comes_from_a_secret(server))
        check("the rendered configuration serves", lambda: rendered_configuration_serves_and_the_test_tests(server))
        check("with TLS and tokens too", lambda: rendered_configuration_serves_and_the_test_tests(server, SECURE))
    else:
        print("chart: FLAMELAKE_BIN names no server, its start is not tried")
    print(f"chart: {passed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
