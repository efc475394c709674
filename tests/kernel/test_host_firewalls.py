"""With Debian's firewalld and ufw as they come, the agent names a fix, and that fix is enough."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from ovnloom.agent.firewall import firewall_probe, forwarding
from ovnloom.agent.firewall.firewall_probe import Tunnel
from ovnloom.agent.node import host_check
from tests.agent.node import own_network, sh, wait

pytestmark = pytest.mark.kernel

TUNNEL = Tunnel("eth1", "192.0.2.1", "192.0.2.3", 6081)


@pytest.fixture(autouse=True)
def network() -> Iterator[None]:
    with own_network():
        yield


def fixes() -> list[str]:
    forwarding.open_nftables(["ovn0"])
    return [fault.rpartition(": ")[2] for fault in firewall_probe.faults(firewall_probe.tables(), TUNNEL)]


@pytest.mark.on_demand
def test_ufw() -> None:
    try:
        sh("ufw", "--force", "enable")
        [fix] = fixes()
        assert sh("iptables", "-S", "FORWARD").count("ovn0") == 2
        sh("sh", "-c", fix.replace("NETWORK-OF-NODES", "192.0.2.0/24"))
        assert not fixes()
        sh("sh", "-ec", "ufw --force delete 1; ufw allow from 192.0.2.0/24; ufw allow in on ovn0")  # docs/distributions.md
        assert not fixes()
    finally:
        sh("ufw", "--force", "reset")


@pytest.mark.on_demand
def test_firewalld(tmp_path: Path) -> None:
    sh("cp", "-a", "/etc/firewalld", str(tmp_path))
    with subprocess.Popen(["firewalld", "--nofork", "--nopid", "--system-config", str(tmp_path / "firewalld")]) as daemon:
        try:
            wait(lambda: "running" in sh("firewall-cmd", "--state", check=False).split()[:1], "firewalld", 240)
            found = fixes()
            assert len(found) == 2
            for fix in found:
                sh("sh", "-c", fix)
            assert not fixes()
            sh("firewall-cmd", "--remove-port=6081/udp")
            assert len(fixes()) == 1
            sh("firewall-cmd", "--zone=trusted", "--add-source=192.0.2.0/24")  # docs/distributions.md
            assert not fixes()
        finally:
            daemon.terminate()


@pytest.mark.on_demand  # it takes veth from other tests in the guest
def test_a_kernel_without_veth() -> None:
    refusal = Path("/run/modprobe.d/no-veth.conf")
    refusal.parent.mkdir(exist_ok=True)
    refusal.write_text("install veth /bin/false\n")
    try:
        sh("modprobe", "-r", "veth")
        [fault] = asyncio.run(host_check._kernel_faults())
        assert "modprobe veth" in fault
    finally:
        refusal.unlink()
    assert not asyncio.run(host_check._kernel_faults())
