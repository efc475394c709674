"""Server-side apply of the plugins' workloads, to ones that were created and patched without it."""

from __future__ import annotations

import json
from copy import deepcopy
from typing import Any

import pytest

from ovnloom.core.kube.client import JSON_PATCH, MERGE_PATCH, Client
from ovnloom.core.kube.writer import Writer, WriteStatus
from ovnloom.sdk import STATEFULSETS, Key
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.functional.apiserver import ApiServer
from tests.plugins.egressgateway import objects as egress
from tests.plugins.natgateway import objects as nat
from tests.plugins.vpcdns import test_vpcdns as vpcdns

pytestmark = pytest.mark.kube
KINDS = {kind.resource: kind for kind in (DEPLOYMENTS, STATEFULSETS)}
CLUSTERS = {
    "nat": lambda: nat.serving(),
    "replicated nat": lambda: nat.serving(nat.gateway(replicas=2)),
    "dns": lambda: vpcdns.with_vpcs(vpcdns.dns()),
    "egress": lambda: egress.prepared(egress.gateway()),
}


@pytest.mark.parametrize("creator", ["ovnloom", "backup"])
@pytest.mark.parametrize("gateway", CLUSTERS)
async def test_apply_changes_only_what_differs(client: Client, apiserver: ApiServer, namespace: str, gateway: str, creator: str) -> None:
    *_, made = (write for write in CLUSTERS[gateway]().writes if write.verb == "create" and write.key.resource in KINDS)
    wanted: Any = deepcopy(made.body)
    wanted["metadata"]["namespace"] = namespace
    kind, key = KINDS[made.key.resource], Key(made.key.resource, namespace, made.key.name)
    path, writer, template = kind.path(namespace, key.name), Writer(client, {}, lambda: True), wanted["spec"]["template"]

    async def apply() -> Any:
        written = await writer.apply(kind, key, wanted, json.loads(apiserver.request("GET", path))["metadata"]["resourceVersion"])
        assert written.ok, written
        return json.loads(apiserver.request("GET", path))["spec"]

    template["spec"]["nodeSelector"]["former"] = "yes"
    apiserver.request("POST", f"{kind.path(namespace)}?fieldManager={creator}", wanted)
    restart = {"spec": {"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}}}}}
    before = json.loads(apiserver.request("PATCH", f"{path}?fieldManager=kubectl", restart, content_type=MERGE_PATCH))
    assert await apply() == before["spec"], "no Pod is replaced"

    del template["spec"]["nodeSelector"]["former"], before["spec"]["template"]["spec"]["nodeSelector"]["former"]
    assert await apply() == before["spec"]

    container, item = template["spec"]["containers"][0], {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}}
    choices = [({"httpGet": {"port": 1}}, {"downwardAPI": {"items": [item]}}), ({"tcpSocket": {"port": 1}}, {"configMap": {"name": "a"}})]
    for probe, volume in choices * 2:  # the API server refuses two of them, so its defaults for the former one must go too
        container["readinessProbe"], template["spec"]["volumes"] = probe, [{"name": "config", **volume}]
        before["spec"] = await apply()

    sidecar = [{"op": "add", "path": "/spec/template/spec/containers/-", "value": {"name": "more", "image": "more"}}]
    apiserver.request("PATCH", f"{path}?fieldManager=kubectl", sidecar, content_type=JSON_PATCH)
    assert (await writer.apply(kind, key, wanted, before["metadata"]["resourceVersion"])).status is WriteStatus.CONFLICT
    assert await apply() == before["spec"]
