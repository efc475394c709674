"""A pod in several networks: what other plugins do for each of its interfaces."""

from __future__ import annotations

import pytest

from ovnloom.core.engine.restart import PortElements
from ovnloom.core.kube.names import NETWORKS
from ovnloom.plugins.acl.security_group import DENY_ALL_GROUP
from ovnloom.sdk import IPS, PODS, RowKey, key_of
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions import repository
from tests.copies import built_once, default_cluster
from tests.plugins.acl.words import network_policy, security_group
from tests.plugins.subnet.test_attachments import network, subnet

BLUE = "blue.default.ovn.kubernetes.io/"
ETH0, INTERFACE = "web.default", "web.default.blue.default.ovn"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """With the networks ``blue``, and ``lan`` of macvlan."""
    made = default_cluster()
    lan = {"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.default"}}
    made.apply(network("blue"), subnet("blue", "10.91.0.0/24"), network("lan", lan), subnet("lan", "172.20.0.0/24", "lan.default"))
    return made


def web(**annotations: str) -> dict[str, object]:
    notes = {NETWORKS: "blue,lan", **{BLUE + key.replace("__", "-"): value for key, value in annotations.items()}}
    return pod("web", annotations=notes, labels={"app": "web"})


def members(cluster: FakeCluster, group: str) -> set[str]:
    replica, held = cluster.database.replica, cluster.rows("Port_Group")[group]["ports"]
    return {name for name in cluster.rows("Logical_Switch_Port") if replica.by_key(RowKey("Logical_Switch_Port", name)) in held}


@pytest.mark.parametrize("policy_first", [True, False])
@pytest.mark.parametrize(
    ("networks", "ports", "peers"),
    [
        ("", {ETH0, INTERFACE}, {"ovn-default", "blue", "lan"}),
        ("ovn", {ETH0}, {"ovn-default"}),
        ("default/blue", {INTERFACE}, {"blue"}),
        ("ovn,default/blue", {ETH0, INTERFACE}, {"ovn-default", "blue"}),
        ("other/blue", set(), set()),
    ],
)
def test_a_policy_holds_on_the_interfaces_in_its_networks(
    cluster: FakeCluster, networks: str, ports: set[str], peers: set[str], policy_first: bool
) -> None:
    policy = network_policy(
        "shut", ingress=[{"from": [{"podSelector": {}}]}], annotations={"ovn.kubernetes.io/network_policy_for": networks}
    )
    cluster.apply(*((policy, web()) if policy_first else (web(), policy)))
    addresses = {ip.spec.ip_address: ip.spec.subnet for ip in cluster.caches[IPS.resource].all()}
    for state in (cluster, cluster.restarted()):
        assert members(state, "shut.default") == ports
        [match] = {str(row["match"]) for row in state.rows("ACL").values() if "$as." in str(row["match"]) and "_v4" in str(row["match"])}
        named = match.partition("$")[2].partition("_v4")[0]
        assert {addresses[str(one)] for one in state.rows("Address_Set")[f"{named}_v4"]["addresses"]} == peers
    cluster.apply(pod("web", annotations={NETWORKS: ""}))
    assert members(cluster, "shut.default") == ports - {INTERFACE}
    cluster.delete(PODS, "web", "default")
    assert not members(cluster, "shut.default")


def test_each_interface_has_its_own_security_groups(cluster: FakeCluster) -> None:
    cluster.apply(security_group("office"), web(security_groups="office"))
    assert members(cluster, "ovn.sg.office") == members(cluster, DENY_ALL_GROUP) == {INTERFACE}
    cluster.apply(web(security_groups="late"))
    assert members(cluster, DENY_ALL_GROUP) == {INTERFACE}
    assert f"annotation {BLUE}security_groups: there is no SecurityGroup 'late'" in cluster.failures[-1].message


def test_each_interface_has_its_own_rates_and_dhcp_options(cluster: FakeCluster) -> None:
    cluster.apply(web(egress_rate="5", dhcp__v4__options="lease_time=60"))
    [limit] = cluster.rows("QoS").values()
    assert limit["match"] == f'inport == "{INTERFACE}"' and limit["bandwidth"]["rate"] == 5000  # type: ignore[index,call-overload]
    ports = cluster.rows("Logical_Switch_Port")
    assert ports[INTERFACE]["dhcpv4_options"] and not ports[ETH0]["dhcpv4_options"]
    cluster.apply(web(egress_rate="fast", dhcp__v4__options="x"))
    told = {failure.message.partition(": ")[0] for failure in cluster.failures}
    assert told == {f"annotation {BLUE}egress_rate", f"annotation {BLUE}dhcp-v4-options"}
    assert not cluster.rows("QoS") and INTERFACE in cluster.rows("Logical_Switch_Port")


def test_the_manifests_of_the_manual_work() -> None:
    cluster = default_cluster()
    for manifests in repository.blocks(repository.text("docs/attachments.md"), "yaml"):
        cluster.apply(manifests)
    cluster.apply(pod("web"), pod("db", annotations={NETWORKS: "default/storage@data1,default/storage@data2,lan"}))
    assert not cluster.failures
    assert {name for name in cluster.rows("Logical_Switch_Port") if ".storage." in name} == {
        "web.default.storage.default.ovn",
        "db.default.storage.default.ovn.data1",
        "db.default.storage.default.ovn.data2",
    }
    assert cluster.get(IPS, "db.default.lan.default").spec.ip_address == "172.20.0.2"


def test_all_interfaces_of_a_pod_that_is_not_rendered_stay_in_their_groups(cluster: FakeCluster) -> None:
    cluster.apply(web())
    found, replica = cluster.get(PODS, "web", "default"), cluster.database.replica
    staying = PortElements(replica, [(key_of(PODS, found), found.metadata.uid)], lambda key: found)
    for port in (ETH0, INTERFACE):
        assert replica.by_key(RowKey("Logical_Switch_Port", port)) in staying
        assert cluster.get(IPS, port).spec.ip_address in staying


def test_a_pod_that_is_invalid_keeps_its_interfaces_and_policies_over_a_restart(cluster: FakeCluster) -> None:
    cluster.apply(network_policy("shut", ingress=[]), web(), pod("db"))
    cluster.apply(pod("web", annotations={"ovn.kubernetes.io/egress_rate": "fast"}))
    assert "egress_rate: 'fast'" in cluster.failures[-1].message
    again = cluster.restarted()
    assert members(cluster, "shut.default") == members(again, "shut.default") == {ETH0, INTERFACE, "db.default"}
    assert {ETH0, INTERFACE} <= again.rows("Logical_Switch_Port").keys()
