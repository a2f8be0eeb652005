"""What a team has before it installs a cluster: a bucket, and a certificate for etcd."""
from helm_release import CHART, COMMON, Object, Release, run

import exercised

ETCD = "flamelake-ring-etcd"
# The values that point a release at them.
STORAGE_AND_ETCD: Object = {
    "storage": {"backend": "s3", "s3": {"bucketName": "profiles", "region": "us-east-1", "endpoint": "bucket-trial-s3:7070", "insecure": True,
                                        "forcePathStyle": True, "existingSecret": {"name": "bucket-trial-s3"}}},
    "externalEtcd": {"endpoints": []},
    "etcd": {"enabled": True, "tls": {"existingSecret": "etcd"}},
}


def create_bucket(release: Release) -> None:
    """Creates the trial installation's S3 server and its Secret as objects that do not belong to the release."""
    values: Object = {"fullnameOverride": "bucket", "trial": {"s3": {"enabled": True}}}
    release.kubectl("create", "--filename=-", stdin=run("helm", "template", "bucket", str(CHART), f"--namespace={release.namespace}",
                                                        "--show-only=templates/trial.yaml", *release.values(COMMON, values)))


def create_etcd_certificate(release: Release) -> None:
    """Creates a certificate for etcd with the DNS names that docs/operations/kubernetes.md lists."""
    ca, ca_key = exercised.certificate(release.folder, "ca")
    names = ",".join([f"DNS:{ETCD}", *(f"DNS:{ETCD}-{number}.{ETCD}" for number in range(3))])
    certificate, key = release.folder / "tls.crt", release.folder / "tls.key"
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", f"/CN={ETCD}",
        "-CA", str(ca), "-CAkey", str(ca_key), "-out", str(certificate), "-keyout", str(key), "-addext", "basicConstraints=critical,CA:FALSE",
        "-addext", "extendedKeyUsage=serverAuth,clientAuth", "-addext", f"subjectAltName={names}")
    release.kubectl("create", "secret", "generic", "etcd", f"--from-file=ca.crt={ca}", f"--from-file={certificate}", f"--from-file={key}")
