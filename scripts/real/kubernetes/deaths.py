"""A container that keeps dying must get the harm `restarts`, and a Job that completes must get nothing. It takes 17 minutes.

The kubelet restarts the containers, and the chart's Collector labels their profiles. As in profiler.py, only the sampling is not real.
"""
import json
import os
import subprocess
import time

from helm_release import Object, Release, require
from profiler import install_profiler, start_reporter

# The detector takes a service for steady after ten minutes, and needs four more to report its silence.
WORK_SECONDS = 690
WATCH_SECONDS = 1000


def create_workloads(release: Release) -> None:
    """`once` does what the Job does without being one, so it shows that the end would be noticed."""
    def describe_pod(name: str, script: str, restart: str) -> Object:
        container = {"name": "app", "image": f"{os.environ['REGISTRY']}/acme/shop:1.4.2", "command": ["sh", "-c", script]}
        return {"metadata": {"name": name, "labels": {"story": "deaths", "app.kubernetes.io/name": name}},
                "spec": {"containers": [container], "restartPolicy": restart, "tolerations": [{"operator": "Exists"}]}}
    work = f"sleep {WORK_SECONDS}"
    items = [{"apiVersion": "v1", "kind": "Pod", **describe_pod("dying", "sleep 40; exit 1", "Always")},
             {"apiVersion": "v1", "kind": "Pod", **describe_pod("once", work, "Never")},
             {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "backfill"}, "spec": {"template": describe_pod("backfill", work, "Never")}}]
    release.kubectl("create", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def report_running_containers(release: Release) -> None:
    reporters: dict[str, subprocess.Popen[bytes]] = {}
    end = time.monotonic() + WATCH_SECONDS
    try:
        while time.monotonic() < end:
            pods = release.get("pods", "--selector=story=deaths")["items"]
            running = {it["containerID"]: pod for pod in pods for it in pod["status"].get("containerStatuses", []) if "running" in it["state"]}
            for container in reporters.keys() - running.keys():
                reporters[container].kill()
                reporters.pop(container).wait()
            reporters |= {container: start_reporter(release, pod) for container, pod in running.items() if container not in reporters}
            time.sleep(5)
    finally:
        for reporter in reporters.values():
            reporter.kill()
            reporter.wait()


def deaths(release: Release) -> None:
    get = install_profiler(release)
    create_workloads(release)
    report_running_containers(release)
    findings = [it for it in get("/api/v1/findings?state=all")["findings"] if it["kind"] != "advice"]
    found = sorted((it["service"], it["trouble"], it.get("harm")) for it in findings)
    require(found == [("dying", "restarts", "restarts"), ("once", "silence", None)], f"unexpected findings: {findings}")
    require(get("/api/v1/readings?query=cpu%7Bservice_name%3D%22backfill%22%7D")["total"]["profiles"] > 0, "the Job has sent no profiles")
    release.say(f"the Job has no finding, and the others have: {[(it['service'], it['change']) for it in findings]}")
    release.uninstall()
