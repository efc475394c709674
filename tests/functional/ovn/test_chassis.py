"""A new node with the address of an old one: OVN refuses its chassis until the old one is forgotten."""

from __future__ import annotations

import asyncio
import re
import time
import uuid
from typing import TYPE_CHECKING, cast

import pytest

from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, Node, NodeAddress, NodeStatus
from ovnloom.core.kube.resource import Key, Metadata
from ovnloom.core.reading.contexts import WorkerContext
from ovnloom.plugins.node.chassis import ChassisCleanup
from tests.functional.ovn_server import Ovn

if TYPE_CHECKING:
    from ovnloom.core.kube.writer import Writer

pytestmark = pytest.mark.ovn


def chassis(ovn: Ovn) -> set[str]:
    return set(ovn.sbctl("--bare", "--columns=name", "list", "Chassis").split())


def start_switch(ovn: Ovn, **ids: str) -> None:
    """ovs-vswitchd with its dummy datapath, and ovn-controller."""
    ovn.run("ovsdb-tool", "create", f"{ovn.home}/sw.db", "/usr/share/openvswitch/vswitch.ovsschema")
    ovn.serve("sw")
    told = {"ovn-remote": ovn.remote("sb"), "ovn-encap-type": "geneve", "ovn-encap-ip": "127.0.0.1", **ids}
    vsctl = ("ovs-vsctl", f"--db={ovn.remote('sw')}")
    ovn.run(*vsctl, "--no-wait", "init", "--", "set", "Open_vSwitch", ".", *(f'external_ids:{k}="{v}"' for k, v in told.items()))
    ovn.spawn("vswitchd", "ovs-vswitchd", "-vconsole:off", "--enable-dummy=override", "--disable-system", ovn.remote("sw"))
    ovn.run(*vsctl, "add-br", "br-int", "--", "set", "Bridge", "br-int", "datapath_type=dummy", "fail-mode=secure")
    ovn.spawn("ovn-controller", "ovn-controller", "-vconsole:warn", f"--unixctl={ovn.home}/oc.ctl", ovn.remote("sw"))


def until(ovn: Ovn, names: set[str]) -> None:
    end = time.monotonic() + 60
    while (found := chassis(ovn)) != names:
        assert time.monotonic() < end, found
        time.sleep(0.05)


def refused(ovn: Ovn) -> None:
    """Returns when the southbound database has refused the chassis of ovn-controller, or a newer one has seen that it would."""
    end = time.monotonic() + 60
    while not re.search("constraint violation|cannot duplicate", said := (ovn.home / "ovn-controller.out").read_text()):
        assert time.monotonic() < end, said
        time.sleep(0.05)


def made_of(node: str) -> str:
    """The name of its chassis, as start-ovs.sh makes it."""
    return str(uuid.uuid5(uuid.NAMESPACE_URL, f"ovnloom/chassis/{node}"))


def node(name: str, address: str, version: int, **notes: str) -> Node:
    annotations = {f"ovn.kubernetes.io/{key}": value for key, value in notes.items()}
    metadata = Metadata(name=name, resource_version=str(version), annotations=annotations)
    return Node(metadata=metadata, status=NodeStatus([NodeAddress("InternalIP", address)]))


async def test_the_address_of_a_node_that_went_is_free_for_the_next(ovn: Ovn) -> None:
    old = made_of("old")
    for name, host, address in (
        (old, "old", "127.0.0.1"),
        ("gateway", "elsewhere", "127.0.0.9"),
        ("its-own", "goes", "127.0.0.8"),
    ):
        ovn.sbctl("chassis-add", name, "geneve", address, "--", "set", "Chassis", name, f"hostname={host}")
    desk: WorkerContext
    nodes = Cache(NODES, lambda kind, *_: desk.changed(kind.resource))
    desk = WorkerContext({NODES.resource: nodes}, cast("Writer", None))  # type: ignore[dict-item]  # it writes no status
    nodes.upsert(node("old", "127.0.0.1", 1, chassis=old))
    nodes.upsert(node("goes", "127.0.0.8", 2, chassis="its-own"))
    worker = asyncio.create_task(ChassisCleanup(ovn.remote("sb"), None).run(desk))
    await asyncio.to_thread(start_switch, ovn, **{"system-id": "next", "hostname": "next"})
    await asyncio.to_thread(refused, ovn)
    assert chassis(ovn) == {old, "gateway", "its-own"}, "OVN lets nobody else have the address"
    nodes.remove(Key(NODES.resource, "", "old"))
    await asyncio.to_thread(until, ovn, {"next", "gateway", "its-own"})
    nodes.upsert(node("next", "127.0.0.1", 3, chassis="next"))
    nodes.remove(Key(NODES.resource, "", "goes"))
    await asyncio.to_thread(until, ovn, {"next", "gateway"})
    assert not worker.done()
    worker.cancel()


async def test_the_chassis_of_a_node_that_joins_meanwhile_stays(ovn: Ovn) -> None:
    """Its Node comes while the southbound database is read, because of another change."""
    gone, joins = made_of("gone"), made_of("joins")
    for name, host, address in ((gone, "gone", "127.0.0.1"), (joins, "joins", "127.0.0.2")):
        ovn.sbctl("chassis-add", name, "geneve", address, "--", "set", "Chassis", name, f"hostname={host}")
    nodes = Cache(NODES)
    worker = asyncio.create_task(ChassisCleanup(ovn.remote("sb"), None).run(WorkerContext({NODES.resource: nodes}, cast("Writer", None))))  # type: ignore[dict-item]
    await asyncio.sleep(0)  # the worker has seen that there are no Nodes, and asks the database
    nodes.upsert(node("joins", "127.0.0.2", 1))
    await asyncio.to_thread(until, ovn, {joins})
    worker.cancel()
