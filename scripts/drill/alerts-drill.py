#!/usr/bin/env python3
"""Triggers every alert on a real cluster, and tests its runbook. The cluster runs with a Prometheus that has the rules of deploy/alerts, a client
that pushes and a client that queries. For each fault in turn:

1. The fault is injected, and its alerts must fire.
2. The diagnostic queries and commands of their runbooks run against the broken cluster, and must show the problem.
3. The fault is removed as the runbook describes, and the runbook's other commands run.
4. The cluster must recover: the alerts resolve, no critical alert fires, and every front-end process returns a new push in full.

The durations in the rules are divided by 20 (15 minutes become 45 seconds), or by 240 if a rule waits for an hour or longer.
Usage: scripts/drill/alerts-drill.py [CAUSE…]. FLAMELAKE_BIN is the path of the server binary. Takes about 75 minutes."""
import contextlib
import datetime
import itertools
import json
import os
import pathlib
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable, Collection
from typing import Any, Self

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import drills
import exercised
import runbooks
from cluster import TOOLS, Cluster

FACTOR, FACTOR_OF_HOURS = 20, 240
# Other speed-up factors for some alerts. Slow pushes and queries finish too rarely for a window that is 20 times shorter, and the check
# for incidents runs only once a minute. A window of six hours needs the larger factor, or the alert would not resolve in time.
FACTORS = {"FlamelakePushSlow": 10, "FlamelakeQuerySlow": 5, "FlamelakeChecksLate": 5, "FlamelakeHistoryShortened": FACTOR_OF_HOURS}
SECONDS = {"s": 1, "m": 60, "h": 3600}
# Seconds to wait for an alert to fire, and for the cluster to recover. They are generous, because the machine may be busy.
PATIENCE, PATIENCE_TO_RECOVER = 420, 300


def faster(text: str) -> str:
    """Returns the alert rules with shortened durations, including the thresholds that are themselves durations."""
    def rule(part: str) -> str:
        name = (re.findall(r"- alert: (\w+)", part) or [""])[0]
        factor = FACTORS.get(name, FACTOR_OF_HOURS if re.search(r"^ *for: \d+h", part, re.M) else FACTOR)
        part = re.sub(r"(\[|for: |offset |interval: )(\d+)([smh])\b", lambda found: f"{found[1]}{max(int(found[2]) * SECONDS[found[3]] // factor, 4)}s", part)
        return re.sub(r"(_seconds\)? > )(\d{3,})", lambda found: f"{found[1]}{int(found[2]) // factor}", part)
    return "".join(rule(part) for part in re.split(r"(?=^ *- alert: )", text, flags=re.M))


class Watch:
    """The Prometheus server that scrapes the cluster and evaluates the alert rules."""

    def __init__(self, cluster: Cluster) -> None:
        self.port, folder = exercised.free_port(), cluster.folder
        (folder / "alerts").mkdir()
        for path in (exercised.ROOT / "deploy/alerts").glob("*.yaml"):
            (folder / "alerts" / path.name).write_text(faster(path.read_text()))
        targets = [f"127.0.0.1:{cluster.ports[name]}" for name in cluster.roles]
        (folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": ["alerts/*.yaml"],
            "scrape_configs": [{"job_name": "flamelake", "static_configs": [{"targets": targets}],
                                "file_sd_configs": [{"files": ["*.targets.json"], "refresh_interval": "1s"}]}]}))
        cluster.start("prometheus", TOOLS / "prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/tsdb",
                      f"--web.listen-address=127.0.0.1:{self.port}", "--log.level=error")

    def firing(self) -> dict[str, str]:
        """Returns the severity of each firing alert by name. Retries while Prometheus is unreachable, and exits if it stays so."""
        for _ in range(60):
            try:
                alerts = json.loads(exercised.ask(f"http://127.0.0.1:{self.port}/api/v1/alerts")[1])["data"]["alerts"]
                break
            except (OSError, ValueError):
                time.sleep(0.5)
        else:
            sys.exit("Prometheus does not answer")
        return {each["labels"]["alertname"]: each["labels"]["severity"] for each in alerts if each["state"] == "firing"}

    def show(self, query: str) -> str:
        """Returns the result of a runbook's query in the format of /metrics. Each line has the name of the query's first metric, and lacks the labels of the target."""
        status, text = exercised.ask(f"http://127.0.0.1:{self.port}/api/v1/query?{urllib.parse.urlencode({'query': query})}")
        if status != 200:
            sys.exit(f"Prometheus refuses {query}: {text}")
        name, lines = "".join(runbooks.metric_names(query)[:1]), ""
        for each in json.loads(text)["data"]["result"]:
            labels = ",".join(f'{label}="{value}"' for label, value in sorted(each["metric"].items()) if label not in ("__name__", "instance", "job"))
            lines += f"{name}{{{labels}}} {each['value'][1]}\n".replace("{}", "")
        return lines


class Runbook:
    """The runnable commands of an alert's runbook, grouped by step."""

    def __init__(self, alert: str, environment: dict[str, str]) -> None:
        self.alert, self.environment, self.blocks = alert, environment, list(runbooks.commands(alert))

    def run(self, sections: Collection[str], may_fail: bool = False) -> tuple[int, str, list[str]]:
        """Runs the code blocks of the given steps. Returns the number of blocks that ran, their output, and the failures."""
        told, count = "", 0
        faults: list[str] = []
        for title, block in self.blocks:
            if title not in sections:
                continue
            # If commands are allowed to fail, omit `set -e` so that the rest of the block still runs.
            script = ("" if may_fail else "set -eo pipefail\n") + "curl() { command curl --fail-with-body --max-time 60 \"$@\"; }\n" + block
            try:
                done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, env=self.environment, timeout=150)
                code, text = str(done.returncode), done.stdout + done.stderr
            except subprocess.TimeoutExpired as late:
                code, text = "no end", str(late.stdout)
            told, count = told + text, count + 1
            if code != "0" and not may_fail:
                faults.append(f"{self.alert}: {block.strip()!r} ends with {code}: {text[-300:]}")
        return count, told, faults


def runbook_environment(cluster: Cluster, admin: str) -> dict[str, str]:
    """Returns the variables that the runbooks' commands use. `admin` names the process in question."""
    store = " ".join(cluster.store())
    return os.environ | {"PATH": f"{cluster.folder / 'bin'}:{TOOLS}:{os.environ['PATH']}", "ADMIN": cluster.url(admin),
                         **dict.fromkeys(("URL", "PUSH", "RING"), cluster.url("front-0")),
                         "TENANT": "anonymous", "CANARY": "canary", "PROFILE": str(exercised.PROFILE), "STORE": store, "STORE_OFFLINE": store}


# A function that removes a fault, as an operator would by following the runbook.
Undo = Callable[[], Any]


class Cause:
    """A decorator that registers a fault to inject. `alerts` maps each expected alert to a regular expression that the output of its runbook must
    match during the fault."""

    all: list[Cause] = []

    def __init__(self, alerts: dict[str, str], where: str = "front-0", may_fail: Collection[str] = (), patience: float = PATIENCE) -> None:
        self.alerts, self.where, self.may_fail, self.patience = alerts, where, may_fail, patience
        Cause.all.append(self)

    def __call__(self, bring_about: Callable[[Cluster, drills.Users], Undo]) -> Self:
        self.bring_about, self.name = bring_about, bring_about.__name__
        return self


def again(cluster: Cluster, name: str, *flags: str, **how: Any) -> None:
    """Restarts a process, with other flags."""
    cluster.stop(name)
    cluster.role(name, *flags, **how)
    cluster.ready(name)


def all_again(cluster: Cluster, names: list[str], *flags: str) -> None:
    for name in names:
        again(cluster, name, *flags)


FRONTS, INGESTERS = ["front-0", "front-1"], ["ingester-0", "ingester-1", "ingester-2"]
GATEWAYS, COMPACTORS = ["store-gateway-0", "store-gateway-1"], ["compactor-0", "compactor-1"]


def paused(cluster: Cluster, name: str, seconds: float, times: int) -> None:
    for _ in range(times):
        drills.pause(cluster, name, seconds)
        time.sleep(12)


def files(cluster: Cluster, pattern: str) -> list[pathlib.Path]:
    return sorted((cluster.folder / "objects/profiles").glob(pattern), key=lambda path: path.stat().st_mtime)


def live_block(cluster: Cluster, profiles_min: int = 50) -> pathlib.Path:
    """Returns the folder of the newest live block with at least `profiles_min` profiles. Smaller blocks hold only the drill's own test pushes."""
    listed = subprocess.run([exercised.binary(), "admin", "blocks", "list", "anonymous", *cluster.store()], capture_output=True, text=True, check=True)
    rows = [line.split() for line in listed.stdout.splitlines()[1:]]
    live = {row[0] for row in rows if len(row) > 8 and int(row[7]) >= profiles_min}
    return [path.parent for path in files(cluster, "tenants/anonymous/blocks/*/samples.parquet") if path.parent.name in live][-1]


def push(cluster: Cluster, service: str, front: str = "front-0") -> bool:
    return subprocess.run([exercised.binary(), "push", "--now", f"--label=service_name={service}", f"--url={cluster.url(front)}",
                           str(exercised.PROFILE)], capture_output=True, text=True).returncode == 0


def start_canary(cluster: Cluster, url: str, *flags: str) -> Undo:
    """Starts a canary that Prometheus scrapes. Returns the function that removes it."""
    address = f"127.0.0.1:{cluster.port('canary')}"
    cluster.start("canary", cluster.binary, "canary", f"--url={url}", f"--listen={address}", *flags)
    targets = cluster.folder / "canary.targets.json"
    targets.write_text(json.dumps([{"targets": [address], "labels": {"job": "flamelake-canary"}}]))
    return lambda: (targets.unlink(), cluster.stop("canary"))


class Crowd:
    """Repeats one action in many threads until `stop` is called."""

    def __init__(self, count: int, act: Callable[[], Any], pause: float = 0.0) -> None:
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(act, pause)) for _ in range(count)]
        for thread in self.threads:
            thread.start()
            time.sleep(0.2 if count < 20 else 0)

    def work(self, act: Callable[[], Any], pause: float) -> None:
        while not self.over.is_set():
            with contextlib.suppress(OSError):
                act()
            time.sleep(pause)

    def stop(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join()


# Each function below injects a fault, and returns a function that removes it as the runbook describes. If that function returns a callable, the drill
# calls it after the cluster has recovered.
@Cause({"FlamelakeDown": "it does not answer"}, where="front-1")
def querier_dies(cluster: Cluster, _: drills.Users) -> Undo:
    cluster.stop("front-1", signal.SIGKILL)
    return lambda: (cluster.role("front-1"), cluster.ready("front-1"))


@Cause({"FlamelakeCanaryFailing": "could not push"}, may_fail=["FlamelakeCanaryFailing"])
def canary_cannot_push(cluster: Cluster, _: drills.Users) -> Undo:
    remove_canary = start_canary(cluster, cluster.url("front-0"), "--every=2s", "--wait=5s")
    cluster.stop("front-0", signal.SIGKILL)

    def undo() -> Undo:
        cluster.role("front-0")
        cluster.ready("front-0")
        return remove_canary
    return undo


@Cause({"FlamelakeRestarting": "process_start_time_seconds"}, where="store-gateway-1")
def process_restarts(cluster: Cluster, _: drills.Users) -> Undo:
    for _round in range(3):
        again(cluster, "store-gateway-1")
        time.sleep(2)
    return lambda: None


@Cause({"FlamelakeDiscarding": "not_in_ingestion_window"})
def profiles_are_too_old(cluster: Cluster, users: drills.Users) -> Undo:
    old = Crowd(1, lambda: exercised.ask(cluster.url("front-0") + "/ingest?name=old&from=1&until=2", "POST", b"a;b 1"), 0.05)
    return old.stop


@Cause({"FlamelakeIngesterRecovered": "ingester-0"}, where="ingester-0")
def ingester_dies(cluster: Cluster, _: drills.Users) -> Undo:
    cluster.stop("ingester-2", signal.SIGKILL)
    return lambda: (cluster.role("ingester-2"), cluster.ready("ingester-2"))


@Cause({"FlamelakeLeasesLost": "flamelake_ring_leases_lost_total [1-9]", "FlamelakeLogsSealed": "flamelake_ingester_logs_reopened_total [1-9]"}, where="busiest")
def ingester_is_paused(cluster: Cluster, users: drills.Users) -> Undo:
    # An ingester notices that its log was sealed only when it receives a push, so pause the busiest one.
    users.busiest = drills.busiest(cluster)
    paused(cluster, users.busiest, 16, 3)
    return lambda: None


@Cause({"FlamelakeRingDisconnected": "flamelake_ring_connected 0"})
def etcd_is_away(cluster: Cluster, _: drills.Users) -> Undo:
    cluster.stop("etcd", signal.SIGKILL)
    return cluster.etcd


@Cause({"FlamelakeEtcdFilling": "flamelake_ring_etcd_quota_bytes 16777216"}, where="compactor-0")
def etcd_keeps_its_history(cluster: Cluster, _: drills.Users) -> Undo:
    def call(method: str, **request: object) -> Any:
        status, text = exercised.ask(f"{cluster.url('etcd')}/v3/kv/{method}", "POST", json.dumps(request).encode())
        assert status == 200, text
        return json.loads(text)

    # These versions of one key take 60 % of the quota. etcd takes keys and values in Base64.
    for _round in range(1500):
        call("put", key="AAAA", value="AAAA" * 2000)
    return lambda: call("compaction", revision=call("put", key="AAAA", value="AAAA")["header"]["revision"], physical=True)


@Cause({"FlamelakeRingWiped": "flamelake_ring_snapshots_refused_total"})
def etcd_is_emptied(cluster: Cluster, _: drills.Users) -> Undo:
    # A pause of etcd is not enough: the renewals that have waited can arrive before it lets the leases expire.
    subprocess.run([TOOLS / "etcdctl", f"--endpoints={cluster.url('etcd')}", "del", "--prefix", ""], capture_output=True, check=True)
    return lambda: None


@Cause({"FlamelakeBucketSlow": "request_seconds_bucket", "FlamelakeLogSlow": "append_seconds_bucket", "FlamelakePushSlow": "append_seconds_bucket"}, where="ingester-0")
def bucket_is_slow(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, INGESTERS, "--testing.storage-faults=write * delay:3s")
    return lambda: all_again(cluster, INGESTERS)


@Cause({"FlamelakeQuerySlow": "query_seconds_bucket"}, patience=600)
def blocks_are_slow_to_read(cluster: Cluster, users: drills.Users) -> Undo:
    # A query of a single block waits for two reads, and must still take more than 30 s.
    all_again(cluster, GATEWAYS, "--testing.storage-faults=get /blocks/ delay:16s", "--store-gateway.cache-bytes-max=1", "--rpc.query-timeout=300s")
    all_again(cluster, FRONTS, "--rpc.query-timeout=300s", "--querier.timeout=300s")
    probe = drills.Users(cluster)
    probe.run = users.run
    # Queries start at a steady pace. If they ended in bunches, the alert's short window would at times have no slow one.
    patient = Crowd(1, lambda: threading.Thread(target=probe.total, kwargs={"timeout": 300}, daemon=True).start(), pause=6)
    return lambda: (patient.stop(), all_again(cluster, GATEWAYS), all_again(cluster, FRONTS))


@Cause({"FlamelakeBudgetBurnsFast": r'objective="queries",source="servers"'}, patience=600)
def query_runs_away(cluster: Cluster, _: drills.Users) -> Undo:
    """A dashboard keeps repeating a query that takes half a minute. The commands of the runbook find, block and cancel it."""
    all_again(cluster, GATEWAYS, "--testing.storage-faults=get /blocks/ delay:16s", "--store-gateway.cache-bytes-max=1")
    # The dashboard uses another querier than the operator's commands.
    url = cluster.url("front-1") + "/pyroscope/render?" + urllib.parse.urlencode({"query": drills.TYPE + '{pod=~".*"}', "from": "now-7d"})
    answers: list[tuple[int, str]] = []

    def refresh() -> None:
        with contextlib.suppress(OSError):
            answers.append(exercised.ask(url, timeout_seconds=150))
    dashboard = Crowd(1, lambda: threading.Thread(target=refresh, daemon=True).start(), pause=2)
    runbook = Runbook("A runaway query", runbook_environment(cluster, "front-0"))

    def follow(step: str) -> str:
        _, output, faults = runbook.run({step})
        assert not faults, faults
        return output

    def undo() -> None:
        try:
            runaway = re.compile(r'^\w+ +(queued|running) .*\{pod=~"\.\*"\}', re.M)
            assert runaway.search(follow("How to tell")), "the list lacks the runaway query"
            assert "cancelled the query" in follow("What to do")
            status, text = exercised.ask(url)
            assert status == 400 and "select one service" in text, (status, text)
            assert any(status == 499 and "an operator has cancelled" in text for status, text in answers), answers[-3:]
            assert not runaway.search(follow("How to tell")), "the runaway query still runs"
        finally:
            dashboard.stop()
            all_again(cluster, GATEWAYS)
        follow("It is over when")
        assert exercised.ask(url)[0] == 200, "the query is still blocked"
    return undo


@Cause(dict.fromkeys(("FlamelakeBudgetBurnsFast", "FlamelakeBudgetBurnsSlowly"), r'objective="pushes",source="canary"'))
def gateway_finds_no_server(cluster: Cluster, _: drills.Users) -> Undo:
    """A proxy answers 502 by itself, so no server counts a failure."""
    folder = cluster.folder / "gateway"
    folder.mkdir()
    temporary = "".join(f"{kind}_temp_path {folder}/{kind}; " for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(
        # The default user may not exist. Without a master process, nginx keeps the user that has started it.
        f"user root; daemon off; master_process off; pid {folder}/pid; events {{}} http {{ access_log off; {temporary}"
        f"server {{ listen 127.0.0.1:{cluster.port('gateway')}; location / {{ proxy_pass {cluster.url('front-1')}; }} }} }}")
    cluster.start("gateway", TOOLS.parent / "conda/nginx/bin/nginx", "-e", "stderr", "-c", folder / "nginx.conf")
    cluster.ready("gateway")
    remove_canary = start_canary(cluster, cluster.url("gateway"), "--every=1s", "--wait=0s")
    cluster.stop("front-1", signal.SIGKILL)
    assert exercised.ask(cluster.url("gateway") + "/ready")[0] == 502

    def undo() -> Undo:
        cluster.role("front-1")
        cluster.ready("front-1")
        return lambda: (remove_canary(), cluster.stop("gateway"))
    return undo


@Cause({"FlamelakeBucketDown": "request_seconds_count", "FlamelakeBucketErrors": "retries_total", "FlamelakePushErrors": "5",
        "FlamelakeFlushFailing": "flush_failures_total"},
       where="ingester-0", may_fail=["FlamelakePushErrors", "FlamelakeFlushFailing"])
def bucket_is_away(cluster: Cluster, _: drills.Users) -> Undo:
    """The queries of the drill go on, because their data is in the caches."""
    cluster.stop("s3", signal.SIGKILL)
    return cluster.s3


@Cause({"FlamelakeQueryErrors": "unavailable|deadline"}, may_fail=["FlamelakeQueryErrors"])
def store_gateways_are_gone(cluster: Cluster, _: drills.Users) -> Undo:
    for name in GATEWAYS:
        cluster.stop(name, signal.SIGKILL)
    return lambda: [(cluster.role(name), cluster.ready(name)) for name in GATEWAYS]


@Cause({"FlamelakeMemberUnhealthy": r"ingester-2.*\bno\b"})
def dead_ingester_cannot_be_recovered(cluster: Cluster, _: drills.Users) -> Undo:
    cluster.stop("s3", signal.SIGKILL)
    cluster.stop("ingester-2", signal.SIGKILL)
    return lambda: (cluster.s3(), cluster.role("ingester-2"), cluster.ready("ingester-2"))


@Cause({"FlamelakeMemberSick": r"(?s)sick,relieved.*ingester-\d is sick: log: writing"}, where="busiest")
def one_ingester_cannot_write(cluster: Cluster, users: drills.Users) -> Undo:
    # An ingester notices the fault only when it receives a push. Hang the second segment, because the first is written at startup.
    users.busiest = drills.busiest(cluster)
    cluster.stop(users.busiest, signal.SIGKILL)
    cluster.role(users.busiest, "--testing.storage-faults=write /00000000000000000002 hang")
    cluster.ready(users.busiest)
    # An ingester whose log hangs cannot shut down cleanly.
    return lambda: (cluster.stop(users.busiest, signal.SIGKILL), cluster.role(users.busiest), cluster.ready(users.busiest))


@Cause({"FlamelakeQueriesRefused": "resource_exhausted"})
def queriers_have_no_room(cluster: Cluster, users: drills.Users) -> Undo:
    all_again(cluster, FRONTS, "--querier.max-concurrent=1", "--querier.max-queued=1")
    probe = drills.Users(cluster)
    probe.run = users.run
    others = Crowd(12, probe.total)
    return lambda: (others.stop(), all_again(cluster, FRONTS))


class RulesReceiver:
    """A Prometheus that receives the samples of recording rules, and the queriers that are configured to send them."""

    def __init__(self, cluster: Cluster, users: drills.Users) -> None:
        self.cluster, self.run = cluster, users.run
        self.port = cluster.ports.setdefault("receiver", exercised.free_port())
        self.url = f"http://127.0.0.1:{self.port}"

    def start(self) -> None:
        folder = self.cluster.folder
        (folder / "receiver.yml").write_text("{}")
        self.cluster.start("receiver", TOOLS / "prometheus", f"--config.file={folder}/receiver.yml", f"--storage.tsdb.path={folder}/received",
                           f"--web.listen-address=127.0.0.1:{self.port}", "--web.enable-remote-write-receiver", "--log.level=error")

    def queriers_send_to(self, url: str) -> None:
        all_again(self.cluster, FRONTS, "--tenant-settings.recording-rules.enabled=true", f"--recording-rules.remote-write-url={url}",
                  f"--recording-rules.interval={RULES_EVERY}s", "--recording-rules.delay=2s")
        exercised.make_rule(self.cluster.url("front-0"), "drilled_cpu")

    def times(self) -> list[float]:
        """Returns the timestamps of the samples that Prometheus has received."""
        query = urllib.parse.urlencode({"query": f'drilled_cpu{{service_name="{self.run}"}}[1h]'})
        try:
            found = json.loads(exercised.ask(f"{self.url}/api/v1/query?{query}")[1])["data"]["result"]
        except OSError:
            return []
        return [float(at) for series in found for at, _ in series["values"]]

    def until_sent(self, count: int, seconds: float = 120) -> None:
        end = time.time() + seconds
        while len(self.times()) < count or self.times()[-1] < time.time() - 5 * RULES_EVERY:
            assert time.time() < end, f"timed out waiting for the samples of recording rules; samples received: {len(self.times())}"
            time.sleep(1)


RULES_EVERY = 5


@Cause({"FlamelakeChecksLate": r"flamelake_findings_incidents_lag_seconds [1-9]\d"}, where="all fronts", patience=600)
def findings_are_damaged(cluster: Cluster, _: drills.Users) -> Undo:
    damaged = cluster.folder / f"objects/profiles/tenants/anonymous/findings/{999_999:020}.json"
    damaged.parent.mkdir(exist_ok=True)
    damaged.write_text("{")
    # A running querier has the document in its memory.
    all_again(cluster, FRONTS)
    return damaged.unlink


@Cause({"FlamelakeRulesLate": r"flamelake_rules_lag_seconds [1-9]\d"}, where="all fronts")
def receiver_of_rules_is_away(cluster: Cluster, users: drills.Users) -> Undo:
    receiver = RulesReceiver(cluster, users)
    receiver.start()
    receiver.queriers_send_to(receiver.url + "/api/v1/write")
    receiver.until_sent(2)
    cluster.stop("receiver", signal.SIGKILL)

    def undo() -> None:
        receiver.start()
        receiver.until_sent(8)
        times = receiver.times()
        gaps = {round(after - before) for before, after in itertools.pairwise(times)}
        assert gaps == {RULES_EVERY}, f"windows of the recording rule are missing or duplicated: {times}"
    return undo


@Cause({"FlamelakeRulesDropped": 'outcome="refused"'}, where="all fronts")
def receiver_of_rules_refuses(cluster: Cluster, users: drills.Users) -> Undo:
    receiver = RulesReceiver(cluster, users)
    if "receiver" not in cluster.processes:
        receiver.start()
    receiver.queriers_send_to(receiver.url + "/no-receiver")
    return lambda: (receiver.queriers_send_to(receiver.url + "/api/v1/write"), receiver.until_sent(2))


@Cause({"FlamelakePanics": r"flamelake_panics_total [1-9]"}, where="front-1")
def handler_panics(cluster: Cluster, _: drills.Users) -> Undo:
    again(cluster, "front-1", "--testing.storage-faults=get /catalog/ panic every:3", "--catalog.cached-tenants-max=0")
    return lambda: again(cluster, "front-1")


@Cause({"FlamelakeNoPushes": "distributor_received_profiles_total"})
def agents_stop(cluster: Cluster, users: drills.Users) -> Undo:
    users.held.set()
    return users.held.clear


@Cause({"FlamelakeInflightHigh": "inflight_bytes"})
def ingesters_are_gone_and_many_push(cluster: Cluster, _: drills.Users) -> Undo:
    # Each push then waits a few seconds for an ingester to appear. A log that hangs would not do, because its ingester refuses at once.
    for name in INGESTERS:
        cluster.stop(name)
    # One tenant may use at most half of the limit, so several tenants push. The drill's regular clients continue through the other front-end process.
    again(cluster, "front-0", "--distributor.inflight-bytes-max=16KiB", "--auth.multitenancy-enabled=true")
    tenants = itertools.cycle(["team-a", "team-b", "team-c", "team-d"])

    def push_one() -> None:
        now = int(time.time())
        exercised.ask(cluster.url("front-0") + f"/ingest?name=many&from={now}&until={now + 1}", "POST", b"a;b;c;d;e;f;g;h;i;j;k;l;m;n;o;p 1\n" * 16,
                      {"x-scope-orgid": next(tenants)})
    many = Crowd(80, push_one, 0.1)

    def undo() -> None:
        many.stop()
        for name in INGESTERS:
            cluster.role(name)
            cluster.ready(name)
        again(cluster, "front-0")
    return undo


@Cause({"FlamelakeOpenFilesNearLimit": "process_open_fds", "FlamelakeConnectionsFull": r'effect="evicted",port="public"} [1-9]'}, where="store-gateway-1")
def connections_fill_the_files(cluster: Cluster, _: drills.Users) -> Undo:
    """A client leaks connections to both ports. Only from a limit of about 4,096 do connections get more than 80 % of the files."""
    name, limit = "store-gateway-1", 4096
    again(cluster, name, before=("sh", "-c", f'ulimit -n {limit}; exec "$0" "$@"'))
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    held: dict[int, list[socket.socket]] = {cluster.ports[name]: [], cluster.ports[name + "/grpc"]: []}

    def leak() -> None:
        for port, connections in held.items():
            connections += [socket.create_connection(("127.0.0.1", port), 1) for _ in range(50)]
            # The server has closed the oldest ones. Close them here too, because this script has an open-file limit as well.
            while len(connections) > limit:
                connections.pop(0).close()
    crowd = Crowd(1, leak, 0.1)
    return lambda: (crowd.stop(), [each.close() for connections in held.values() for each in connections], again(cluster, name))


@Cause({"FlamelakeVersionsDiffer": "000000"}, where="store-gateway-1")
def two_versions_run(cluster: Cluster, _: drills.Users) -> Undo:
    """Simulates a second version with a copy of the binary whose revision string is replaced by another of the same length."""
    said = subprocess.run([exercised.binary(), "--version"], capture_output=True, text=True).stdout
    revision = re.findall(r"\((\w+)\)", said)[0].encode()
    other = cluster.folder / "flamelake-other"
    text = pathlib.Path(exercised.binary()).read_bytes()
    other.write_bytes(text.replace(revision, b"0" * len(revision)))
    other.chmod(0o755)
    again(cluster, "store-gateway-1", binary=str(other))
    return lambda: again(cluster, "store-gateway-1")


@Cause({"FlamelakeRingViewsDiffer": "flamelake_ring_members"}, where="front-1")
def one_has_another_prefix(cluster: Cluster, _: drills.Users) -> Undo:
    again(cluster, "front-1", "--ring.etcd.prefix=elsewhere/")
    return lambda: again(cluster, "front-1")


def back_up(cluster: Cluster, folder: pathlib.Path) -> None:
    subprocess.run([exercised.binary(), "admin", "backup", f"--backup.filesystem.dir={folder}", *cluster.store()], capture_output=True)


@Cause({"FlamelakeBackupFailed": "flamelake_backup_last_failure_timestamp_seconds 1"}, where="compactor-0")
def backup_fails(cluster: Cluster, _: drills.Users) -> Undo:
    # A backup fails if its target seems to hold the data of a server.
    occupied = cluster.folder / "backup"
    shutil.rmtree(occupied, ignore_errors=True)
    (occupied / "server").mkdir(parents=True)
    (occupied / "server/letter.txt").write_text("not a backup")
    back_up(cluster, occupied)

    def undo() -> None:
        # The alert resolves only after a successful backup to the same location.
        shutil.rmtree(occupied / "server")
        back_up(cluster, occupied)

    return undo


@Cause({"FlamelakeBackupMissing": "flamelake_backup_age_max_seconds 30"}, where="compactor-0")
def backups_stop(cluster: Cluster, _: drills.Users) -> Undo:
    back_up(cluster, cluster.folder / "backup")
    all_again(cluster, COMPACTORS, "--compactor.backup-age-max=30s")
    return lambda: all_again(cluster, COMPACTORS)


@Cause({"FlamelakeReloadedFileBroken": 'flamelake_reloaded_file_good{file="limits"} 0'})
def limits_file_breaks(cluster: Cluster, _: drills.Users) -> Undo:
    limits = cluster.folder / "limits.yaml"
    limits.write_text("overrides: {}\n")
    again(cluster, "front-0", f"--runtime-config.file={limits}")
    limits.write_text("overrides: {anonymous: {ingestion_rat: 1}}\n")
    # Fix the file. The server reloads it without a restart.
    return lambda: limits.write_text("overrides: {}\n")


def certificate(folder: pathlib.Path, before: int, after: int) -> None:
    """Writes a certificate that became valid `before` seconds ago and expires in `after` seconds."""
    ca = folder / "authority"
    shutil.rmtree(ca, ignore_errors=True)
    ca.mkdir()
    (ca / "index").write_text("")
    (ca / "serial").write_text("01\n")
    (ca / "ca.cnf").write_text(f"[ca]\ndefault_ca=own\n[own]\ndatabase={ca}/index\nserial={ca}/serial\nnew_certs_dir={ca}\ndefault_md=sha256\npolicy=any\n"
                               "x509_extensions=ext\n[any]\ncommonName=supplied\n[ext]\nsubjectAltName=DNS:localhost,IP:127.0.0.1\n")

    def run(*words: str | pathlib.Path) -> None:
        subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)

    now = datetime.datetime.now(datetime.UTC)
    first, last = ((now + datetime.timedelta(seconds=seconds)).strftime("%Y%m%d%H%M%SZ") for seconds in (-before, after))
    run("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=localhost", "-keyout", ca / "key", "-out", ca / "csr")
    run("ca", "-config", ca / "ca.cnf", "-batch", "-notext", "-selfsign", "-keyfile", ca / "key", "-in", ca / "csr", "-startdate", first, "-enddate", last,
        "-out", ca / "pem")
    # Copy the key first. If the server reloads between the two copies, it sees mismatched files and keeps its previous certificate.
    shutil.copy(ca / "key", folder / "own.key")
    shutil.copy(ca / "pem", folder / "own.pem")


@Cause({"FlamelakeCertificateExpiring": "flamelake_certificate_", "FlamelakeCertificateExpired": "flamelake_certificate_expiry"}, where="store-gateway-1")
def certificate_ends(cluster: Cluster, _: drills.Users) -> Undo:
    certificate(cluster.folder, 1200, 120)
    again(cluster, "store-gateway-1", f"--server.admin-listen-port={exercised.free_port()}", "--server.admin-listen-address=127.0.0.1",
          f"--server.admin-tls-cert-path={cluster.folder}/own.pem", f"--server.admin-tls-key-path={cluster.folder}/own.key")
    # Renew the certificate. The server reloads it without a restart.
    return lambda: certificate(cluster.folder, 60, 90 * 86400)


@Cause({"FlamelakeBlockDamaged": "samples.parquet"}, where="store-gateway-0", may_fail=["FlamelakeBlockDamaged"])
def block_is_damaged(cluster: Cluster, _: drills.Users) -> Undo:
    path = live_block(cluster) / "samples.parquet"
    good = path.read_bytes()
    path.write_bytes(b"x" * len(good))
    all_again(cluster, GATEWAYS)  # Restart to drop the cached copies of the block.
    return lambda: path.write_bytes(good)


@Cause({"FlamelakeBlocksMissing": "missing|samples.parquet|not found"}, where="store-gateway-0", may_fail=["FlamelakeBlocksMissing"])
def block_is_deleted(cluster: Cluster, _: drills.Users) -> Undo:
    folder, kept = live_block(cluster), cluster.folder / "kept"
    kept.mkdir()
    for path in [each for each in folder.iterdir() if each.is_file()]:
        shutil.move(path, kept)
    all_again(cluster, GATEWAYS)
    return lambda: [shutil.move(path, folder) for path in kept.iterdir()]


@Cause({"FlamelakeBlocksAside": "samples.parquet"}, where="compactor-0", may_fail=["FlamelakeBlocksAside"])
def block_cannot_be_merged(cluster: Cluster, _: drills.Users) -> Undo:
    for name in COMPACTORS:
        cluster.stop(name)
    # Flush while the compactors are stopped, so that the new block is still waiting to be merged.
    assert exercised.ask(cluster.url("ingester-0") + "/ingester/flush", "POST")[0] == 204
    path = live_block(cluster, profiles_min=0) / "samples.parquet"
    good = path.read_bytes()
    path.write_bytes(good[: len(good) // 2])
    for name in COMPACTORS:
        cluster.role(name, "--compactor.compaction-interval=2s", "--compactor.blocks-per-merge-max=2")
        cluster.ready(name)
    return lambda: (path.write_bytes(good), all_again(cluster, COMPACTORS))


@Cause({"FlamelakeBlocksKept": "not live, and kept"}, where="compactor-0", may_fail=["FlamelakeBlocksKept"])
def block_is_half_restored(cluster: Cluster, _: drills.Users) -> Undo:
    folder = live_block(cluster).with_name("01HZZZZZZZZZZZZZZZZZZZZZZZ")
    folder.mkdir()
    (folder / "block.json").write_text('{"format":')
    all_again(cluster, COMPACTORS, "--compactor.cleanup-interval=2s")
    return lambda: (shutil.rmtree(folder), all_again(cluster, COMPACTORS))


@Cause({"FlamelakeSuddenExpiry": 'sudden_expiry_tenants{tenant="anonymous"} 1'}, where="compactor-0")
def retention_is_mistyped(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, COMPACTORS, "--retention-period=1s", "--compactor.cleanup-interval=2s")
    return lambda: all_again(cluster, COMPACTORS)


@Cause({"FlamelakeHistoryShortened": "blocks_evicted_total [1-9]"}, where="single")
def size_is_reached(cluster: Cluster, _: drills.Users) -> Undo:
    cluster.alone("single", "--compactor.retention-size=4MiB")
    cluster.ready("single")
    targets = cluster.folder / "single.targets.json"
    targets.write_text(json.dumps([{"targets": [f"127.0.0.1:{cluster.port('single')}"]}]))
    pushers = Crowd(1, lambda: exercised.ask(cluster.url("single") + "/ingest?name=large", "POST",
                                             "".join(f"main;f{os.urandom(64).hex()} 1\n" for _ in range(1000)).encode()), 0.2)

    def undo() -> Undo:
        pushers.stop()
        return lambda: (targets.unlink(), cluster.stop("single"))
    return undo


@Cause({"FlamelakeMergesFailing": "merge_failures_total"}, where="compactor-0")
def merges_fail(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, COMPACTORS, "--testing.storage-faults=write /blocks/ fail", "--storage.attempts-max=1", "--compactor.compaction-interval=2s",
              "--compactor.blocks-per-merge-max=2")
    return lambda: all_again(cluster, COMPACTORS)


@Cause({"FlamelakeCatalogDamaged": "catalog_damaged_objects_total"}, where="compactor-0", may_fail=["FlamelakeCatalogDamaged"])
def commit_is_damaged(cluster: Cluster, _: drills.Users) -> Undo:
    # Damage the newest commit, because commits before a checkpoint are no longer read.
    path = max(files(cluster, "tenants/anonymous/catalog/*.json"))
    good = path.read_bytes()
    path.write_bytes(good[: len(good) // 2])
    all_again(cluster, COMPACTORS)
    return lambda: (path.write_bytes(good), all_again(cluster, [*COMPACTORS, *FRONTS, *INGESTERS, *GATEWAYS]))


@Cause({"FlamelakeDirectoryUnreadable": "directory_readable 0"}, where="compactor-0")
def directory_is_damaged(cluster: Cluster, _: drills.Users) -> Undo:
    """Damages the directory of tenants. The commands of the runbook repair it."""
    folder = files(cluster, "tenants/anonymous/catalog/*.json")[0].parents[3] / "admin/changes"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{len(list(folder.iterdir())) + 1:020}.json").write_text("{")
    return lambda: None


@Cause({"FlamelakeLogDamaged": "damage", "FlamelakePartialAnswers": "partial_answers_total"}, where="all ingesters")
def log_is_damaged(cluster: Cluster, users: drills.Users) -> Undo:
    """Damages a log segment. Only rows of a separate service are lost, because the regular clients' rows are flushed to blocks first."""
    users.held.set()
    time.sleep(2)
    for name in INGESTERS:
        assert exercised.ask(cluster.url(name) + "/ingester/flush", "POST")[0] == 204
    before = {name: drills.metric(cluster, name, "flamelake_ingester_profiles_total") for name in INGESTERS}
    for _ in range(12):
        assert push(cluster, "victim")
    victim = max(INGESTERS, key=lambda name: drills.metric(cluster, name, "flamelake_ingester_profiles_total") - before[name])
    cluster.stop(victim, signal.SIGKILL)
    # Damage a segment in the middle. Damage at the end of the log could be an unacknowledged torn write, and would not be reported.
    path = files(cluster, f"log/{victim}/*/*")[-4]
    path.write_bytes(b"x" * path.stat().st_size)
    cluster.role(victim)
    cluster.ready(victim)
    users.held.clear()
    # Follow the runbook: first flush all intact rows to blocks, then restart to clear the damage flag.
    return lambda: ([exercised.ask(cluster.url(name) + "/ingester/flush", "POST") for name in INGESTERS], all_again(cluster, INGESTERS))


@Cause({"FlamelakeHeadFilling": "head_bytes", "FlamelakeHeadFull": "head_full_total"}, where="ingester-0", may_fail=["FlamelakeHeadFilling"])
def heads_are_small(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, INGESTERS, "--ingester.head-bytes-max=25KB", "--testing.storage-faults=write /blocks/ fail")
    return lambda: all_again(cluster, INGESTERS)


@Cause({"FlamelakeRowsOld": "oldest_unflushed_seconds", "FlamelakeLogUncovered": "uncovered_bytes"}, where="ingester-0", may_fail=["FlamelakeRowsOld"],
       patience=600)
def blocks_cannot_be_written(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, INGESTERS, "--log.bytes-max=100KB", "--testing.storage-faults=write /blocks/ fail")
    return lambda: all_again(cluster, INGESTERS)


@Cause({"FlamelakeDiskFilling": "flamelake_disk_available_bytes"}, where="ingester-0")
def disk_of_a_log_fills(cluster: Cluster, _: drills.Users) -> Undo:
    disk = cluster.folder / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m", "flamelake-drill", disk], check=True)

    def moved_to(*flags: str) -> None:
        """Shuts down the ingester and restarts it with new flags, as docs/operations/cluster.md describes."""
        assert exercised.ask(cluster.url("ingester-0") + "/ingester/shutdown", "POST")[0] == 204
        again(cluster, "ingester-0", *flags)
    moved_to(f"--log.url=file://{disk}/log")
    with open(disk / "filler", "wb") as filler:
        filler.write(b"x" * (60 << 20))

    def back_to_the_bucket() -> None:
        moved_to()
        subprocess.run(["umount", disk], check=True)
        disk.rmdir()

    def undo() -> Undo:
        (disk / "filler").unlink()
        return back_to_the_bucket
    return undo


@Cause({"FlamelakeCleanupFailing": "cleanup_failures_total"}, where="compactor-0")
def cleanup_fails(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, COMPACTORS, "--testing.storage-faults=get tenants/ fail", "--storage.attempts-max=1", "--compactor.cleanup-interval=2s")
    return lambda: all_again(cluster, COMPACTORS)


@Cause({"FlamelakeCompactorNotRunning": "MEMBER|ingester-0"}, where="ingester-0", may_fail=["FlamelakeCompactorNotRunning"], patience=600)
def compactors_are_gone(cluster: Cluster, _: drills.Users) -> Undo:
    for name in COMPACTORS:
        cluster.stop(name)
    return lambda: [(cluster.role(name), cluster.ready(name)) for name in COMPACTORS]


@Cause({"FlamelakeCompactionBehind": r"flamelake_compactor_blocks\{level=\"0\"\} [1-9]\d{3}"}, where="all compactors", patience=1500)
def blocks_come_faster_than_merges(cluster: Cluster, _: drills.Users) -> Undo:
    all_again(cluster, COMPACTORS, "--compactor.compaction-interval=24h")
    over = threading.Event()

    def make(name: str) -> None:
        while not over.is_set():
            with contextlib.suppress(OSError):
                exercised.ask(cluster.url("front-0") + f"/ingest?name=flood-{uuid.uuid4().hex[:2]}&from={int(time.time())}&until={int(time.time()) + 1}",
                              "POST", b"a;b 1\n")
                exercised.ask(cluster.url(name) + "/ingester/flush", "POST")
                behind = drills.metric(cluster, "compactor-0", 'flamelake_compactor_blocks{level="0"}') + drills.metric(
                    cluster, "compactor-1", 'flamelake_compactor_blocks{level="0"}')
            # Slow down once the backlog is large enough. It only has to keep growing.
            time.sleep(3 if behind > 1050 else 0)
    threads = [threading.Thread(target=make, args=(name,)) for name in INGESTERS * 2]
    for thread in threads:
        thread.start()
    return lambda: (over.set(), [thread.join() for thread in threads], all_again(cluster, COMPACTORS, "--compactor.compaction-interval=1s"))


class Drill:
    def __init__(self, cluster: Cluster) -> None:
        self.bin = cluster.folder / "bin"
        self.bin.mkdir()
        os.symlink(exercised.binary(), self.bin / "flamelake")
        self.cluster, self.watch = cluster, Watch(cluster)

    def runbooks(self, cause: Cause, users: drills.Users, sections: Collection[str], sick: bool) -> tuple[int, list[str]]:
        count = 0
        faults: list[str] = []
        for alert, shows in cause.alerts.items():
            where = {"busiest": [users.busiest], "all ingesters": INGESTERS, "all fronts": FRONTS,
                     "all compactors": COMPACTORS}.get(cause.where, [cause.where])
            told = "".join(self.watch.show(query) for step, query in runbooks.commands(alert, runbooks.queries) if step in sections)
            for name in where:
                # If the fault does not affect one specific process, it is enough that the output for any one of them shows it.
                ran, said, failed = Runbook(alert, runbook_environment(self.cluster, name)).run(sections, may_fail=sick and (alert in cause.may_fail or len(where) > 1))
                count, told, faults = count + ran, told + said, faults + failed
            if sick and not re.search(shows, told):
                faults.append(f"{alert}: the output of the runbook's commands does not match {shows!r}: {told[-600:]}")
        return count, faults

    def round_trip(self) -> str:
        """Pushes one profile, and checks that every front-end process returns it in full. Returns an error message, or an empty string on success."""
        service = f"well-{uuid.uuid4().hex[:8]}"
        if not push(self.cluster, service):
            return "the test push failed"
        now = int(time.time() * 1000)
        body = {"profileTypeID": drills.TYPE, "labelSelector": f'{{service_name="{service}"}}', "start": now - 3_600_000, "end": now + 60_000}
        for front in FRONTS:
            request = drills.urllib.request.Request(self.cluster.url(front) + "/querier.v1.QuerierService/SelectMergeStacktraces",
                                                    data=json.dumps(body).encode(), headers={"content-type": "application/json"})
            try:
                with drills.urllib.request.urlopen(request, timeout=60) as response:
                    total = int(json.loads(response.read()).get("flamegraph", {}).get("total", 0))
                    partial = response.headers.get("x-flamelake-partial")
            except OSError as error:
                return f"a query at {front} fails: {error}"
            if total != drills.VALUE_NS or partial:
                return f"{front} returned a wrong or partial result: total {total}, partial: {partial}"
        return ""

    def illness(self, alerts: Collection[str]) -> str:
        firing = self.watch.firing()
        critical = sorted(name for name, severity in firing.items() if severity == "critical" or name in alerts)
        return f"{', '.join(critical)} fire" if critical else self.round_trip()

    def play(self, cause: Cause, users: drills.Users) -> tuple[int, int]:
        expected, began = set(cause.alerts), time.time()
        seen: set[str] = set()
        faults: list[str] = []
        undo = cause.bring_about(self.cluster, users)
        try:
            while time.time() < began + cause.patience and not seen >= expected:
                seen |= set(self.watch.firing())
                time.sleep(0.5)
            took = time.time() - began
            faults += [f"{alert} did not fire" for alert in sorted(expected - seen)]
            ran, failed = self.runbooks(cause, users, {"How to tell"}, sick=True)
            faults += failed
        finally:
            afterwards = undo()
        mended = time.time()
        more, failed = self.runbooks(cause, users, {"What to do", "It is over when"}, sick=False)
        faults += failed
        while (illness := self.illness(expected)) and time.time() < mended + PATIENCE_TO_RECOVER:
            time.sleep(1)
        well = time.time() - mended
        if illness:
            faults.append(f"not well {PATIENCE_TO_RECOVER} s after: {illness}")
        if callable(afterwards):
            afterwards()
        others = sorted(seen - expected)
        print(f"alerts: {cause.name}: {', '.join(sorted(expected & seen))} after {took:.0f} s; {ran + more} blocks of runbooks; well after "
              f"{well:.0f} s; fired too: {', '.join(others) or 'nothing'}", flush=True)
        for fault in faults:
            print(f"alerts: {cause.name}: FAILED: {fault}", flush=True)
        return len(expected & seen), len(faults)


def main() -> None:
    for step in ("etcd_server", "etcd_client", "s3", "prometheus", "gateway"):
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", step], check=True)
    wanted = [each for each in Cause.all if not sys.argv[1:] or each.name in sys.argv[1:]]
    rules = {name for path in (exercised.ROOT / "deploy/alerts").glob("*.yaml") for name in re.findall(r"- alert: (\w+)", path.read_text())}
    failed = fired = 0
    for name in sorted(rules - {alert for cause in Cause.all for alert in cause.alerts}):
        failed += 1
        print(f"alerts: FAILED: this drill has no fault that triggers {name}")
    with tempfile.TemporaryDirectory() as folder:
        try:
            # Otherwise the ingesters would answer from memory, and no query would read a damaged block.
            reads_blocks = "--ingester.retain-after-commit=30s"
            with Cluster(folder, flags=["--compactor.cleanup-interval=5s", "--ingester.flush-interval=30s", reads_blocks],
                         etcd_flags=[f"--quota-backend-bytes={16 << 20}"]) as cluster:
                drill = Drill(cluster)
                with drills.Users(cluster) as users:
                    time.sleep(60)  # Wait until the first blocks have been written.
                    early = drill.watch.firing()
                    print(f"alerts: before anything: {sorted(early) or 'silence'}", flush=True)
                    for cause in wanted:
                        got, bad = drill.play(cause, users)
                        failed, fired = failed + bad, fired + got
                # No acknowledged push may be lost during the whole drill. A push that was retried after an unclear outcome may be stored twice until
                # the next merge.
                stored = (users.total(timeout=120) or 0) // drills.VALUE_NS
                repeated = len(users.push_failures)
                print(f"alerts: {users.acknowledged} pushes acknowledged, {stored} stored, {repeated} tries repeated", flush=True)
                failed += not users.acknowledged <= stored <= users.acknowledged + repeated
        finally:
            subprocess.run(["umount", f"{folder}/disk"], capture_output=True)
    print(f"alerts: {fired} fired of {sum(len(cause.alerts) for cause in wanted)}, {failed} faults")
    sys.exit(bool(failed))


if __name__ == "__main__":
    main()
