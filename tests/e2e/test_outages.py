"""Each kind of gateway on one VLAN, while the controller, a node and the image go and come. Runs with ``OVNLOOM_TESTS=full`` only.

Three Vpcs have a Pod each, on node1. One leaves by OVN's own NAT, one by a NAT gateway, one by an egress gateway.
The gateways are on node2 and node3.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from ovnloom.core.kube.names import ANNOTATION
from ovnloom.sandbox import datacentre, install
from ovnloom.sandbox.command import run
from ovnloom.sdk.names import ALLOW_ANY_SENDER
from tests.e2e.cluster import SYSTEM, TOOLS, Client, Cluster, Json, Pod, curl, namespace_spec, pod_spec, subnet_spec, yaml_stream
from tests.e2e.power import power_off, power_on
from tests.e2e.stream import Stream
from tests.e2e.test_restart import PROBE, replace_pods

OVN, NAT, EGRESS = VPCS = ("e2e-by-ovn", "e2e-by-nat", "e2e-by-egress")
INSIDE, OUTSIDE = {"4": "10.228.0.", "6": "fd00:228::"}, {"4": "172.28.10.", "6": "fd00:172:28:10::"}
EVERYWHERE = {"4": "0.0.0.0/0", "6": "::/0"}
POD, HOST, ROUTER = 5, 253, 254  # the last numbers of addresses
SEEN_AS = {OVN: (150,), NAT: (160,), EGRESS: (171, 172, 173)}
ECHO_PORT, WEB_PORT = 7000, 8428
GATEWAY_LABEL, GATEWAY_NODES = f"{ANNOTATION}external-gw", ("node2", "node3")
MANY_RULES = 200
POD_BEHIND_SNAT, SHARED_EIP = 6, 161  # a second Pod of the NAT gateway, with SNAT and DNAT, and their external address

Record = Callable[[str, object], None]


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@dataclass(frozen=True, slots=True)
class Scene:
    cluster: Cluster
    pods: dict[str, Pod]  # by Vpc
    behind_snat: Pod

    def check(self) -> None:
        """Waits for the signals, then demands that every connection works."""
        self.cluster.settle()
        self._demand()

    def check_without_signal(self) -> None:
        """Waits for the first reply on each path, then demands the same. A dead node and earlier releases serve no ``/sync``."""
        for client, request, allowed in self._paths(seconds=2):
            assert self.cluster.first_answer(client, request).strip() in allowed
        self._demand()

    def _demand(self) -> None:
        for client, request, allowed in self._paths(seconds=20):
            assert self.answers(client, request) <= allowed

    def _paths(self, seconds: int) -> Iterator[tuple[Client, tuple[str, ...], set[str]]]:
        """Yields each client with its request and the right answers. The host answers with the source that it sees."""
        for family in self.cluster.families:
            to_host = curl(f"{OUTSIDE[family]}{HOST}", WEB_PORT, seconds=seconds)
            for vpc in VPCS:
                yield self.pods[vpc], to_host, {f"{OUTSIDE[family]}{number}" for number in SEEN_AS[vpc]}
            eip = f"{OUTSIDE[family]}{SHARED_EIP}"
            yield self.behind_snat, to_host, {eip}
            yield "vlan10", ("timeout", str(seconds), "bash", "-c", f": </dev/tcp/{eip}/80"), {""}

    def answers(self, client: Client, request: tuple[str, ...]) -> set[str]:
        """Opens enough connections to meet each replica."""
        return {answer.strip() for answer in self.cluster.answers(client, request, times=8)}

    @contextmanager
    def connections(self, record: Record, name: str, vpcs: tuple[str, ...] = (OVN, NAT)) -> Iterator[None]:
        """The host holds a TCP connection to the FIP of each of *vpcs*. None may break."""
        streams = {}
        for vpc in vpcs:
            for family in self.cluster.families:
                hold = ("python3", "-c", PROBE, "hold", f"{OUTSIDE[family]}{SEEN_AS[vpc][0]}", str(ECHO_PORT))
                streams[f"{vpc} IPv{family}"] = Stream(datacentre.on_host(self.cluster.plan, "vlan10", *hold))
        try:
            assert {stream.next_line() for stream in streams.values()} == {"held\n"}
            yield
        finally:
            outputs = {connection: stream.end() for connection, stream in streams.items()}
            record(name, outputs)
        for connection, output in outputs.items():
            assert output.startswith("{"), f"{connection} broke: {output}"
            assert json.loads(output)["sent"] == json.loads(output)["came"] > 0, connection

    def gateway_pods(self) -> list[Json]:
        return [*self.cluster.all("pod", SYSTEM, f"-lapp=vpc-nat-gw-{NAT}"), *self.cluster.all("pod", EGRESS, "-lapp=vpc-egress-gateway")]

    def active_nat_pod(self) -> Json:
        return self.cluster.get("pod", self.cluster.get("vpc-nat-gateways", NAT)["status"]["activePod"], SYSTEM)

    def wait_for_replicas(self) -> None:
        def all_run() -> bool:
            states = [(pod["status"]["phase"], "deletionTimestamp" in pod["metadata"]) for pod in self.gateway_pods()]
            return states == [("Running", False)] * 4

        self.cluster.eventually(all_run, "two replicas of each gateway", 300)
        self.cluster.wait("condition=Ready", f"vpc-nat-gateways/{NAT}", "provider-networks/net1")
        self.cluster.wait("condition=Ready", "vpc-egress-gateways/out", namespace=EGRESS)


def networks_and_gateways(families: tuple[str, ...]) -> tuple[list[Json], list[Json]]:
    def each(starts: dict[str, str], v4: object, v6: object = "") -> str:
        return ",".join(f"{starts[family]}{v6 or v4 if family == '6' else v4}" for family in families)

    def default_routes(starts: dict[str, str]) -> list[Json]:
        return [{"cidr": EVERYWHERE[family], "nextHopIP": f"{starts[family]}{ROUTER}"} for family in families]

    reserved = [f"{OUTSIDE[family]}1..{OUTSIDE[family]}99" for family in families] + each(OUTSIDE, HOST).split(",")
    namespaces = [namespace_spec(vpc) for vpc in VPCS]
    namespaces[-1]["metadata"]["annotations"] = {ALLOW_ANY_SENDER: "true"}
    networks = [
        custom("ProviderNetwork", "net1", defaultInterface="eth2"),
        custom("Vlan", "e2e-outages", id=10, provider="net1"),
        subnet_spec("external", each(OUTSIDE, "0/24", "/64"), vlan="e2e-outages", gateway=each(OUTSIDE, ROUTER), excludeIps=reserved),
        *namespaces,
        custom("Vpc", OVN, namespaces=[OVN], enableExternal=True, staticRoutes=default_routes(OUTSIDE)),
        custom("Vpc", NAT, namespaces=[NAT], staticRoutes=default_routes(INSIDE)),
        custom("Vpc", EGRESS, namespaces=[EGRESS]),
        *(subnet_spec(f"{vpc}-pods", each(INSIDE, "0/24", "/112"), vpc=vpc, namespace=vpc) for vpc in VPCS),
    ]
    egress = custom(
        "VpcEgressGateway",
        "out",
        vpc=EGRESS,
        replicas=2,
        internalSubnet=f"{EGRESS}-pods",
        externalSubnet="external",
        externalIPs=[each(OUTSIDE, number) for number in SEEN_AS[EGRESS]],
        nodeSelector=[{"matchLabels": {GATEWAY_LABEL: "true"}}],
        bfd={"enabled": True, "minRX": 300, "minTX": 300, "multiplier": 5},
        policies=[{"snat": True, "subnets": [f"{EGRESS}-pods"]}],
    )
    egress["metadata"]["namespace"] = EGRESS
    nat = {"lanIp": each(INSIDE, ROUTER), "externalSubnets": ["external"], "replicas": 2, "selector": [f"{GATEWAY_LABEL}: true"]}
    second_pod = {"internalIp": each(INSIDE, POD_BEHIND_SNAT), "internalPort": str(ECHO_PORT)}
    gateways = [
        custom("OvnEip", OVN, **{f"v{family}Ip": f"{OUTSIDE[family]}{SEEN_AS[OVN][0]}" for family in families}),
        custom("OvnFip", OVN, ovnEip=OVN, ipName=f"echo.{OVN}"),
        custom("VpcNatGateway", NAT, vpc=NAT, subnet=f"{NAT}-pods", **nat),
        custom("IptablesEIP", NAT, natGwDp=NAT, **{f"v{family}ip": f"{OUTSIDE[family]}{SEEN_AS[NAT][0]}" for family in families}),
        custom("IptablesFIPRule", NAT, eip=NAT, internalIp=each(INSIDE, POD)),
        custom("IptablesEIP", f"{NAT}-shared", natGwDp=NAT, **{f"v{family}ip": f"{OUTSIDE[family]}{SHARED_EIP}" for family in families}),
        custom("IptablesSnatRule", NAT, eip=f"{NAT}-shared", internalCIDR=each(INSIDE, "0/24", "/112")),
        custom("IptablesDnatRule", NAT, eip=f"{NAT}-shared", protocol="tcp", externalPort="80", **second_pod),
        egress,
    ]
    return networks, gateways


def delete(cluster: Cluster, objects: list[Json]) -> None:
    cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(objects))


@pytest.fixture(scope="module")
def scene(cluster: Cluster) -> Iterator[Scene]:
    networks, gateways = networks_and_gateways(cluster.families)
    address = {f"{ANNOTATION}ip_address": ",".join(f"{INSIDE[family]}{POD}" for family in cluster.families)}
    echo = ("python3", "-c", PROBE, "serve", str(ECHO_PORT))
    web = datacentre.on_host(cluster.plan, "vlan10", "python3", "-c", Path(__file__).with_name("outside.py").read_text(), str(WEB_PORT))
    cluster.kubectl("label", "node", *GATEWAY_NODES, f"{GATEWAY_LABEL}=true")
    with subprocess.Popen(web, stdout=subprocess.DEVNULL) as server:
        try:
            cluster.create(*networks)
            specs = {vpc: pod_spec(vpc, "echo", node="node1", image=TOOLS, command=echo, notes=address) for vpc in VPCS}
            second_address = {f"{ANNOTATION}ip_address": ",".join(f"{INSIDE[family]}{POD_BEHIND_SNAT}" for family in cluster.families)}
            [second] = cluster.run_pods(NAT, pod_spec(NAT, "second", node="node1", image=TOOLS, command=echo, notes=second_address))
            scene = Scene(cluster, {vpc: cluster.run_pods(vpc, spec)[0] for vpc, spec in specs.items()}, second)
            cluster.create(*gateways)
            scene.wait_for_replicas()
            scene.check_without_signal()
            yield scene
        finally:
            server.kill()
            delete(cluster, gateways)
            delete(cluster, networks)
            cluster.kubectl("label", "node", *GATEWAY_NODES, f"{GATEWAY_LABEL}-")


def test_the_controller_and_the_agents_are_replaced(scene: Scene, record: Record) -> None:
    before = {pod["metadata"]["uid"] for pod in scene.gateway_pods()}
    with scene.connections(record, "gateways: controller and agents"):
        replace_pods(scene.cluster, "kube-ovn-controller")
        replace_pods(scene.cluster, "kube-ovn-cni")
        scene.check()
    assert {pod["metadata"]["uid"] for pod in scene.gateway_pods()} == before


def test_the_node_of_the_active_gateway_loses_its_power(scene: Scene, record: Record) -> None:
    """It boots again with the NIC that the ProviderNetwork had taken. Then the other node dies, and the first carries everything."""
    first = scene.active_nat_pod()["spec"]["nodeName"]
    for node in sorted(GATEWAY_NODES, key=lambda node: node != first):
        with scene.connections(record, f"gateways: {node} dies"):
            power_off(scene.cluster.plan, node)
            try:
                scene.check_without_signal()
            finally:
                power_on(scene.cluster.plan, node)
            scene.cluster.steady()
            scene.wait_for_replicas()
            scene.check()
    assert "taken over gateway ports" in scene.cluster.warning("", first, "GatewayFailover")


def test_without_snat_replies_come_back_by_either_replica(scene: Scene) -> None:
    cluster = scene.cluster

    def set_snat(snat: bool) -> None:
        patch = {"spec": {"policies": [{"snat": snat, "subnets": [f"{EGRESS}-pods"]}]}}
        cluster.kubectl("-n", EGRESS, "patch", "vpc-egress-gateways", "out", "--type=merge", "-p", json.dumps(patch))

    set_snat(False)
    try:
        cluster.wait("condition=Ready", "vpc-egress-gateways/out", namespace=EGRESS)
        cluster.settle()
        for replica in cluster.all("pod", EGRESS, "-lapp=vpc-egress-gateway"):  # connections leave by both, and replies come by this one
            next_hops = replica["metadata"]["annotations"]["net1.ovnloom.ovn.kubernetes.io/ip_address"].split(",")
            for family, next_hop in zip(cluster.families, next_hops, strict=True):
                run(datacentre.on_host(cluster.plan, "vlan10", "ip", "route", "replace", f"{INSIDE[family]}{POD}", "via", next_hop))
                sources = scene.answers(scene.pods[EGRESS], curl(f"{OUTSIDE[family]}{HOST}", WEB_PORT))
                assert sources == {f"{INSIDE[family]}{POD}"}
    finally:
        set_snat(True)
        for family in cluster.families:
            run(datacentre.on_host(cluster.plan, "vlan10", "ip", "route", "del", f"{INSIDE[family]}{POD}"), check=False)
    scene.wait_for_replicas()
    scene.check()


def test_a_new_pod_has_many_rules_when_it_is_ready(scene: Scene) -> None:
    cluster = scene.cluster
    target = {"eip": NAT, "protocol": "tcp", "internalIp": f"{INSIDE['4']}{POD}", "internalPort": str(ECHO_PORT)}
    ports = range(20_000, 20_000 + MANY_RULES)
    rules = [custom("IptablesDnatRule", f"{NAT}-{port}", externalPort=str(port), **target) for port in ports]
    connect_to_each = f"import socket\nfor port in {ports}: socket.create_connection(('{OUTSIDE['4']}{SEEN_AS[NAT][0]}', port), 5).close()"
    cluster.create(*rules)
    try:
        cluster.wait("condition=Ready", *(f"iptables-dnat-rules/{NAT}-{port}" for port in ports))
        old = {pod["metadata"]["name"] for pod in cluster.all("pod", SYSTEM, f"-lapp=vpc-nat-gw-{NAT}")}
        cluster.delete("pod", *old, namespace=SYSTEM)
        cluster.eventually(lambda: cluster.get("vpc-nat-gateways", NAT)["status"].get("activePod", "") not in {"", *old}, "a new Pod")
        cluster.wait("condition=Ready", f"pod/{scene.active_nat_pod()['metadata']['name']}", namespace=SYSTEM)
        run(datacentre.on_host(cluster.plan, "vlan10", "python3", "-c", connect_to_each))
    finally:
        delete(cluster, rules)
    scene.wait_for_replicas()


def test_an_upgrade_of_the_image(scene: Scene, record: Record, tmp_path: Path) -> None:
    cluster = scene.cluster

    def all_run(image: str) -> bool:
        return {pod["spec"]["containers"][0]["image"] for pod in scene.gateway_pods()} == {image}

    old = scene.active_nat_pod()["spec"]["containers"][0]["image"]
    new = f"{old.rpartition(':')[0]}:next"
    for node in cluster.plan.nodes:
        cluster.on(node, "ctr", "-n", "k8s.io", "images", "tag", "--force", old, new)
    (tmp_path / "values.yaml").write_text("global: {images: {kubeovn: {tag: next}}}")
    try:
        with scene.connections(record, "gateways: upgrade"):
            install.helm(cluster.plan, tmp_path / "values.yaml")
            install.wait_rollout(cluster.plan)
            cluster.eventually(lambda: all_run(new), "gateways with the new image", 300)
            scene.wait_for_replicas()
            scene.check()
    finally:
        install.helm(cluster.plan)
        install.wait_rollout(cluster.plan)
