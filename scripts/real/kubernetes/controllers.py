"""Substitutes for two controllers that the node lacks: a network plugin that enforces policies, and cert-manager. Both act only on the objects that
the chart has created, so a mistake in those objects fails a test."""
import concurrent.futures
import contextlib
import itertools
import os
import threading
from collections.abc import Callable, Iterator

from helm_release import Object, Release, require, run

CHAIN = "FLAMELAKE-POLICIES"


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[None]:
    """Repeats a step in the background, and raises its error at the end."""
    over = threading.Event()

    def repeat() -> None:
        while not over.wait(2):
            step()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            over.set()
            running.result()


@contextlib.contextmanager
def enforced_policies(release: Release) -> Iterator[None]:
    """Drops the TCP connections between pods of the namespace that its policies forbid. As on EKS, a new pod is unrestricted for a moment."""
    def write(*rules: str) -> None:
        # kube-proxy's filter accepts some packets early. This table comes before it, and after the translation of a service's address.
        run("iptables-restore", "--wait", "--noflush", stdin="\n".join(["*mangle", f":{CHAIN} - [0:0]", *rules, "COMMIT\n"]))

    write(f"-A FORWARD -p tcp --syn -j {CHAIN}")
    try:
        with repeating(lambda: write(*firewall_rules(release.get("pods,networkpolicies")["items"]))):
            yield
    finally:
        write(f"-D FORWARD -p tcp --syn -j {CHAIN}")


def firewall_rules(objects: list[Object]) -> Iterator[str]:
    policies = [each["spec"] for each in objects if each["kind"] == "NetworkPolicy"]
    pods = [each for each in objects if each["kind"] == "Pod" and each["status"]["phase"] == "Running" and "podIP" in each["status"]]
    for source, target in itertools.permutations(pods, 2):
        limits = [ports for ports in (allowed_ports(policies, "Egress", source, target), allowed_ports(policies, "Ingress", target, source)) if ports is not None]
        if limits:
            pair = f"-A {CHAIN} -p tcp -s {source['status']['podIP']} -d {target['status']['podIP']}"
            yield from (f"{pair} --dport {port} -j RETURN" for port in set.intersection(*limits))
            yield f"{pair} -j DROP"


def allowed_ports(policies: list[Object], direction: str, pod: Object, peer: Object) -> set[int] | None:
    """Returns the ports that the policies of `pod` allow to or from `peer`, or None for all ports."""
    own = [policy for policy in policies if direction in policy["policyTypes"] and selects(policy, pod)]
    side = "from" if direction == "Ingress" else "to"
    rules = [rule for policy in own for rule in policy.get(direction.lower(), []) if side not in rule or any(selects(each, peer) for each in rule[side])]
    if not own or any("ports" not in rule for rule in rules):
        return None
    return {port["port"] for rule in rules for port in rule["ports"] if port["protocol"] == "TCP"}


def selects(entry: Object, pod: Object) -> bool:
    selector = entry.get("podSelector", {})
    require(not entry.get("namespaceSelector") and "matchExpressions" not in selector, f"the test's firewall does not support {entry}")
    return "ipBlock" not in entry and selector.get("matchLabels", {}).items() <= pod["metadata"].get("labels", {}).items()


@contextlib.contextmanager
def issued_certificates(release: Release) -> Iterator[None]:
    """Installs cert-manager's own definitions, against which Kubernetes checks the chart's objects, and creates the Secret of each Certificate."""
    for kind in ("Certificate", "Issuer"):
        file = f"--filename={os.environ['CERT_MANAGER_CRDS']}/cert-manager.io_{kind.lower()}s.yaml"
        run("kubectl", "apply", "--server-side", file)
        # Until its names are accepted, a definition has no list of conditions, and kubectl fails instead of waiting for one.
        run("kubectl", "wait", f"--for=jsonpath={{.status.acceptedNames.kind}}={kind}", file)
        run("kubectl", "wait", "--for=condition=Established", file)
    issued: set[str] = set()

    def issue_missing() -> None:
        objects = release.get("certificates,issuers")["items"]
        issuers = {each["metadata"]["name"]: each["spec"] for each in objects if each["kind"] == "Issuer"}
        for spec in (each["spec"] for each in objects if each["kind"] == "Certificate" and each["spec"]["secretName"] not in issued):
            issuer = issuers.get(spec["issuerRef"]["name"], {})
            signer = issuer.get("ca", {}).get("secretName")
            if "selfSigned" in issuer or signer in issued:
                issue(release, spec, signer)
                issued.add(spec["secretName"])

    with repeating(issue_missing):
        yield


def issue(release: Release, spec: Object, signer: str | None) -> None:
    """Creates the Secret of a Certificate. `signer` is the Secret of its CA, or None if it signs itself."""
    own, ca = release.folder / spec["secretName"], release.folder / (signer or spec["secretName"])
    extensions = {"basicConstraints": f"critical,CA:{str(spec.get('isCA', False)).upper()}",
                  "extendedKeyUsage": ",".join(usage.replace(" auth", "Auth") for usage in spec.get("usages", []) if usage.endswith(" auth")),
                  "subjectAltName": ",".join(f"DNS:{name}" for name in spec.get("dnsNames", []))}
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", f"/CN={spec['commonName']}",
        "-out", f"{own}.crt", "-keyout", f"{own}.key", *(["-CA", f"{ca}.crt", "-CAkey", f"{ca}.key"] if signer else []),
        *(word for name, value in extensions.items() if value for word in ("-addext", f"{name}={value}")))
    release.kubectl("create", "secret", "generic", own.name, f"--from-file=ca.crt={ca}.crt", f"--from-file=tls.crt={own}.crt", f"--from-file=tls.key={own}.key")
