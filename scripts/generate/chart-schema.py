#!/usr/bin/env python3
"""Writes helm/flamelake/values.schema.json, the JSON schema of the chart's values. It includes the server's keys and limits from
docs/configuration.md, so that Helm rejects an invalid key before it installs anything. With --check, it only compares."""
import hashlib
import json
import pathlib
import re
import sys
import tomllib
from collections.abc import Iterator, Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = ROOT / "helm/flamelake/values.schema.json"

SCALAR = {"type": ["string", "number", "boolean"]}
TYPES = {
    "bool": {"anyOf": [{"type": "boolean"}, {"type": "string", "pattern": r"^(true|false|\$\{.*)$"}]},
    "number": {"type": ["integer", "string"]},
    "decimal": {"type": ["number", "string"]},
    "list": {"type": ["array", "string"]},
    "rules": {"type": ["array", "string"]},
    "recording rules": {"type": ["array", "string"]},
    "receivers": {"type": ["array", "string"]},
    "groups": {"type": ["object", "string"]},
    "sampling": {"type": ["object", "string"]},
}


def keys() -> Iterator[tuple[str, str, str | None]]:
    """Yields the key, the type and the short name of the limit (or None) for every row of docs/configuration.md."""
    page = (ROOT / "docs/configuration.md").read_text()
    other_names = {limit: other for other, limit in re.findall(r"^\| `([a-z0-9.-]+)` \| \[`(limits\.\w+)`\]", page, re.M)}
    for line in page.splitlines():
        row = re.match(r'\| <a id="([\w.-]+)"></a>\S+ \| ([\w ]+) \|', line)
        if row:
            name: str = row[1]
            yield (other_names[name], row[2], name.removeprefix("limits.")) if name in other_names else (name, row[2], None)
            secret = re.search(r"Or `([a-z0-9.-]+-file)`", line)
            if secret:
                yield secret[1], "text", None


def limits() -> dict[str, Any]:
    shapes = {short: type_of(key, kind) for key, kind, short in keys() if short}
    files = {f"{short}_file": SCALAR for _, kind, short in keys() if short and kind == "secret"}
    return spellings({name.replace("_", "-"): shape for name, shape in (shapes | files).items()})


def type_of(key: str, kind: str) -> object:
    # A webhook can be the list of an Alertmanager's replicas.
    return {"type": [*SCALAR["type"], "array"]} if key.endswith("webhook-url") else TYPES.get(kind, SCALAR)


def spellings(properties: dict[str, Any]) -> dict[str, Any]:
    """Returns an object schema that accepts each key with either dashes or underscores."""
    patterns = {"^" + name.replace("-", "[-_]") + "$": shape for name, shape in properties.items()}
    return {"type": "object", "additionalProperties": False, "patternProperties": patterns}


def server_keys() -> dict[str, Any]:
    """Returns the schema of the server's nested YAML configuration, in which `-` and `_` are interchangeable."""
    tree: dict[str, Any] = {}
    for key, kind, _ in keys():
        at = tree
        *levels, leaf = key.split(".")
        for level in levels:
            at = at.setdefault(level, {})
        at[leaf] = type_of(key, kind)
    tree["limits"] = None
    # Pyroscope's configuration files have this key at the top level.
    tree["multitenancy-enabled"] = TYPES["bool"]

    def shape(node: dict[str, Any] | None) -> dict[str, Any]:
        if node is None:
            return {"$ref": "#/definitions/limits"}
        if "type" in node and not isinstance(node["type"], dict) or "anyOf" in node:
            return node
        return spellings({name: shape(child) for name, child in node.items()})

    return shape(tree)


def obj(properties: dict[str, Any], required: Sequence[str] = ()) -> dict[str, Any]:
    shape = {"type": "object", "additionalProperties": False, "properties": properties}
    return shape | ({"required": list(required)} if required else {})


def enum(*values: str) -> dict[str, Any]:
    return {"type": "string", "enum": list(values)}


TEXT, BOOL, ANY, LIST = {"type": "string"}, {"type": "boolean"}, {"type": "object"}, {"type": "array"}
# The switch of a protection. The chart tells a forgotten one from one that is off.
SWITCH = {"type": ["boolean", "null"]}
TEXTS = {"type": "array", "items": TEXT}
OBJECTS = {"type": "array", "items": ANY}
TEXT_MAP = {"type": "object", "additionalProperties": TEXT}
COUNT = {"type": "integer", "minimum": 0}
PORTS = {"type": "array", "items": {"type": "integer", "minimum": 1, "maximum": 65535}}
DURATION = {"type": "string", "pattern": r"^[0-9]+(ms|s|m|h)$"}
SIZE = {"type": "string", "pattern": r"^[0-9]+(\.[0-9]+)?(Ki|Mi|Gi|Ti)?$"}
RESOURCES = obj({"requests": ANY, "limits": ANY, "claims": LIST})
PROBE = {"type": "object", "properties": {name: COUNT for name in ("periodSeconds", "failureThreshold", "timeoutSeconds")}}
DISK = {"enabled": BOOL, "size": SIZE, "storageClassName": TEXT}
TENANT_OR_PATTERN = r"^~?[A-Za-z0-9!_.*'()-]{1,150}$"
IMAGE_NAME = {"registry": TEXT, "repository": TEXT, "tag": TEXT, "digest": {"type": "string", "pattern": "^(sha256:[0-9a-f]{64})?$"}}
IMAGE = obj(IMAGE_NAME | {"pullPolicy": enum("Always", "IfNotPresent", "Never")})
OTHER_IMAGE = obj(IMAGE_NAME) | {"type": ["object", "string"]}
SERVICE_ACCOUNT = obj({"create": BOOL, "name": TEXT, "annotations": TEXT_MAP, "labels": TEXT_MAP})
ZONE = obj({"name": {"type": "string", "pattern": "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$", "maxLength": 10}, "topologyZone": TEXT,
            "replicaCount": COUNT}, ["name", "topologyZone"])


def workload() -> dict[str, Any]:
    return {
        "replicaCount": COUNT,
        "extraArgs": {"type": "object", "additionalProperties": SCALAR},
        "image": IMAGE,
        "extraEnvVars": {"anyOf": [OBJECTS, {"type": "object", "additionalProperties": {"type": ["string", "number", "boolean", "object"]}}, {"type": "null"}]},
        "initContainers": OBJECTS, "annotations": TEXT_MAP, "dnsPolicy": TEXT, "extraEnvFrom": OBJECTS, "extraVolumes": OBJECTS, "extraVolumeMounts": OBJECTS,
        "podAnnotations": TEXT_MAP, "podLabels": TEXT_MAP, "nodeSelector": TEXT_MAP, "tolerations": OBJECTS, "affinity": ANY,
        "priorityClassName": TEXT, "topologySpreadConstraints": OBJECTS, "resources": RESOURCES,
        "podSecurityContext": ANY, "securityContext": ANY,
        "persistence": obj(DISK | {
            "accessModes": TEXTS, "annotations": TEXT_MAP,
            "retentionPolicy": obj({"whenDeleted": enum("Retain", "Delete"), "whenScaled": enum("Retain", "Delete")})}),
        "updateStrategy": enum("RollingUpdate", "OnDelete"),
        "terminationGracePeriodSeconds": {"type": "integer", "minimum": 30},
        "preStopSleepSeconds": COUNT,
        "probes": obj({"startup": PROBE, "liveness": PROBE, "readiness": PROBE}),
        "podDisruptionBudget": obj({"enabled": BOOL, "maxUnavailable": {"type": ["integer", "string"]}}),
        "autoscaling": obj({"enabled": BOOL, "external": BOOL, "minReplicas": COUNT, "maxReplicas": COUNT,
                            "targetCPUUtilizationPercentage": {"type": ["integer", "null"]}, "metrics": OBJECTS, "behavior": ANY}),
        "service": obj({"type": enum("ClusterIP", "NodePort", "LoadBalancer"), "port": PORTS["items"], "annotations": TEXT_MAP}),
    }


def schema() -> dict[str, Any]:
    component = obj(workload() | {"enabled": BOOL, "kind": enum("Deployment", "StatefulSet"), "target": TEXT})
    secret = lambda *names: obj({"name": TEXT} | {name: TEXT for name in names})
    monitor = obj({"enabled": BOOL, "labels": TEXT_MAP, "interval": DURATION, "scrapeTimeout": DURATION, "tlsConfig": ANY})
    port = lambda keys, **more: obj({"existingSecret": TEXT, "keys": obj({name: TEXT for name in ("cert", "key", *keys)})} | more)
    client = {"tenant": TEXT, "podAnnotations": TEXT_MAP, "podLabels": TEXT_MAP, "token": obj({"existingSecret": secret("key")}),
              "clientCertificate": obj({"existingSecret": secret("key")})}
    # Components of the Pyroscope chart that this chart lacks are accepted only if they are disabled.
    off = {"type": "object", "properties": {"enabled": {"const": False}}, "required": ["enabled"]}
    agent = client | {"enabled": BOOL, "resources": RESOURCES, "securityContext": ANY, "nodeSelector": TEXT_MAP, "affinity": ANY,
                      "tolerations": OBJECTS, "priorityClassName": TEXT}
    # `alloy` and `controller` are sections of Alloy's own chart.
    alloy = obj(agent | {
        "ebpf": BOOL, "image": OTHER_IMAGE,
        "alloy": obj({"configMap": obj({"create": BOOL, "name": {"type": ["string", "null"]}, "key": {"type": ["string", "null"]}, "content": TEXT}),
                      "stabilityLevel": TEXT, "clustering": ANY, "resources": RESOURCES, "securityContext": ANY, "extraEnv": OBJECTS}),
        "controller": obj({"type": TEXT, "replicas": COUNT} | {name: agent[name] for name in ("podAnnotations", "podLabels", "nodeSelector", "affinity", "tolerations", "priorityClassName")})})
    names = ["distributor", "ingester", "store-gateway", "querier", "compactor", "write", "read", "backend"]
    return {"$schema": "http://json-schema.org/draft-07/schema#", "title": "Values of the chart flamelake",
            "definitions": {"workload": component, "limits": limits(), "flamelake": obj(workload() | {
                "structuredConfig": server_keys(),
                "tenantOverrides": {"type": "object", "propertyNames": {"pattern": TENANT_OR_PATTERN}, "additionalProperties": {"$ref": "#/definitions/limits"}},
                "multitenancyEnabled": BOOL,
                "log": obj({"level": TEXT, "format": enum("logfmt", "json")}),
                "components": obj({name: {"$ref": "#/definitions/workload"} for name in names}),
                "serviceAccount": SERVICE_ACCOUNT, "imagePullSecrets": OBJECTS, "nameOverride": TEXT, "fullnameOverride": TEXT,
            })}} | obj({
        # Helm passes on the value that a parent chart uses in its `condition`.
        "enabled": BOOL,
        "defaultsOf": TEXT, "nameOverride": TEXT, "fullnameOverride": TEXT,
        "global": {"type": "object", "properties": {"imageRegistry": TEXT, "imagePullSecrets": OBJECTS}},
        "architecture": obj({"microservices": obj({"enabled": BOOL}), "stopped": BOOL, "zones": {"type": "array", "items": ZONE},
                             "zoneRollout": obj({"enabled": BOOL, "image": OTHER_IMAGE, "resources": RESOURCES,
                                                 "podAnnotations": TEXT_MAP, "podLabels": TEXT_MAP})}),
        "flamelake": {"$ref": "#/definitions/flamelake"}, "pyroscope": {"$ref": "#/definitions/flamelake"},
        "profiler": obj(agent | {"image": OTHER_IMAGE, "config": ANY, "offCpu": obj({"enabled": BOOL, "oneWaitIn": {"type": "integer", "minimum": 1}})}),
        "alloy": {"if": off, "else": alloy}, "agent": off, "minio": off,
        "storage": obj({
            "backend": enum("filesystem", "s3", "gcs", "azure", "in-memory"),
            "prefix": {"type": "string", "pattern": "^[A-Za-z0-9_./-]*$"},
            "s3": obj({"bucketName": TEXT, "region": TEXT, "endpoint": TEXT, "insecure": BOOL, "forcePathStyle": BOOL,
                       "existingSecret": secret("accessKeyIdKey", "secretAccessKeyKey"), "ca": obj({"existingSecret": TEXT, "key": TEXT})}),
            "gcs": obj({"bucketName": TEXT, "existingSecret": secret("key")}),
            "azure": obj({"accountName": TEXT, "containerName": TEXT, "endpoint": TEXT, "existingSecret": secret("key")}),
        }),
        "etcd": obj({
            "enabled": BOOL, "image": OTHER_IMAGE, "shell": obj({"image": OTHER_IMAGE}), "shellImage": TEXT,
            "replicaCount": {"type": "integer", "enum": [3, 5]}, "persistence": obj(DISK), "resources": RESOURCES,
            "nodeSelector": TEXT_MAP, "tolerations": OBJECTS, "podAnnotations": TEXT_MAP, "podLabels": TEXT_MAP,
            "tls": obj({"existingSecret": TEXT, "certManager": obj({"enabled": BOOL, "issuerRef": ANY})})}),
        "externalEtcd": obj({
            "endpoints": TEXTS, "prefix": TEXT, "existingSecret": secret("usernameKey", "passwordKey"),
            "tls": obj({"enabled": BOOL, "existingSecret": TEXT, "keys": obj({"ca": TEXT, "cert": TEXT, "key": TEXT}), "serverName": TEXT})}),
        "trial": obj({
            "etcd": obj({"enabled": BOOL, "image": OTHER_IMAGE, "replicaCount": {"type": "integer", "enum": [1, 3, 5]}, "persistence": obj(DISK),
                         "resources": RESOURCES}),
            "s3": obj({"enabled": BOOL, "image": OTHER_IMAGE, "bucketName": TEXT, "persistence": obj(DISK), "resources": RESOURCES})}),
        "tls": obj({"public": port(["ca", "clientCa"], clientAuth=enum("none", "request", "require")), "admin": port([]),
                    "internal": port(["ca"], serverName=TEXT, certManager=obj({"enabled": BOOL}), optional=BOOL)}),
        "tokens": obj({"existingSecret": secret("key")}),
        "serviceAccount": SERVICE_ACCOUNT,
        "ingress": obj({"enabled": BOOL, "className": TEXT, "annotations": TEXT_MAP, "labels": TEXT_MAP,
                        "pathType": enum("Prefix", "Exact", "ImplementationSpecific"), "hosts": TEXTS, "tls": OBJECTS,
                        "bodySizeMax": TEXT, "timeoutSeconds": COUNT, "grpc": BOOL, "exposeAll": BOOL}),
        "route": obj({"enabled": BOOL, "annotations": TEXT_MAP, "labels": TEXT_MAP, "parentRefs": OBJECTS, "hostnames": TEXTS, "grpc": BOOL,
                      "timeouts": {"enum": [True, False, "auto"]}, "exposeAll": BOOL}),
        "gateway": obj({"enabled": BOOL, "image": OTHER_IMAGE, "replicaCount": COUNT, "resources": RESOURCES}),
        "tenantPerNamespace": obj({"enabled": BOOL, "prefix": {"type": "string", "pattern": r"^[A-Za-z0-9!_.'()-]*$"},
                                   "label": {"type": "string", "pattern": r"^[A-Za-z0-9_./-]*$"}}),
        "clusterChecks": obj({"enabled": BOOL}),
        "authProxy": obj({"enabled": SWITCH, "image": OTHER_IMAGE, "replicaCount": COUNT, "existingSecret": secret("key"),
                          "bodySizeMax": TEXT, "resources": RESOURCES}),
        "networkPolicy": obj({
            "enabled": SWITCH, "clients": OBJECTS, "metrics": OBJECTS, "storage": obj({"ports": PORTS, "to": OBJECTS}),
            "etcd": obj({"ports": PORTS, "to": OBJECTS}), "backup": obj({"ports": PORTS, "to": OBJECTS}), "dns": obj({"to": OBJECTS}),
            "mesh": obj({"ports": PORTS, "to": OBJECTS}), "extraEgress": OBJECTS}),
        "serviceMonitor": monitor, "podMonitor": monitor,
        "prometheusRule": obj({"enabled": BOOL, "labels": TEXT_MAP, "runbookUrl": TEXT}),
        "dashboards": obj({"enabled": BOOL, "labels": TEXT_MAP, "annotations": TEXT_MAP}),
        "tests": obj(client | {"enabled": BOOL, "thenPost": TEXT}),
        "backup": obj({"enabled": SWITCH, "schedule": TEXT, "to": {"type": "object", "additionalProperties": SCALAR}, "tenants": TEXTS, "resources": RESOURCES,
                       "keep": TEXT, "ageMax": TEXT, "activeDeadlineSeconds": {"type": "integer", "minimum": 1}, "podAnnotations": TEXT_MAP, "podLabels": TEXT_MAP,
                       "existingSecret": obj({"name": TEXT, "key": TEXT}), "extraVolumes": OBJECTS, "extraVolumeMounts": OBJECTS}),
        "canary": obj(client | {"enabled": BOOL, "interval": DURATION, "resources": RESOURCES}),
        "extraObjects": LIST,
    })


def main() -> None:
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    chart = TARGET.with_name("Chart.yaml")
    secrets = {name for key, kind, short in keys() if kind == "secret" for name in (key, short and f"limits.{short.replace('_', '-')}") if name}
    # A key's ID can be read from a file like a secret, but may stand in a manifest.
    secrets.remove("storage.s3.access-key-id")
    values = TARGET.with_name("values.yaml")
    # The checksum tells two charts of one version apart, such as a release and a later commit.
    settings = re.sub(r"^( *(#.*)?|defaultsOf: .*)\n", "", values.read_text(), flags=re.M)
    checksum = hashlib.sha256(settings.encode()).hexdigest()[:8]
    defaults = re.sub(r"^defaultsOf: .*", f"defaultsOf: {version}-{checksum}", values.read_text(), flags=re.M)
    for path, text in {
        values: defaults,
        # Helm templates cannot read values.yaml as a file, so they get a copy of the defaults.
        TARGET.with_name("files") / "defaults.yaml": "# Written from values.yaml by `make docs`.\n" + re.sub(r"^ *(#.*)?\n", "", defaults, flags=re.M),
        TARGET: json.dumps(schema(), indent=1) + "\n",
        chart: re.sub(r"^(version|appVersion): .*", rf"\1: {version}", chart.read_text(), flags=re.M),
        TARGET.with_name("files") / "secret-keys.txt": "\n".join(sorted(secrets)) + "\n",
    }.items():
        if "--check" not in sys.argv:
            path.write_text(text)
        elif path.read_text() != text:
            sys.exit(f"{path.name} is behind docs/configuration.md, values.yaml or Cargo.toml: run scripts/generate/chart-schema.py")


if __name__ == "__main__":
    main()
