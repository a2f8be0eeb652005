#!/usr/bin/env python3
"""Calls every route and RPC method of every port as a stranger, for the defaults of the program, the image and the chart. What is allowed must be what the
table in docs/security.md lists. It runs in a network of its own, in which the default ports are free. FLAMELAKE_BIN names the server."""
import collections
import dataclasses
import http.client
import json
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import textwrap

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
import namespaces
import skips
from cluster import TOOLS, Cluster, secret
from exercised import ROOT

PUBLIC, ADMIN, INTERNAL = 4040, 4041, 9095
# An address for documentation. A connection to it also comes from it, so the caller is not on loopback.
OTHER_MACHINE = "192.0.2.1"
NOBODY = 65534
# Their definitions are not in the folder `proto`.
FOREIGN_METHODS = ["/grpc.health.v1.Health/Check", "/grpc.health.v1.Health/Watch", "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
                   "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
                   "/opentelemetry.proto.collector.profiles.v1development.ProfilesService/Export"]
# The HTTP methods of each path.
Routes = dict[str, list[str]]


@dataclasses.dataclass(frozen=True)
class Row:
    """A row of the manual's table."""
    name: str
    patterns: tuple[str, ...]
    route_count: int
    open_ports: frozenset[int]


@dataclasses.dataclass(frozen=True)
class Caller:
    name: str
    host: str
    user: int = 0

    def ask(self, port: int, method: str, path: str, headers: dict[str, str] | None = None) -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.host, port, timeout=60)
        # A socket belongs to the user who has created it.
        os.seteuid(self.user)
        try:
            connection.connect()
        finally:
            os.seteuid(0)
        body = b"{}" if method in ("POST", "PUT", "PATCH") else None
        connection.request(method, re.sub(r"\{\w+\}", "x", path), body, {"content-type": "application/json", **(headers or {})})
        response = connection.getresponse()
        return response.status, response.read().decode(errors="replace")


OPERATOR = Caller("root", "127.0.0.1")
OTHER_USER = Caller("another user", "127.0.0.1", NOBODY)
REMOTE = Caller("another machine", OTHER_MACHINE)


def list_routes() -> Routes:
    """A test of the server proves that the OpenAPI document has all its HTTP routes."""
    document = json.loads((ROOT / "crates/server/flamelake/openapi.json").read_text())
    routes = {path: [method.upper() for method in item] for path, item in document["paths"].items()}
    methods = list(FOREIGN_METHODS)
    for file in (ROOT / "proto").rglob("*.proto"):
        text = file.read_text()
        package = re.findall(r"(?m)^package (.*);", text)[0]
        for service, body in re.findall(r"(?ms)^service (\w+) \{(.*?)^\}", text):
            methods += [f"/{package}.{service}/{name}" for name in re.findall(r"rpc (\w+)", body)]
    return {path: ["POST"] for path in methods} | routes


def read_table() -> list[Row]:
    section = (ROOT / "docs/security.md").read_text().split("## What a new installation allows")[1].split("\n## ")[0]
    rows = []
    for line in [it for it in section.splitlines() if it.startswith("| ")][1:]:
        name, paths, count, *allowed = (cell.strip() for cell in line.strip("|").split("|"))
        ports = frozenset(port for port, word in zip((PUBLIC, ADMIN, INTERNAL), allowed, strict=True) if word == "yes")
        rows.append(Row(name, tuple(re.findall("`(.*?)`", paths)), int(count), ports))
    return rows


def assign_rows(routes: Routes, table: list[Row]) -> dict[str, Row]:
    """The longest pattern decides. Each row states how many routes it has, so that a new route cannot slip in below a pattern."""
    def find_row(path: str) -> Row:
        fitting = [(len(it), row) for row in table for it in row.patterns if it == path or (it.endswith("…") and path.startswith(it[:-1]))]
        assert fitting, f"add {path} to the table in docs/security.md"
        return max(fitting, key=lambda it: it[0])[1]
    rows = {path: find_row(path) for path in routes}
    counts = collections.Counter(rows.values())
    wrong = {row.name: counts[row] for row in table if counts[row] != row.route_count}
    assert not wrong, f"check that each new route is in the right row of docs/security.md, and write these numbers of routes there: {wrong}"
    return rows


def check_port(installation: str, caller: Caller, port: int, routes: Routes, rows: dict[str, Row]) -> None:
    wrong = []
    for path, methods in routes.items():
        for method in methods:
            status, text = caller.ask(port, method, path)
            is_absent = status in (404, 501) and (method == "HEAD" or "404 page not found" in text or '"unimplemented"' in text)
            is_allowed = port in rows[path].open_ports
            if (status in (401, 403)) if is_allowed else not (status == 403 or is_absent):
                wrong.append(f"{method} {path}: {status} {text[:100]}")
    assert not wrong, f"{installation}, {caller.name} on port {port}:\n" + "\n".join(wrong)
    print(f"{installation}: {caller.name} gets on port {port} what the table lists ({len(routes)} routes)")


def check_internal_port(folder: pathlib.Path, routes: Routes, rows: dict[str, Row]) -> None:
    assert not any(INTERNAL in row.open_ports for row in rows.values())
    self_made = "".join(file.read_text() for file in exercised.certificate(folder))
    for path in routes:
        for caller in (OPERATOR, REMOTE):
            status, text = caller.ask(INTERNAL, "POST", path)
            assert status == 400 and "speaks TLS only" in text, (path, status, text)
        for certificate in (None, self_made):
            assert not secret.is_answered(secret.connect(OTHER_MACHINE, INTERNAL, certificate), path), path
    of_members = secret.read_certificates(folder / "data")[0]
    assert secret.is_answered(secret.connect(OTHER_MACHINE, INTERNAL, of_members)), "the refusals above prove nothing"
    print(f"chart: only the secret opens port {INTERNAL} ({len(routes)} routes)")


def start(cluster: Cluster, name: str, *command: str) -> pathlib.Path:
    """Starts a server in a new folder, pushes a profile, and returns the folder."""
    folder = cluster.folder / name
    folder.mkdir()
    cluster.ports[name] = PUBLIC
    cluster.start(name, "env", f"--chdir={folder}", *command)
    cluster.ready(name, exercised.PATIENCE_SECONDS)
    assert exercised.ask(cluster.url(name) + "/ingest?name=shop", "POST", b"main;work 1")[0] == 200
    return folder


def finish(cluster: Cluster, name: str, operators_port: int) -> None:
    """Checks that the server is unharmed, and that its operator is not refused."""
    status, text = OPERATOR.ask(operators_port, "GET", "/api/v1/delete")
    assert status == 200 and '"id"' not in text, (status, text)
    assert "shop" in OPERATOR.ask(PUBLIC, "GET", "/pyroscope/label-values?label=service_name")[1]
    assert exercised.ask(cluster.url(name) + "/ingest?name=shop", "POST", b"main;work 2")[0] == 200
    cluster.stop(name)


def check_program(cluster: Cluster, routes: Routes, rows: dict[str, Row]) -> None:
    start(cluster, "program", cluster.binary)
    for port in (PUBLIC, ADMIN, INTERNAL):
        with socket.socket() as probe:
            assert probe.connect_ex((OTHER_MACHINE, port)) != 0, f"another machine reaches port {port}"
    check_port("program", OTHER_USER, PUBLIC, routes, rows)
    for path, methods in routes.items():
        assert OPERATOR.ask(PUBLIC, methods[0], path, {"host": "rebound.example:4040"})[0] == 403, path
    assert "to admit other machines" in (cluster.logs / "program.log").read_text()
    finish(cluster, "program", PUBLIC)


def check_image(cluster: Cluster, routes: Routes, rows: dict[str, Row]) -> None:
    stage = (ROOT / "deploy/docker/Dockerfile").read_text().rsplit("\nFROM ", 1)[1]
    words = [word for line in re.findall(r"(?m)^(?:ENTRYPOINT|CMD) (.*)", stage) for word in json.loads(line)]
    start(cluster, "image", *re.findall(r"(?m)^ENV (.*)", stage), cluster.binary, *words[1:])
    for caller in (OTHER_USER, REMOTE):
        check_port("image", caller, PUBLIC, routes, rows)
    finish(cluster, "image", PUBLIC)


def check_chart(cluster: Cluster, routes: Routes, rows: dict[str, Row]) -> None:
    """The server gets the chart's default configuration, and etcd so that its internal port is open."""
    rendered = subprocess.check_output([TOOLS / "helm", "template", ROOT / "helm/flamelake"], text=True)
    config = cluster.folder / "flamelake.yaml"
    config.write_text(textwrap.dedent(re.findall(r"flamelake\.yaml: \|\n((?:    .*\n)+)", rendered)[0]))
    variables = [f"{name}={value}" for name, value in re.findall(r"name: (FLAMELAKE_\w+), value: \"?(.*?)\"?\}", rendered)]
    cluster.etcd()
    cluster.await_port("etcd", exercised.PATIENCE_SECONDS)
    folder = start(cluster, "chart", *variables, cluster.binary, f"--config.file={config}", "--storage.filesystem.dir=data", "--runtime-config.file=",
                   f"--ring.etcd.endpoints={cluster.url('etcd')}", "--ring.instance-addr=127.0.0.1")
    for caller in (OTHER_USER, REMOTE):
        for port in (PUBLIC, ADMIN):
            check_port("chart", caller, port, routes, rows)
    check_internal_port(folder, routes, rows)
    finish(cluster, "chart", ADMIN)


def main() -> None:
    routes = list_routes()
    rows = assign_rows(routes, read_table())
    if sys.argv[1:] != ["--isolated"]:
        if os.getuid() != 0 or not namespaces.is_available():
            return skips.report("machine", "the test of strangers", "it needs root and network namespaces")
        if not all((TOOLS / tool).exists() for tool in ("helm", "etcd")):
            return skips.report("tool", "the test of strangers", "helm or etcd is not installed")
        with namespaces.isolate() as prefix:
            sys.exit(subprocess.call([*prefix, sys.executable, __file__, "--isolated"]))
    subprocess.check_call(["ip", "address", "add", OTHER_MACHINE, "dev", "lo"])
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(folder, {}, binary=os.path.abspath(exercised.binary()))
        try:
            for check in (check_program, check_image, check_chart):
                check(cluster, routes, rows)
        finally:
            cluster.end()


if __name__ == "__main__":
    main()
