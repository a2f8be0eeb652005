"""Calls the internal port of a cluster, with or without the secret of its members (docs/design/members.md)."""
import base64
import http.client
import json
import pathlib
import ssl
import tempfile
import textwrap


def read_certificates(storage: pathlib.Path) -> list[str]:
    """Returns each certificate of the stored secret with its key, as PEM. The oldest comes first."""
    def encode(kind: str, text: str) -> str:
        base64.b64decode(text, validate=True)
        return "\n".join([f"-----BEGIN {kind}-----", *textwrap.wrap(text, 64), f"-----END {kind}-----\n"])
    document = json.loads((storage / "cluster/secret.json").read_text())
    return [encode("CERTIFICATE", it["certificate"]) + encode("PRIVATE KEY", it["key"]) for it in document["certificates"]]


def connect(host: str, port: int, certificate: str | None) -> http.client.HTTPConnection:
    """Connects over TLS as members do, and presents `certificate` if there is one."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if certificate:
        with tempfile.NamedTemporaryFile("w") as file:
            print(certificate, file=file, flush=True)
            context.load_cert_chain(file.name)
    connection = http.client.HTTPConnection(host, port, timeout=60)
    connection.connect()
    connection.sock = context.wrap_socket(connection.sock, server_hostname="members.flamelake.invalid")
    connection.auto_open = 0
    return connection


def is_answered(connection: http.client.HTTPConnection, path: str = "/grpc.health.v1.Health/Check") -> bool:
    """Whether the request gets any response. With TLS 1.3, a client learns only now that its certificate was refused."""
    try:
        connection.request("POST", path, b"{}", {"content-type": "application/json"})
        connection.getresponse().read()
    except (OSError, http.client.HTTPException):
        return False
    return True
