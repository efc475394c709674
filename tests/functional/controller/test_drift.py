"""What somebody does to the northbound database, by hand: ours is repaired and told, the rest is left alone."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from tests.functional.controller.conftest import Cluster, at_rest, until

pytestmark = [pytest.mark.kube, pytest.mark.ovn]

EXTERNAL = "external_ids"


def rows(cluster: Cluster, table: str) -> dict[str, str]:
    """What ``ovn-nbctl list`` says of each row of *table*, by UUID."""
    found = {}
    for block in cluster.ovn.nbctl("list", table).split("\n\n"):
        if block.strip():
            found[block.split("\n")[0].split(": ")[1].strip()] = block.strip()
    return found


def metric(controller: Any, table: str, plugin: str) -> float:
    return controller.options.registry.get_sample_value("ovnloom_drift_repairs_total", {"table": table, "plugin": plugin}) or 0.0


async def test_what_is_changed_or_deleted_by_hand_is_repaired_and_told(cluster: Cluster) -> None:
    async with cluster.controller() as controller:
        path = cluster.pod()
        await until(lambda: cluster.routed(path) and at_rest(controller))
        port, pod = f"{path.rpartition('/')[2]}.default", path.rpartition("/")[2]
        before = await asyncio.to_thread(rows, cluster, "Logical_Switch_Port")
        sets = await asyncio.to_thread(rows, cluster, "Address_Set")

        def same() -> bool:
            return rows(cluster, "Logical_Switch_Port") == before and rows(cluster, "Address_Set") == sets

        for meddle in (
            ("lsp-del", port),
            ("lsp-set-addresses", port, "02:00:00:00:00:01 10.16.0.200"),
            ("clear", "Logical_Switch_Port", port, EXTERNAL),
            ("set", "Logical_Switch_Port", port, "name=stolen"),
            ("destroy", "Address_Set", "node.n1_v4"),
            ("clear", "Address_Set", "node.n1_v4", "addresses"),
        ):
            await asyncio.to_thread(cluster.ovn.nbctl, *meddle)
            await until(same, what=f"not repaired after ovn-nbctl {' '.join(meddle)}")
        await until(lambda: at_rest(controller))
        assert metric(controller, "Logical_Switch_Port", "subnet") == 4
        assert metric(controller, "Address_Set", "node") == 2
        events = await until(lambda: [e for e in cluster.events("DriftRepaired") if e["involvedObject"]["name"] == pod])
        assert events[0]["message"] == (
            f"Logical_Switch_Port/{port} was changed or deleted in the northbound database by somebody else; it is as it should be again"
        )
        assert not cluster.events("ForeignRow")


async def test_rows_of_others_are_never_touched(cluster: Cluster) -> None:
    neutron = "neutron-5e1f0c9a-3f0e-4d59-9c3e-0f6a0f1a7c11"
    nbctl = cluster.ovn.nbctl
    nbctl("ls-add", "by-hand", "--", "lsp-add", "by-hand", "by-hand-port", "--", "lsp-set-addresses", "by-hand-port", "unknown")
    nbctl("ls-add", neutron, "--", "set", "Logical_Switch", neutron, f"{EXTERNAL}:neutron\\:network_name=net")
    nbctl("create", "Address_Set", "name=theirs", "addresses=192.0.2.7")
    tables = ("Logical_Switch", "Logical_Switch_Port", "Address_Set")
    before = {table: rows(cluster, table) for table in tables}
    async with cluster.controller():
        path = cluster.pod()
        await until(lambda: cluster.routed(path))
        nbctl("lsp-add", "ovn-default", "theirs-on-ours", "--", "lsp-set-addresses", "theirs-on-ours", "02:00:00:00:00:02 10.16.9.9")
        nbctl("lr-policy-add", "ovn-cluster", "1", "ip4.dst == 192.0.2.99", "drop")
    ours = rows(cluster, "Logical_Switch_Port")
    async with cluster.controller() as controller:  # and after a restart, and when all is loaded again
        controller.engine.mark_all()
        controller._wake()
        await until(lambda: at_rest(controller))
        assert rows(cluster, "Logical_Switch_Port") == ours
        assert "192.0.2.99" in nbctl("lr-policy-list", "ovn-cluster")
        for table in tables:
            assert before[table].items() <= rows(cluster, table).items()


async def test_what_kube_ovn_left_is_adopted_in_place(cluster: Cluster) -> None:
    nbctl = cluster.ovn.nbctl
    nbctl("lr-add", "ovn-cluster", "--", "set", "Logical_Router", "ovn-cluster", f"{EXTERNAL}:vendor=kube-ovn")
    nbctl("ls-add", "ovn-default", "--", "set", "Logical_Switch", "ovn-default", f"{EXTERNAL}:vendor=kube-ovn", "other_config:old=1")
    path = cluster.pod()
    port = f"{path.rpartition('/')[2]}.default"
    nbctl("lsp-add", "ovn-default", port, "--", "set", "Logical_Switch_Port", port, f"{EXTERNAL}:vendor=kube-ovn", f"{EXTERNAL}:pod=x")
    left = {
        table: nbctl("--bare", "--columns=_uuid", "find", table, f"name={name}").strip()
        for table, name in (("Logical_Router", "ovn-cluster"), ("Logical_Switch", "ovn-default"), ("Logical_Switch_Port", port))
    }
    async with cluster.controller():
        await until(lambda: cluster.routed(path))
        for table, uuid in left.items():
            assert "ovnloom=" in nbctl("--bare", "--columns=external_ids", "list", table, uuid)
        assert nbctl("--bare", "--columns=other_config", "list", "Logical_Switch", left["Logical_Switch"]).find("old") < 0
        tags = nbctl("get", "Logical_Switch_Port", port, EXTERNAL)
        nbctl("clear", "Logical_Switch_Port", port, EXTERNAL)
        await until(lambda: nbctl("get", "Logical_Switch_Port", port, EXTERNAL) == tags)
