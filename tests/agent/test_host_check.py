"""The agent tells what the node's own firewall drops. tests/kernel/test_host_firewalls.py does it with firewalld and ufw."""

from __future__ import annotations

import asyncio
import subprocess

import pytest

from ovnloom.agent.firewall import firewall_probe, forwarding
from ovnloom.agent.firewall.firewall_probe import Tunnel
from ovnloom.agent.node.condition import NodeWithConditions
from ovnloom.agent.node.host_check import HostCheck, tunnel_of
from ovnloom.core.kube.resource import Metadata
from ovnloom.sdk.internal.kernel import netns, nftables
from ovnloom.sdk.names import TUNNEL_ADDRESSES, TUNNEL_OVERHEAD
from tests.agent.conftest import PATIENCE, Bed
from tests.agent.node import need_node, sh, wait
from tests.agent.test_forwarding import old_iptables

__all__ = ["old_iptables"]

V4, V6 = Tunnel("eth1", "192.0.2.1", "192.0.2.3", 6081), Tunnel("eth1", "fd00::1", "fd00::3", 6081)
CLOSED = "add table inet own; add chain inet own in { type filter hook input priority 0; policy drop; }"


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ovnloom.agent.node.host_check.SETTLE", 0.0)
    monkeypatch.setattr(firewall_probe, "LOST_AFTER", 0.5)


def faults(tunnel: Tunnel = V4) -> list[str]:
    return firewall_probe.faults(firewall_probe.tables(), tunnel)


@pytest.mark.node
@pytest.mark.parametrize(
    ("tunnel", "rule", "passes"),
    [
        (V4, "ct state established accept", False),
        (V4, "ip saddr 192.0.2.0/24 udp dport 6081 accept", True),
        (V4, "ip saddr 10.0.0.0/8 udp dport 6081 accept", False),
        (V4, "iifname eth1 accept", True),
        (V6, "meta nfproto ipv4 accept", False),
        (V6, "udp dport { 4789, 6081 } accept", True),
    ],
)
async def test_the_kernel_decides_whether_tunnels_pass(tunnel: Tunnel, rule: str, passes: bool) -> None:
    need_node()

    def work() -> list[str]:
        nftables.run(f"{CLOSED}; add rule inet own in {rule}")
        before = sh("nft", "list", "ruleset"), sh("ip", "link")
        found = faults(tunnel)
        assert (sh("nft", "list", "ruleset"), sh("ip", "link")) == before
        return found

    fault = f"the node's firewall drops tunnel packets from {tunnel.peer}, so its Pods are cut off from other nodes: "
    assert await netns.in_new(work) == ([] if passes else [f"{fault}let it accept UDP port 6081 from all nodes"])


@pytest.mark.node
async def test_the_old_iptables_counts_too(old_iptables: None) -> None:
    def work() -> None:
        sh("iptables-legacy", "-P", "INPUT", "DROP")
        sh("iptables-legacy", "-N", "KUBE-FORWARD")
        sh("iptables-legacy", "-A", "FORWARD", "-j", "KUBE-FORWARD")
        assert "KUBE" not in firewall_probe.tables()[0].text, "kube-proxy's rules cannot be loaded elsewhere"
        assert "drops tunnel packets" in faults()[0]
        sh("iptables-legacy", "-A", "INPUT", "-p", "udp", "--dport", "6081", "-j", "ACCEPT")
        assert not faults()

    await netns.in_new(work)


@pytest.mark.node
async def test_forwarding_is_a_fault_only_where_the_agent_cannot_open_it() -> None:
    need_node()

    def work() -> None:
        nftables.run(
            "add table inet own; add chain inet own f { type filter hook forward priority 0; }; add rule inet own f iifname ovn0 drop"
        )
        assert not faults(), "its author means it"
        nftables.run("flush ruleset")
        with subprocess.Popen(["nft", "-i"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as owner:
            assert owner.stdin
            owner.stdin.write(
                "add table inet t { flags owner; }\nadd chain inet t f { type filter hook forward priority 0; policy drop; }\n"
            )
            owner.stdin.flush()
            wait(lambda: "policy drop" in sh("nft", "list", "ruleset"), "the owner's table")
            forwarding.open_nftables(["ovn0"])
            [fault] = faults()
            assert fault.endswith("let it accept what is forwarded from and to ovn0")
            owner.stdin.close()

    await netns.in_new(work)


@pytest.mark.node
async def test_a_firewall_is_noticed_when_it_starts_and_when_it_is_mended(bed: Bed) -> None:
    host = bed.agent.host
    check = HostCheck(lambda: V4, lambda: host.rulesets, host.changes)
    task = asyncio.create_task(check.run())
    try:
        for command, faulty in ((CLOSED, True), ("add rule inet own in udp dport 6081 accept", False), ("flush chain inet own in", True)):
            nftables.run(command)
            await asyncio.wait_for(host.changes.wait_until(lambda: bool(check.warnings) == faulty), 20)  # noqa: B023
        assert not check.errors and host.tunnel_link == "eth1"
    finally:
        task.cancel()
        await asyncio.wait([task])


@pytest.mark.node
@pytest.mark.parametrize("setting", ["net.ipv4.ip_forward", "net.ipv6.conf.all.forwarding"])
async def test_forwarding_that_somebody_turns_off_is_turned_on_again(bed: Bed, setting: str) -> None:
    await bed.settled()
    await asyncio.sleep(2)  # until IPv6 has nothing more to announce about ovn0, which would make the agent look anyway
    sh("sysctl", "-w", f"{setting}=0")
    await asyncio.wait_for(bed.agent.host.changes.wait_until(lambda: sh("sysctl", "-n", setting) == "1\n"), PATIENCE)


def test_which_tunnel_is_tried() -> None:
    ends = ("192.0.2.1", "", "nonsense", "fd00::3", "192.0.2.3,10.0.0.3")
    nodes = [NodeWithConditions(metadata=Metadata(annotations={TUNNEL_ADDRESSES: end})) for end in ends]
    ids = {"ovn-encap-ip": "192.0.2.1,10.0.0.1", "ovn-encap-type": "geneve"}
    assert tunnel_of("eth1", ids, nodes, userspace=False) == V4
    assert tunnel_of("eth1", ids, nodes[:4], userspace=False) is None
    unseen = Tunnel("eth1", "192.0.2.1", "192.0.2.3", 0)
    assert (
        tunnel_of("eth1", ids, nodes, userspace=True) == tunnel_of("eth1", ids | {TUNNEL_OVERHEAD: "80"}, nodes, userspace=False) == unseen
    )
