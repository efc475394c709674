"""A Subnet whose pods are reached by a tunnel network of their own: a further wire between the nodes, and what tcpdump sees there."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator

import pytest

from ovnloom.sandbox.command import succeeds
from ovnloom.sandbox.network import checksum_off, ip
from ovnloom.sandbox.plan import number_of
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, pod_spec, subnet_spec
from tests.e2e.stream import Stream
from tests.thorough import on_demand

WIRE, BRIDGE, NIC = "store", "br-store", "eth3"
NETWORKS = "ovn.kubernetes.io/node_networks"


def there(node: str) -> str:
    return f"172.29.0.{number_of(node)}"


def switch(cluster: Cluster, node: str, *words: str) -> str:
    [pod] = cluster.all("pod", SYSTEM, "-l", "app=ovs", f"--field-selector=spec.nodeName={node}")
    return cluster.kubectl("-n", SYSTEM, "exec", pod["metadata"]["name"], "--", "ovs-vsctl", "--bare", *words)


@pytest.fixture
def storage(cluster: Cluster) -> Iterator[None]:
    """A further wire. The switches work in userspace, so its NICs are ports of theirs."""
    lan = cluster.plan.space("lan")
    ip(lan, f"link add {WIRE} type bridge mcast_snooping 0", f"link set {WIRE} up")
    try:
        for node in cluster.plan.nodes:
            space, peer = cluster.plan.space(node), f"{node}-{WIRE}"
            ip(space, f"link add {NIC} type veth peer name {peer} netns {lan}", f"link set {NIC} up")
            ip(lan, f"link set {peer} master {WIRE} up")
            made = ("--", "set", "Bridge", BRIDGE, "datapath_type=netdev", "fail_mode=standalone", "--", "add-port", BRIDGE, NIC)
            switch(cluster, node, "add-br", BRIDGE, *made)
            ip(space, f"addr add {there(node)}/24 dev {BRIDGE}", f"link set {BRIDGE} up")
            checksum_off(space, NIC, BRIDGE)
            checksum_off(lan, peer)
        yield
    finally:
        cluster.kubectl("annotate", "node", "--all", f"{NETWORKS}-")
        for node in cluster.plan.nodes:
            switch(cluster, node, "--if-exists", "del-br", BRIDGE)
            succeeds(["ip", "-n", cluster.plan.space(node), "link", "del", NIC])
        succeeds(["ip", "-n", lan, "link", "del", WIRE])


def ways(cluster: Cluster, sender: Pod, receiver: Pod) -> set[str]:
    """The devices by which *sender*'s node sends its pings of *receiver*, in tunnels."""
    cluster.settle()
    [agent] = cluster.all("pod", SYSTEM, "-l", "app=kube-ovn-cni", f"--field-selector=spec.nodeName={sender.node}")
    words = ("sh", "-c", "tcpdump -Z root -lnni any -Q out udp port 6081 2>&1 & read end; sleep 1; kill $!; wait")
    capture = Stream(cluster.exec_argv(agent, words))
    while (line := capture.next_line()) and "listening" not in line:
        pass
    cluster.pings(sender, receiver.addresses["4"])
    inside = f"{sender.addresses['4']} > {receiver.addresses['4']}: ICMP echo request"
    return set(re.findall(rf"(\S+) +Out IP .*Geneve.* {re.escape(inside)}", capture.end()))


@on_demand
def test_a_subnets_pods_are_reached_by_its_network(cluster: Cluster, namespace: str, storage: None) -> None:
    first, *_, last = cluster.plan.nodes
    name = f"{namespace}-net"
    cluster.create(subnet_spec(name, "10.78.0.0/24", namespace=namespace, nodeNetwork="storage"))
    try:
        cluster.create(
            *(pod_spec(namespace, f"on-{node}", node=node, image=TOOLS, command=("sleep", "infinity")) for node in (first, last))
        )
        assert f"in which node {first} is not" in cluster.warning(namespace, f"on-{first}", "ValidatePodNetworkFailed")
        for node in cluster.plan.nodes:
            cluster.kubectl("annotate", "node", node, f"{NETWORKS}={json.dumps({'storage': there(node)})}")
        sender, receiver = (cluster.pod(namespace, f"on-{node}") for node in (first, last))
        assert ways(cluster, sender, receiver) == {NIC}
        cluster.kubectl("patch", "subnet", name, "--type=merge", "-p", '{"spec": {"nodeNetwork": null}}')
        assert ways(cluster, sender, receiver) == {"eth1"}
    finally:
        cluster.delete("namespace", namespace)
        cluster.delete("subnet", name)
