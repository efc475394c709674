"""Genestack's network configuration: Neutron on a cluster's OVN as docs/neutron.md connects it, from ovnloom 0.3.0 through an upgrade.

Bridges, networks and their order are those of Genestack's manual, with the sandbox's NIC and VLAN. A network namespace stands for a server.
The tests run in their order on one cluster.
"""

from __future__ import annotations

import base64
import json
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml

from ovnloom.sandbox import install
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, Options, in_vlan
from tests.addons.helpers import custom, example
from tests.agent.node import pod_namespace, sh
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Json, namespace_spec, ping, pod_spec, subnet_spec
from tests.e2e.test_node_networks import switch as vsctl
from tests.functional.neutron.server import Neutron, neutron_in, rows_of_neutron
from tests.functional.vpc.site import answers
from tests.packaging.chart import CHART
from tests.upgrade.released import UPGRADE, build_release, check_after, running

pytestmark = pytest.mark.node

VALUES = CHART.parent / "platforms/genestack.yaml"
SERVER, ROUTER_ADDRESS, FLOATING_IP, HOST = "10.0.10.61", "10.0.10.1", in_vlan(10, 170), in_vlan(10, OUTSIDE)
GATEWAY_NODE, COMPUTE_NODE = "node1", "node2"
SETTINGS = ("ovn-bridge-mappings", "ovn-chassis-mac-mappings", "ovn-cms-options")


class Cloud(NamedTuple):
    """*vpc* is the router's name in OVN. *space* is the name of the server's network namespace."""

    neutron: Neutron
    vpc: str
    space: str


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    release = build_release(default_cache(), "ba2bcd44")
    with running(release, Options(nodes=2, stack="ipv4"), tmp_path_factory.mktemp("release")) as made:
        yield made


def set_up_switch(cluster: Cluster, node: str) -> None:
    """Writes what Genestack's DaemonSet ``ovn-setup`` does. It replaces the mappings that the node has."""
    role = "enable-chassis-as-gw," if node == GATEWAY_NODE else ""
    values = ("physnet1:br-ex", f"physnet1:02:00:00:00:ee:0{node[-1]}", f"{role}availability-zones=az1")
    settings = [f'external-ids:{key}="{value}"' for key, value in zip(SETTINGS, values, strict=True)]
    vsctl(cluster, node, "--may-exist", "add-br", "br-ex", "--", "set", "Bridge", "br-ex", "datapath_type=netdev")
    vsctl(cluster, node, "--may-exist", "add-port", "br-ex", "eth2")
    vsctl(cluster, node, "set", "Open_vSwitch", ".", *settings)
    cluster.on(node, "ip", "link", "set", "eth2", "up")


def switch_settings(cluster: Cluster) -> list[str]:
    keys = [f"external_ids:{key}" for key in SETTINGS]
    return [vsctl(cluster, node, "get", "Open_vSwitch", ".", *keys, "--", "list-ifaces", "br-ex") for node in cluster.plan.nodes]


def connections(cluster: Cluster, home: Path) -> str:
    """Returns the manual's settings of ``[ovn]``, and writes the files that they name into *home*."""
    for name, content in cluster.get("secret", "kube-ovn-tls", SYSTEM)["data"].items():
        (home / name).write_bytes(base64.b64decode(content))

    def cluster_ip(placeholder: re.Match[str]) -> str:
        return str(cluster.get("service", placeholder[1].lower(), SYSTEM)["spec"]["clusterIP"])

    settings = example("neutron.md", "[ovn]").removeprefix("[ovn]").replace("/etc/neutron/ovn", str(home))
    return re.sub(r"CLUSTER-IP-OF-(OVN-[NS]B)", cluster_ip, settings)


def add_provider_network(neutron: Neutron) -> str:
    provider = {"provider:network_type": "vlan", "provider:physical_network": "physnet1", "provider:segmentation_id": 10}
    network = neutron.create(
        "network", name="vlan10", shared=True, availability_zone_hints=["az1"], **{"router:external": True}, **provider
    )
    addresses = {"cidr": f"{in_vlan(10, 0)}/24", "gateway_ip": in_vlan(10, GATEWAY)}
    pool = {"start": in_vlan(10, 150), "end": in_vlan(10, 200)}
    owners = ["network:floatingip", "network:router_gateway", "network:distributed"]
    neutron.create("subnet", network_id=network["id"], ip_version=4, allocation_pools=[pool], service_types=owners, **addresses)
    return str(network["id"])


def add_tenant(neutron: Neutron, external: str) -> tuple[str, Json]:
    """Returns the id of a router, and a port behind it that has a floating IP and admits pings."""
    network = neutron.create("network", name="l3")
    subnet = neutron.create("subnet", network_id=network["id"], cidr="10.0.10.0/24", gateway_ip=ROUTER_ADDRESS, ip_version=4)
    router = neutron.create("router", name="router0", external_gateway_info={"network_id": external})
    neutron.request("PUT", f"routers/{router['id']}/add_router_interface", {"subnet_id": subnet["id"]})
    group = neutron.create("security_group", name="pings")
    neutron.create("security_group_rule", security_group_id=group["id"], direction="ingress", protocol="icmp")
    port = neutron.create("port", network_id=network["id"], fixed_ips=[{"ip_address": SERVER}], security_groups=[group["id"]])
    neutron.create("floatingip", floating_network_id=external, floating_ip_address=FLOATING_IP, port_id=port["id"])
    return router["id"], port


def plug_server(cluster: Cluster, space: str, port: Json) -> None:
    """Does what Nova does for *port*."""
    node_space = cluster.plan.space(COMPUTE_NODE)
    sh("ip", *f"link add tap0 netns {node_space} type veth peer name eth0 address {port['mac_address']} netns {space}".split())
    sh("ip", "-n", node_space, "link", "set", "tap0", "up")
    for words in (f"address add {SERVER}/24 dev eth0", "link set eth0 up", f"route add default via {ROUTER_ADDRESS}"):
        sh("ip", "-n", space, *words.split())
    vsctl(cluster, COMPUTE_NODE, "add-port", "br-int", "tap0", "--", "set", "Interface", "tap0", f"external_ids:iface-id={port['id']}")


@pytest.fixture(scope="module")
def cloud(cluster: Cluster) -> Iterator[Cloud]:
    for node in cluster.plan.nodes:
        set_up_switch(cluster, node)
    space = cluster.plan.space("server")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder, pod_namespace(space):
        home = Path(folder)
        with neutron_in(f"/run/netns/{cluster.plan.space(GATEWAY_NODE)}", home, connections(cluster, home)) as neutron:
            router, port = add_tenant(neutron, add_provider_network(neutron))
            plug_server(cluster, space, port)
            yield Cloud(neutron, f"neutron-{router}", space)


def check_floating_ip(cluster: Cluster, cloud: Cloud) -> None:
    cluster.first_answer("vlan10", ping(FLOATING_IP, seconds=1))
    cluster.pings("vlan10", FLOATING_IP)
    assert answers(cloud.space, HOST)  # it has no route to the server's own address


def test_an_upgrade_leaves_what_neutron_has(cluster: Cluster, cloud: Cloud, tmp_path: Path) -> None:
    """The cluster keeps its blocks and its NIC, and gets Genestack's other values."""
    check_floating_ip(cluster, cloud)
    rows, settings = rows_of_neutron(cluster.northbound), switch_settings(cluster)
    assert len(rows) > 15
    values = yaml.safe_load(VALUES.read_text())
    del values["ipv4"], values["networking"]["IFACE"]
    (tmp_path / "values.yaml").write_text(json.dumps(values))
    with install.explained(cluster.plan):
        install.run_helm(cluster.plan, *UPGRADE, f"--values={tmp_path}/values.yaml")
        install.wait_rollout(cluster.plan)
    check_after(cluster, "upgrade")
    assert rows_of_neutron(cluster.northbound) == rows
    assert switch_settings(cluster) == settings
    check_floating_ip(cluster, cloud)


def test_neutron_has_connected_again(cluster: Cluster, cloud: Cloud) -> None:
    router = cloud.neutron.create("router", name="later")
    cluster.wait("condition=Ready", f"vpc/neutron-{router['id']}")


def test_a_pod_on_the_router_reaches_the_server(cluster: Cluster, cloud: Cloud) -> None:
    cluster.kubectl("patch", "vpc", cloud.vpc, "--type=merge", "-p", json.dumps({"spec": {"namespaces": ["net2"]}}))
    cluster.create(namespace_spec("net2"), subnet_spec("net2", "10.60.0.0/24", namespace="net2", vpc=cloud.vpc))
    cluster.wait("condition=Ready", "subnet/net2")
    [pod] = cluster.run_pods("net2", pod_spec("net2", "client", node=GATEWAY_NODE, image=TOOLS, command=("sleep", "infinity")))
    cluster.settle()
    cluster.pings(pod, SERVER)
    check_floating_ip(cluster, cloud)


def test_a_provider_network_shares_the_mappings_with_neutron(cluster: Cluster, cloud: Cloud) -> None:
    def mappings() -> set[str]:
        return set(vsctl(cluster, GATEWAY_NODE, "get", "Open_vSwitch", ".", "external_ids:ovn-bridge-mappings").strip('"\n').split(","))

    for node in cluster.plan.nodes:
        cluster.on(node, "ip", *["link", "add", "spare", "up", "type", "veth", "peer", "name", "spare-peer"])
        cluster.on(node, "ip", "link", "set", "spare-peer", "up")
    cluster.create(custom("ProviderNetwork", "pods", defaultInterface="spare"))
    cluster.wait("condition=Ready", "provider-networks/pods")
    both = {"physnet1:br-ex", "pods:br-pods"}
    assert mappings() == both
    set_up_switch(cluster, GATEWAY_NODE)
    cluster.eventually(lambda: mappings() == both, "the return of the ProviderNetwork's mapping")
    cluster.delete("provider-networks", "pods")
    cluster.eventually(lambda: mappings() == {"physnet1:br-ex"}, "the end of the ProviderNetwork's mapping")
    check_floating_ip(cluster, cloud)
