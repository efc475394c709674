"""Pods in several networks, against what Kube-OVN wrote for the same objects (``tests/vectors/attachments.json.gz``)."""

from __future__ import annotations

import gzip
import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from ovnloom.core.kube.attachments import interfaces_of
from ovnloom.core.kube.names import DEFAULT_NETWORK, NETWORKS, port_of
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.network_status import NETWORK_STATUS
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import IPS, NETWORK_ATTACHMENT_DEFINITIONS, PODS, STATEFULSETS, SUBNETS, ClusterConfig, Ip, Key, RowKey, Subnet
from ovnloom.sdk.testing import FakeCluster, node, pod

SCENES: Mapping[str, list[dict[str, Any]]] = json.loads(
    gzip.decompress((Path(__file__).parents[2] / "vectors/attachments.json.gz").read_bytes())
)
LOST = "lost.multi"  # one of its networks does not exist. Kube-OVN gives the pod nothing then; here it has its other interfaces
KINDS = {"Pod": PODS, "StatefulSet": STATEFULSETS}


class Recorded:
    """Compares what Kube-OVN wrote with what we write. Random MAC addresses, ``<mac-7>``, stand for ours."""

    def __init__(self) -> None:
        self._macs: dict[str, str] = {}

    def is_in(self, recorded: Any, found: Any) -> bool:
        """Whether *found* is the same, but for entries of mappings that it has beside those."""
        if isinstance(recorded, Mapping):
            return all(key in found and self.is_in(value, found[key]) for key, value in recorded.items())
        if isinstance(recorded, list):
            return len(recorded) == len(found) and all(map(self.is_in, recorded, sorted(found)))
        if mac := re.match(r"<mac-\d+>", str(recorded)):
            ours = self._macs.setdefault(mac[0], str(found)[:17])
            return str(recorded).replace(mac[0], ours) == found
        return bool(recorded == found)


def state(cluster: FakeCluster) -> dict[str, dict[str, Any]]:
    """As in a step of a scene."""
    ports, groups, replica = cluster.rows("Logical_Switch_Port"), cluster.rows("Port_Group"), cluster.database.replica
    names = {replica.by_key(RowKey("Logical_Switch_Port", name)): name for name in ports}
    return {
        "annotations": {f"{pod.metadata.namespace}/{pod.metadata.name}": pod.metadata.annotations for pod in cluster.caches["pods"].all()},
        "ips": {
            ip.metadata.name: {"labels": ip.metadata.labels, "spec": msgspec.to_builtins(ip.spec)}
            for ip in cluster.caches[IPS.resource].all()
            if isinstance(ip, Ip) and ip.spec.namespace
        },
        "ports": {name: row for name, row in ports.items() if "pod" in dict(row["external_ids"])},
        "node_groups": {
            name: sorted({names[uuid] for uuid in row["ports"]} - {LOST}) for name, row in groups.items() if name.startswith("node.")
        },
        "subnets": {
            subnet.metadata.name: {
                "spec": msgspec.to_builtins(subnet.spec),
                "reason": next(c["reason"] for c in msgspec.json.decode(subnet.status)["conditions"] if c["type"] == "Ready"),
            }
            for subnet in cluster.caches[SUBNETS.resource].all()
            if isinstance(subnet, Subnet) and subnet.metadata.name != "join"
        },
    }


@pytest.mark.parametrize("steps", SCENES.values(), ids=["pods", "StatefulSet"])
def test_as_kube_ovn(steps: list[dict[str, Any]]) -> None:
    config = ClusterConfig(tenants="trusting")
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin(NodeConfig(port_groups=True), config), cluster=config)
    cluster.apply(node("node1"), node("node2", "192.0.2.2"))
    recorded = Recorded()
    for step in steps:
        for path in step["delete"]:
            kind, namespace, name = path.split("/")
            cluster.remove(KINDS[kind], name, namespace)
        for manifest in step["apply"]:
            text = re.sub(r"\{uid:.*?\}", "uid-of-the-set", json.dumps(manifest))
            if manifest["kind"] == "StatefulSet":
                text = text.replace('"metadata": {', '"metadata": {"uid": "uid-of-the-set", ', 1)
            cluster.apply(text)
        cluster.settle()
        if step.get("restart"):
            cluster = cluster.restarted()
        found = state(cluster)
        for what in found:
            known = {name: each for name, each in found[what].items() if name not in (LOST, "multi/lost")}
            assert known.keys() == step[what].keys(), (step["note"], what)
            for name, wanted in step[what].items():
                assert recorded.is_in(wanted, known[name]), (step["note"], what, name, wanted, known[name])


def network(name: str, config: Mapping[str, Any] | None = None, namespace: str = "default") -> dict[str, Any]:
    """A NetworkAttachmentDefinition, as its author writes it; by default of a network in OVN."""
    wanted = {"type": "kube-ovn", "provider": f"{name}.{namespace}.ovn"} if config is None else config
    return {
        "apiVersion": "k8s.cni.cncf.io/v1",
        "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"config": json.dumps({"cniVersion": "1.0.0", **wanted})},
    }


def subnet(name: str, cidr: str, provider: str = "", **spec: object) -> dict[str, Any]:
    spec = {"cidrBlock": cidr, "provider": provider or f"{name}.default.ovn", **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def in_networks(name: str, networks: str, **annotations: str) -> dict[str, object]:
    return pod(name, annotations={NETWORKS: networks, **annotations})


@pytest.fixture
def blue(world: FakeCluster) -> FakeCluster:
    """A cluster with the network ``blue``."""
    world.apply(network("blue"), subnet("blue", "10.91.0.0/24"))
    return world


def ports(cluster: FakeCluster) -> set[str]:
    return {name for name, row in cluster.rows("Logical_Switch_Port").items() if "pod" in dict(row["external_ids"])}


def messages(cluster: FakeCluster, name: str = "web") -> list[str]:
    return [failure.message for failure in cluster.failures if failure.key.name == name]


def test_an_interface_is_plugged_in_and_out(blue: FakeCluster) -> None:
    blue.apply(pod("web"))
    assert ports(blue) == {"web.default"}
    blue.apply(in_networks("web", "blue"))
    assert ports(blue) == {"web.default", "web.default.blue.default.ovn"}
    assert blue.ask("explain", PODS, "web", "default") == ["has 10.91.0.2 of Subnet blue in network blue.default.ovn"]
    blue.apply(in_networks("web", ""))
    assert ports(blue) == {"web.default"} and blue.get(IPS, "web.default.blue.default.ovn") is None
    assert blue.engine.ipam.count("blue") == 0
    assert not [key for key in blue.get(PODS, "web", "default").metadata.annotations if key.startswith("blue")]


def test_a_pod_keeps_its_interfaces_while_nobody_can_read_its_networks(blue: FakeCluster) -> None:
    blue.apply(in_networks("web", "blue"))
    had = ports(blue)
    blue.apply(in_networks("web", "a/b/c"))
    assert ports(blue) == had == {"web.default", "web.default.blue.default.ovn"}
    assert "is not a list of networks" in messages(blue)[-1]
    again = blue.restarted()
    assert ports(again) == had and not again.writes
    again.apply(in_networks("web", ""))
    assert ports(again) == {"web.default"}


def test_interfaces_beside_a_first_one_in_another_network_stay_as_well(blue: FakeCluster) -> None:
    blue.apply(network("green"), subnet("green", "10.92.0.0/24"))
    first = {DEFAULT_NETWORK: "default/green"}
    for networks in ("blue", "a/b/c"):
        blue.apply(pod("web", annotations={**first, NETWORKS: networks}))
        assert ports(blue) == {"web.default.green.default.ovn", "web.default.blue.default.ovn"}
    blue.apply(pod("web", annotations={DEFAULT_NETWORK: "a/b/c", NETWORKS: "blue"}))
    assert ports(blue) == {"web.default.green.default.ovn", "web.default.blue.default.ovn"}


@pytest.mark.parametrize(
    ("networks", "expected"),
    [
        ("nowhere", "there is no NetworkAttachmentDefinition default/nowhere; create it"),
        ("other/blue", "there is no NetworkAttachmentDefinition other/blue; create it"),
        (
            "a/b/c",
            "annotation k8s.v1.cni.cncf.io/networks: 'a/b/c' is not a list of networks; write it like default/blue,default/green@net2",
        ),
        ('[{"names": 1}]', "is not a list of networks: Object missing required field `name` - at `$[0]`; write it like"),
        ("blue@net2,blue", "the name net2 of an interface in default/blue is taken; choose another"),
        ("blue@net1,blue@net_2", "'net_2' is not a valid interface name; write letters, digits and '-' only, at most 15"),
        ("lonely", "network default/lonely: there is no Subnet with spec.provider: lonely.default.ovn; create one"),
        ("strange", "NetworkAttachmentDefinition default/strange: spec.config: provider is 'blue.default.ovn'; write strange.default.ovn"),
        ("broken", "NetworkAttachmentDefinition default/broken: spec.config: '{' is not the configuration of a CNI plugin in JSON"),
        ("small,small@net2", "network small.default.ovn"),
    ],
)
def test_a_network_that_cannot_be_had_leaves_the_others(blue: FakeCluster, networks: str, expected: str) -> None:
    broken = network("broken")
    broken["spec"]["config"] = "{"
    blue.apply(network("lonely"), network("strange", {"type": "kube-ovn", "provider": "blue.default.ovn"}), broken)
    blue.apply(network("small"), subnet("small", "10.92.0.0/30"))
    blue.apply(in_networks("full", "small"), in_networks("web", networks))
    assert any(expected in message for message in messages(blue)), messages(blue)
    annotations = blue.get(PODS, "web", "default").metadata.annotations
    assert annotations["ovn.kubernetes.io/allocated"] == "true" and "web.default" in ports(blue)


def test_an_interface_comes_when_what_it_lacks_is_there(world: FakeCluster) -> None:
    world.apply(in_networks("web", "blue"))
    assert ports(world) == {"web.default"}
    world.apply(network("blue"))
    assert ports(world) == {"web.default"}
    world.apply(subnet("blue", "10.91.0.0/24"))
    assert ports(world) == {"web.default", "web.default.blue.default.ovn"}


def test_an_interface_stays_whatever_becomes_of_the_definition(blue: FakeCluster) -> None:
    blue.apply(in_networks("web", "blue"))
    blue.delete(NETWORK_ATTACHMENT_DEFINITIONS, "blue", "default")
    blue.apply(in_networks("web", "blue", example="changed"))
    assert "web.default.blue.default.ovn" in ports(blue) & ports(blue.restarted())


def test_an_interface_that_was_taken_away_while_no_controller_ran(blue: FakeCluster) -> None:
    """Nothing tells of it after the next start, and the start after that writes nothing."""
    blue.apply(in_networks("web", "blue"), in_networks("stays", "blue"))
    blue.put(in_networks("web", ""))
    again = blue.restarted()
    assert not any("blue" in key for key in again.get(PODS, "web", "default").metadata.annotations)
    assert [(write.verb, write.key.name) for write in again.writes if write.key.resource == "pods"] == [("patch", "web")]
    assert ports(again) == {"web.default", "stays.default", "stays.default.blue.default.ovn"}
    last = again.restarted()
    assert not last.writes and not last.units


def test_an_interface_keeps_its_name_when_another_comes_or_goes(blue: FakeCluster) -> None:
    blue.apply(in_networks("web", "blue@net1"))
    before = blue.get(IPS, "web.default.blue.default.ovn").spec
    blue.apply(in_networks("web", "blue@net1,blue@net2"))
    assert ports(blue) == {"web.default", "web.default.blue.default.ovn", "web.default.blue.default.ovn.net2"}
    assert blue.get(IPS, "web.default.blue.default.ovn").spec == before
    blue.apply(in_networks("web", "blue@net2"))
    assert ports(blue) == {"web.default", "web.default.blue.default.ovn.net2"}


def test_eth0_may_be_in_another_network(blue: FakeCluster) -> None:
    blue.apply(pod("web", annotations={DEFAULT_NETWORK: "default/blue"}))
    assert ports(blue) == {"web.default.blue.default.ovn"}
    lease = blue.engine.rendering.view().address_of(blue.get(PODS, "web", "default"))
    assert lease and lease.subnet == "blue"
    blue.apply(pod("db", annotations={DEFAULT_NETWORK: "default/nowhere"}))
    assert "db.default" not in ports(blue) and "there is no NetworkAttachmentDefinition default/nowhere" in messages(blue, "db")[0]


def test_annotations_of_an_interface(blue: FakeCluster) -> None:
    chosen = {
        "blue.default.ovn.kubernetes.io/ip_address": "10.91.0.7",
        "blue.default.ovn.kubernetes.io/mac_address": "0a:00:00:00:00:07",
        "blue.default.ovn.kubernetes.io/port_security": "true",
        "blue.default.ovn.kubernetes.io/port_vips": "10.91.0.99",
        "blue.default.ovn.kubernetes.io/layer2_forward": "false",
    }
    blue.apply(pod("web", annotations={NETWORKS: "blue", **chosen}))
    row = blue.rows("Logical_Switch_Port")["web.default.blue.default.ovn"]
    assert row["addresses"] == {"0a:00:00:00:00:07 10.91.0.7"}
    assert row["port_security"] == {"0a:00:00:00:00:07 10.91.0.7 10.91.0.99"}
    blue.apply(pod("db", annotations={NETWORKS: "blue", "blue.default.ovn.kubernetes.io/ip_address": "10.91.0.x"}))
    message = messages(blue, "db")[-1]
    assert message.startswith("network default/blue: annotation blue.default.ovn.kubernetes.io/ip_address: '10.91.0.x' is not an address")


def test_who_changes_the_address_of_an_interface_that_runs_is_warned(blue: FakeCluster) -> None:
    blue.apply(in_networks("web", "blue"))
    [warning] = blue.review(in_networks("web", "blue", **{"blue.default.ovn.kubernetes.io/ip_address": "10.91.0.9"})).warnings
    assert "blue.default.ovn.kubernetes.io/ip_address: the pod keeps 10.91.0.2 as long as it lives" in warning


def test_an_interface_in_a_subnet_of_choice(blue: FakeCluster) -> None:
    blue.apply(pod("web", annotations={NETWORKS: "blue", "blue.default.ovn.kubernetes.io/logical_switch": "ovn-default"}))
    assert blue.get(IPS, "web.default.blue.default.ovn").spec.subnet == "ovn-default"


def test_another_cni_plugin_in_a_list(world: FakeCluster) -> None:
    bridge = {"plugins": [{"type": "bridge", "ipam": {"type": "kube-ovn", "provider": "lan.default"}}, {"type": "tuning"}]}
    world.apply(network("lan", bridge), subnet("lan", "172.20.0.0/24", "lan.default"), network("own", {"type": "macvlan"}))
    world.apply(in_networks("web", "lan,own"))
    assert world.get(IPS, "web.default.lan.default").spec.ip_address == "172.20.0.2"
    assert ports(world) == {"web.default"} and "lan" not in world.rows("Logical_Switch") and not messages(world)


@pytest.fixture
def lan(blue: FakeCluster) -> FakeCluster:
    """With a network of macvlan, too. Its Subnet lists the Namespace."""
    macvlan = {"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.default"}}
    blue.apply(network("lan", macvlan), subnet("lan", "172.20.0.0/24", "lan.default", namespaces=["default"]))
    return blue


def addresses(cluster: FakeCluster, name: str = "web") -> dict[str, str]:
    """By interface."""
    held = cluster.get(PODS, name, "default")
    return {
        interface: cluster.get(IPS, port_of(held.metadata, provider)).spec.ip_address for interface, provider in interfaces_of(held).items()
    }


@pytest.mark.parametrize("networks", ["blue,blue", "lan,lan", "lan@net1,lan@net2", "lan@net1,lan"])
def test_each_interface_in_one_network_has_its_own_address(lan: FakeCluster, networks: str) -> None:
    lan.apply(in_networks("web", networks))
    held = addresses(lan)
    assert held.keys() == {"eth0", "net1", "net2"} and len({*held.values()}) == 3 and not messages(lan)
    again = lan.restarted()
    assert not again.writes
    again.apply(in_networks("web", networks.partition(",")[0]))
    assert addresses(again)["net1"] == held["net1"]


def test_a_further_interface_in_the_network_of_eth0(blue: FakeCluster) -> None:
    blue.apply(pod("web", annotations={DEFAULT_NETWORK: "default/blue", NETWORKS: "blue"}))
    assert addresses(blue) == {"eth0": "10.91.0.2", "net1": "10.91.0.3"}


@pytest.mark.parametrize("networks", ["lan", "lan@m1,lan@m2"])
@pytest.mark.parametrize("left", [{}, {NETWORKS: "blue"}])
def test_the_address_of_a_macvlan_stays_with_its_pod(lan: FakeCluster, networks: str, left: dict[str, str]) -> None:
    """The interface stays in the pod, whatever the annotation says."""
    lan.apply(in_networks("web", networks))
    lan.apply(pod("web", annotations=left))
    lan = lan.restarted()
    assert not lan.writes and not messages(lan)
    lan.apply(in_networks("db", "lan", **{"lan.default.kubernetes.io/ip_address": "172.20.0.2"}))
    assert "net1" not in addresses(lan, "db")
    lan.delete(PODS, "web", "default")
    assert addresses(lan, "db")["net1"] == "172.20.0.2" and lan.engine.ipam.count("lan") == 1


@pytest.mark.parametrize("sees_ip_object", [True, False], ids=["stays", "the limitation failover-ipam-only"])
def test_the_address_of_a_macvlan_in_a_failover(lan: FakeCluster, sees_ip_object: bool) -> None:
    """No port records it, and the annotations of the former leader are still on their way."""
    lan.apply(in_networks("former", "lan"))
    lan.apply(in_networks("web", "lan"))
    lan.delete(PODS, "former", "default")
    before = addresses(lan)
    held = lan.get(PODS, "web", "default")
    lan.caches[PODS.resource].upsert(replace(held, metadata=replace(held.metadata, annotations={NETWORKS: "lan"}, resource_version="")))
    if not sees_ip_object:
        lan.caches[IPS.resource].remove(Key(IPS.resource, "", "web.default.lan.default"))
    assert (addresses(lan.restarted()) == before) is sees_ip_object


@pytest.mark.parametrize(
    ("phase", "used", "is_told"), [("Running", "172.20.0.2", False), ("Running", "172.20.0.7", True), ("Pending", "172.20.0.7", False)]
)
def test_a_macvlan_with_another_address_than_is_recorded(lan: FakeCluster, phase: str, used: str, is_told: bool) -> None:
    lan.apply(in_networks("web", "lan"))
    reported = json.dumps([{"name": "kube-ovn", "ips": [addresses(lan)["eth0"]]}, {"name": "default/lan", "ips": [used]}])
    lan.apply({**in_networks("web", "lan", **{NETWORK_STATUS: reported}), "status": {"phase": phase}})
    assert ("uses 172.20.0.7 in Subnet lan, but 172.20.0.2 is recorded" in "".join(messages(lan))) is is_told


def test_annotations_alone_keep_no_address(lan: FakeCluster) -> None:
    lan.apply(pod("web", annotations={"lan.default.kubernetes.io/allocated": "true"}))
    assert lan.engine.ipam.count("lan") == 0


def test_a_subnet_of_another_plugin_gives_no_port(lan: FakeCluster) -> None:
    lan.apply(pod("plain"))
    assert lan.get(IPS, "plain.default").spec.subnet == "ovn-default"
    expected = "Subnet lan only has addresses for interfaces of another CNI plugin"
    first = pod("web", annotations={"ovn.kubernetes.io/logical_switch": "lan"})
    assert expected in lan.review(first).warnings[0]
    lan.apply(first, in_networks("db", "blue", **{"blue.default.ovn.kubernetes.io/logical_switch": "lan"}))
    assert expected in messages(lan)[0] and expected in messages(lan, "db")[0]
    assert ports(lan) == {"plain.default", "db.default"} and lan.engine.ipam.count("lan") == 0


def test_a_default_network_without_a_namespace_is_in_that_of_multus(blue: FakeCluster) -> None:
    blue.apply(network("blue", namespace="kube-system"), subnet("red", "10.93.0.0/24", "blue.kube-system.ovn"))
    blue.apply(pod("web", annotations={DEFAULT_NETWORK: "blue", NETWORKS: "blue"}))
    assert addresses(blue) == {"eth0": "10.93.0.2", "net1": "10.91.0.2"}
    for name in ("default/blue", "blue"):  # a pod that runs stays where it is
        blue.apply(pod("db", annotations={DEFAULT_NETWORK: name}))
        assert addresses(blue, "db") == {"eth0": "10.91.0.3"}


@pytest.mark.parametrize("mac", ["DE-AD-00-00-BE-AF", "dead.0000.beaf"])
def test_a_mac_address_in_any_form_that_multus_takes(blue: FakeCluster, mac: str) -> None:
    blue.apply(in_networks("web", json.dumps([{"name": "blue", "mac": mac}])))
    assert blue.rows("Logical_Switch_Port")["web.default.blue.default.ovn"]["addresses"] == {"de:ad:00:00:be:af 10.91.0.2"}
    assert not messages(blue)


def test_subnets_outside_of_ovn_may_have_addresses_of_a_vpc(world: FakeCluster) -> None:
    world.apply(subnet("lan", "10.16.0.0/24", "lan.default"), subnet("wan", "10.16.0.0/25", "wan.default"))
    assert {failure.key.name for failure in world.failures} == {"wan"}


def test_addresses_of_all_networks_are_kept(blue: FakeCluster) -> None:
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "s", "controller": True}
    replicas = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db", "namespace": "default", "uid": "s"}, "spec": {}}
    blue.apply(replicas, pod("db-0", annotations={NETWORKS: "blue"}, ownerReferences=[owner]))
    before = {ip.metadata.name: ip.spec.ip_address for ip in blue.caches[IPS.resource].all()}
    blue.delete(PODS, "db-0", "default")
    blue = blue.restarted()
    blue.apply(in_networks("other", "blue"))
    blue.apply(pod("db-0", annotations={NETWORKS: "blue"}, ownerReferences=[owner]))
    after = {ip.metadata.name: ip.spec.ip_address for ip in blue.caches[IPS.resource].all()}
    assert before.items() <= after.items() and "db-0.default.blue.default.ovn" in before
    blue.delete(PODS, "db-0", "default")
    blue.apply(pod("db-0", ownerReferences=[owner]))  # the next one is in the default network only
    assert blue.get(IPS, "db-0.default.blue.default.ovn") is None


def test_beside_another_cni_plugin_a_pod_has_further_interfaces_alone() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, cluster=ClusterConfig(non_primary_cni=True))
    cluster.apply(node("n1"), network("blue"), subnet("blue", "10.91.0.0/24"))
    cluster.apply(in_networks("web", "blue"), pod("plain"))
    assert ports(cluster) == {"web.default.blue.default.ovn"}
    assert "ovn.kubernetes.io/allocated" not in cluster.get(PODS, "web", "default").metadata.annotations
    assert messages(cluster) == messages(cluster, "plain") == []
    assert cluster.ask("explain", PODS, "web", "default") == ["has 10.91.0.2 of Subnet blue in network blue.default.ovn"]


def test_a_virtual_machine_keeps_the_addresses_of_all_interfaces(blue: FakeCluster) -> None:
    def launcher(name: str) -> dict[str, object]:
        owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "vm", "uid": "run", "controller": True}
        return pod(name, annotations={NETWORKS: "blue"}, ownerReferences=[owner])

    blue.apply({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm", "namespace": "default"}})
    blue.apply(launcher("first"))
    before = [blue.get(IPS, port).spec.ip_address for port in ("vm.default", "vm.default.blue.default.ovn")]
    blue.delete(PODS, "first", "default")
    blue.apply(in_networks("other", "blue"), launcher("second"))
    assert before == [blue.get(IPS, port).spec.ip_address for port in ("vm.default", "vm.default.blue.default.ovn")]


def test_nobody_takes_an_interface_by_the_name_of_its_port(blue: FakeCluster) -> None:
    """Pod ``web.shop.blue.default`` in Namespace ``ovn`` would have the port that pod ``web`` in ``shop`` has in the network ``blue``."""
    blue.apply(pod("web", "shop", annotations={NETWORKS: "default/blue"}))
    held = blue.get(IPS, "web.shop.blue.default.ovn").spec
    blue.apply(pod("web.shop.blue.default", "ovn"))
    assert blue.get(IPS, "web.shop.blue.default.ovn").spec == held and held.namespace == "shop"
    assert blue.failures[-1].reason == "PortNameConflict" and blue.failures[-1].key.namespace == "ovn"
