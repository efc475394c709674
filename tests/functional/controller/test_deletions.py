"""What goes with the configuration, and what does not go before somebody says so, on a real API server and a real database."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

import pytest

from ovnloom.cli.approve import approve
from ovnloom.core.base.errors import ConfigError
from tests.functional.controller.conftest import LEASE, Cluster, until

pytestmark = [pytest.mark.kube, pytest.mark.ovn]

AWAITED, APPROVED = "ovnloom.io/awaited-deletions", "ovnloom.io/approved-deletions"
LABELLED = ("Logical_Switch", "Logical_Switch_Port", "Logical_Router", "Logical_Router_Port", "Port_Group", "ACL", "Load_Balancer")


def owners(cluster: Cluster) -> Counter[str]:
    """How many rows each plugin owns."""
    found: Counter[str] = Counter()
    for table in LABELLED:
        for line in cluster.ovn.nbctl("--bare", "--columns=external_ids", "list", table).splitlines():
            found.update(word.partition("=")[2].partition("/")[0] for word in line.split() if word.startswith("ovnloom="))
    return found


@pytest.mark.on_demand
async def test_a_plugin_comes_and_goes_while_pods_run(cluster: Cluster) -> None:
    policies = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
    cluster.make(policies, {"metadata": {"name": "deny"}, "spec": {"podSelector": {}}})
    try:
        async with cluster.controller():
            path = cluster.pod()
            await until(lambda: cluster.routed(path))
        everything, ports = owners(cluster), cluster.ports()
        address = cluster.annotation(path, "ovn.kubernetes.io/ip_address")
        assert {"acl", "service", "subnet", "vpc", "node", "sets"} <= everything.keys()
        async with cluster.controller("vpc", "subnet", "node"):
            assert owners(cluster).keys() == {"vpc", "subnet", "node"}
            assert cluster.ports() == ports and cluster.annotation(path, "ovn.kubernetes.io/ip_address") == address
        async with cluster.controller():
            assert owners(cluster) == everything and cluster.ports() == ports
        port = ports.pop()
        label = cluster.ovn.nbctl("get", "Logical_Switch_Port", port, "external_ids:ovnloom").strip().strip('"')
        stranger = label.replace("subnet/", "elsewhere/")
        cluster.ovn.nbctl(
            "pg-add", "strange", "--", "set", "Port_Group", "strange", "external_ids:vendor=kube-ovn", f'external_ids:ovnloom="{stranger}"'
        )
        async with cluster.controller():
            assert "elsewhere" in owners(cluster)
            [event] = await until(lambda: cluster.events("PluginNotInstalled"))
            assert "1 rows in the northbound database belong to plugin elsewhere, which is not installed: they stay" in event["message"]
            assert event["involvedObject"]["kind"] == "Lease"
    finally:
        cluster.api.request("DELETE", f"{policies}/deny")


async def test_many_rows_wait_for_an_approval(cluster: Cluster) -> None:
    async with cluster.controller():
        paths = [cluster.pod() for _ in range(60)]
        await until(lambda: all(cluster.routed(path) for path in paths), 120.0)
    ports = cluster.ports()
    assert len(ports) == 60
    # an older copy of etcd: the pods are not there, and no page of the ledger says that they were
    for path in paths:
        cluster.api.request("DELETE", path, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0})
    for page in cluster.get("/apis/kubeovn.io/v1/ips")["items"]:
        if ".default" in page["metadata"]["name"]:
            cluster.api.request("DELETE", f"/apis/kubeovn.io/v1/ips/{page['metadata']['name']}")

    def note(name: str) -> str:
        return str(cluster.get(LEASE)["metadata"].get("annotations", {}).get(name, ""))

    async def allow(digest: str) -> str:
        return await approve(digest, namespace="kube-system", kubeconfig=str(cluster.api.kubeconfig))

    async with cluster.controller() as controller:
        digest = await until(lambda: note(AWAITED))
        [event] = await until(lambda: cluster.events("DeletionsHeld"))
        assert event["message"].endswith(f"they stay. If they are to go: ovnloom approve {digest}")
        assert "60 Logical_Switch_Port" in event["message"]
        path = cluster.pod()  # the rest goes on
        await until(lambda: cluster.routed(path))
        assert len(cluster.ports()) == 61
        await until(lambda: sample(controller, "ovnloom_deletions_held") == 60)
        with pytest.raises(ConfigError, match=f"no deletions are held under this name; what waits is {digest}"):
            await allow("0" * 12)
    async with cluster.controller() as controller:  # another one leads, and asks the same
        assert len(cluster.ports()) == 61
        assert await allow(digest) == f"approved: the controller deletes what it held under {digest}"
        await until(lambda: len(cluster.ports()) == 1)
        await until(lambda: not note(AWAITED) and not note(APPROVED))
        await until(lambda: sample(controller, "ovnloom_deletions_held") == 0)
        with pytest.raises(ConfigError, match="nothing waits for an approval"):
            await allow(digest)


def sample(controller: Any, name: str) -> float | None:
    value: float | None = controller.options.registry.get_sample_value(name)
    return value


async def test_an_object_with_as_many_annotations_as_the_server_takes(cluster: Cluster, capfd: pytest.CaptureFixture[str]) -> None:
    """256 KiB: the names count too, and some is left for ours."""
    big = "x" * (256 * 1024 - 2048)
    async with cluster.controller():
        path = cluster.pod(**{"example.com/blob": big})
        small = cluster.pod()
        await until(lambda: cluster.routed(path) and cluster.routed(small))
        assert cluster.annotation(path, "example.com/blob") == big
        # no room is left for ours: its author hears of it, nobody else suffers
        full = cluster.pod(**{"example.com/blob": "x" * (256 * 1024 - len("example.com/blob"))})
        name = full.rpartition("/")[2]
        await until(lambda: f"{name}.default" in cluster.ports())
        other = cluster.pod()
        await until(lambda: cluster.routed(other))
        events = await until(lambda: [e for e in cluster.events("NotPublished") if e["involvedObject"]["name"] == name])
        assert "annotations" in events[0]["message"] and len(events[0]["message"]) <= 1024
        assert not cluster.routed(full)
        await asyncio.sleep(0.2)
    out, err = capfd.readouterr()
    assert "x" * 2000 not in out + err
