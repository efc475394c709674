"""Turns a sample into a flow between named endpoints.

Addresses are looked up in IP objects. The annotations of a Pod would let its author claim another team's address, and so its flows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import lru_cache

from msgspec import structs

from ovnloom.plugins.flows.model import Endpoint, Flow, Rule, Verdict
from ovnloom.plugins.flows.rules import Rules
from ovnloom.plugins.flows.samples import ARP, PROTOCOLS, Point, Sample, is_domain
from ovnloom.sdk import kubernetes, net, services
from ovnloom.sdk.aggregation import Rights
from ovnloom.sdk.kubernetes import NAMESPACES, SUBNETS, Caches, Fields, Ip, Kind, Object, workload_of
from ovnloom.sdk.names import DEFAULT_PROVIDER

REASONS = {
    Point.EGRESS_ACL: "policy",
    Point.INGRESS_ACL: "policy",
    Point.SENDER_SECURITY: "port security",
    Point.RECEIVER_SECURITY: "port security",
    Point.NO_ENDPOINTS: "no endpoints",
    Point.NO_ROUTE: "no route",
    Point.ROUTER_POLICY: "router policy",
    Point.UNKNOWN_MAC: "unknown MAC address",
    Point.INVALID: "invalid connection state",
}
_BY_RULE = (Point.DEPARTURE, Point.ARRIVAL, Point.EGRESS_ACL, Point.INGRESS_ACL, Point.ROUTER_POLICY)


class Peering(Fields):
    remote_vpc: str = ""


class VpcSpec(Fields):
    vpc_peerings: tuple[Peering, ...] = ()


class Vpc(Object):
    spec: VpcSpec = VpcSpec()


def _vips(service: services.Service) -> list[str]:
    return [*service.spec.cluster_ips, *(ingress.ip for ingress in service.status.load_balancer.ingress)]


_RUNNING = "spec.hostNetwork=false,status.phase!=Succeeded,status.phase!=Failed"
_BY_WORKLOAD = {"workload": lambda pod: [f"{pod.metadata.namespace}/{workload_of(pod)}"]}
PODS = Kind("", "v1", "pods", "Pod", Object, indexes=_BY_WORKLOAD, field_selector=_RUNNING)
IPS = replace(kubernetes.IPS, indexes={"address": lambda ip: [*ip.addresses, ip.spec.mac_address.lower()]}, render_if=None)
NODES = replace(kubernetes.NODES, indexes={"address": lambda node: node.internal_ips})
SERVICES = replace(services.SERVICES, indexes={"address": _vips})
VPCS = Kind("kubeovn.io", "v1", "vpcs", "Vpc", Vpc, namespaced=False)
KINDS = (NAMESPACES, NODES, VPCS, SUBNETS, SERVICES, PODS, IPS)


@lru_cache(20_000)
def _interned(endpoint: Endpoint) -> Endpoint:
    return endpoint


def _protocol_name(protocol: int) -> str:
    return "arp" if protocol == ARP else PROTOCOLS.get(protocol, str(protocol))


def _verdict(point: Point) -> Verdict:
    if point in REASONS:
        return "dropped"
    return "sent" if point is Point.DEPARTURE else "allowed"


class Naming:
    def __init__(self, caches: Caches, rules: Rules) -> None:
        self._caches, self._rules = caches, rules
        self._endpoint = lru_cache(10_000)(self._look_up)
        caches.changes.listen(self._endpoint.cache_clear)

    def flow(self, sample: Sample, count: int, node: str, now: float) -> Flow | None:
        """Returns ``None`` where a packet only passes through: it counts as it leaves its sender, and as it reaches its receiver."""
        vpc = self._vpc_of(self._rules.datapaths.get(sample.datapath, ""))
        source, source_node, _ = self._endpoint(sample.source, vpc)
        destination, destination_node, destination_mac = self._endpoint(sample.destination, vpc)
        if sample.point is Point.DEPARTURE and (source.kind != "Pod" or source_node != node):
            return None
        holder = self._holder(sample, node) if sample.mac and destination.kind != "Pod" else None
        if holder:
            destination = holder
        elif sample.point is Point.ARRIVAL and (destination_node, destination_mac) != (node, sample.mac):
            return None
        if sample.point is Point.SENDER_SECURITY:
            source = self._sender(sample)
        if destination.kind == "Address" and self._has_looked_up(source, sample, vpc):
            destination = Endpoint("Address", sample.destination, domain=sample.domain)
        is_probe = source.kind == "Node" and source_node == node and destination.kind == "Pod"
        is_late_reply = sample.point is Point.INVALID and destination.kind == "Node" and destination_node == source_node == node
        return Flow(
            time=now,
            first=now,
            count=count,
            source=_interned(source),
            destination=_interned(destination),
            protocol=_protocol_name(sample.protocol),
            port=sample.port,
            verdict=_verdict(sample.point),
            reason=REASONS.get(sample.point, ""),
            rules=self._deciding_rules(sample) + self._audited_rules(sample),
            service=self._service(sample, vpc),
            service_port=sample.vip_port,
            local=is_probe or is_late_reply,
        )

    def pods_of(self, endpoint: Endpoint) -> list[Object]:
        """The present Pods of its workload."""
        return self._caches[PODS].select("workload", f"{endpoint.namespace}/{endpoint.workload}")

    def knows(self, namespace: str, name: str, rights: Rights) -> bool:
        """Whether there is such a Pod, workload or Service now, as far as *rights* show."""
        pods, service = self._caches[PODS], rights.may_list("services", namespace) and self._caches[SERVICES].get(namespace, name)
        return rights.sees(namespace) and bool(service or pods.get(namespace, name) or pods.has_any("workload", f"{namespace}/{name}"))

    def labels_in(self, namespace: str) -> Iterable[tuple[str, Mapping[str, str]]]:
        """Workload and labels of each Pod."""
        return [(workload_of(pod), pod.metadata.labels) for pod in self._caches[PODS].in_namespace(namespace)]

    def _sender(self, sample: Sample) -> Endpoint:
        """Returns who really sent a packet whose source address cannot be trusted."""
        namespace, _, name = sample.sender.partition("/")
        return self._pod(sample.source, namespace, name) if name else Endpoint("Address", sample.source)

    def _deciding_rules(self, sample: Sample) -> tuple[Rule, ...]:
        if sample.point not in _BY_RULE:
            return ()
        rule = self._rules.find(sample.cookie, sample.datapath)
        return (rule,) if rule else ()

    def _audited_rules(self, sample: Sample) -> tuple[Rule, ...]:
        """A rule that is only moments old may not be known yet."""
        if not sample.audited:
            return ()
        unknown = Rule("ACL", "egress" if sample.point is Point.DEPARTURE else "ingress", "drop")
        return (structs.replace(self._rules.find(sample.audit_cookie, sample.datapath) or unknown, audited=True),)

    def _has_looked_up(self, source: Endpoint, sample: Sample, vpc: str) -> bool:
        """Says whether the DNS answer behind the sample's domain went to the Namespace of *source*."""
        if source.kind != "Pod" or not is_domain(sample.domain):
            return False
        asker, _, _ = self._endpoint(sample.asker, vpc)
        return (asker.kind, asker.namespace) == ("Pod", source.namespace)

    def _service(self, sample: Sample, vpc: str) -> Endpoint | None:
        if not sample.vip:
            return None
        service, _, _ = self._endpoint(sample.vip, vpc)
        return _interned(service)

    def _vpc_of(self, datapath: str) -> str:
        subnet = self._caches[SUBNETS].get("", datapath)
        return subnet.spec.vpc if subnet else datapath

    def _look_up(self, address: str, vpc: str) -> tuple[Endpoint, str, str]:
        """With the node and MAC of a Pod, or the node whose InternalIP it is."""
        holders = [ip for ip in self._caches[IPS].select("address", address) if self._is_reached(ip, vpc)]
        ip = min(holders, key=lambda ip: (self._vpc_of(ip.spec.subnet) != vpc, not ip.spec.node_name), default=None)
        if ip and ip.spec.namespace and ip.spec.node_name:
            return self._pod(address, ip.spec.namespace, ip.spec.pod_name, ip.spec.subnet), ip.spec.node_name, ip.spec.mac_address.lower()
        if ip and ip.spec.node_name:
            return Endpoint("Node", address, name=ip.spec.node_name), "", ""
        for node in self._caches[NODES].select("address", address):
            return Endpoint("Node", address, name=node.metadata.name), node.metadata.name, ""
        for service in self._caches[SERVICES].select("address", address):
            return Endpoint("Service", address, service.metadata.namespace, service.metadata.name), "", ""
        return Endpoint("Address", address), "", ""

    def _holder(self, sample: Sample, node: str) -> Endpoint | None:
        """The Pod that gets a frame for another address of its Subnet. It would only forward one for an address elsewhere."""
        subnet = self._caches[SUBNETS].get("", self._rules.datapaths.get(sample.datapath, ""))
        if subnet and any(block.contains(net.sloppy_address(sample.destination)) for block in subnet.applied_blocks):
            for spec in (ip.spec for ip in self._caches[IPS].select("address", sample.mac)):
                if spec.namespace and (spec.subnet, spec.node_name) == (subnet.metadata.name, node):
                    return self._pod(sample.destination, spec.namespace, spec.pod_name, spec.subnet, shared=True)
        return None

    def _is_reached(self, ip: Ip, vpc: str) -> bool:
        """Vpcs that are not connected may use the same addresses."""
        subnet, router = self._caches[SUBNETS].get("", ip.spec.subnet), self._caches[VPCS].get("", vpc)
        peers = [peering.remote_vpc for peering in router.spec.vpc_peerings] if router else []
        return subnet is not None and (subnet.spec.vpc in (vpc, *peers) or bool(subnet.spec.vlan))

    def _pod(self, address: str, namespace: str, name: str, subnet: str = "", *, shared: bool = False) -> Endpoint:
        found = self._caches[SUBNETS].get("", subnet)
        network = found.spec.provider if found and found.spec.provider != DEFAULT_PROVIDER else ""
        pod = self._caches[PODS].get(namespace, name)  # the IP object of a virtual machine has the machine's name
        return Endpoint("Pod", address, namespace, name, workload_of(pod) if pod else name, network, shared)
