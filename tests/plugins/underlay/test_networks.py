"""ProviderNetworks and Vlans: which nodes are in, which VLAN counts, who keeps whom."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, VLANS
from ovnloom.sdk import NODES, PODS, SUBNETS, Kind
from ovnloom.sdk.names import GATEWAY, PROVIDER_NETWORK, report_key
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once, default_cluster
from tests.plugins.underlay.objects import in_network, network, vlan


def status(cluster: FakeCluster, kind: Kind[Any], name: str) -> dict[str, Any]:
    return dict(msgspec.json.decode(cluster.get(kind, name).status))


def conditions(cluster: FakeCluster, kind: Kind[Any] = PROVIDER_NETWORKS, name: str = "net1") -> dict[str, tuple[str, str]]:
    return {one.get("node", ""): (one["status"], one["message"]) for one in status(cluster, kind, name)["conditions"]}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """n1 and n2 are in the network, n3 says nothing yet."""
    made = default_cluster()
    made.apply(in_network("n1", "192.0.2.1"), in_network("n2", "192.0.2.2", 9000), node("n3", "192.0.2.3"), network())
    return made


def test_status_says_which_nodes_are_in(cluster: FakeCluster) -> None:
    told = status(cluster, PROVIDER_NETWORKS, "net1")
    assert (told["ready"], told["readyNodes"], told["notReadyNodes"]) == (False, ["n1", "n2"], ["n3"])
    about = conditions(cluster)
    assert about["n2"] == ("True", "through eth1, MTU 9000")
    assert about["n3"][0] == "False" and "node n3 has not reported its bridge yet" in about["n3"][1]
    cluster.apply(node("n3", "192.0.2.3", annotations={report_key("net1", "err_mesg"): "there is no NIC eth1"}))
    assert conditions(cluster)["n3"] == ("False", "there is no NIC eth1")
    cluster.apply(in_network("n3", "192.0.2.3"))
    assert status(cluster, PROVIDER_NETWORKS, "net1")["ready"] is True


def test_what_a_takeover_could_not_keep_is_a_warning(cluster: FakeCluster) -> None:
    degraded = in_network("n2", "192.0.2.2")
    degraded["metadata"]["annotations"] = {report_key("net1", "warning"): "nobody renews the lease"}
    cluster.apply(degraded)
    assert conditions(cluster)["n2"][0] == "True" and conditions(cluster)["n2"][1].endswith("; but nobody renews the lease")
    assert "node n2: nobody renews the lease" in [failure.message for failure in cluster.failures]


def test_a_node_that_is_excluded_is_not_waited_for(cluster: FakeCluster) -> None:
    cluster.apply(network(excludeNodes=["n3"]))
    assert status(cluster, PROVIDER_NETWORKS, "net1")["ready"] is True
    assert conditions(cluster).keys() == {"", "n1", "n2"}
    cluster.apply(network(excludeNodes=[], nodeSelector={"matchLabels": {"rack": "a"}}))
    assert status(cluster, PROVIDER_NETWORKS, "net1")["ready"] is False, "no node has the label"
    cluster.delete(NODES, "n2")
    cluster.apply(network(nodeSelector=None))
    assert conditions(cluster).keys() == {"", "n1", "n3"}


def test_a_node_may_say_itself_how_it_is_in(cluster: FakeCluster) -> None:
    """By annotations, as before ``excludeNodes`` and ``customInterfaces``."""
    cluster.apply(node("n3", "192.0.2.3", annotations={report_key("net1", "exclude"): "true", report_key("net1", "interface"): "eth7"}))
    assert status(cluster, PROVIDER_NETWORKS, "net1")["notReadyNodes"] == []
    net1, n3 = cluster.get(PROVIDER_NETWORKS, "net1"), cluster.get(NODES, "n3")
    assert not net1.includes(n3) and net1.nic_of(n3) == "eth7"


def test_of_two_vlans_with_one_id_the_older_counts(cluster: FakeCluster) -> None:
    cluster.apply(vlan("first", 40))
    cluster.apply(vlan("second", 40), vlan("bare", 0), vlan("bare-too", 0))
    assert not status(cluster, VLANS, "first").get("conflict") and status(cluster, VLANS, "second")["conflict"]
    assert "40 of ProviderNetwork net1 is Vlan first already" in conditions(cluster, VLANS, "second")[""][1]
    assert status(cluster, PROVIDER_NETWORKS, "net1")["vlans"] == ["bare", "bare-too", "first"]
    cluster.apply(vlan("second", 41))
    assert conditions(cluster, VLANS, "second")[""] == ("True", "")
    assert status(cluster, PROVIDER_NETWORKS, "net1")["vlans"] == ["bare", "bare-too", "first", "second"]


def test_what_is_used_stays(cluster: FakeCluster) -> None:
    cluster.apply(vlan("office", 10))
    assert "ProviderNetwork net1 is used by Vlan office; delete that first" in cluster.refused_deletion(PROVIDER_NETWORKS, "net1")[0]
    assert not cluster.refused_deletion(VLANS, "office") and not cluster.refused_deletion(SUBNETS, "ovn-default")
    cluster.delete(PROVIDER_NETWORKS, "net1")
    assert conditions(cluster)[""] == ("False", "ProviderNetwork net1 is used by Vlan office; delete that first")
    cluster.delete(VLANS, "office")
    assert cluster.get(PROVIDER_NETWORKS, "net1") is None


def test_the_default_subnet_can_be_in_a_vlan() -> None:
    """From the first start on, by the configuration file."""
    of_subnet = {"cidr": "10.70.0.0/24", "gateway": "10.70.0.254", "vlan": "ovn-vlan"}
    settings = {"subnet": of_subnet, "underlay": {"interface": "eth1", "id": 7}}
    plugins = [{name: settings[name]} if name in settings else name for name in Config().plugins if isinstance(name, str)]
    cluster = FakeCluster(*load(CONTROLLER, Config(plugins=tuple(plugins))).plugins)
    ready = {report_key("provider", "ready"): "true"}
    cluster.apply(node("n1", "192.0.2.1", labels=ready), pod("a"))
    assert (cluster.get(VLANS, "ovn-vlan").tag, cluster.get(PROVIDER_NETWORKS, "provider").spec.default_interface) == (7, "eth1")
    assert cluster.rows("Logical_Switch_Port")["localnet.ovn-default"]["tag"] == {7}
    notes = cluster.get(PODS, "a", "default").metadata.annotations
    assert (notes[GATEWAY], notes[PROVIDER_NETWORK]) == ("10.70.0.254", "provider")
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vlan", "metadata": {"name": "ovn-vlan"}, "spec": {"id": 8}})
    assert cluster.restarted().get(VLANS, "ovn-vlan").tag == 8, "what users change stays"


def test_a_restart_writes_nothing(cluster: FakeCluster) -> None:
    cluster.apply(vlan("office", 10))
    again = cluster.restarted()
    assert not again.writes and not again.units
