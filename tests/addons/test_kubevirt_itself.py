"""docs/kubevirt.md with KubeVirt and Multus themselves, and a guest under software emulation."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import pytest

from ovnloom.plugins.selfservice.model import NETWORK
from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, in_vlan, in_vlan6
from ovnloom.sdk.names import ANNOTATION, LOGICAL_SWITCH
from tests.addons import kubevirt
from tests.addons.helpers import applied, custom
from tests.addons.kubevirt import ECHO, PATIENCE, PINGS_PER_SECOND, Machine, connected, pinged
from tests.addons.recording import recorded
from tests.conventions import repository
from tests.e2e.cluster import PORT, TOOLS, Client, Cluster, Pod, curl, pod_spec, subnet_spec
from tests.e2e.interfaces import definition
from tests.e2e.multus import multus
from tests.e2e.test_tenant_networks import own

pytestmark = pytest.mark.e2e

ADDED_TO_PAUSE = 0.5  # seconds in which pings may be lost, beyond the guest's own pause
FLOATING_IP = in_vlan(10, 150)
PHYSICAL_NETWORK = custom("ProviderNetwork", "net1", defaultInterface="eth2")
DHCP = {"enableDHCP": True, "enableIPv6RA": True}


@pytest.fixture(scope="module", autouse=True)
def installed(cluster: Cluster) -> Iterator[None]:
    """KubeVirt, and what the page prepares for ``managedTap`` and hot-plug."""
    with multus(cluster):
        kubevirt.install(cluster)
        page = repository.text("docs/kubevirt.md").replace("\\\n", "")
        for command in re.findall(r"^kubectl (patch .*)$", page, re.MULTILINE):
            cluster.kubectl(*shlex.split(command))
        cluster.kubectl("patch", "subnet", "ovn-default", "--type=merge", "-p", json.dumps({"spec": DHCP}))
        yield
        undone = {"enableDHCP": False, "enableIPv6RA": False, "dhcpV4Options": ""}
        cluster.kubectl("patch", "subnet", "ovn-default", "--type=merge", "-p", json.dumps({"spec": undone}))


@pytest.fixture(autouse=True)
def recording(cluster: Cluster, namespace: str, request: pytest.FixtureRequest) -> Iterator[None]:
    with recorded(cluster, namespace, cluster.plan.folder / "kubevirt" / f"{request.node.name}.json.gz"):
        yield


@pytest.fixture
def client(cluster: Cluster, namespace: str) -> Pod:
    [pod] = cluster.run_pods(namespace, pod_spec(namespace, "client", node="node3", image=TOOLS, command=("sleep", "infinity")))
    return pod


@contextmanager
def running(cluster: Cluster, namespace: str, binding: str, **annotations: str) -> Iterator[Machine]:
    machine = Machine(cluster, namespace)
    with applied(cluster, kubevirt.manifest(namespace, binding, annotations)):
        machine.wait_until_ready()
        yield machine
    port = f"{machine.name}.{namespace}"
    cluster.eventually(lambda: port not in cluster.ports(namespace), "the end of the machine's port", PATIENCE)


def wait_for_guest(cluster: Cluster, client: Client, *addresses: str) -> None:
    """Waits until the guest has booted and has got *addresses* by DHCP."""
    for address in addresses:
        argv = kubevirt.argv_at(cluster, client, "ping", "-c", "1", "-W", "2", address)
        cluster.eventually(lambda argv=argv: bool(run(argv)), f"an answer from {address}", PATIENCE)


def migrate_in_every_way(machine: Machine, client: Client, addresses: Sequence[str]) -> None:
    """Cancels a migration, lets one fail, and then moves *machine* five times, with one TCP connection to each address throughout."""
    cluster = machine.cluster
    failures: list[Callable[[], None]] = [machine.cancel_migration, machine.fail_migration]
    moves: list[Callable[[], None]] = [machine.migrate, machine.migrate, machine.drain, machine.migrate, machine.migrate]
    own_addresses = machine.addresses()
    too_long = []
    wait_for_guest(cluster, client, *addresses)
    with connected(cluster, client, *addresses):
        for step in (*failures, *moves):
            with pinged(cluster, client, addresses[0]) as figures:
                step()
                cluster.settle()
            pause = machine.pause() if step in moves else 0.0
            print(f"{step.__name__}: now on {machine.node}, paused for {pause} s, {figures}")
            if figures["lost"] > (pause + ADDED_TO_PAUSE) * PINGS_PER_SECOND:
                too_long.append((step.__name__, pause, figures))
    assert machine.addresses() == own_addresses
    assert not too_long


def ko(cluster: Cluster, *words: str) -> str:
    return run(ko_argv(cluster.plan, *words), timeout=PATIENCE)


def test_a_bridged_machine_keeps_its_address_and_is_known_by_its_name(cluster: Cluster, namespace: str, client: Pod) -> None:
    with running(cluster, namespace, "bridge") as machine:
        addresses, first_instance = machine.addresses(), machine.instance["metadata"]["uid"]
        wait_for_guest(cluster, client, addresses[0])

        machine.virtctl("restart")
        cluster.eventually(lambda: machine.instance["metadata"]["uid"] != first_instance, "a new instance", PATIENCE)
        machine.wait_until_ready()
        assert machine.addresses() == addresses

        machine.virtctl("stop")
        cluster.eventually(lambda: not cluster.all("virtualmachineinstance", namespace), "the end of the instance", PATIENCE)
        assert addresses[0] in ko(cluster, "explain", f"vm/{namespace}/db")
        machine.virtctl("start")
        machine.wait_until_ready()
        assert machine.addresses() == addresses

        migrate_in_every_way(machine, client, addresses[:1])
        assert "allowed" in ko(cluster, "trace", f"{namespace}/client", f"vm/{namespace}/db:{ECHO}")
        flows = cluster.kubectl("get", "--raw", f"/apis/flows.ovnloom.io/v1/flows?namespace={namespace}")
        assert '"db"' in flows, flows


def test_managed_tap_gets_both_families_by_dhcp(cluster: Cluster, namespace: str, client: Pod) -> None:
    with running(cluster, namespace, "managedTap") as machine:
        wait_for_guest(cluster, client, *machine.addresses())
        assert "nameserver 10.96.0.10" in machine.shell(client, "cat /etc/resolv.conf")
        mtu = cluster.inside(client, "cat", "/sys/class/net/eth0/mtu").strip()
        assert f"mtu {mtu}" in machine.shell(client, "ip link show eth0")
        migrate_in_every_way(machine, client, machine.addresses())


def test_masquerade_keeps_its_addresses_and_says_that_connections_break(cluster: Cluster, namespace: str, client: Pod) -> None:
    with running(cluster, namespace, "masquerade") as machine:
        addresses = machine.addresses()
        wait_for_guest(cluster, client, addresses[0])
        machine.migrate()
        cluster.settle()
        assert machine.addresses() == addresses
        with connected(cluster, client, addresses[0]):
            assert "masquerade" in cluster.warning(namespace, machine.pod.name, "ConnectionsDoNotMigrate")


def test_an_interface_is_plugged_and_removed(cluster: Cluster, namespace: str, client: Pod) -> None:
    provider, interfaces = f"blue.{namespace}.ovn", "/spec/template/spec/domain/devices/interfaces"
    blue = [definition("blue", namespace), subnet_spec("e2e-blue", "10.221.1.0/24", provider=provider)]
    neighbour_spec = pod_spec(
        namespace, "neighbour", image=TOOLS, command=("sleep", "infinity"), notes={"k8s.v1.cni.cncf.io/networks": "blue"}
    )
    with applied(cluster, *blue), running(cluster, namespace, "bridge") as machine:
        [neighbour] = cluster.run_pods(namespace, neighbour_spec)
        wait_for_guest(cluster, client, machine.addresses()[0])
        with connected(cluster, client, machine.addresses()[0]):
            with machine.moving():
                machine.patch(
                    {"op": "add", "path": f"{interfaces}/-", "value": {"name": "storage", "bridge": {}}},
                    {
                        "op": "add",
                        "path": "/spec/template/spec/networks/-",
                        "value": {"name": "storage", "multus": {"networkName": "blue"}},
                    },
                )
            wait_for_guest(cluster, neighbour, *machine.addresses(provider))
            with connected(cluster, neighbour, *machine.addresses(provider)):
                machine.migrate()
            with machine.moving():
                machine.patch({"op": "add", "path": f"{interfaces}/1/state", "value": "absent"})
            port = f"db.{namespace}.{provider}"
            cluster.eventually(lambda: port not in cluster.kubectl("get", "ips"), "the end of the second interface's address")
        cluster.delete("pod", neighbour.name, namespace=namespace)


def test_in_a_custom_vpc_behind_a_floating_ip_and_a_security_group(cluster: Cluster, namespace: str) -> None:
    gateway = in_vlan(10, GATEWAY)
    from_the_vlan = {"ipVersion": "ipv4", "priority": 1, "remoteType": "address", "remoteAddress": in_vlan(10, OUTSIDE), "policy": "allow"}
    rules = [from_the_vlan | {"protocol": "icmp"}, from_the_vlan | {"protocol": "tcp", "portRangeMin": ECHO, "portRangeMax": ECHO}]
    network = [
        PHYSICAL_NETWORK,
        custom("Vlan", "e2e-external", id=10, provider="net1"),
        subnet_spec("external", "172.28.10.0/24", vlan="e2e-external", gateway=gateway, excludeIps=[in_vlan(10, OUTSIDE)]),
        custom("Vpc", "e2e-machines", enableExternal=True, staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": gateway}]),
        subnet_spec("e2e-inside", "10.223.0.0/24", vpc="e2e-machines", enableDHCP=True),
        custom("SecurityGroup", "e2e-machines", ingressRules=rules),
        custom("OvnEip", "e2e-db", v4Ip=FLOATING_IP),
        custom("OvnFip", "e2e-db", ovnEip="e2e-db", ipName=f"db.{namespace}"),
    ]
    annotations = {LOGICAL_SWITCH: "e2e-inside", f"{ANNOTATION}security_groups": "e2e-machines"}
    cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw=true")
    try:
        with applied(cluster, *network), running(cluster, namespace, "managedTap", **annotations) as machine:
            migrate_in_every_way(machine, "vlan10", [FLOATING_IP])
            assert cluster.is_blocked("vlan10", curl(FLOATING_IP, PORT, seconds=3))
    finally:
        cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw-")


@pytest.mark.parametrize("binding", ["bridge", "managedTap"])
def test_in_a_tenants_network_with_a_public_address(cluster: Cluster, namespace: str, binding: str) -> None:
    """Follows docs/tenant-networks.md."""
    tenants = [own("TenantNetwork", "main", cidrBlock="10.200.0.0/24"), own("PublicAddress", "db", network="main", virtualMachine="db")]
    for obj in tenants:
        obj["metadata"]["namespace"] = namespace
    administrators = [
        PHYSICAL_NETWORK,
        custom("Vlan", "e2e-external", id=10, provider="net1"),
        subnet_spec("external", "172.28.10.0/24", vlan="e2e-external", gateway=in_vlan(10, GATEWAY), excludeIps=[in_vlan(10, OUTSIDE)]),
        own("TenantNetworkClass", "e2e-machines", blocks=["10.200.0.0/14"], externalSubnet="external"),
    ]
    cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw=true")
    try:
        with applied(cluster, *administrators), applied(cluster, *tenants), running(cluster, namespace, binding, **{NETWORK: "main"}) as db:
            cluster.wait("condition=Ready", "publicaddress/db", namespace=namespace)
            address = cluster.get("publicaddress", "db", namespace)["status"]["addresses"]
            wait_for_guest(cluster, "vlan10", address)
            assert "10.96.0.1" in db.shell("vlan10", "nslookup kubernetes.default.svc.cluster.local", address).split()
            with connected(cluster, "vlan10", address):
                db.migrate()
    finally:
        cluster.kubectl("label", "node", "--all", f"{ANNOTATION}external-gw-")


def test_on_a_vlan(cluster: Cluster, namespace: str) -> None:
    blocks = f"{in_vlan(20, 0)}/24,{in_vlan6(20, 0)}/64"
    gateways = f"{in_vlan(20, GATEWAY)},{in_vlan6(20, GATEWAY)}"
    taken = [in_vlan(20, OUTSIDE), in_vlan6(20, OUTSIDE)]
    network = [
        PHYSICAL_NETWORK,
        custom("Vlan", "e2e-machines", id=20, provider="net1"),
        subnet_spec("e2e-on-vlan", blocks, vlan="e2e-machines", gateway=gateways, excludeIps=taken),
    ]
    with applied(cluster, *network), running(cluster, namespace, "bridge", **{LOGICAL_SWITCH: "e2e-on-vlan"}) as machine:
        migrate_in_every_way(machine, "vlan20", machine.addresses()[:1])
