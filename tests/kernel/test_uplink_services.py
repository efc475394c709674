"""A NIC that systemd-networkd or NetworkManager configures by DHCP is taken over and given back, in the guest's own network namespace.

That is where udev and these services work. The NIC is ``ens5``; ``ens6`` is the router's, which runs dnsmasq.
"""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from ovnloom.plugins.underlay.uplink import lease, networkd
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import Node, pod_namespace, sh, stopped_node, wait
from tests.agent.uplink_agent import OFFICE, until
from tests.agent.uplink_checks import (
    GIVING_BACK,
    Walk,
    addresses,
    eventually,
    give_back_as_ovs_ovn,
    given_back,
    ip,
    running,
    taken,
    unreachable,
)
from tests.agent.wire import API, NODE, NODE6, ROUTER, ROUTER6, Wire

pytestmark = pytest.mark.kernel
on_demand = pytest.mark.on_demand

UPLINK = replace(OFFICE, nic="ens5")
OWN = {f"{NODE}/24", f"{NODE6}/64"}
NAME_SERVER, RULE, CLONED_MAC = "10.1.0.53", f"from {NODE} lookup 100", "02:00:00:00:00:77"
RESOLV_CONF = Path("/run/NetworkManager/resolv.conf")
NETWORKD = f"""[Match]
Name=ens5
[Link]
MTUBytes=1450
[Network]
DHCP=ipv4
IPv6AcceptRA=no
Address={NODE6}/64
[Route]
Destination=fd00:77::/64
Gateway={ROUTER6}
[RoutingPolicyRule]
From={NODE}
Table=100
Priority=100
"""
NETPLAN = f"""network:
  version: 2
  ethernets:
    uplink:
      match: {{macaddress: "52:54:00:00:00:05"}}
      set-name: ens5
      mtu: 1450
      dhcp4: true
      accept-ra: false
      addresses: ["{NODE6}/64"]
      routing-policy: [{{from: {NODE}, table: 100, priority: 100}}]
"""
NETWORK_MANAGER = f"""[connection]
id=uplink
type=ethernet
interface-name=ens5
[ethernet]
cloned-mac-address={CLONED_MAC}
mtu=1450
[ipv4]
method=auto
routing-rule1=priority 100 from {NODE}/32 table 100
[ipv6]
method=manual
address1={NODE6}/64
dns=fd00:1::53;
"""


@pytest.fixture(scope="module")
def a_node() -> Iterator[Node]:
    with stopped_node() as made:
        made.start_database()
        made.start_switch()
        yield made
        made.vsctl("del-br", "br-int")


@pytest.fixture(scope="module")
def a_wire() -> Iterator[Wire]:
    with pod_namespace("router-of-ens5") as path, netns.opened(path) as namespace:
        made = Wire("router-of-ens5", namespace)
        ip(f"link set ens6 netns {made.name}")
        given = "".join(f"address add {address} dev ens6\n" for address in (f"{ROUTER}/24", f"{API}/32"))
        ip(f"link set lo up\nlink set ens6 mtu 1450 up\n{given}address add {ROUTER6}/64 dev ens6 nodad", made.name)
        with made.api():
            yield made


class Server:
    """A DHCP server that has one address, so a client under another identity gets none."""

    def __init__(self, folder: Path) -> None:
        self.log, self.leases = folder / "dnsmasq.log", folder / "leases"

    def heard(self, message: str) -> int:
        return self.log.read_text().count(f"DHCP{message}(")


@pytest.fixture
def server(a_wire: Wire, tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Server]:
    """Its parameter, if any, has more options of dnsmasq."""
    made = Server(tmp_path)
    options = ["--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-resolv", "--no-ping", "--interface=ens6", "--dhcp-authoritative"]
    options += [f"--dhcp-range={NODE},{NODE},1h", f"--dhcp-option=option:dns-server,{NAME_SERVER}", f"--dhcp-leasefile={made.leases}"]
    options += getattr(request, "param", ())
    with made.log.open("w") as log, subprocess.Popen(["ip", "netns", "exec", a_wire.name, "dnsmasq", *options], stderr=log) as process:
        try:
            wait(lambda: "IP range" in made.log.read_text(), "dnsmasq")
            yield made
        finally:
            process.kill()


@contextmanager
def file(path: str, text: str, mode: int = 0o644) -> Iterator[None]:
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).touch(mode)
    Path(path).write_text(text)
    try:
        yield
    finally:
        Path(path).unlink()


def wait_for_lease() -> None:
    wait(lambda: addresses("ens5") == OWN and not sh("ip", "address", "show", "ens5", "tentative") and has_rule(), "a configured NIC")


def has_rule() -> bool:
    return RULE in sh("ip", "rule")


def reset_nic() -> None:
    sh("ip", "rule", "delete", "priority", "100", check=False)
    ip("address flush dev ens5\nlink set ens5 down\nlink set ens5 address 52:54:00:00:00:05 mtu 1500")


@contextmanager
def under_networkd(text: str = NETWORKD) -> Iterator[None]:
    try:
        with file("/run/systemd/network/10-uplink.network", text):
            sh("networkctl", "reload")
            wait_for_lease()
            yield
    finally:
        networkd.stop_ignoring("office")
        reset_nic()


@contextmanager
def under_network_manager() -> Iterator[None]:
    settings = "[main]\ndns=default\nrc-manager=unmanaged\nsystemd-resolved=false\nno-auto-default=*\n[connectivity]\nenabled=false\n"
    with (
        file("/run/NetworkManager/conf.d/test.conf", settings),
        file("/etc/NetworkManager/system-connections/uplink.nmconnection", NETWORK_MANAGER, 0o600),
    ):
        try:
            sh("systemctl", "start", "NetworkManager")
            wait_for_lease()
            yield
        finally:
            sh("systemctl", "stop", "NetworkManager")
            shutil.rmtree("/run/NetworkManager/devices", ignore_errors=True)
            reset_nic()


async def renewed(server: Server, acknowledged: int) -> None:
    await eventually(lambda: server.heard("ACK") > acknowledged, "a renewal")
    assert not server.heard("RELEASE") and not server.heard("NAK")


class ServiceWalk(Walk):
    """Also looks at the routing rule, and counts the server's acknowledgements when the service has let go."""

    def __init__(self, wire: Wire, server: Server) -> None:
        super().__init__(wire)
        self._server, self.acknowledged, self.lease = server, 0, server.leases.read_text().split()[1:]

    def __call__(self, step: str) -> None:
        if step == GIVING_BACK[-1]:  # the service has the NIC again, and starts by dropping what it finds there
            return
        super().__call__(step)
        if not has_rule():
            self.gaps[step] = [RULE]
        if step == "finish":
            self.acknowledged = self._server.heard("ACK")


def managed_by_networkd() -> bool:
    return "configured" in sh("networkctl", "list", "--no-legend", "ens5")


@on_demand
async def test_what_systemd_networkd_has_set_up_survives(a_node: Node, a_wire: Wire, server: Server) -> None:
    with under_networkd():
        rules = sh("ip", "rule")
        async with running(a_node, walk := ServiceWalk(a_wire, server)) as made:
            await taken(made, UPLINK)
            await renewed(server, walk.acknowledged)
            assert server.leases.read_text().split()[1:] == walk.lease and not managed_by_networkd()
            assert Path("/sys/class/net/br-office/address").read_text() == Path("/sys/class/net/ens5/address").read_text()  # noqa: ASYNC240
            await given_back(made)
        await eventually(managed_by_networkd, "systemd-networkd on the NIC")
        assert not walk.gaps and not unreachable(a_wire) and sh("ip", "rule") == rules and addresses("ens5") == OWN


@on_demand
async def test_name_servers_and_rules_survive_a_restart_of_systemds_services(a_node: Node, a_wire: Wire, server: Server) -> None:
    with file("/run/systemd/resolved.conf.d/test.conf", "[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n"), under_networkd():
        sh("systemctl", "start", "systemd-resolved")
        try:
            await eventually(lambda: NAME_SERVER in sh("resolvectl", "dns", "ens5"), "name server")
            async with running(a_node) as made:
                await taken(made, UPLINK)
                sh("systemctl", "restart", "systemd-networkd", "systemd-resolved")
                await eventually(lambda: "unmanaged" in sh("networkctl", "list", "ens5"), "systemd-networkd")
                assert NAME_SERVER in sh("resolvectl", "dns", "br-office") and has_rule() and not unreachable(a_wire)
                await given_back(made)
        finally:
            sh("systemctl", "stop", "systemd-resolved")


@on_demand
async def test_names_are_exchanged_under_netplans_match_on_the_mac(a_node: Node, a_wire: Wire, server: Server, tmp_path: Path) -> None:
    with file(f"{tmp_path}/etc/netplan/uplink.yaml", NETPLAN, 0o600):
        sh("/usr/libexec/netplan/generate", "--root-dir", str(tmp_path))
    generated = (tmp_path / "run/systemd/network/10-netplan-uplink.network").read_text()
    assert "PermanentMACAddress=" in generated
    with under_networkd(generated):
        async with running(a_node, walk := ServiceWalk(a_wire, server)) as made:
            await taken(made, replace(UPLINK, exchange_names=True))
            await renewed(server, walk.acknowledged)
            assert addresses("ens5") == OWN and "ovnloom" not in sh("ip", "link")
            await given_back(made)
        await eventually(managed_by_networkd, "systemd-networkd on the NIC")
        assert not walk.gaps and "stand in" in walk.steps and not unreachable(a_wire)


@on_demand
async def test_systemd_networkd_gets_the_nic_after_an_interrupted_give_back(a_node: Node, a_wire: Wire, server: Server) -> None:
    with under_networkd():
        async with running(a_node) as made:
            await taken(made, UPLINK)
        give_back_as_ovs_ovn(a_node)
        networkd.file_of("office").unlink()  # by an agent that died before it could tell the service
        assert not managed_by_networkd() and has_rule() and not unreachable(a_wire)
        async with running(a_node):
            await eventually(managed_by_networkd, "systemd-networkd on the NIC")


@on_demand
async def test_a_lease_that_is_not_renewed_is_reported(a_node: Node, a_wire: Wire, server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    def nft(text: str) -> None:
        sh("ip", "netns", "exec", a_wire.name, "nft", text)

    def silence(step: str) -> None:
        if step == "finish":
            nft("table ip silent { chain in { type filter hook input priority 0; udp dport 67 drop; }; }")

    monkeypatch.setattr(lease, "TOLERATED_SILENCE", 0)
    with under_networkd():
        async with running(a_node, silence) as made:
            await taken(made, UPLINK)
            await until(made, lambda: f"no DHCP server answers for {NODE} of ens5" in made.reports["office"].warning)
            nft("delete table ip silent")
            await until(made, lambda: not made.reports["office"].warning)
            await given_back(made)


@on_demand
@pytest.mark.parametrize("server", [("--dhcp-option=option:T1,10", "--dhcp-option=option:T2,20")], indirect=True, ids=["early"])
@pytest.mark.parametrize("client", ["dhclient -d", "dhcpcd --nobackground --ipv4only --noarp"])
async def test_a_client_on_the_nic_renews_its_lease(a_node: Node, a_wire: Wire, server: Server, client: str) -> None:
    ip(f"link set ens5 mtu 1450 up\naddress add {NODE6}/64 dev ens5 nodad")
    with subprocess.Popen([*client.split(), "ens5"]) as process:  # noqa: ASYNC220
        try:
            await eventually(lambda: addresses("ens5") == OWN and not unreachable(a_wire), "a lease")
            async with running(a_node) as made:
                await taken(made, UPLINK)
                for _ in range(3):
                    await renewed(server, server.heard("ACK"))
                    assert not unreachable(a_wire)
                assert addresses("br-office") == OWN
                await given_back(made)
            await renewed(server, server.heard("ACK"))
            assert addresses("ens5") == OWN and not unreachable(a_wire)
        finally:
            process.terminate()
            process.wait()
            reset_nic()


@on_demand
@pytest.mark.parametrize("exchange_names", [False, True])
async def test_what_network_manager_has_set_up_survives(a_node: Node, a_wire: Wire, server: Server, exchange_names: bool) -> None:
    def devices() -> str:
        return sh("nmcli", "-t", "-f", "DEVICE,STATE,CONNECTION", "device", check=False)

    port = "br-office" if exchange_names else "ens5"
    with under_network_manager():
        async with running(a_node, walk := ServiceWalk(a_wire, server)) as made:
            await taken(made, replace(UPLINK, exchange_names=exchange_names))
            await renewed(server, walk.acknowledged)
            assert server.leases.read_text().split()[1:] == walk.lease
            RESOLV_CONF.unlink()  # noqa: ASYNC240
            sh("systemctl", "restart", "NetworkManager")
            await eventually(lambda: RESOLV_CONF.exists() and NAME_SERVER in RESOLV_CONF.read_text(), "name server")
            await eventually(lambda: "fd00:1::53" in RESOLV_CONF.read_text(), "IPv6 name server")
            assert f"{port}:unmanaged" in devices() and all(word in sh("ip", "link", "show", port) for word in (CLONED_MAC, "mtu 1450"))
            await given_back(made)
        await eventually(lambda: "ens5:connected:uplink" in devices() and "ovnloom" not in devices(), "NetworkManager on the NIC")
        wait_for_lease()
        assert not walk.gaps and not unreachable(a_wire) and sh("ip", "rule").count(RULE) == 1
        await eventually(lambda: NAME_SERVER in RESOLV_CONF.read_text(), "name server")


@on_demand
async def test_a_bond_with_vlans_under_network_manager(a_node: Node, a_wire: Wire, server: Server) -> None:
    """The bond has ``eth7``; ``bond0.10`` becomes a port and ``bond0.20`` stays. The API server is behind ``ens5``."""
    pairs = (("10.6.0.2", "10.6.0.1"), ("10.6.10.2", "10.6.10.1"), ("10.6.20.2", "10.6.20.1"))
    profiles = {
        "bond0": "type bond mode active-backup ethernet.mtu 1450 ipv4.addresses 10.6.0.2/24",
        "bond0.10": "type vlan dev bond0 id 10 ipv4.addresses 10.6.10.2/24 ipv4.dns 10.6.10.53",
        "bond0.20": "type vlan dev bond0 id 20 ipv4.addresses 10.6.20.2/24",
    }
    ip(f"link add eth7 address 02:00:00:00:00:07 type veth peer name far netns {a_wire.name}")
    far = "".join(
        f"link add link far name far.{tag} up type vlan id {tag}\naddress add 10.6.{tag}.1/24 dev far.{tag}\n" for tag in (10, 20)
    )
    ip(f"link set far up\n{far}address add 10.6.0.1/24 dev far", a_wire.name)
    add = ("nmcli", "connection", "add", "save", "no")
    with under_network_manager():
        try:
            for name, settings in profiles.items():
                sh(*add, "con-name", name, "ifname", name, *settings.split(), "ipv4.method", "manual", "ipv6.method", "ignore")
            sh(*add, "con-name", "eth7", "ifname", "eth7", "type", "ethernet", "master", "bond0")
            wait(lambda: not unreachable(a_wire, pairs), "a working bond")
            async with running(a_node, walk := Walk(a_wire, pairs)) as made:
                await taken(made, replace(OFFICE, nic="bond0", vlan_devices=frozenset({"bond0.10"})))
                assert not walk.gaps and not unreachable(a_wire, pairs)
                sh("systemctl", "restart", "NetworkManager")  # it recreates the VLAN interface, so the agent starts over
                await eventually(lambda: walk.steps.count("finish") == 2, "second takeover")
                await until(made, lambda: "has recreated bond0.10" in made.reports["office"].warning)
                assert not unreachable(a_wire, pairs) and "bond0.10" not in sh("ip", "link")
                await eventually(lambda: "10.6.10.53" in RESOLV_CONF.read_text(), "name server")
                await given_back(made)
            await eventually(lambda: not unreachable(a_wire, pairs), "a working bond")
            assert {f"{name}:activated" for name in (*profiles, "eth7")} <= set(sh("nmcli", "-t", "-f", "NAME,STATE", "connection").split())
        finally:
            sh("nmcli", "connection", "delete", *profiles, "eth7", check=False)
            ip("link delete eth7")
