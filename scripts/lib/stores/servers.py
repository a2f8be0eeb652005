"""Starts each store, creates its bucket, and returns the settings that reach it.

The settings always include an endpoint and static credentials, so that no client searches for a cloud's metadata service. Update checks and telemetry are off."""
import base64
import contextlib
import email.utils
import hmac
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator

import exercised
import skips
from cluster import TOOLS
from ports import free_port
from stores.gcs_mock import GcsMock

BUCKET = "profiles"
USER, SECRET = "flamelake", "flamelake-secret"
READY_WITHIN_SECONDS = 120
# Keep in step with `stores` in scripts/lib/install-tools.sh.
AZURITE = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", os.path.expanduser("~/.cache/flamelake/target")), "clients/azurite/node_modules/azurite")

Settings = dict[str, str]


class NotInstalled(Exception):
    """Raised if a store's program is missing. `scripts/lib/install-tools.sh` installs it with the tool `installer`."""

    def __init__(self, name: str, installer: str) -> None:
        super().__init__(f"{name} is not installed")
        self.installer = installer

    def report_skip(self, test: str) -> None:
        if shutil.which(self.installer):
            skips.report("tool", test, str(self))
        else:
            skips.report("machine", test, f"no {self.installer}, so {self}")


def conda_program(name: str) -> str:
    found = shutil.which(name, path=TOOLS) or shutil.which(name)
    if found is None:
        raise NotInstalled(name, "micromamba")
    return found


class Scratch(contextlib.ExitStack):
    """The folder and the process of one store. Both are removed at the end."""

    def __init__(self) -> None:
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="flamelake-store-")))

    def start(self, command: list[str], environment: dict[str, str], prepare: Callable[[], bool]) -> None:
        """Starts the process, and repeats `prepare` until it succeeds."""
        log = self.folder / "log"
        with open(log, "w") as output:
            process = subprocess.Popen(command, env=os.environ | environment, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.callback(process.wait)
        self.callback(process.kill)
        end = time.monotonic() + READY_WITHIN_SECONDS
        while process.poll() is None and time.monotonic() < end:
            with contextlib.suppress(OSError):
                if prepare():
                    return
            time.sleep(0.2)
        sys.exit(f"{command[0]} did not become ready:\n{log.read_text()[-2000:]}")


def put_s3(port: int, path: str, body: str = "", header: str = "accept: */*") -> int:
    """Sends a signed PUT, and returns its status, or 0 if there is no response."""
    command = ["curl", "--silent", "--noproxy", "*", "--max-time", "30", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{USER}:{SECRET}",
               "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--header", header, "--request", "PUT", "--data-binary", body,
               "--output", os.devnull, "--write-out", "%{http_code}", f"http://127.0.0.1:{port}/{path}"]
    return int(subprocess.run(command, capture_output=True, text=True).stdout)


def create_s3_bucket(port: int) -> bool:
    return put_s3(port, BUCKET) in (200, 409)


def s3_settings(port: int) -> Settings:
    return {"backend": "s3", "s3.endpoint": f"http://127.0.0.1:{port}", "s3.bucket-name": BUCKET, "s3.access-key-id": USER, "s3.secret-access-key": SECRET}


def has_minio_started(port: int) -> bool:
    """MinIO creates buckets while it still loads their settings. A setting that is written in that time can be lost."""
    return exercised.ask(f"http://127.0.0.1:{port}/minio/health/cluster")[0] == 200


def minio(scratch: Scratch, is_versioned: bool = False) -> Settings:
    port = free_port()
    versioning = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    scratch.start([conda_program("minio"), "server", "--quiet", f"--address=127.0.0.1:{port}", "--certs-dir=certificates", "objects"],
                  {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"},
                  lambda: has_minio_started(port) and create_s3_bucket(port)
                  and (not is_versioned or put_s3(port, f"{BUCKET}?versioning=", versioning) == 200))
    return s3_settings(port)


def minio_locked(scratch: Scratch) -> Settings:
    settings = minio(scratch)
    port, bucket = int(settings["s3.endpoint"].rpartition(":")[2]), f"locked-{BUCKET}"
    lock = ("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
            "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>")
    statuses = [put_s3(port, bucket, header="x-amz-bucket-object-lock-enabled: true"), put_s3(port, f"{bucket}?object-lock=", lock)]
    if statuses != [200, 200]:
        sys.exit(f"MinIO did not create a bucket with Object Lock: {statuses}")
    return settings | {"s3.bucket-name": bucket}


def seaweedfs(scratch: Scratch) -> Settings:
    ports = {f"{part}.port{kind}": free_port() for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")}
    port = ports["s3.port"]
    for part in ("master", "volume", "filer", "s3"):
        # SeaweedFS has no setting for the folder of these sockets.
        scratch.callback(pathlib.Path(f"/tmp/seaweedfs-{part}-grpc-{ports[f'{part}.port.grpc']}.sock").unlink, missing_ok=True)
    scratch.start([conda_program("weed"), "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3", "-s3.port.iceberg=0",
                   "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock", "-master.volumeSizeLimitMB=64", "-volume.max=100", "-volume.minFreeSpace=100MiB",
                   *(f"-{name}={number}" for name, number in ports.items())],
                  {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": SECRET},
                  # The S3 port answers before a volume accepts data.
                  lambda: create_s3_bucket(port) and put_s3(port, "ready") in (200, 409) and put_s3(port, "ready/object", "x") == 200)
    return s3_settings(port)


def azurite(scratch: Scratch) -> Settings:
    if not AZURITE.is_dir():
        raise NotInstalled("Azurite", "npm")
    port, key = free_port(), base64.b64encode(SECRET.encode()).decode()
    endpoint = f"http://127.0.0.1:{port}/{USER}"

    def create_container() -> bool:
        # https://learn.microsoft.com/en-us/rest/api/storageservices/authorize-with-shared-key
        headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        signed = ["PUT", *[""] * 11, *(f"{name}:{value}" for name, value in headers.items()), f"/{USER}/{USER}/{BUCKET}", "restype:container"]
        signature = base64.b64encode(hmac.digest(SECRET.encode(), "\n".join(signed).encode(), "sha256")).decode()
        headers["authorization"] = f"SharedKey {USER}:{signature}"
        return exercised.ask(f"{endpoint}/{BUCKET}?restype=container", "PUT", None, headers)[0] in (201, 409)

    scratch.start(["node", str(AZURITE / "dist/src/blob/main.js"), "--disableTelemetry", "--inMemoryPersistence", "--silent",
                   "--blobHost", "127.0.0.1", "--blobPort", str(port)], {"AZURITE_ACCOUNTS": f"{USER}:{key}"}, create_container)
    return {"backend": "azure", "azure.endpoint": endpoint, "azure.account-name": USER, "azure.account-key": key, "azure.container-name": BUCKET}


def gcs_mock(scratch: Scratch) -> Settings:
    account = f"{USER}@example.invalid"
    key = subprocess.run(["openssl", "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"], capture_output=True, text=True, check=True).stdout
    server = scratch.enter_context(GcsMock(BUCKET, account))
    threading.Thread(target=server.serve_forever).start()
    scratch.callback(server.shutdown)
    # With the key of a service account, the client signs its own tokens and does not contact Google.
    service_account = json.dumps({"type": "service_account", "client_email": account, "private_key_id": "1", "private_key": key})
    return {"backend": "gcs", "gcs.endpoint": f"http://127.0.0.1:{server.server_port}", "gcs.bucket-name": BUCKET, "gcs.service-account": service_account}


STORES: dict[str, Callable[[Scratch], Settings]] = {
    "minio": minio,
    "minio-versioned": lambda scratch: minio(scratch, is_versioned=True),
    "minio-locked": minio_locked,
    "seaweedfs": seaweedfs,
    "azurite": azurite,
    "gcs-mock": gcs_mock,
}


@contextlib.contextmanager
def running(name: str) -> Iterator[list[str]]:
    """Runs one of `STORES`, and yields Flamelake's flags for it."""
    with Scratch() as scratch:
        yield [f"--storage.{key}={value}" for key, value in STORES[name](scratch).items()]
