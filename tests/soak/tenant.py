"""A tenant with a Vpc, external addresses that the controller chooses, and Pods in the default Vpc and on a VLAN."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import NamedTuple

from ovnloom.sdk.names import ANNOTATION, IP_ADDRESS, LOGICAL_SWITCH
from tests.e2e.cluster import AGNHOST, PORT, Client, Cluster, Json, curl, namespace_spec, pod_spec, subnet_spec

NAME = "soak"
GATEWAY_LABEL = f"{ANNOTATION}external-gw"
OUTSIDE = {"4": "172.28.10.", "6": "fd00:172:28:10::"}
INSIDE = {"4": "10.235.0.", "6": "fd00:235::"}
PLAIN = {"4": "10.235.1.", "6": "fd00:235:1::"}
EVERYWHERE = {"4": "0.0.0.0/0", "6": "::/0"}
ROUTER = 254
PLACES = {"near": (NAME, INSIDE, 5), "far": (NAME, INSIDE, 6), "plain": (f"{NAME}-plain", PLAIN, 5), "vlan": ("external", OUTSIDE, 40)}


class Promise(NamedTuple):
    """*client* gets an *answer* that begins like this from agnhost's *path* at *address*."""

    client: Client
    address: str
    path: str
    answer: str


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


@dataclass(frozen=True, slots=True)
class Tenant:
    """The Pod ``near`` runs on *steady_node*, and the others on the node that changes."""

    cluster: Cluster
    steady_node: str

    def physical_network(self) -> list[Json]:
        reserved = [f"{OUTSIDE[family]}1..{OUTSIDE[family]}49" for family in self.cluster.families] + self._each(OUTSIDE, 253).split(",")
        return [
            custom("ProviderNetwork", "net1", defaultInterface="eth2"),
            custom("Vlan", NAME, id=10, provider="net1"),
            subnet_spec("external", self._blocks(OUTSIDE, 64), vlan=NAME, gateway=self._each(OUTSIDE, ROUTER), excludeIps=reserved),
            namespace_spec(NAME),
        ]

    def objects(self) -> list[Json]:
        """Returns what the tenant applies, edits and restores, without Pods."""
        routes = [{"cidr": EVERYWHERE[family], "nextHopIP": f"{OUTSIDE[family]}{ROUTER}"} for family in self.cluster.families]
        balanced = {
            "type": "LoadBalancer",
            "loadBalancerClass": "ovnloom.io/ovn",
            "allocateLoadBalancerNodePorts": False,
            "ipFamilyPolicy": "PreferDualStack",
            "selector": {"pod": "near"},
            "ports": [{"port": PORT, "protocol": "TCP", "targetPort": PORT}],
        }
        policy = {"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [{"ports": [{"port": PORT, "protocol": "TCP"}]}]}
        metadata = {"name": NAME, "namespace": NAME}
        return [
            custom("Vpc", f"{NAME}-vpc", namespaces=[NAME], enableExternal=True, staticRoutes=routes),
            subnet_spec(NAME, self._blocks(INSIDE, 112), vpc=f"{NAME}-vpc", namespace=NAME),
            subnet_spec(f"{NAME}-plain", self._blocks(PLAIN, 112), natOutgoing=True),
            custom("OvnEip", f"{NAME}-snat", externalSubnet="external"),
            custom("OvnEip", f"{NAME}-fip", externalSubnet="external"),
            custom("OvnSnatRule", NAME, ovnEip=f"{NAME}-snat", vpcSubnet=NAME),
            custom("OvnFip", NAME, ovnEip=f"{NAME}-fip", ipName=f"far.{NAME}"),
            {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": balanced},
            {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": policy},
        ]

    def start_pods(self, node: str) -> None:
        """Creates those that are missing."""
        present = {pod["metadata"]["name"] for pod in self.cluster.all("pod", NAME)}
        for name in sorted(PLACES.keys() - present):
            subnet, starts, number = PLACES[name]
            notes = {LOGICAL_SWITCH: subnet, IP_ADDRESS: self._each(starts, number)}
            self.cluster.create(pod_spec(NAME, name, node=self.steady_node if name == "near" else node, image=AGNHOST, notes=notes))

    def delete_pods_on(self, node: str) -> None:
        pods = self.cluster.all("pod", NAME, f"--field-selector=spec.nodeName={node}")
        self.cluster.delete("pod", *(pod["metadata"]["name"] for pod in pods), namespace=NAME)

    def external_addresses(self) -> dict[tuple[str, str], str]:
        """Returns the addresses that outsiders know, by their use and family."""
        addresses = {}
        for use in ("snat", "fip"):
            status = self.cluster.get("ovn-eips", f"{NAME}-{use}").get("status", {})
            addresses |= {(use, family): status.get(f"v{family}Ip", "") for family in self.cluster.families}
        for ingress in self.cluster.get("service", NAME, NAME)["status"]["loadBalancer"].get("ingress", ()):
            addresses["balancer", "6" if ":" in ingress["ip"] else "4"] = ingress["ip"]
        return addresses

    def promises(self) -> Iterator[Promise]:
        near, far, plain, vlan = (self.cluster.pod(NAME, name) for name in PLACES)
        external = self.external_addresses()
        cluster_ips = self.cluster.get("service", NAME, NAME)["spec"]["clusterIPs"]
        for family, cluster_ip in zip(self.cluster.families, cluster_ips, strict=True):
            yield Promise(near, far.addresses[family], "hostname", "far")
            yield Promise(far, cluster_ip, "hostname", "near")
            yield Promise(near, vlan.addresses[family], "clientip", external["snat", family])
            yield Promise("vlan10", external["fip", family], "hostname", "far")
            yield Promise("vlan10", external["balancer", family], "hostname", "near")
            yield Promise("vlan10", vlan.addresses[family], "hostname", "vlan")
            yield Promise(self.steady_node, plain.addresses[family], "hostname", "plain")

    def demand(self, *, after_first_answer: bool = False) -> None:
        """Fails unless each promise holds several times in a row. A failover gives no signal, so wait for a first answer then."""

        def check(promise: Promise) -> None:
            request = curl(promise.address, PORT, promise.path)
            if after_first_answer:
                self.cluster.first_answer(promise.client, curl(promise.address, PORT, promise.path, seconds=2))
            for answer in self.cluster.answers(promise.client, request):
                assert answer.removeprefix("[").startswith(promise.answer), f"{promise}: {answer}"

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(check, self.promises()))

    def _each(self, starts: dict[str, str], number: int) -> str:
        return ",".join(f"{starts[family]}{number}" for family in self.cluster.families)

    def _blocks(self, starts: dict[str, str], length6: int) -> str:
        return self.cluster.plan.families(f"{starts['4']}0/24", f"{starts['6']}/{length6}")
