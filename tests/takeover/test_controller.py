"""The real controller takes over the recorded cluster, with a real API server and northbound database."""

from __future__ import annotations

import asyncio
import gzip
import json
import re
from collections.abc import Iterator

import pytest
import yaml

from ovnloom.cli.main import installed_crds
from ovnloom.sdk.simulation.dry_run import load_database
from tests.functional.apiserver import ApiServer, running
from tests.functional.controller.conftest import Cluster, until
from tests.functional.ovn_server import Ovn, programs
from tests.takeover import recording
from tests.takeover.recording import Json

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]

ORDER = ("Namespace", "Node", "StatefulSet")  # before those that need them or name their uids
LEFT_OUT = ("Lease", "Deployment", "NetworkAttachmentDefinition")
BUILT_IN = re.compile(r"default|kubernetes|kube-(system|public|node-lease|apiserver-.*)|extension-apiserver-authentication")


def path_of(obj: Json, plurals: dict[str, str]) -> str:
    version, kind, namespace = obj["apiVersion"], obj["kind"], obj["metadata"].get("namespace")
    plural = plurals.get(kind) or re.sub("y$", "ie", kind.lower()) + "s"
    return f"/{'apis' if '/' in version else 'api'}/{version}{f'/namespaces/{namespace}' if namespace else ''}/{plural}"


@pytest.fixture
def api() -> Iterator[ApiServer]:
    """With the recorded objects."""
    for server in running():
        crds = [crd for text in installed_crds() for crd in yaml.safe_load_all(text) if crd]
        server.install(*crds)
        plurals, uids = {crd["spec"]["names"]["kind"]: crd["spec"]["names"]["plural"] for crd in crds}, dict[str, str]()
        objects = [obj for obj in recording.objects() if obj["kind"] not in LEFT_OUT and not BUILT_IN.fullmatch(obj["metadata"]["name"])]
        for obj in sorted(objects, key=lambda obj: (*ORDER, obj["kind"]).index(obj["kind"])):
            metadata, path = obj["metadata"], path_of(obj, plurals)
            former = metadata.pop("uid")
            del metadata["resourceVersion"]
            for owner in metadata.get("ownerReferences", ()):
                owner["uid"] = uids.get(owner["uid"], owner["uid"])
            uids[former] = json.loads(server.request("POST", path, obj))["metadata"]["uid"]
            if obj.get("status") and (obj["kind"] in ("Pod", "Node") or obj["kind"] in plurals):
                server.request(
                    "PATCH", f"{path}/{metadata['name']}/status", {"status": obj["status"]}, content_type="application/merge-patch+json"
                )
        yield server


@pytest.fixture
def ovn() -> Iterator[Ovn]:
    """With the recorded northbound database."""
    with programs() as made:
        (made.home / "nb.db").write_bytes(gzip.decompress((recording.FOLDER / "northbound.db.gz").read_bytes()))
        made.serve("nb")
        yield made


async def test_one_transaction_and_nothing_after_a_restart(api: ApiServer, ovn: Ovn) -> None:
    cluster = Cluster(api, ovn)

    def transactions() -> int:
        return (ovn.home / "nb.db").read_bytes().count(b"OVSDB JSON ")

    def addresses() -> dict[str, str]:
        return {ip["metadata"]["name"]: f"{ip['spec']['ipAddress']} {ip['spec']['macAddress']}" for ip in ips()}

    def ips() -> list[Json]:
        return list(cluster.get("/apis/kubeovn.io/v1/ips")["items"])

    before, had = transactions(), await asyncio.to_thread(addresses)
    async with cluster.controller():
        await until(lambda: not any(ip["metadata"].get("finalizers") for ip in ips()))
    assert transactions() == before + 1
    replica = (await load_database(ovn.remote("nb"))).replica
    assert not [row for table in replica.tables for row in replica.table(table).values() if row.is_inherited]
    has = await asyncio.to_thread(addresses)
    kept = has.keys() & had.keys()  # finished Pods have none any more
    assert len(kept) > 0.9 * len(had) and all(has[name] == had[name] for name in kept)
    async with cluster.controller():
        pass
    assert transactions() == before + 1
