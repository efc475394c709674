"""Rendered without a cluster (`helm template`, Argo CD), the chart says the same each time, and Jobs make what certificates it lacks."""

from __future__ import annotations

import asyncio
import base64
import json
import re
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.process.admission import private_path
from tests.functional.apiserver import ApiServer
from tests.packaging.box import SCRIPTS
from tests.packaging.chart import find, render, render_anew
from tests.packaging.test_cleanup import script
from tests.thorough import FULL

certificates = script("certificates")
MADE = {
    "kube-ovn-tls": ("cacert", "cert", "ovn"),
    "kube-ovn-node-ca": ("ca.crt", "tls.crt", "ovn-nodes"),
    "kube-ovn-webhook": ("ca.crt", "tls.crt", "kube-ovn-webhook.{}.svc"),
}
FORMER = "kube-ovn-former-tls"
NAMES = [FORMER, *MADE]
ACCOUNT = "kube-ovn-certificates"
STRATEGIC = "application/strategic-merge-patch+json"
FORBIDDEN = "may make only the Secrets of ovnloom's own certificates"
SITES = {"sites": [{"apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["sites"]}]}


def test_the_same_values_say_the_same() -> None:
    manifests = render()
    assert manifests == render_anew()
    assert not [m for m in manifests if m["kind"] == "Secret"]
    jobs = {m["metadata"]["name"]: m for m in manifests if m["kind"] == "Job" and "certificates" in m["metadata"]["name"]}
    commands = [job["spec"]["template"]["spec"]["containers"][0]["command"][1:] for job in jobs.values()]
    assert commands == [["make", "kube-system", *NAMES], ["trust", "kube-system", "/admission"]]
    newer = {m["metadata"]["name"] for m in render(**{"global": {"images": {"kubeovn": {"tag": "next"}}}}) if m["kind"] == "Job"}
    assert not newer & jobs.keys()  # the pod of a Job cannot be changed


def test_the_jobs_run_beside_the_databases_and_leave_nothing_behind() -> None:
    """Their token is on the node where they run, until their pod is deleted."""
    manifests = render()
    central = find(manifests, "Deployment", "ovn-central")["spec"]["template"]["spec"]
    jobs = [m["spec"] for m in manifests if m["kind"] == "Job"]
    assert len(jobs) == 2
    for job in jobs:
        assert job["template"]["spec"]["affinity"]["nodeAffinity"] == central["affinity"]["nodeAffinity"]
        assert job["ttlSecondsAfterFinished"] == 600


def test_the_jobs_can_read_no_secret() -> None:
    """An answer to `patch` would have it. What they may write is tried below."""
    manifests = render()
    rules = (
        find(manifests, "Role", "kube-ovn-certificates")["rules"] + find(manifests, "ClusterRole", "system:kube-ovn-certificates")["rules"]
    )
    assert [(rule["resources"], rule.get("resourceNames"), rule["verbs"]) for rule in rules] == [
        (["secrets"], None, ["create"]),
        (["secrets"], NAMES, ["update"]),
        (["validatingwebhookconfigurations"], ["kube-ovn-webhook"], ["patch"]),
    ]


def verify(data: dict[str, str], ca: str, certificate: str, host: str, folder: Path) -> None:
    for file in (ca, certificate):
        (folder / file).write_bytes(base64.b64decode(data[file]))
    subprocess.run(["openssl", "verify", "-CAfile", ca, "-verify_hostname", host, certificate], cwd=folder, check=True, capture_output=True)


class Installation:
    """A namespace with what the Jobs need of the chart, their account's token, and Secrets as the kubelet shows them."""

    def __init__(self, apiserver: ApiServer, namespace: str, folder: Path) -> None:
        self.apiserver, self.namespace, self.folder = apiserver, apiserver.namespace(namespace), folder
        more = {"config": {"morePlugins": {"sites": {}}}, "admission": SITES, "annotationDomains": ["example.com"]}
        self.manifests = render(namespace=namespace, **more)
        self.secrets = f"/api/v1/namespaces/{namespace}/secrets"
        self._of_the_cluster: list[str] = []
        for manifest in self.manifests:
            if ACCOUNT in manifest["metadata"]["name"] and manifest["kind"] != "Job":
                self.apply(manifest)
        token = json.loads(apiserver.request("POST", f"/api/v1/namespaces/{namespace}/serviceaccounts/{ACCOUNT}/token", {"spec": {}}))
        self.kubeconfig = folder / "kubeconfig"
        self.kubeconfig.write_text(json.dumps(apiserver._kubeconfig(token["status"]["token"])))

    def apply(self, manifest: dict[str, Any]) -> None:
        version, plural = manifest["apiVersion"], re.sub("ys$", "ies", manifest["kind"].lower() + "s")
        group = f"/{'apis' if '/' in version else 'api'}/{version}"
        if "namespace" in manifest["metadata"]:
            self.apiserver.request("POST", f"{group}/namespaces/{self.namespace}/{plural}", manifest)
        else:
            self.apiserver.request("POST", f"{group}/{plural}", manifest)
            self._of_the_cluster.append(f"{group}/{plural}/{manifest['metadata']['name']}")

    def close(self) -> None:
        for path in self._of_the_cluster:
            self.apiserver.request("DELETE", path)

    def get(self, name: str) -> dict[str, Any]:
        return dict(json.loads(self.apiserver.request("GET", f"{self.secrets}/{name}")))

    def show(self, name: str) -> None:
        """Puts the files of the Secret where a new pod has them."""
        (self.folder / name).mkdir()
        for file, content in self.get(name)["data"].items():
            (self.folder / name / file).write_bytes(base64.b64decode(content))


@pytest.fixture
async def here(apiserver: ApiServer, tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[Installation]:
    made = Installation(apiserver, request.node.name.replace("_", "-")[:60], tmp_path)
    try:
        async with Client.load(str(made.kubeconfig)) as client:
            await refused(client, FORBIDDEN, "POST", made.secrets, {"metadata": {"name": "mine"}})
        yield made
    finally:
        made.close()


async def refused(client: Client, words: str, method: str, path: str, body: dict[str, Any], content_type: str = "application/json") -> None:
    """Returns once the API server refuses this with *words*: roles and policies are in force a moment after they are made."""
    said = ""
    async with asyncio.timeout(30):
        while words not in said:
            try:
                await client.request(method, path, params={"dryRun": "All"}, body=json.dumps(body).encode(), content_type=content_type)
            except ApiError as error:
                said = error.message
            await asyncio.sleep(0.05)


@pytest.mark.on_demand
@pytest.mark.kube
async def test_what_is_missing_is_made_and_what_is_there_is_kept(here: Installation, tmp_path: Path) -> None:
    async with Client.load(str(here.kubeconfig)) as client:
        for name, (ca, certificate, host) in MADE.items():
            assert await certificates.make(client, here.namespace, name, tmp_path) == f"the Secret {name} is made"
            made = here.get(name)
            verify(made["data"], ca, certificate, host.format(here.namespace), tmp_path)
            assert await certificates.make(client, here.namespace, name, tmp_path) == f"the Secret {name} is there and is kept"
            here.show(name)
            assert await certificates.make(client, here.namespace, name, tmp_path) == f"the Secret {name} is there and is kept"
            assert here.get(name) == made


@pytest.mark.on_demand
@pytest.mark.kube
async def test_the_api_server_learns_whom_it_asks(here: Installation, tmp_path: Path) -> None:
    webhook = find(here.manifests, "ValidatingWebhookConfiguration", "kube-ovn-webhook")
    here.apply(webhook)
    async with Client.load(str(here.kubeconfig)) as client:
        await certificates.make(client, here.namespace, "kube-ovn-webhook", tmp_path)
        here.show("kube-ovn-webhook")
        await certificates.trust(client, "/admission", tmp_path)
        [told] = json.loads(here.apiserver.request("GET", certificates.WEBHOOKS))["webhooks"]
        for harm in ({"failurePolicy": "Fail"}, {"clientConfig": {"service": {"name": "mine"}}}):
            change = {"webhooks": [{"name": "warnings.ovnloom.io", **harm}]}
            await refused(client, "authority and path, and change nothing else", "PATCH", certificates.WEBHOOKS, change, STRATEGIC)
    secret = here.get("kube-ovn-webhook")["data"]
    assert told["clientConfig"]["caBundle"] == secret["ca.crt"]
    path = "/admission/" + private_path(base64.b64decode(secret["tls.key"]))
    assert told["clientConfig"]["service"] == {**webhook["webhooks"][0]["clientConfig"]["service"], "path": path}
    assert len(told["rules"]) == len(webhook["webhooks"][0]["rules"])


@pytest.mark.on_demand
@pytest.mark.kube
async def test_who_has_the_jobs_token_reads_and_replaces_no_secret(here: Installation, tmp_path: Path) -> None:
    """The one that is there was rendered by an older chart: Argo CD would delete it now."""
    old = {"metadata": {"name": "kube-ovn-tls"}, "type": "Opaque", "data": {"cacert": "YQ==", "cert": "Yg==", "key": "Yw=="}}
    here.apiserver.request("POST", here.secrets, old)
    here.show("kube-ovn-tls")
    path = f"{here.secrets}/kube-ovn-tls"
    async with Client.load(str(here.kubeconfig)) as client:
        with pytest.raises(ApiError, match="cannot get"):
            await client.request("GET", path)
        await refused(client, "cannot patch", "PATCH", path, {"metadata": {"labels": {"a": "b"}}}, STRATEGIC)
        await refused(client, "change nothing else of it", "PUT", path, {**old, "data": {"key": "ZA=="}})
        token = {"name": FORMER, "annotations": {"kubernetes.io/service-account.name": "default"}}
        await refused(client, FORBIDDEN, "POST", here.secrets, {"metadata": token, "type": "kubernetes.io/service-account-token"})
        await certificates.make(client, here.namespace, "kube-ovn-tls", tmp_path)
    kept = here.get("kube-ovn-tls")
    assert kept["data"] == old["data"] and kept["metadata"]["annotations"] == certificates.KEPT["annotations"]


@pytest.mark.on_demand
@pytest.mark.kube
async def test_what_nodes_had_in_common_is_kept_for_them(here: Installation, tmp_path: Path) -> None:
    """Of an older version there is kube-ovn-tls, which its nodes have, and no authority of nodes."""
    async with Client.load(str(here.kubeconfig)) as client:

        async def make(name: str) -> str:
            return str(await certificates.make(client, here.namespace, name, tmp_path))

        assert await make(FORMER) == f"no node needs the Secret {FORMER}"
        await make("kube-ovn-tls")
        here.show("kube-ovn-tls")
        assert await make(FORMER) == f"the Secret {FORMER} is made"
        assert here.get(FORMER)["data"] == here.get("kube-ovn-tls")["data"]
        await make("kube-ovn-node-ca")
        here.show("kube-ovn-node-ca")
        here.apiserver.request("DELETE", f"{here.secrets}/{FORMER}")  # somebody saw that all nodes have their own
        assert await make(FORMER) == f"no node needs the Secret {FORMER}"


WRONG_WORDS = [(), ("trust", "kube-system"), ("make",), ("make", "kube-system", "other"), ("show", "kube-system")]


@pytest.mark.parametrize("words", WRONG_WORDS if FULL else WRONG_WORDS[:2])
def test_wrong_words_are_answered_with_the_right_ones(words: tuple[str, ...]) -> None:
    program = ["python", str(SCRIPTS / "certificates.py"), *words]
    done = subprocess.run(program, capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "certificates.py make NAMESPACE SECRET" in done.stderr
