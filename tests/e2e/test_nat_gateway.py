"""A NAT gateway between a Vpc and the untagged network of the data centre, by a macvlan on eth2: its rules, a failover, and a new Pod."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator

import pytest

from ovnloom.plugins.natgateway.workload import EVICTED_AFTER
from tests.e2e.cluster import AGNHOST, PORT, Cluster, Json, Pod, namespace_spec, pod_spec, subnet_spec, yaml_stream
from tests.thorough import on_demand

NAME, PODS, WIRE, SYSTEM = "e2e-nat", "e2e-nat-pods", "e2e-nat-wire", "kube-system"
INSIDE, OUTSIDE = {"4": "10.224.0.", "6": "fd00:224::"}, {"4": "172.28.0.", "6": "fd00:172:28::"}
FLOATING, SHARED, HOST = 160, 161, 253  # the last numbers of external addresses
WEB, DB = 5, 6


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@pytest.fixture(scope="module")
def db(cluster: Cluster) -> Iterator[Pod]:
    """The Pod behind SNAT and DNAT. The Pod ``web`` has a FIP."""

    def each(starts: dict[str, str], v4: object, v6: object = "") -> str:
        return ",".join(f"{starts[family]}{v6 or v4 if family == '6' else v4}" for family in sorted(cluster.families))

    def eip(name: str, number: int) -> Json:
        return custom("IptablesEIP", name, natGwDp=NAME, **{f"v{family}ip": f"{OUTSIDE[family]}{number}" for family in cluster.families})

    everywhere = {"4": "0.0.0.0/0", "6": "::/0"}
    routes = [{"cidr": everywhere[family], "nextHopIP": f"{INSIDE[family]}254"} for family in cluster.families]
    first_addresses = [f"{OUTSIDE[family]}1..{OUTSIDE[family]}149" for family in cluster.families]  # for other tests
    wire = subnet_spec(
        WIRE, each(OUTSIDE, "0/24", "/64"), provider=f"{WIRE}.{SYSTEM}", gateway=each(OUTSIDE, 254), excludeIps=first_addresses
    )
    wire["metadata"]["annotations"] = {"ovnloom.io/nic": "eth2"}
    objects = [
        namespace_spec(NAME),
        custom("Vpc", NAME, namespaces=[NAME], staticRoutes=routes),
        subnet_spec(PODS, each(INSIDE, "0/24", "/112"), vpc=NAME, namespace=NAME, excludeIps=each(INSIDE, "1").split(",")),
        wire,
    ]
    gateway = [
        custom("QoSPolicy", NAME, bindingType="NATGW", bandwidthLimitRules=[{"name": "out", "direction": "egress", "rateMax": "100"}]),
        custom("VpcNatGateway", NAME, vpc=NAME, subnet=PODS, lanIp=each(INSIDE, 254), externalSubnets=[WIRE], replicas=2, qosPolicy=NAME),
        eip(f"{NAME}-floating", FLOATING),
        eip(f"{NAME}-shared", SHARED),
        custom("IptablesFIPRule", NAME, eip=f"{NAME}-floating", internalIp=each(INSIDE, WEB)),
        custom("IptablesSnatRule", NAME, eip=f"{NAME}-shared", internalCIDR=each(INSIDE, "0/24", "/112")),
        custom(
            "IptablesDnatRule",
            NAME,
            eip=f"{NAME}-shared",
            protocol="tcp",
            externalPort="80",
            internalIp=each(INSIDE, DB),
            internalPort=str(PORT),
        ),
    ]
    pods = [
        pod_spec(NAME, name, node=node, image=AGNHOST, notes={"ovn.kubernetes.io/ip_address": each(INSIDE, number)})
        for name, node, number in (("web", "node2", WEB), ("db", "node3", DB))
    ]
    # The ProviderNetwork of an earlier test sets the NIC down again when it gives it back.
    set_up = "! ls /run/openvswitch/uplinks/*.json && ip link set eth2 up"
    for node in cluster.plan.nodes:
        cluster.eventually(lambda node=node: not cluster.on(node, "sh", "-c", set_up), f"eth2 of {node}")
    try:
        cluster.create(*objects)
        _, started = cluster.run_pods(NAME, *pods)  # first, so that no Pod of the gateway takes their addresses
        cluster.create(*gateway)
        wait_until_ready(cluster)
        yield started
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream((*gateway, *objects)))


def check_rules(cluster: Cluster, db: Pod, family: str) -> None:
    floating, shared = f"{OUTSIDE[family]}{FLOATING}", f"{OUTSIDE[family]}{SHARED}"
    assert cluster.hostname("untagged", floating) == "web"
    assert cluster.hostname("untagged", shared, 80) == "db"
    cluster.pings(db, f"{OUTSIDE[family]}{HOST}")  # the host has no route to the Vpc
    assert cluster.source(db, floating) == floating


def wait_until_ready(cluster: Cluster) -> None:
    cluster.wait("condition=Ready", f"vpc-nat-gateways/{NAME}", *(f"iptables-{kind}-rules/{NAME}" for kind in ("fip", "snat", "dnat")))
    cluster.settle()


def test_the_rules_outlive_the_active_pod(cluster: Cluster, db: Pod) -> None:
    def active() -> str:
        return str(cluster.get("vpc-nat-gateways", NAME)["status"]["activePod"])

    first = active()
    assert not cluster.get("pod", first, SYSTEM)["spec"].get("volumes"), "it has no token"
    cluster.delete("pod", first, namespace=SYSTEM, wait=False)
    cluster.eventually(lambda: active() not in ("", first), "another active Pod")
    cluster.settle()
    for family in cluster.families:
        check_rules(cluster, db, family)


def run_single_replica(cluster: Cluster, node: str) -> None:
    def pods() -> list[tuple[str, str]]:
        listed = cluster.all("pod", SYSTEM, f"--selector=app=vpc-nat-gw-{NAME}")
        return [(pod["spec"].get("nodeName", ""), pod["status"]["phase"]) for pod in listed]

    spec = {"replicas": 1, "selector": [f"kubernetes.io/hostname: {node}"]}
    cluster.kubectl("patch", "vpc-nat-gateways", NAME, "--type=merge", "-p", json.dumps({"spec": spec}))
    cluster.eventually(lambda: pods() == [(node, "Running")], f"a single Pod on {node}")
    wait_until_ready(cluster)


@on_demand
def test_a_single_replica_moves_to_another_node(cluster: Cluster, db: Pod) -> None:
    for node in ("node2", "node3"):
        run_single_replica(cluster, node)
        check_rules(cluster, db, cluster.families[0])


@on_demand
def test_a_single_replica_outlasts_a_hang_of_the_container_runtime(cluster: Cluster, db: Pod) -> None:
    run_single_replica(cluster, "node3")
    with cluster.hanging_runtime("node3"):
        cluster.wait('jsonpath={.spec.taints[?(@.effect=="NoExecute")].key}=node.kubernetes.io/not-ready', "node/node3")
        time.sleep(2 * EVICTED_AFTER)  # nothing signals that an eviction does not come
        cluster.settle()
        check_rules(cluster, db, cluster.families[0])
        assert cluster.get("iptables-eips", f"{NAME}-floating")["status"]["ready"], "speakers announce only those that are ready"
