"""Two stories of a platform team with two customers. Every step that the manual describes uses the commands on its pages."""
import base64
import json
import os
import pathlib
import re
import time

from alert_watch import AlertWatch
from helm_release import COMMON, Object, Release, require, wait_until
from manual_reader import Reader
from push_ledger import Ledger
from surroundings import STORAGE_AND_ETCD, create_bucket, create_etcd_certificate

import exercised

KUBERNETES = "operations/kubernetes.md"
BACKUP = "runbooks/backup.md"
ROLES = ("distributor", "ingester", "store-gateway", "querier", "compactor")
# Every process knows a new token after this time (docs/operations/tenants.md).
TOKEN_SECONDS = 15


def manual(release: Release) -> None:
    """Installs a cluster, scales it, backs it up, undoes a wrong delete, rehearses a restore, and moves to a new bucket."""
    create_bucket(release)
    prepare(release, "old", {"backup": create_backup_place(release)})
    reader = Reader(release)
    notes = reader.follow(KUBERNETES, "Install a cluster")
    require("http://flamelake-gateway." in notes, f"the notes do not name the gateway: {notes}")
    release.say("installed")
    gateway = release.url("flamelake-gateway")
    with AlertWatch(release) as alerts:
        acme, globex = add_customers(reader, gateway, gateway)
        release.say("added two customers")
        with globex:
            with acme:
                scale(release, reader)
                release.say(f"scaled: {acme.check()}")
            reader.functions = reader.read(BACKUP, "In Kubernetes")
            reader.follow(BACKUP, "Back up now")
            undo_a_wrong_delete(reader, acme)
            release.say(f"backed up, and undid a wrong delete: {acme.verify()}")
            reader.follow(BACKUP, "Restore one tenant", TENANT="acme")
            told = reader.follow(BACKUP, "Rehearse beside the running cluster", EMPTY_BUCKET="rehearsal")
            require(re.search(r"counted acme: .* expected: ([1-9]\d*), found: \1\n", told), f"the rehearsal did not count the profiles: {told}")
            release.say(f"restored a tenant, and rehearsed a restore: {acme.verify()}; {globex.check()}")
        release.say(alerts.require_silence())

    reader.follow(BACKUP, "Back up now")
    reader.follow(BACKUP, "Restore everything into a new bucket", EMPTY_BUCKET="successor")
    require("successor" in release.kubectl("get", "configmap", "flamelake-config", "--output=yaml"), "the servers still use the old bucket")
    release.say(f"restored everything into a new bucket: {acme.verify()}; {globex.verify()}")
    release.test()
    release.uninstall()


def upgrade(release: Release) -> None:
    """Installs the last release with its own chart and manual, upgrades it, applies a patch, and rolls back."""
    previous_tag = os.environ["PREVIOUS_TAG"]
    small: Object = {"replicaCount": 1, "resources": {"requests": {"cpu": "20m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}}}
    components = dict.fromkeys(ROLES, small) | {"ingester": small | {"replicaCount": 2}}
    create_bucket(release)
    prepare(release, previous_tag, {"architecture": {"microservices": {"enabled": True}}}, components)
    reader = Reader(release, pathlib.Path(os.environ["PREVIOUS_CHECKOUT"]))
    reader.type("helm install flamelake helm/flamelake -f my-values.yaml --wait --timeout 10m\n")
    # An installation that was upgraded before has the values that its manual left behind.
    reader.follow(KUBERNETES, "Upgrade the pods", TAG=previous_tag)
    with AlertWatch(release) as alerts:
        acme, globex = add_customers(reader, release.url("flamelake-distributor"), release.url("flamelake-querier"))
        release.say(f"installed {previous_tag} with two customers")
        reader.check_out(exercised.ROOT)
        revision = release.revision()

        def check_roles(tag: str) -> None:
            for role, own in components.items():
                release.await_pods(role, own["replicaCount"])
                release.require_image(role, own["replicaCount"], tag)
            release.say(f"all roles have the image {tag}: {acme.check()}; {globex.check()}")

        with acme, globex:
            for number, tag in enumerate(("old", "new")):
                reader.follow(KUBERNETES, "Upgrade the pods", number, TAG=tag)
                check_roles(tag)
            release.helm("rollback", revision, "--wait")
            check_roles(previous_tag)
        release.say(alerts.require_silence())
    release.uninstall()


def prepare(release: Release, tag: str, values: Object, components: Object | None = None) -> None:
    """Creates the certificate of etcd, and writes the `my-values.yaml` of the manual."""
    create_etcd_certificate(release)
    servers = COMMON["flamelake"] | {"image": {"tag": tag}, "components": components or {}}
    whole = COMMON | STORAGE_AND_ETCD | values | {"flamelake": servers, "canary": {"enabled": True, "interval": "10s"}}
    (release.folder / "my-values.yaml").write_text(json.dumps(whole))


def create_backup_place(release: Release) -> Object:
    """Creates the empty buckets and the backup's Secret, and returns the values of `backup`."""
    release.await_pods("trial-s3", 1)
    folders = [f"/data/objects/{name}" for name in ("backup", "rehearsal", "successor")]
    release.kubectl("exec", "bucket-trial-s3-0", "--", "mkdir", *folders)
    keys = {name: base64.b64decode(value).decode() for name, value in release.get("secret", "bucket-trial-s3")["data"].items()}
    release.kubectl("create", "secret", "generic", "backup-key", f"--from-literal=backup.yaml={json.dumps({'storage': {'s3': keys}})}")
    place = {"backend": "s3", "s3.bucket-name": "backup", "s3.region": "us-east-1", "s3.endpoint": "bucket-trial-s3:7070", "s3.insecure": True,
             "s3.force-path-style": True}
    # The scheduled run must not happen during the story.
    return {"enabled": True, "schedule": f"0 {(time.gmtime().tm_hour + 12) % 24} * * *", "to": place, "existingSecret": {"name": "backup-key"}}


def add_customers(reader: Reader, push_url: str, query_url: str) -> list[Ledger]:
    """Turns tokens on, and returns a ledger for each of two new tenants."""
    reader.follow(KUBERNETES, "Tenants and tokens")
    reader.variables |= {"FLAMELAKE_URL": query_url, "FLAMELAKE_TOKEN": (reader.folder / "operator.txt").read_text().split()[0]}
    wait_until(lambda: "Terminating" not in reader.type("kubectl get pods\n"), "the pods without tokens are gone")
    ledgers = []
    for name in ("acme", "globex"):
        told = reader.type(reader.read("operations/tenants.md", "Add a tenant").replace("acme", name))
        agents, people = re.findall(r"flk_\w+", told)
        ledgers.append(Ledger(push_url, query_url, agents, people))
    time.sleep(TOKEN_SECONDS)
    return ledgers


def scale(release: Release, reader: Reader) -> None:
    """Adds an ingester with kubectl, as a team does in a hurry, and then goes on with Helm."""
    release.kubectl("scale", "statefulset", "flamelake-ingester", "--replicas=4")
    told = reader.type(reader.read(KUBERNETES, "Upgrade the pods", 1), False, TAG="old")
    require(".spec.replicas" in told, f"Helm failed for another reason than the manual gives: {told}")
    for count in (4, 3, 2):
        reader.follow(KUBERNETES, "Scale", ROLE="ingester", COUNT=str(count))
        release.await_pods("ingester", count)
    reader.follow(KUBERNETES, "Upgrade the pods", 1, TAG="old")
    logs = release.kubectl("exec", "flamelake-ingester-0", "--", "flamelake", "admin", "log", "list", "--config.file=/etc/flamelake/config/flamelake.yaml")
    require(set(re.findall(r"flamelake-ingester-(\d)", logs)) == {"0", "1"}, f"the list of logs does not show exactly the remaining ingesters: {logs}")


def undo_a_wrong_delete(reader: Reader, ledger: Ledger) -> None:
    told = reader.follow("runbooks/delete.md", "Delete a tenant", ADMIN=ledger.query_url, TENANT="acme")
    [delete_id] = set(re.findall(r"\b[0-9A-HJKMNP-TV-Z]{26}\b", told))
    wait_until(lambda: not ledger.count_stored(), "the deleted profiles are gone")
    reader.follow(BACKUP, "Undo a delete", TENANT="acme", DELETE_ID=delete_id)
