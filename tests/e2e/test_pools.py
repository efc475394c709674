"""Addresses that are kept for somebody: IPPools, reservations, and Vips, with real packets."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from itertools import count
from typing import NamedTuple

import pytest

from ovnloom.core.kube.names import ANNOTATION, IP_POOL, LOGICAL_SWITCH
from tests.e2e.cluster import AGNHOST, PORT, TOOLS, Cluster, Json, Pod, pod_spec, subnet_spec
from tests.thorough import on_demand

# Takes or gives back the address argv[2] on eth0; who takes it says so to its neighbours (a gratuitous ARP request, RFC 5227).
SPEAK = """
import socket, struct, subprocess, sys
verb, address = sys.argv[1:]
subprocess.run(["ip", "address", verb, f"{address}/32", "dev", "eth0"], check=True)
if verb == "add":
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as wire:
        wire.bind(("eth0", 0))
        mac, ip = wire.getsockname()[4], socket.inet_aton(address)
        wire.send(b"\\xff" * 6 + mac + struct.pack("!HHHBBH", 0x0806, 1, 0x0800, 6, 4, 1) + mac + ip + bytes(6) + ip)
"""


NUMBERS = count()


def kept(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


class Home(NamedTuple):
    """A Subnet for the pods of the test. IPPools and Vips have its name, too."""

    name: str
    start: str

    def address(self, last: int) -> str:
        return f"{self.start}.{last}"


@pytest.fixture
def home(cluster: Cluster, namespace: str, own_subnet: Callable[[], str]) -> Iterator[Home]:
    made = Home(own_subnet(), f"10.221.{next(NUMBERS)}")  # one each: the Subnet before may still wait for its last pod
    cluster.create(subnet_spec(made.name, f"{made.start}.0/24", namespace=namespace))
    yield made
    cluster.delete("vip", made.name, wait=False)
    cluster.delete("ippool", made.name, wait=False)
    cluster.delete("switch-lb-rule", made.name, wait=False)


def node_of(cluster: Cluster, number: int) -> str:
    return cluster.plan.nodes[number % len(cluster.plan.nodes)]


def test_pods_have_addresses_of_their_pool_and_one_waits_until_it_grows(cluster: Cluster, namespace: str, home: Home) -> None:
    pool = kept("IPPool", home.name, subnet=home.name, ips=[f"{home.address(40)}..{home.address(41)}"], enableAddressSet=True)
    cluster.create(pool)
    cluster.wait("condition=Ready", f"ippool/{home.name}")
    template = pod_spec(namespace, "web", image=TOOLS, command=("sleep", "infinity"), notes={IP_POOL: home.name})
    labels = {"app": "web"}
    template["metadata"] = {"labels": labels, "annotations": template["metadata"]["annotations"]}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": {"metadata": template["metadata"], "spec": template["spec"]}}
    cluster.create({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": namespace}, "spec": spec})
    cluster.wait("jsonpath={.status.readyReplicas}=2", "deployment/web", namespace=namespace)
    cluster.wait("jsonpath={.status.v4AvailableIPs}=0", f"ippool/{home.name}")
    cluster.kubectl(
        "patch", "ippool", home.name, "--type=merge", "-p", json.dumps({"spec": {"ips": [f"{home.address(40)}..{home.address(42)}"]}})
    )
    cluster.wait("jsonpath={.status.readyReplicas}=3", "deployment/web", namespace=namespace)
    pods = [cluster.pod(namespace, one["metadata"]["name"]) for one in cluster.all("pod", namespace)]
    assert {pod.addresses["4"] for pod in pods} == {home.address(last) for last in (40, 41, 42)}
    cluster.settle()
    for other in pods[1:]:
        cluster.pings(pods[0], other.addresses["4"])
    name = home.name.replace("-", ".")
    wanted = {f"{home.address(40)}/31", home.address(42)}

    def in_set() -> set[str]:
        return set(cluster.northbound("get", "Address_Set", name, "addresses").strip("[]\n").replace('"', "").split(", "))

    cluster.eventually(lambda: in_set() == wanted, f"{wanted} in the address set")


@on_demand
def test_a_reserved_address_waits_for_its_pod(cluster: Cluster, namespace: str, home: Home) -> None:
    port = f"web.{namespace}"
    cluster.create(kept("IP", port, subnet=home.name, namespace=namespace, podName="web", v4IpAddress=home.address(9)))
    cluster.wait(f"jsonpath={{.spec.ipAddress}}={home.address(9)}", f"ip/{port}")
    [client] = cluster.run_pods(namespace, pod_spec(namespace, "client", image=TOOLS, command=("sleep", "infinity")))
    for _ in range(2):
        [web] = cluster.run_pods(namespace, pod_spec(namespace, "web", node=node_of(cluster, 1)))
        assert web.addresses["4"] == home.address(9)
        cluster.settle()
        cluster.pings(client, home.address(9))
        cluster.delete("pod", "web", namespace=namespace)
    assert cluster.get("ip", port)["spec"]["ipAddress"] == home.address(9)
    cluster.delete("ip", port)


def test_a_shared_address_moves_from_one_pod_to_another(cluster: Cluster, namespace: str, home: Home) -> None:
    cluster.create(kept("Vip", home.name, subnet=home.name, namespace=namespace))
    cluster.wait("condition=Ready", f"vip/{home.name}")
    vip = cluster.get("vip", home.name)["status"]["v4ip"]
    specs = [
        pod_spec(
            namespace,
            name,
            node=node_of(cluster, number),
            image=TOOLS,
            command=("sleep", "infinity"),
            notes={f"{ANNOTATION}aaps": home.name},
        )
        for number, name in enumerate(("one", "two"))
    ]
    for spec in specs:
        spec["spec"]["containers"][0]["securityContext"] = {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}}
    one, two, client = cluster.run_pods(namespace, *specs, pod_spec(namespace, "client", image=TOOLS, command=("sleep", "infinity")))

    def answers(pod: Pod) -> bool:
        """Whether it is *pod* whose MAC address the client learns for the Vip."""
        cluster.settle()
        cluster.pings(client, vip)
        return pod.mac in cluster.inside(client, "ip", "neighbour", "show", vip)

    cluster.settle()
    cluster.inside(one, "python3", "-c", SPEAK, "add", vip)
    assert answers(one)
    cluster.inside(one, "python3", "-c", SPEAK, "del", vip)
    cluster.inside(two, "python3", "-c", SPEAK, "add", vip)
    assert answers(two)


@on_demand
def test_a_pool_is_given_as_many_addresses_as_it_asks_for(cluster: Cluster, namespace: str, home: Home) -> None:
    cluster.create(kept("IPPool", home.name, subnet=home.name, ipCount=2))

    def chosen(count: int) -> list[str]:
        cluster.kubectl("patch", "ippool", home.name, "--type=merge", "-p", json.dumps({"spec": {"ipCount": count}}))
        cluster.eventually(lambda: len(cluster.get("ippool", home.name).get("status", {}).get("ips", ())) == count, f"{count} addresses")
        return list(cluster.get("ippool", home.name)["status"]["ips"])

    before = chosen(2)
    pods = [pod_spec(namespace, name, image=AGNHOST, notes={IP_POOL: home.name}) for name in ("a", "b")]
    a, b = cluster.run_pods(namespace, *pods)
    assert sorted((a.addresses["4"], b.addresses["4"])) == sorted(before)
    assert chosen(3)[:2] == before
    cluster.delete("pod", "a", namespace=namespace)
    cluster.eventually(lambda: chosen(1) == [b.addresses["4"]], "the pool has what its pod has")


@on_demand
def test_a_service_at_an_address_of_the_subnet_is_found_by_neighbours_and_by_attached_subnets(
    cluster: Cluster, namespace: str, home: Home, own_subnet: Callable[[], str]
) -> None:
    vip = home.address(200)
    cluster.create(kept("Vip", home.name, subnet=home.name, namespace=namespace, type="switch_lb_vip", v4ip=vip))
    rule = {"vip": vip, "namespace": namespace, "selector": ["pod:web"], "ports": [{"name": "http", "port": 80, "targetPort": PORT}]}
    cluster.create(kept("SwitchLBRule", home.name, **rule))
    web, client = cluster.run_pods(
        namespace, pod_spec(namespace, "web", image=AGNHOST), pod_spec(namespace, "client", image=AGNHOST, node=node_of(cluster, 1))
    )
    assert web.addresses
    cluster.settle(namespace)
    assert cluster.hostname(client, vip, 80) == "web"
    other = own_subnet()
    cluster.create(subnet_spec(other, f"10.221.{next(NUMBERS)}.0/24", enableLb=False))
    cluster.kubectl("patch", "vip", home.name, "--type=merge", "-p", json.dumps({"spec": {"attachSubnets": [other]}}))
    [client] = cluster.run_pods(namespace, pod_spec(namespace, "other", image=AGNHOST, notes={LOGICAL_SWITCH: other}))
    cluster.settle(namespace)
    assert cluster.hostname(client, vip, 80) == "web"
