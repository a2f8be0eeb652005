#!/usr/bin/env python3
"""Generates a Python client from the document that a server serves. The client creates a tenant and a token, reads a table of functions and
compares two versions. FLAMELAKE_BIN names the server."""
import importlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import exercised
from api_server import COMPARISON, TENANT, push_versions, start_server

VENV = pathlib.Path.home() / ".cache/flamelake/openapi-venv"


def generate(document: str, folder: pathlib.Path) -> dict[str, Any]:
    """Generates the Python client from an OpenAPI document, and returns the module of each operation."""
    (folder / "openapi.json").write_text(document)
    command = [str(VENV / "bin/openapi-python-client"), "generate", f"--path={folder}/openapi.json", "--meta=none", f"--output-path={folder}/generated"]
    subprocess.run(command, check=True, env={**os.environ, "PATH": f"{VENV}/bin:{os.environ['PATH']}"})
    sys.path.insert(0, str(folder))
    return {file.stem: importlib.import_module(f"generated.api.{file.parent.name}.{file.stem}") for file in folder.glob("generated/api/*/[a-z]*.py")}


def main() -> None:
    with start_server() as (url, token), tempfile.TemporaryDirectory() as folder:
        document = exercised.ask(url + "/api/v1/openapi.json", headers={"Authorization": f"Bearer {token}"})[1]
        api = generate(document, pathlib.Path(folder))
        described = [it["operationId"] for item in json.loads(document)["paths"].values() for it in item.values()]
        generated = {name.replace("_", "") for name in api}
        dropped = [name for name in described if name.lower().replace("_", "") not in generated]
        assert not dropped and len(api) == len(described), f"the client lacks {dropped}"
        models, connect = importlib.import_module("generated.models"), importlib.import_module("generated").AuthenticatedClient

        operator = connect(url, token)
        limits = models.TenantPatchLimits.from_dict({"retention_period": "90d"})
        tenant = api["put_tenant"].sync(TENANT, client=operator, body=models.TenantPatch(title="Acme", limits=limits))
        assert (tenant.state, tenant.retention_seconds) == (models.TenantState.ACTIVE, 90 * 86400), tenant
        secret = api["create_token"].sync("acme-all", client=operator, body=models.TokenRequest(tenants=[TENANT], rights=["push", "query"])).token
        push_versions(url, secret)

        customer = connect(url, secret, headers={"X-Scope-OrgID": TENANT})
        report = api["get_readings"].sync(client=customer, query='cpu{version="1"}', include=[models.Part.FUNCTIONS], limit=1)
        # The test data has 300 samples of 10 ms per 10 s, which is 0.3 cores.
        assert [(row.function, round(row.self_.value, 9)) for row in report.functions] == [("main.show", 0.3)], report
        comparison = api["compare"].sync(client=customer, body=models.CompareRequest.from_dict(COMPARISON))
        assert comparison.changed[0].function == "main.pay" and abs(comparison.changed[0].same_work.relative - 0.5) < 0.02, comparison
        assert api["list_tenants"].sync(client=customer).code == "permission_denied"
        print(f"openapi: a client with all {len(api)} operations works")


if __name__ == "__main__":
    if sys.prefix != str(VENV):
        subprocess.run([exercised.ROOT / "scripts/lib/install-tools.sh", "openapi"], check=True)
        os.execv(VENV / "bin/python", [str(VENV / "bin/python"), __file__])
    main()
