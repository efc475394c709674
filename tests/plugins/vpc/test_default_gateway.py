"""The ConfigMap ``ovn-external-gw-config``: how the default Vpc leaves the cluster by a network outside."""

from __future__ import annotations

from ovnloom.plugins.vpc.model import PROVIDER_NETWORKS
from ovnloom.sdk import CONFIG_MAPS, IPS, SUBNETS
from ovnloom.sdk.names import report_key
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster
from tests.plugins.vpc.objects import Manifest, gateway, manifest, message, physical, status
from tests.plugins.vpc.test_external import gateways

PORT, NAME = "ovn-cluster-external", "ovn-external-gw-config"


def config(**data: str) -> Manifest:
    keys = {key.replace("_", "-"): value for key, value in data.items()}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": NAME, "namespace": "kube-system"}, "data": keys}


@built_once
def cluster_of(label: str = "false") -> FakeCluster:
    made = default_cluster()
    made.apply(*(gateway(number, label=label) for number in (1, 2, 3)))
    return made


def told(cluster: FakeCluster) -> str:
    return "\n".join(failure.message for failure in cluster.failures if failure.key.name == NAME)


def test_a_missing_config_map_changes_nothing() -> None:
    cluster = cluster_of(label="true")
    cluster.apply(*physical())
    assert PORT not in cluster.rows("Logical_Router_Port") and not status(cluster, "ovn-cluster")["enableExternal"]
    assert not cluster.restarted().writes


def test_with_a_subnet_it_says_which_nodes_are_gateways() -> None:
    cluster = cluster_of()
    cluster.apply(*physical(excludeIps=["10.5.204.2..10.5.204.100"]))
    cluster.apply(config(enable_external_gw="true", type="centralized", external_gw_nodes="n2,n1", external_gw_addr="10.5.204.254/24"))
    assert cluster.rows("Logical_Router_Port")[PORT]["networks"] == {"10.5.204.101/24"} and gateways(cluster, PORT) == ["c2", "c1"]
    assert status(cluster, "ovn-cluster")["enableExternal"] and not message(cluster, "ovn-cluster") and not cluster.failures
    cluster.apply(config(external_gw_nodes="n3"))
    assert gateways(cluster, PORT) == ["c3"]
    cluster.apply(config(type="distributed"))
    assert gateways(cluster, PORT) == ["c3"] and not cluster.restarted().units
    cluster.apply(config(enable_external_gw="false"))
    assert PORT not in cluster.rows("Logical_Router_Port") and cluster.get(SUBNETS, "external"), "which is its author's"


def test_without_a_subnet_one_follows_from_it() -> None:
    cluster = cluster_of()
    nic = {"external_gw_nic": "eth1", "nic_ip": "172.56.0.1/16", "nic_mac": "16:52:f3:13:6a:25", "external_gw_addr": "172.56.0.254/16"}
    cluster.apply(config(external_gw_nodes="n2", **nic))
    network = cluster.get(PROVIDER_NETWORKS, "external")
    assert (network.spec.default_interface, network.spec.exclude_nodes) == ("eth1", ("n1", "n3"))
    assert "no Node that external-gw-nodes names is in ProviderNetwork external" in message(cluster, "ovn-cluster")
    node = gateway(2, label="false")
    node["metadata"]["labels"][report_key("external", "ready")] = "true"  # its agent has the NIC in the bridge now
    cluster.apply(node)
    port = cluster.rows("Logical_Router_Port")[PORT]
    assert (port["networks"], port["mac"], gateways(cluster, PORT)) == ({"172.56.0.1/16"}, "16:52:f3:13:6a:25", ["c2"])
    assert cluster.rows("Logical_Switch_Port")["localnet.external"]["options"] == {"network_name": "external"}
    assert not cluster.failures and not message(cluster, "ovn-cluster")
    again = cluster.restarted()
    assert not again.units and not again.writes
    again.delete(CONFIG_MAPS, NAME, "kube-system")
    assert not any(again.get(kind, "external") for kind in (SUBNETS, PROVIDER_NETWORKS)) and again.get(IPS, PORT) is None
    assert "external" not in again.rows("Logical_Switch") and PORT not in again.rows("Logical_Router_Port")


def test_objects_of_others_stay_as_they_are() -> None:
    cluster = cluster_of()
    cluster.apply(manifest("ProviderNetwork", "external", defaultInterface="eth7"))
    cluster.apply(config(external_gw_nic="eth1", nic_ip="172.56.0.1/16", external_gw_addr="172.56.0.254/16", external_gw_nodes="n1"))
    assert cluster.get(PROVIDER_NETWORKS, "external").spec.default_interface == "eth7" and cluster.get(SUBNETS, "external") is None


def test_what_is_wrong_is_said() -> None:
    cluster = cluster_of()
    cluster.apply(config(type="both", nic_ip="eth1", external_gw_addr="172.56.0.254", external_gw_nodes="n9"))
    for words in (
        "data.type: 'both' is unknown",
        "data.nic-ip: 'eth1' is not an address",
        "data.external-gw-addr: '172.56.0.254' is not an address with a prefix length",
        "data.external-gw-nodes: there is no Node 'n9'",
        "data: there is no Subnet external; create it on a Vlan, or set external-gw-nic",
    ):
        assert words in told(cluster)


def test_the_default_vpc_can_name_external_subnets_itself() -> None:
    """Then the ConfigMap does not count, as in Kube-OVN."""
    cluster = cluster_of(label="true")
    cluster.apply(*physical("extra"), config(external_gw_nodes="n1"))
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True, extraExternalSubnets=["extra"]))
    assert len(gateways(cluster, "ovn-cluster-extra")) == 3 and status(cluster, "ovn-cluster")["extraExternalSubnets"] == ["extra"]


def test_another_vpc_gets_its_address_in_the_generated_subnet_by_an_ovn_eip() -> None:
    cluster = cluster_of()
    cluster.apply(config(external_gw_nic="eth1", nic_ip="172.56.0.1/16", external_gw_addr="172.56.0.254/16", external_gw_nodes="n1"))
    cluster.apply(manifest("Vpc", "lime", enableExternal=True))
    assert "there is no address for the router in Subnet external" in message(cluster, "lime")
    cluster.apply(manifest("OvnEip", "lime-external", externalSubnet="external", type="lrp", v4Ip="172.56.0.2"))
    assert cluster.get(IPS, "lime-external").addresses == ("172.56.0.2",)
    assert "there is no address" not in message(cluster, "lime")


def test_its_nodes_are_gateways_of_every_vpc() -> None:
    cluster = cluster_of()
    cluster.apply(*physical(), config(external_gw_nodes="n2,n1", external_gw_addr="10.5.204.254/24,fd05::254/64"))
    cluster.apply(manifest("Vpc", "lime", enableExternal=True))
    assert sorted(gateways(cluster)) == ["c1", "c2"] and not message(cluster, "lime") and not told(cluster)
    cluster.apply(config(enable_external_gw="false"))
    assert not gateways(cluster)


def test_the_generated_subnet_has_both_families() -> None:
    cluster, data = (
        cluster_of(),
        {"external_gw_nodes": "n2", "external_gw_nic": "eth1", "external_gw_addr": "fd56::254/64, 172.56.0.254/16"},
    )
    cluster.apply(gateway(2, "external"), config(**data, nic_ip="172.56.0.1/16"))
    assert cluster.get(SUBNETS, "external").spec.cidr_block == "172.56.0.0/16" and "has one family" in told(cluster)
    cluster = cluster_of()
    cluster.apply(gateway(2, "external"), config(**data, nic_ip="172.56.0.1/16,fd56::1/64"))
    assert cluster.get(SUBNETS, "external").spec.gateway == "172.56.0.254,fd56::254" and not cluster.failures
    assert cluster.rows("Logical_Router_Port")[PORT]["networks"] == {"172.56.0.1/16", "fd56::1/64"}
    again = cluster.restarted()
    assert not again.units and not again.writes
