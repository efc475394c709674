#!/opt/ovnloom/bin/python
"""Certificates of an installation that is rendered without a cluster (`helm template`, Argo CD), where Helm would make others each time.

certificates.py make NAMESPACE SECRET …    makes each Secret that is not there: a CA, a certificate and its key
certificates.py trust NAMESPACE PATH       tells the API server the CA of the webhook's certificate, and where below PATH it answers

What is there is kept, also by Argo CD, which would delete what an older chart rendered and this one does not. The pod has it as files, so
that nobody can read Secrets with its token."""

from __future__ import annotations

import asyncio
import base64
import sys
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.process.admission import private_path
from ovnloom.sdk import pki

DAYS = 3650
KEPT = {"annotations": {"argocd.argoproj.io/sync-options": "Prune=false"}}
EXISTS, UNCHANGED = 409, 422  # answers to who makes what is there, and to who changes what is kept already (certificates.yaml of the chart)
WEBHOOK = "kube-ovn-webhook"
WEBHOOKS = f"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/{WEBHOOK}"
HELD = Path("/var/run/held")
"""Has a folder for each Secret, as it was when the pod started; an empty one if it was not there."""


class Kind(NamedTuple):
    """A Secret: its type, the names of CA, certificate and key in it, and the host that the certificate is for."""

    type: str
    ca: str
    certificate: str
    key: str
    host: str
    ca_key: str = ""
    """Where the CA's own key is kept, if it is to sign more."""


FORMER, DATABASES, NODES = "kube-ovn-former-tls", "kube-ovn-tls", "kube-ovn-node-ca"
KINDS = {
    FORMER: Kind("Opaque", "cacert", "cert", "key", "ovn"),
    DATABASES: Kind("Opaque", "cacert", "cert", "key", "ovn"),
    "kube-ovn-reader-tls": Kind("Opaque", "cacert", "cert", "key", "ovn-reader"),
    NODES: Kind("Opaque", "ca.crt", "tls.crt", "tls.key", "ovn-nodes", "ca.key"),
    WEBHOOK: Kind("kubernetes.io/tls", "ca.crt", "tls.crt", "tls.key", f"{WEBHOOK}.{{namespace}}.svc"),
}


def files(kind: Kind, namespace: str) -> dict[str, bytes]:
    """What the Secret holds, by key."""
    host, key = kind.host.format(namespace=namespace), pki.new_key(rsa_bits=2048)
    authority = pki.Authority.create(f"ovnloom CA of {host.partition('.')[0]}", pki.new_key(rsa_bits=2048), DAYS)
    certificate = authority.issue(pki.new_request(key, host[:63]), DAYS, host=host)
    pems = {kind.ca: authority.certificate, kind.certificate: certificate, kind.key: key, kind.ca_key: authority.key}
    return {name: pem for name, pem in pems.items() if name}


def held(name: str, folder: Path = HELD) -> dict[str, str]:
    """What the Secret holds, as the API server writes it; nothing if it is not there."""
    files = sorted(path for path in (folder / name).glob("*") if not path.name.startswith("."))
    return {path.name: base64.b64encode(path.read_bytes()).decode() for path in files}


async def make(client: Client, namespace: str, name: str, folder: Path = HELD) -> str:
    """What was done, as a message. Raises ``ApiError``."""
    path = f"/api/v1/namespaces/{namespace}/secrets"
    if data := held(name, folder):
        await _send(client, "PUT", f"{path}/{name}", _secret(name, data), UNCHANGED)
        return f"the Secret {name} is there and is kept"
    if name == FORMER:  # an older version gave the databases' certificate to all nodes: they use it until they have their own
        data = held(DATABASES, folder)
        if not data or held(NODES, folder):
            return f"no node needs the Secret {name}"
    else:
        data = {file: base64.b64encode(content).decode() for file, content in files(KINDS[name], namespace).items()}
    made = await _send(client, "POST", path, _secret(name, data), EXISTS)
    return f"the Secret {name} is made" if made else f"the Secret {name} is there and is kept"


def _secret(name: str, data: dict[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Secret", "type": KINDS[name].type, "data": data, "metadata": {"name": name, **KEPT}}


async def _send(client: Client, method: str, path: str, body: dict[str, Any], answer: int) -> bool:
    """False if the API server refuses with the status *answer*. Raises ``ApiError``."""
    try:
        await client.request(method, path, body=msgspec.json.encode(body))
    except ApiError as error:
        if error.status != answer:
            raise
        return False
    return True


async def trust(client: Client, path: str, folder: Path = HELD) -> str:
    """What was done, as a message. Raises ``ApiError``, also while there is no webhook yet."""
    secret = held(WEBHOOK, folder)
    private = private_path(base64.b64decode(secret[KINDS[WEBHOOK].key]))
    server = {"caBundle": secret[KINDS[WEBHOOK].ca], "service": {"path": f"{path}/{private}"}}
    change = {"webhooks": [{"name": "warnings.ovnloom.io", "clientConfig": server}]}
    await client.request("PATCH", WEBHOOKS, body=msgspec.json.encode(change), content_type="application/strategic-merge-patch+json")
    return f"the API server knows the CA of {WEBHOOK} and its path"


async def main(verb: str, namespace: str, *names: str) -> None:
    async with Client.load() as client:
        for name in names:
            print(await (make(client, namespace, name) if verb == "make" else trust(client, name)))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["make", _, *names] if not set(names) - KINDS.keys():
            pass
        case ["trust", _, "/admission" | "/validating"]:
            pass
        case _:
            sys.exit(__doc__)
    try:
        asyncio.run(main(*sys.argv[1:]))
    except (ApiError, ConfigError) as error:
        sys.exit(str(error))
