#!/usr/bin/env python3
"""Sends every route of the OpenAPI document through the chart's nginx, to a cluster in which each role is a process of its own (pods.py).

The gateway runs with TLS and tokens. Each route is also sent to each role directly: a role must serve it, or name a role that does. Then the
authProxy takes the gateway's place. Needs helm, etcd, versitygw and nginx (scripts/lib/install-tools.sh chart). FLAMELAKE_BIN is the server."""
import base64
import contextlib
import http.client
import json
import re
import socket
import ssl
import subprocess
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import chart
from pods import TOOLS, Pod, World, check, exercised

NGINX = TOOLS.parent / "conda/nginx/bin/nginx"
ROLES = ("distributor", "ingester", "store-gateway", "querier", "compactor")
# The admin port has these, and no proxy leads there.
OF_THE_ADMIN_PORT = ("/ingester/", "/ring", "/compactor/", "/debug/", "/config", "/api/v1/status/config", "/status.v1.StatusService/Get")
OPTIONAL_ROUTES = {"tenant-settings": {"recording-rules": {"enabled": True}}, "recording-rules": {"remote-write-url": "http://127.0.0.1:1/unused"}}


def list_routes() -> list[tuple[str, str]]:
    """Returns the method and a path for each route of the public port."""
    document = json.loads((exercised.ROOT / "crates/server/flamelake/openapi.json").read_text())
    routes = [(method.upper(), re.sub(r"\{\w+\}", "x", path)) for path, methods in document["paths"].items() for method in methods]
    return [(method, path) for method, path in routes if not path.startswith(OF_THE_ADMIN_PORT) or path.endswith("BuildInfo")]


def send(connection: http.client.HTTPConnection, method: str, path: str, authorization: str) -> tuple[int, str]:
    headers = {"authorization": authorization, "x-scope-orgid": "acme", "content-type": "application/json"}
    with contextlib.closing(connection):
        connection.request(method, path, b"{}" if method in ("POST", "PUT", "PATCH") else None, headers)
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")


def named_role(text: str) -> str | None:
    found = re.search(r"served by the role ([\w-]+),", text)
    return found[1] if found else None


@contextlib.contextmanager
def running(world: World, component: str) -> Iterator[Pod]:
    """Starts one pod of each role, and the proxy. The proxy listens only on its pod's address."""
    proxy = world.role(component)[0]
    world.pods = [world.role(each)[0] for each in ROLES] + world.role("etcd") + world.role("trial-s3")
    mounts = proxy.mounts(proxy.spec["containers"][0])
    config = mounts["/etc/nginx/flamelake"] / "nginx.conf"
    text = config.read_text().replace(" /tmp/", f" {mounts['/tmp']}/").replace("    listen ", f"    listen {proxy.address}:")
    config.write_text(proxy.translate(text, mounts))
    port = proxy.spec["containers"][0]["ports"][0]["containerPort"]
    errors = world.folder / "nginx.log"
    try:
        world.start()
        # A single process can be ended by its id, and keeps the user who may read the test's folder.
        with open(errors, "w") as file:
            proxy.process = subprocess.Popen([NGINX, "-e", "stderr", "-g", "daemon off; master_process off; user root;", "-c", config], stderr=file)
        world.pods.append(proxy)
        while proxy.process.poll() is None:
            with contextlib.suppress(OSError), socket.create_connection((proxy.address, port)):
                break
            time.sleep(0.1)
        check(proxy.process.poll() is None, f"nginx has ended: {errors.read_text()}")
        yield proxy
        # nginx hides some failures by trying another connection.
        check("upstream" not in errors.read_text(), f"nginx had trouble with the servers: {errors.read_text()}")
    finally:
        world.end()


def the_gateway_leads_to_every_route(folder: str) -> None:
    values: dict[str, Any] = {"gateway": {"enabled": True}, "tls": {"public": {"existingSecret": "public"}}, "networkPolicy": {"enabled": True},
                              "tokens": chart.SECURE["tokens"], "tests": {"token": chart.SECURE["tests"]["token"]},
                              "flamelake": {"multitenancyEnabled": True, "structuredConfig": OPTIONAL_ROUTES}}
    world = World(folder, 3, values)
    secrets = chart.secure_secrets(folder, exercised.binary(), [pod.address for pod in world.pods])
    token, line = subprocess.check_output([exercised.binary(), "token", "--for=*", "--right=admin,push,query,delete,write-settings"], text=True).splitlines()
    secrets["tokens"]["tokens"] += line.encode()
    world.add_secrets(secrets)
    trust = ssl.create_default_context(cafile=f"{folder}/ca.crt")

    def ask(pod: Pod, method: str, path: str) -> tuple[int, str]:
        return send(http.client.HTTPSConnection(pod.address, 4040, context=trust, timeout=60), method, path, f"Bearer {token}")

    with running(world, "gateway") as gateway:
        routes = list_routes()
        for method, path in routes:
            # A response to HEAD has no text.
            direct = {role: ask(world.role(role)[0], "GET" if method == "HEAD" else method, path) for role in ROLES}
            serving = {role for role, (_, text) in direct.items() if not named_role(text)}
            named = {named_role(text) for _, text in direct.values()} - {None}
            check(named <= serving, f"{method} {path}: {named} is named, but only {serving} serve it")
            missing = {role for role in serving if "404 page not found" in direct[role][1] or "disabled on this server" in direct[role][1]}
            check(missing in (set(), serving), f"{method} {path}: {missing} neither serve it nor name a role")
            status, text = ask(gateway, method, path)
            check(not named_role(text) and "<center>nginx" not in text, f"{method} {path} through the gateway: {status} {text[:200]}")
            # These have no route for the made-up name `x`, or without sign-on.
            check(not missing or path.startswith(("/assets/", "/auth/")), f"{method} {path}: no role serves it")

        for service, method in (("push.v1.PusherService", "Push"), ("querier.v1.QuerierService", "GetProfileStats")):
            grpc = subprocess.run([TOOLS / "grpcurl", "-cacert", f"{folder}/ca.crt", "-H", f"authorization: Bearer {token}", "-H", "x-scope-orgid: acme",
                                   f"{gateway.address}:4040", f"{service}/{method}"], capture_output=True, text=True)
            check(grpc.returncode == 0 or "InvalidArgument" in grpc.stderr, f"{method} by gRPC: {grpc.stderr}")
        check(world.helm_test() == [0], "helm test through the gateway")
    print(f"gateway: {len(routes)} routes reach a role that serves them, and the other roles name it")


def the_auth_proxy_sets_the_tenant(folder: str) -> None:
    world = World(folder, 4, {"authProxy": chart.ALL_ON["authProxy"], "flamelake": {"multitenancyEnabled": True}})
    world.add_secrets({"users": {".htpasswd": b"ada:{PLAIN}a\nbob:{PLAIN}b\n"}})
    with running(world, "auth-proxy") as proxy:
        def ask(login: str, path: str) -> tuple[int, str]:
            return send(http.client.HTTPConnection(proxy.address, 8080, timeout=60), "GET", path, f"Basic {base64.b64encode(login.encode()).decode()}")

        login = {"authorization": f"Basic {base64.b64encode(b'ada:a').decode()}", "x-scope-orgid": "bob"}
        pushed = exercised.ask(f"http://{proxy.address}:8080/ingest?name=shop", "POST", b"main;work 1\n", login)
        check(pushed[0] == 200, f"a push through the proxy: {pushed}")
        services = "/pyroscope/label-values?label=service_name&from=now-1h"
        check("shop" in ask("ada:a", services)[1] and "shop" not in ask("bob:b", services)[1], "the user is the tenant")
        check(ask("ada:wrong", services)[0] == 401 and ask("ada:a", "/metrics")[0] == 404, "only users pass, and only to the API")
    print("gateway: the authProxy leads to both roles, and the user is the tenant")


def main() -> None:
    for test in (the_gateway_leads_to_every_route, the_auth_proxy_sets_the_tenant):
        with tempfile.TemporaryDirectory() as folder:
            test(folder)


if __name__ == "__main__":
    main()
