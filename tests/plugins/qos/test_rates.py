"""What the annotations of pods and nodes become: rows of OVN, and queues of the node's switch."""

from __future__ import annotations

from itertools import product
from typing import Any

import pytest

from ovnloom.core.base.errors import Invalid
from ovnloom.core.config import Config
from ovnloom.core.kube.kinds import NODES, PODS, Pod
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.qos.model import rounded
from ovnloom.plugins.qos.plugin import QosPlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.node import OvsQos
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once, default_cluster

P = "ovn.kubernetes.io/"


# Traffic that leaves by a node goes to its port or, if a Subnet has several gateways, to a port that all nodes have
OUT_BY_N1 = 'outport == "node-n1" || (outport == "exit@nodes" && is_chassis_resident("node-n1"))'


def notes(**said: str) -> dict[str, str]:
    return {P + key: value for key, value in said.items()}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, QosPlugin)
    made.apply(node("n1"))
    return made


def limits(cluster: FakeCluster) -> dict[str, Any]:
    return {row["match"]: (row["direction"], row["bandwidth"]) for row in cluster.rows("QoS").values()}


def test_what_a_pod_sends_is_limited_by_ovn_and_follows_the_annotation(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", annotations=notes(egress_rate="10", ingress_rate="20")))
    assert limits(cluster) == {'inport == "web.default"': ("from-lport", {"rate": 10_000, "burst": 8_000})}
    cluster.apply(pod("web", annotations=notes(egress_rate="30", egress_burst="5")))
    assert limits(cluster) == {'inport == "web.default"': ("from-lport", {"rate": 30_000, "burst": 5_000})}
    for none in ("0", ""):
        cluster.apply(pod("web", annotations=notes(egress_rate=none)))
        assert not limits(cluster)
    cluster.apply(pod("web", annotations=notes(egress_rate="4294967")))
    assert limits(cluster)
    cluster.delete(PODS, "web", "default")
    assert not limits(cluster)


def test_with_netem_on_the_port_ovn_limits_both_ways(cluster: FakeCluster) -> None:
    cluster.apply(pod("far", annotations=notes(ingress_rate="20", latency="100")))
    assert limits(cluster) == {'outport == "far.default"': ("to-lport", {"rate": 20_000, "burst": 16_000})}


def test_the_rates_of_a_node_are_seen_from_its_pods(cluster: FakeCluster) -> None:
    cluster.apply(node("n1", annotations=notes(ingress_rate="100", egress_rate="50")))
    assert limits(cluster) == {
        OUT_BY_N1: ("to-lport", {"rate": 50_000, "burst": 40_000}),
        'inport == "node-n1"': ("from-lport", {"rate": 100_000, "burst": 80_000}),
    }


def test_the_rate_of_a_node_counts_for_a_subnet_with_several_gateways() -> None:
    cluster = default_cluster()
    for name in ("n1", "n2"):
        cluster.apply(node(name, f"192.0.2.{name[1]}", annotations={P + "chassis": f"c{name[1]}", **notes(egress_rate="10")}))
    spec = {"cidrBlock": "10.20.0.0/24", "gatewayType": "centralized", "gatewayNode": "n1,n2"}
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": spec})
    ports = cluster.rows("Logical_Switch_Port")
    [next_hop] = cluster.rows("Logical_Router_Policy")["ovn-cluster|29000|ip4.src == 10.20.0.0/24"]["nexthops"]
    [exit_port] = [name for name, port in ports.items() if any(next_hop in str(entry).split() for entry in port["addresses"])]
    assert OUT_BY_N1 in limits(cluster) and f'outport == "{exit_port}"' in OUT_BY_N1
    assert {port["external_ids"]["ls"] for port in (ports[exit_port], ports["node-n1"])} == {"join"}, "one row reaches both"


def test_a_wrong_rate_keeps_the_last_good_one_of_a_pod(cluster: FakeCluster) -> None:
    cluster.apply(pod("web", annotations=notes(egress_rate="10")))
    before = limits(cluster)
    for wrong in ("fast", "-1", "1.5", " 3", "10M", "4294968", "9" * 10_000, "\u0661\u0660", '1" || 1'):
        cluster.apply(pod("web", annotations=notes(egress_rate=wrong)))
        assert limits(cluster) == before
        assert "egress_rate" in cluster.failures[-1].message and "write it in Mbit/s" in cluster.failures[-1].message
        assert len(cluster.failures[-1].message) < 300


def test_a_node_with_a_wrong_rate_is_served_and_its_other_rates_count(cluster: FakeCluster) -> None:
    cluster.apply(node("n2", annotations=notes(egress_rate="10", ingress_rate="fast")))
    assert list(limits(cluster)) == [OUT_BY_N1.replace("n1", "n2")]
    assert any("'fast' is not a whole number" in failure.message for failure in cluster.failures)
    found = cluster.get(NODES, "n2")
    assert found.metadata.annotations[P + "allocated"] == "true"


def test_the_annotations_are_supported(cluster: FakeCluster) -> None:
    words = ("ingress_rate", "egress_rate", "ingress_burst", "egress_burst", "latency", "jitter", "limit", "loss")
    cluster.apply(pod("web", annotations=notes(**dict.fromkeys(words, "1"))))
    cluster.apply(node("n1", annotations=notes(**dict.fromkeys(words[:4], "1"))))
    assert not cluster.failures


def of_port(**said: str) -> list[Any]:
    asked = Pod(metadata=Metadata(name="web", namespace="shop", annotations=notes(**said)))
    found = [
        o for o in load(AGENT, Config()).fan_out("pod_state", pod=asked, port="abc_h", provider="ovn", view=None) if o.plugin.name == "qos"
    ]
    if not found:
        return []
    if found[0].error:
        raise found[0].error
    return list(found[0].result)


IDS = {"iface-id": "web.shop", "pod": "shop/web"}


def test_what_a_pod_receives_waits_in_a_queue() -> None:
    queue = {"min-rate": "300000000", "max-rate": "300000000", "burst": "240000000"}
    assert of_port(ingress_rate="300") == [OvsQos("abc_h", "linux-htb", {"max-rate": "300000000"}, {0: queue}, IDS)]
    [without_burst] = of_port(ingress_rate="300", ingress_burst="0")
    assert without_burst.queues[0] == queue
    [limited] = of_port(ingress_rate="1", ingress_burst="100000")
    assert limited.queues[0]["burst"] == "60000000", "the kernel cannot count more than some minutes of the rate"
    assert of_port(egress_rate="5") == of_port(ingress_rate="0") == of_port() == []


def test_netem_has_the_switchs_units() -> None:
    [delayed] = of_port(latency="600", jitter="400", limit="2000", loss="10", ingress_rate="5")
    config = {"latency": "600000", "jitter": "400000", "limit": "2000", "loss": "10"}
    assert delayed == OvsQos("abc_h", "linux-netem", config, external_ids=IDS)


def test_a_fraction_of_a_percent_is_lost_as_a_whole_one(cluster: FakeCluster) -> None:
    for said, lost in (("0.5", "1"), (".2", "1"), ("1.4", "1"), ("99.5", "100"), ("0.0", "0"), ("7", "7")):
        [lossy] = of_port(loss=said)
        assert lossy.other_config == {"loss": lost}
    cluster.apply(pod("web", annotations=notes(loss="0.5", egress_rate="10")))
    told = {failure.message for failure in cluster.failures}
    assert told == {"annotation ovn.kubernetes.io/loss: '0.5' counts as 1: the switch knows whole numbers only"}
    assert next(iter(rounded({"ovn.kubernetes.io/loss": "0.4"}))).endswith("'0.4' counts as 1: the switch knows whole numbers only")
    assert limits(cluster), "its author is told, and the pod starts"
    cluster.apply(pod("web", annotations=notes(loss="100.1")))
    assert "is not a number from 0 to 100" in cluster.failures[-1].message


@pytest.mark.parametrize("further", [{}, {"latency": "1"}])
def test_whatever_is_accepted_ovn_can_count(cluster: FakeCluster, further: dict[str, str]) -> None:
    """ovn-nb.ovsschema, ``QoS.bandwidth``."""
    for rate, burst in product(("1", "4294967"), ("", "0", "00", "+1", "4294967")):
        rates = notes(egress_rate=rate, ingress_rate=rate, egress_burst=burst, ingress_burst=burst)
        cluster.apply(pod("web", annotations=rates | notes(**further)))
        cluster.apply(node("n1", annotations=rates))
        counted = [number for _, bandwidth in limits(cluster).values() for number in bandwidth.values()]
        assert len(counted) == 2 * (4 if further else 3) and all(1 <= number <= 4294967295 for number in counted), (rate, burst)
    assert not cluster.failures


def test_the_node_keeps_to_the_last_good_answer() -> None:
    with pytest.raises(Invalid, match="'x' is not a whole number from 0 to 60000; write it in ms"):
        of_port(latency="x")
