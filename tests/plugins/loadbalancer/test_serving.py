"""Who answers at the address, what ``status``, ``explain`` and ``trace`` say of it, and what it costs."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import Packet, PacketPath, Verdict, follow, framed
from ovnloom.core.base.net import address
from ovnloom.plugins.loadbalancer.model import SERVICES, SOURCE_RANGES
from ovnloom.plugins.loadbalancer.plugin import LoadBalancerPlugin
from ovnloom.sdk.names import EXTERNAL_SUBNET, USERSPACE_DATAPATH
from ovnloom.sdk.testing import FakeCluster, counts, node, pod
from tests.cli.test_trace import tracer
from tests.plugins.events import complaints
from tests.plugins.loadbalancer.words import DUAL, FIRST, FIRST6, GATEWAY, balanced, connected, ingress, on_router, records, told
from tests.plugins.service.words import endpoint, piece, service, vips
from tests.plugins.vpc.objects import gateway, manifest, physical

FAR = "198.51.100.7"


def traced(cluster: FakeCluster, source: str, target: str) -> PacketPath:
    return tracer(cluster).desired(TraceRequest.read(source, target)).desired


def policies(cluster: FakeCluster) -> list[tuple[str, set[str]]]:
    return sorted((row["action"], set(row["nexthops"])) for row in cluster.rows("Logical_Router_Policy", LoadBalancerPlugin).values())


@pytest.mark.parametrize(("namespace", "mode"), [("default", "VIP"), ("blue", "Proxy")])
def test_hosts_outside_and_pods_reach_it(namespace: str, mode: str) -> None:
    cluster = connected(balanced("web", namespace), pod("client", namespace))
    assert [one.ip_mode for one in cluster.get(SERVICES, "web", namespace).status.load_balancer.ingress] == [mode]
    for source, target in ((FAR, f"{FIRST}:80"), (FAR, f"svc/{namespace}/web"), (f"{namespace}/client", f"{FIRST}:80")):
        path = traced(cluster, source, target)
        assert (path.verdict, path.port) == (Verdict.ALLOWED, f"web.{namespace}")
    assert traced(cluster, FAR, f"{FIRST}:81").verdict is Verdict.NOBODY
    assert f"{FIRST}:80" not in vips(cluster, f"{namespace}/web:tcp"), "no switch has the address twice"


def test_it_names_the_limits_of_the_userspace_datapath() -> None:
    cluster = connected(balanced("web"))
    assert "userspace" not in told(cluster)
    cluster.apply(node("n1", annotations={USERSPACE_DATAPATH: "true"}))
    assert "Pods behind the NAT of another Vpc" in told(cluster)


def test_replies_to_hosts_on_an_interconnected_vlan_leave_by_the_external_port() -> None:
    cluster = connected(*physical("office", "10.7.0.0/24", tag=7, u2oInterconnection=True), balanced("web"))
    network = LogicalNetwork(cluster.engine.store)
    reply = Packet(address("10.16.0.2"), address("10.7.0.99"), "tcp", 40000, source_port=8080, inport="web.default")
    assert follow(network, framed(network, reply)).port == "localnet.external"


def test_status_lists_the_address_while_a_router_answers() -> None:
    cluster = connected(balanced("web", "blue"))
    cluster.apply(manifest("Vpc", "blue", enableExternal=False))
    assert (ingress(cluster, "web", "blue"), records(cluster), on_router(cluster, "blue")) == ([], [FIRST], {})
    assert "Vpc blue has no port in Subnet external; set spec.enableExternal" in told(cluster)
    cluster.apply(manifest("Vpc", "blue", enableExternal=True), gateway(1, label="false"))
    assert ingress(cluster, "web", "blue") == [] and "no node is the gateway of Vpc blue" in told(cluster)
    assert told(cluster) in cluster.ask("explain", SERVICES, "web", "blue")
    cluster.apply(gateway(1))
    assert ingress(cluster, "web", "blue") == [FIRST]


def test_a_service_without_pods_says_that_its_vpc_is_assumed() -> None:
    cluster = connected(manifest("Vpc", "ovn-cluster", enableExternal=False))
    cluster.apply(balanced("new"))
    assert "the Service has no Pods yet, so Vpc ovn-cluster is assumed, which has no port in Subnet external" in told(cluster, "new")
    cluster.apply(balanced("new", "default", {"ovn.kubernetes.io/logical_router": "ovn-cluster"}))
    assert ": Vpc ovn-cluster has no port in Subnet external; set " in told(cluster, "new")


def test_a_router_port_whose_name_has_a_suffix_serves_it() -> None:
    cluster = connected(*physical("a-dmz", "10.7.0.0/24", tag=7), manifest("Vpc", "blue-a"))
    cluster.apply(manifest("Subnet", "dmz", vpc="blue-a", cidrBlock="10.67.0.0/24"))  # its router port is blue-a-dmz
    cluster.apply(manifest("Vpc", "blue", enableExternal=True, extraExternalSubnets=["a-dmz"]))
    cluster.apply(balanced("web", "blue", {EXTERNAL_SUBNET: "a-dmz"}))
    assert any(name.startswith("blue-a-dmz-") for name in cluster.rows("Logical_Router_Port"))
    assert ingress(cluster, "web", "blue") == ingress(cluster.restarted(), "web", "blue") == ["10.7.0.3"]


def test_it_follows_its_pods_into_their_vpc() -> None:
    cluster = connected(manifest("Subnet", "shared", vpc="blue", cidrBlock="10.67.0.0/24"), balanced("late"))
    cluster.apply(pod("late", annotations={"ovn.kubernetes.io/logical_switch": "shared"}))
    assert on_router(cluster) == {f"{FIRST}:80": ""} and traced(cluster, FAR, f"{FIRST}:80").verdict is Verdict.REJECTED
    cluster.apply(piece(endpoint("10.67.0.2", "late"), of="late"))
    assert (on_router(cluster), on_router(cluster, "blue")) == ({}, {f"{FIRST}:80": "10.67.0.2:8080"})


def test_answers_leave_by_the_gateway_outside_whatever_the_routes_say() -> None:
    def default_route(next_hop: str) -> dict[str, Any]:
        return manifest("Vpc", "blue", staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": next_hop}])

    cluster = connected(default_route("10.66.0.9"), balanced("web", "blue"))
    assert policies(cluster) == [("allow", set()), ("reroute", {GATEWAY})]
    cluster.apply(default_route(GATEWAY))
    assert policies(cluster) == [("allow", set()), ("reroute", {GATEWAY})], "an egress gateway would take them from the route"


def test_replies_to_a_network_behind_a_pod_follow_its_route() -> None:
    routes = [{"cidr": "192.168.50.0/24", "nextHopIP": "10.66.0.9"}, {"cidr": "192.168.60.0/24", "nextHopIP": GATEWAY}]
    routes.append({"cidr": "192.168.70.0/24", "nextHopIP": "10.66.0.9", "routeTable": "other"})
    cluster = connected(manifest("Vpc", "blue", staticRoutes=routes), balanced("web", "blue"))
    [match] = (row["match"] for row in cluster.rows("Logical_Router_Policy", LoadBalancerPlugin).values() if row["nexthops"])
    assert match.endswith(" && ip4.dst != {192.168.50.0/24}")
    assert any("hosts in 192.168.50.0/24 get no reply" in failure.message for failure in cluster.failures)


@pytest.mark.parametrize("namespace", ["default", "blue"])
@pytest.mark.parametrize("annotated", [False, True])
def test_source_ranges(namespace: str, annotated: bool) -> None:
    ranges = ["198.51.100.0/25", " 203.0.113.0/24"]
    written: dict[str, Any] = {"annotations": {SOURCE_RANGES: ",".join(ranges)}} if annotated else {"loadBalancerSourceRanges": ranges}
    cluster = connected(balanced("web", namespace, clusterIPs=DUAL, **written))
    verdicts = [traced(cluster, source, f"{FIRST}:80").verdict for source in (FAR, "203.0.113.9", "198.51.100.200")]
    assert verdicts == [Verdict.ALLOWED, Verdict.ALLOWED, Verdict.DROPPED]
    assert traced(cluster, "2001:db8::7", f"[{FIRST6}]:80").verdict is Verdict.DROPPED, "a family without a range is closed"


def test_a_client_keeps_the_endpoint_that_it_has_at_the_cluster_ip() -> None:
    cluster = connected(piece(*(endpoint(f"10.16.0.{number}") for number in (7, 8, 9))), balanced(sessionAffinity="ClientIP"))
    assert on_router(cluster)[f"{FIRST}:80"] == vips(cluster)["10.96.0.20:80"]
    assert "ip_src" in cluster.rows("Load_Balancer")["default/web:outside:tcp"]["selection_fields"]


def test_local_traffic_policies() -> None:
    cluster = connected(balanced(externalTrafficPolicy="Local", internalTrafficPolicy="Local"))
    assert on_router(cluster) == {f"{FIRST}:80": "10.16.0.2:8080"} and not complaints(cluster)
    cluster.apply(balanced(ports=[{"port": 80, "protocol": "TCP", "nodePort": 30080}]))
    assert not told(cluster) and ingress(cluster) == [FIRST]
    assert "ovn-cluster|31300|pkt.mark == 32" in cluster.rows("Logical_Router_Policy"), "replies at the NodePort go through the node"


def test_endpoints_whose_answers_pass_no_router_are_left_out() -> None:
    cluster = connected(piece(endpoint("10.16.0.2", "web"), endpoint("192.0.2.1")), balanced())
    assert on_router(cluster) == {f"{FIRST}:80": "10.16.0.2:8080"} and "leaves out 192.0.2.1" in told(cluster)


def test_a_service_for_another_proxy() -> None:
    cluster = connected(balanced(labels={"service.kubernetes.io/service-proxy-name": "other"}))
    assert "for another proxy" in told(cluster) and ingress(cluster) == []


def test_the_same_pods_from_two_subnets() -> None:
    cluster = connected(*physical("dmz", "10.7.0.0/24", tag=7), manifest("Vpc", "ovn-cluster", extraExternalSubnets=["dmz"]))
    cluster.apply(balanced(selector={"app": "web"}), piece(endpoint("10.16.0.2", "web"), of="second"))
    cluster.apply(balanced("second", annotations={EXTERNAL_SUBNET: "dmz"}, selector={"app": "web"}, clusterIP="10.96.0.21"))
    assert "Service web leads to the same ports" in told(cluster, "second") and ingress(cluster, "second") == []
    cluster.delete(SERVICES, "web", "default")
    assert ingress(cluster, "second") == ["10.7.0.3"]


def test_nobody_new_reaches_an_endpoint_that_is_not_ready() -> None:
    cluster = connected(piece(endpoint("10.66.0.2", "web", ready=False), namespace="blue"), balanced("web", "blue"))
    assert on_router(cluster, "blue") == {f"{FIRST}:80": "", f"{FIRST}:65535": "10.66.0.2:8080"}
    assert [traced(cluster, FAR, f"{FIRST}:{port}").verdict for port in (80, 65535)] == [Verdict.REJECTED, Verdict.DROPPED]


def test_explain_knows_the_way() -> None:
    cluster = connected(piece(endpoint("10.16.0.2", "web"), endpoint("10.16.0.9", ready=False, terminating=True)), balanced())
    assert cluster.ask("explain", SERVICES, "web", "default")[-3:] == [
        f"external hosts reach it at {FIRST} in Subnet external, through the router of Vpc ovn-cluster on node n1",
        f"{FIRST}:80/tcp goes to 10.16.0.2:8080",
        "not ready, but still finishing their external connections: 10.16.0.9:8080",
    ]


def test_another_endpoint_changes_no_policy_and_no_object() -> None:
    cluster = connected(balanced())
    cluster.units.clear()
    cluster.writes.clear()
    cluster.apply(piece(endpoint("10.16.0.2", "web"), endpoint("10.16.0.9")))
    assert sorted(op.table for unit in cluster.units for op in unit.ops) == ["Address_Set", "Load_Balancer", "Load_Balancer"]
    assert not cluster.writes


def test_ordinary_services_and_pods_cost_what_they_did() -> None:
    def cost(cluster: FakeCluster) -> tuple[int, int, object]:
        cluster.units.clear()
        cluster.writes.clear()
        for one in (pod("plain"), service("plain"), piece(endpoint("10.16.0.3", "plain"), of="plain")):
            cluster.put(one)
        rendered = len(cluster.step().rendered)
        cluster.settle()
        return rendered, sum(len(unit.ops) for unit in cluster.units), counts(cluster.writes)

    plain = connected()
    without = plain.restarted(*(plugin for plugin in plain.plugins.plugins if plugin.name != "loadbalancer"))
    assert cost(connected(*(balanced(f"lb{number}", clusterIP=f"10.96.1.{number}") for number in range(10)))) == cost(without)


def test_clients_without_a_reply_are_named() -> None:
    second = [
        manifest("Vlan", "public", id=205, provider="net1"),
        manifest("Subnet", "public", cidrBlock="10.5.205.0/24", gateway="10.5.205.254", vlan="public"),
    ]
    cluster = connected(*second, manifest("Vpc", "blue", extraExternalSubnets=["public"]), balanced(namespace="blue"))
    cluster.apply(
        manifest("OvnEip", "e", externalSubnet="public"),
        manifest("OvnDnatRule", "d", ovnEip="e", ipName="web.blue", externalPort="80", internalPort="8080"),
    )
    assert "OvnDnatRule d leads to port 8080/tcp of the same Pod from Subnet public" in told(cluster)
    cluster.apply(manifest("Subnet", "inside", enableLb=False))
    assert "Pods in Subnet inside may get no reply" in told(cluster)
