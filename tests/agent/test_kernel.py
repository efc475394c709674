"""The node's kernel, while others change it too."""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path
from uuid import uuid4

import pytest
from pyroute2 import IPRoute

from ovnloom.agent.node import kernel
from ovnloom.core.desired.host import Address, HostState, Link, Route, Sysctl
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.values import Links
from tests.agent.node import advertise_router, in_namespace, need_node, pod_namespace, sh, wait

pytestmark = pytest.mark.node

PORT, OWN = Link("ovn0", "0a:00:00:00:00:01"), Address("ovn0", "100.64.0.2/16")
JOIN, PODS = Route("100.64.0.0/16", "ovn0"), Route("10.16.0.0/16", "ovn0", "100.64.0.1", "100.64.0.2")
SETTING = Sysctl("net/ipv4/conf/ovn0/proxy_arp", "1")
WANTED: list[HostState] = [PORT, SETTING, OWN, JOIN, PODS]


def written(*more: HostState, userspace: bool = True) -> list[str]:
    outcome = kernel.reconcile([*WANTED, *more], 1400, userspace=userspace)
    assert not outcome.blocked and not outcome.refused
    return list(outcome.written)


def make_port() -> None:
    sh("sh", "-c", "ip link add ovn0 type veth peer other && ip link set other up")
    assert written() == [value.key for value in (PORT, SETTING, OWN, PODS)]  # the kernel adds the route to the join Subnet


@pytest.mark.parametrize(
    ("damage", "repaired"),
    [
        ("ip link set ovn0 address 0a:00:00:00:00:02", [PORT.key]),
        ("ip link set ovn0 mtu 1300", [PORT.key]),
        ("ip link set ovn0 down", [PORT.key, PODS.key]),
        ("ethtool -K ovn0 tx on", [PORT.key]),
        ("ip route del 100.64.0.0/16", [JOIN.key]),
        ("ip route replace 10.16.0.0/16 via 100.64.0.1 proto 111", [PODS.key]),
        ("ip route add 10.17.0.0/16 via 100.64.0.1 proto 111", ["route 10.17.0.0/16 table 254"]),
        ("ip route add 172.16.0.0/12 via 100.64.0.9", []),
        ("ip address add 100.64.0.9/16 dev ovn0", ["address ovn0 100.64.0.9/16"]),
        ("ip address add 192.0.2.2/24 dev other", []),
    ],
)
async def test_only_what_is_ours_and_differs_is_written(damage: str, repaired: list[str]) -> None:
    need_node()

    def work() -> None:
        make_port()
        sh(*damage.split())
        assert (written(), written()) == (repaired, [])

    await netns.in_new(work)


async def test_what_waits_and_what_stays() -> None:
    need_node()

    def work() -> None:
        reasons = {"there is no device ovn0 yet", f"the kernel has no setting {SETTING.path} yet"}
        assert {*kernel.reconcile(WANTED, 1400).blocked.values()} == reasons
        make_port()
        assert "ovn-encap-ip" in kernel.reconcile(WANTED, 0).blocked[PORT.key]
        ways = Route("10.20.0.2/32", "ovn0"), Route("10.20.0.2/32", "other")
        for there in ways:
            assert written(there) == [there.key] and not written(*ways)
        sh("ethtool", "-K", "ovn0", "tx", "on")
        assert not written(*ways, userspace=False)

    await netns.in_new(work)


async def test_links_that_come_and_go_do_not_disturb_who_reads() -> None:
    need_node()

    def work() -> list[int]:
        with IPRoute() as netlink:
            for number in range(30):  # more than fit into one message of the kernel's list
                netlink.link("add", ifname=f"still{number}", kind="veth", peer=f"llits{number}")
        ended = threading.Event()
        churn = threading.Thread(target=_churn, args=(ended.is_set,))
        churn.start()
        try:
            return [len(Links().by_name.keys() & {"still0", "still29"}) for _ in range(60)]
        finally:
            ended.set()
            churn.join()

    assert set(await netns.in_new(work)) == {2}


def _churn(ended: Callable[[], bool]) -> None:
    with IPRoute() as netlink:
        while not ended():
            netlink.link("add", ifname="fickle", kind="veth", peer="elkcif")
            netlink.link("del", ifname="fickle")


async def test_a_node_that_begins_to_forward_keeps_the_route_of_its_router() -> None:
    """Of a router that advertises itself (RFC 4861), as it does again and again."""
    need_node()

    def routes() -> str:
        return sh("ip", "-6", "route", "show", "default")

    def work(router: int) -> None:
        sh("ip", "link", "add", "uplink", "type", "veth", "peer", "eth0", "netns", name)
        sh("ip", "link", "add", "other", "type", "veth", "peer", "rehto")
        Path("/proc/sys/net/ipv6/conf/other/accept_ra").write_text("0")
        sh("ip", "link", "set", "uplink", "up")
        sh("ip", "-n", name, "link", "set", "eth0", "up")
        wait(
            lambda: "tentative" not in (shown := sh("ip", "-n", name, "address", "show", "eth0")) and "fe80" in shown,
            "the router's address",
        )
        in_namespace(router, advertise_router)
        wait(lambda: "uplink proto ra" in routes(), "the default route")
        kernel.reconcile([Sysctl("net/ipv6/conf/all/forwarding", "1")], 1500)
        assert "uplink proto ra" in routes()
        sh("ip", "-6", "route", "flush", "default")
        in_namespace(router, advertise_router)
        wait(lambda: "uplink proto ra" in routes(), "the default route, advertised again")
        assert Path("/proc/sys/net/ipv6/conf/other/accept_ra").read_text() == "0\n"

    name = f"ovnloom-router-{uuid4().hex[:6]}"
    with pod_namespace(name) as path, netns.opened(path) as router:
        await netns.in_new(lambda: work(router))


async def test_tunnels_of_an_address_on_lo_take_the_routers_devices() -> None:
    """A routing daemon says how the node is reached; ``lo`` itself would carry 64 KiB."""
    need_node()

    def work() -> None:
        def mtus() -> tuple[int, int]:
            state = kernel.read_tunnels("192.0.2.9")
            return min(state.mtus), max(state.mtus)

        sh("ip", "link", "set", "lo", "up")
        sh("ip", "address", "add", "192.0.2.9/32", "dev", "lo")
        assert mtus() == (1500, 1500)
        for number, mtu in enumerate((1400, 9000, 8000), 1):
            sh("ip", "link", "add", f"up{number}", "mtu", str(mtu), "type", "veth", "peer", f"peer{number}")
            sh("ip", "link", "set", f"peer{number}", "up")
            sh("ip", "link", "set", f"up{number}", "up")
            sh("ip", "address", "add", f"10.0.{number}.1/24", "dev", f"up{number}")
        sh("ip", "route", "add", "default", "via", "10.0.1.2")
        assert mtus() == (1400, 1400)
        hops = [word for number in (2, 3) for word in ("nexthop", "via", f"10.0.{number}.2", "dev", f"up{number}")]
        sh("ip", "route", "add", "192.0.2.0/24", "src", "192.0.2.9", *hops)
        assert mtus() == (8000, 9000), "the first device is for what has another source address"

    await netns.in_new(work)
