"""Targets -> the Kubernetes objects of one network that has them all, as a user would write them. Nothing here talks to a cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count

from ovnloom.sdk.bgp import LEARN_ROUTES, POOL_PROVIDER, ROUTED_THROUGH
from ovnloom.sdk.names import EXTERNAL_SUBNET
from tests.e2e.cluster import SYSTEM, Json, namespace_spec, pod_spec, subnet_spec
from tests.e2e.interfaces import definition
from tests.e2e.paths.table import (
    BY_GATEWAY_NODES,
    BY_NAT_GATEWAY,
    BY_ROUTER,
    CUSTOM_VPCS,
    EXTERNAL,
    ON_VLANS,
    WHOLE_ADDRESS,
    Host,
    Mtu,
    Place,
    Policy,
    Pool,
    Target,
    WayIn,
    WayOut,
    kind_of_pod,
)

NAMESPACE, DEFAULT_VPC, HUB, PROVIDER_NETWORK = "e2e-paths", "ovn-cluster", "paths-hub", "paths"
NOTE = "ovn.kubernetes.io/"
PORT, CLOSED_PORT, FRONT_PORT = 8080, 8079, 80  # policies keep everybody from the second
LAST_PORT = PORT + len(WayIn)
SMALLER_MTU = 1300
FAR_VLAN, FIRST_POD_VLAN = 30, 31  # the first has no Subnet: its host is behind the router
ROUTED_BLOCK = 200  # numbered like a VLAN, so that nodes send it to the router
OVERLAY = {"4": "10.230.0.0/16", "6": "fd00:230::/32"}  # around all Subnets without a VLAN
PROTOCOLS = ("TCP", "UDP")
TRANSLATED_CLIENTS = [
    Target(place, WayIn.ADDRESS, way_out, Policy.OTHERS, Mtu.USUAL, Host.WORKER)
    for place, way_out in ((Place.DEFAULT, WayOut.SNAT), (Place.OWN, WayOut.SNAT_RULE))
]
GATEWAY_CLIENTS = [TRANSLATED_CLIENTS[-1]._replace(way_out=way_out) for way_out in (WayOut.NAT_GATEWAY, WayOut.EGRESS_GATEWAY)]
U2O_CLIENT = Target(Place.U2O, WayIn.ADDRESS, WayOut.PHYSICAL, Policy.OTHERS, Mtu.USUAL, Host.WORKER)
Addresses = Mapping[str, str]  # by family


def custom(kind: str, name: str, **spec: object) -> Json:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def both(addresses: Addresses) -> str:
    return ",".join(addresses.values())


def by_family(addresses: Addresses, key: str) -> Json:
    """``v{}Ip`` gives the fields ``v4Ip`` and ``v6Ip``."""
    return {key.format(family): address for family, address in addresses.items()}


def alone(addresses: Addresses) -> Addresses:
    return {family: f"{address}/{32 if family == '4' else 128}" for family, address in addresses.items()}


@dataclass
class Subnet:
    name: str
    prefixes: Addresses
    vlan: int = 0
    announced: bool = False
    numbers: Iterator[int] = field(default_factory=lambda: iter(range(40, 250)))  # lower ones are left to the allocator

    def at(self, number: int) -> Addresses:
        return {family: f"{prefix}{number}" for family, prefix in self.prefixes.items()}

    def take(self) -> Addresses:
        return self.at(next(self.numbers))

    @property
    def blocks(self) -> Addresses:
        return {family: f"{prefix}0/24" if family == "4" else f"{prefix}/64" for family, prefix in self.prefixes.items()}


@dataclass
class Pod:
    name: str
    node: str
    addresses: Addresses


@dataclass
class Vpc:
    """*home* is the Subnet of its clients and gateways. It has a client on each node."""

    name: str
    spec: Json
    home: Subnet
    clients: dict[str, Pod]
    nat_gateway: Json | None = None
    egress_gateway: Json | None = None
    egress_addresses: Addresses = field(default_factory=dict)


@dataclass
class Server:
    """A target with its Pod. It is asked at *front*, and its own connections have the source *outside* if a rule gives it one."""

    target: Target
    pod: Pod
    vpc: Vpc
    subnet: Subnet
    manifest: Json
    front: Addresses = field(default_factory=dict)  # those of nodes and ClusterIPs are known when the cluster has them
    front_port: int = FRONT_PORT
    outside: Addresses = field(default_factory=dict)

    @property
    def name(self) -> str:
        return f"{self.pod.name}-{self.target.way_in.name.lower().replace('_', '-')}"

    @property
    def port(self) -> int:
        return PORT if self.target.way_in in WHOLE_ADDRESS else PORT + list(WayIn).index(self.target.way_in)

    @property
    def provider(self) -> str:
        return f"{self.subnet.name}.{NAMESPACE}.ovn" if self.target.place == Place.SECOND else "ovn"

    @property
    def ip_name(self) -> str:
        return f"{self.pod.name}.{NAMESPACE}.{self.provider}".removesuffix(".ovn" if self.provider == "ovn" else "")


class Network:
    """The objects are in the order in which they can be created: *base*, *pods* (with gateways), *rules*, and later *policies*."""

    def __init__(self, targets: Sequence[Target], families: Sequence[str], nodes: Sequence[str]) -> None:
        self.families, self.nodes = families, nodes
        self.hosts = {Host.WORKER: nodes[-2], Host.GATEWAY: nodes[-1]}
        self.base: list[Json] = [namespace_spec(NAMESPACE), custom("ProviderNetwork", PROVIDER_NETWORK, defaultInterface="eth2")]
        self.pods: list[Json] = []
        self.rules: list[Json] = []
        self.subnets: dict[str, Subnet] = {}
        self.vpcs: dict[str, Vpc] = {}
        self._numbers, self._vlans, self._node_ports = count(1), count(FIRST_POD_VLAN), count(31000)
        self.external, self.second_external = self._external("external", 20), self._external("paths-second", 10)
        self.pool = self._routed_pool()
        self._balanced = self._overlay_block("")  # addresses of SwitchLBRules, outside all Subnets
        self.default_vpc = self._vpc(DEFAULT_VPC, enableExternal=True, extraExternalSubnets=[self.second_external.name])
        self.hub = self._vpc(HUB)
        self._by_kind: dict[tuple[Target, str], Server] = {}
        self.servers = [self._server(target) for target in targets]
        self.translated_clients = [self._pod_like(kind) for kind in TRANSLATED_CLIENTS]
        self.gateway_clients = [self._pod_like(kind) for kind in GATEWAY_CLIENTS]
        self.u2o_client = self._pod_like(U2O_CLIENT)
        self.rules += [rule for server in self.servers for rule in self.way_in(server, server)]

    def add_twin(self, server: Server) -> Server:
        """A Pod like that of *server*, to which its way in can be moved."""
        return replace(self._pod_like(kind_of_pod(server.target), "twin"), target=server.target)

    # Subnets and Vpcs

    def _own(self, v4: str, v6: str) -> Addresses:
        return {family: {"4": v4, "6": v6}[family] for family in self.families}

    def vlan_block(self, name: str, vlan: int) -> Subnet:
        return Subnet(name, self._own(f"172.28.{vlan}.", f"fd00:172:28:{vlan}::"), vlan)

    def _overlay_block(self, name: str) -> Subnet:
        number = next(self._numbers)
        return Subnet(name, self._own(f"10.230.{number}.", f"fd00:230:{number}::"))

    def _add_subnet(self, subnet: Subnet, **spec: object) -> Json:
        if subnet.vlan:
            self.base.append(custom("Vlan", f"paths-{subnet.vlan}", id=subnet.vlan, provider=PROVIDER_NETWORK))
            spec |= {"vlan": f"paths-{subnet.vlan}", "gateway": both(subnet.at(254)), "excludeIps": [*subnet.at(253).values()]}
        self.subnets[subnet.name] = subnet
        self.base.append(subnet_spec(subnet.name, both(subnet.blocks), **spec))
        return self.base[-1]

    def _external(self, name: str, vlan: int) -> Subnet:
        subnet = self.vlan_block(name, vlan)
        self._add_subnet(subnet)["metadata"]["annotations"] = {"ovnloom.io/namespaces": NAMESPACE}
        return subnet

    def _routed_pool(self) -> Subnet:
        pool = replace(self.vlan_block("paths-routed", ROUTED_BLOCK), vlan=0, announced=True)
        notes = {"ovnloom.io/namespaces": NAMESPACE, ROUTED_THROUGH: self.external.name}
        self._add_subnet(pool, provider=POOL_PROVIDER)["metadata"]["annotations"] = notes
        return pool

    def _pool_of(self, target: Target) -> Subnet:
        return self.pool if target.pool == Pool.ROUTED else self.external

    def _vpc(self, name: str, notes: Json | None = None, **spec: object) -> Vpc:
        vpc = self.vpcs[name] = Vpc(name, {"staticRoutes": [], "vpcPeerings": [], **spec}, self._overlay_block(f"{name}-home"), {})
        if name != DEFAULT_VPC:
            self.base.append(custom("Vpc", name) | {"metadata": {"name": name, "annotations": notes}, "spec": vpc.spec})
        self._add_subnet(vpc.home, vpc=name, natOutgoing=name == DEFAULT_VPC)
        for node in self.nodes[:1] if name == HUB else self.nodes:
            vpc.clients[node] = Pod(f"{name}-{node}", node, vpc.home.take())
            self._add_pod(vpc.clients[node], vpc.home)
        return vpc

    def _vpc_of(self, target: Target) -> Vpc:
        """A Vpc has one default route, so there is a Vpc for each kind of it."""
        if target.place not in CUSTOM_VPCS:
            return self.default_vpc
        routing = target.way_out if target.way_out != WayOut.EGRESS_GATEWAY else WayOut.SNAT_RULE
        name = f"paths-{target.place.name}-{routing.name}".lower().replace("_", "-")
        if name not in self.vpcs:
            second = routing == WayOut.SECOND_EXTERNAL
            by_bgp = {ROUTED_THROUGH: self.external.name, LEARN_ROUTES: "0.0.0.0/0,::/0"} if routing == WayOut.BGP else None
            vpc = self._vpc(name, by_bgp, enableExternal=True, extraExternalSubnets=[self.second_external.name] if second else [])
            if routing not in (WayOut.SOURCE_ROUTE, WayOut.BGP):
                next_hop = (self.second_external if second else vpc.home if routing == WayOut.NAT_GATEWAY else self.external).at(254)
                self._route(vpc, self._own("0.0.0.0/0", "::/0"), next_hop)
            if target.place == Place.PEERED:
                self._peer(vpc)
        return self.vpcs[name]

    def _route(self, vpc: Vpc, blocks: Addresses, next_hop: Addresses, policy: str = "policyDst") -> None:
        vpc.spec["staticRoutes"] += [{"cidr": blocks[family], "nextHopIP": next_hop[family], "policy": policy} for family in blocks]

    def _peering_address(self, vpc: Vpc, side: int) -> Addresses:
        number = list(self.vpcs).index(vpc.name)
        return self._own(f"169.254.{100 + number}.{side}", f"fe80::{number}:{side}")

    def _peer(self, vpc: Vpc) -> None:
        for side, (near, far) in enumerate(((self.hub, vpc), (vpc, self.hub)), 1):
            own = (f"{address}/{30 if family == '4' else 10}" for family, address in self._peering_address(vpc, side).items())
            near.spec["vpcPeerings"].append({"remoteVpc": far.name, "localConnectIP": ",".join(own)})
        self._route(vpc, self.hub.home.blocks, self._peering_address(vpc, 1))

    def _subnet_of(self, target: Target, vpc: Vpc) -> Subnet:
        centralized, smaller = target.way_out in BY_GATEWAY_NODES, target.mtu == Mtu.SMALLER
        stem = vpc.name if target.place in CUSTOM_VPCS else f"paths-{target.place.name.lower()}"
        name = f"{stem}-{target.way_out.name.lower() if centralized else 'pods'}{'-small' if smaller else ''}"
        if name in self.subnets:
            return self.subnets[name]
        spec: Json = {"vpc": vpc.name} | ({"mtu": SMALLER_MTU} if smaller else {})
        if target.place in ON_VLANS:
            subnet, spec["u2oInterconnection"] = self.vlan_block(name, next(self._vlans)), target.place == Place.U2O
        else:
            subnet, spec["natOutgoing"] = self._overlay_block(name), vpc is self.default_vpc
        if centralized:
            spec |= {
                "gatewayType": "centralized",
                "gatewayNode": ",".join(self.gateway_nodes(target)),
                "enableEcmp": target.way_out == WayOut.ECMP,
            }
        if target.place == Place.SECOND:
            spec["provider"] = f"{name}.{NAMESPACE}.ovn"
            self.base.append(definition(name, NAMESPACE))
        if target.place == Place.PEERED:
            self._route(self.hub, subnet.blocks, self._peering_address(vpc, 2))
        if target.way_out == WayOut.SOURCE_ROUTE:  # a longer prefix would hide the routes to the Vpc's other Subnets
            sources = {family: block.replace("/24", "/25").replace("/64", "/65") for family, block in subnet.blocks.items()}
            self._route(vpc, subnet.blocks if smaller else sources, self.external.at(254), "policySrc")
        manifest = self._add_subnet(subnet, **spec)
        if target.way_out == WayOut.BGP:
            subnet.announced, manifest["metadata"]["annotations"] = True, {f"{NOTE}bgp": "true"}
        return subnet

    def gateway_nodes(self, target: Target) -> list[str]:
        return [self.hosts[Host.GATEWAY], *([self.nodes[0]] if target.way_out == WayOut.ECMP else [])]

    # Pods

    def _add_pod(self, pod: Pod, subnet: Subnet, provider: str = "ovn") -> Json:
        notes = {f"{provider}.kubernetes.io/logical_switch": subnet.name, f"{provider}.kubernetes.io/ip_address": both(pod.addresses)}
        manifest = pod_spec(NAMESPACE, pod.name, node=pod.node, notes=notes)
        manifest["spec"]["automountServiceAccountToken"] = False  # the kubelet reconciles each volume ten times a second
        [container] = manifest["spec"]["containers"]
        container["resources"] = {"requests": {"cpu": "1m"}}  # all BestEffort Pods share one minimal weight, also while they start
        self.pods.append(manifest)
        return manifest

    def _pod_like(self, kind: Target, stem: str = "t") -> Server:
        """The one Pod of *kind*, with its way out. No way in leads to it yet."""
        if (kind, stem) not in self._by_kind:
            vpc = self._vpc_of(kind)
            subnet = self._subnet_of(kind, vpc)
            pod = Pod(f"{stem}{len(self._by_kind)}", self.hosts[kind.host], subnet.take())
            server = self._by_kind[kind, stem] = Server(kind, pod, vpc, subnet, {})
            server.manifest = self._add_pod(pod, subnet, server.provider)
            if kind.place == Place.SECOND:
                notes = {f"{NOTE}logical_switch": vpc.home.name, "k8s.v1.cni.cncf.io/networks": subnet.name}
                server.manifest["metadata"]["annotations"] |= notes
            self.rules += self._way_out(server)
        return self._by_kind[kind, stem]

    def _server(self, target: Target) -> Server:
        server = replace(self._pod_like(kind_of_pod(target)), target=target)
        name, vpc, subnet, notes = server.name, server.vpc, server.subnet, server.manifest["metadata"]["annotations"]
        if target.way_in in EXTERNAL:
            pool = self._pool_of(target) if target.way_in in BY_ROUTER else self.external
            server.front = pool.take()
            self.rules.append(self._eip(f"{name}-in", server.front, vpc, of_gateway=target.way_in in BY_NAT_GATEWAY, subnet=pool))
            if target.way_in == WayIn.LOAD_BALANCER:
                self.rules.pop()  # the Service names its address itself
        if target.way_in in WHOLE_ADDRESS:
            server.front_port = PORT
        match target.way_in:
            case WayIn.ADDRESS:
                server.front = server.pod.addresses
            case WayIn.VIP:
                server.front, notes[f"{NOTE}aaps"] = subnet.take(), name
                self.base.append(custom("Vip", name, subnet=subnet.name, namespace=NAMESPACE, **by_family(server.front, "v{}ip")))
            case WayIn.SWITCH_LB:
                server.front = self._balanced.take()
            case WayIn.NODE_PORT | WayIn.LOCAL_NODE_PORT:
                server.front_port = next(self._node_ports)
            case WayIn.HOST_PORT:
                server.front_port = next(self._node_ports) - 10000
                ports = [{"containerPort": server.port, "hostPort": server.front_port, "protocol": protocol} for protocol in PROTOCOLS]
                server.manifest["spec"]["containers"][0]["ports"] = ports
        return server

    # ways out and in

    def _eip(self, name: str, addresses: Addresses, vpc: Vpc, *, of_gateway: bool = False, subnet: Subnet | None = None) -> Json:
        if of_gateway:
            return custom("IptablesEIP", name, natGwDp=self._nat_gateway(vpc)["metadata"]["name"], **by_family(addresses, "v{}ip"))
        return custom("OvnEip", name, externalSubnet=(subnet or self.external).name, **by_family(addresses, "v{}Ip"))

    def _nat_gateway(self, vpc: Vpc) -> Json:
        if vpc.nat_gateway is None:
            spec: Json = {"vpc": vpc.name, "subnet": vpc.home.name, "lanIp": both(vpc.home.at(254)), "internalCIDRs": []}
            spec |= {"externalSubnets": [self.external.name], "selector": [f"kubernetes.io/hostname: {self.hosts[Host.GATEWAY]}"]}
            vpc.nat_gateway = custom("VpcNatGateway", vpc.name, **spec)
            self.pods.append(vpc.nat_gateway)
        return vpc.nat_gateway

    def _egress_gateway(self, vpc: Vpc) -> Json:
        if vpc.egress_gateway is None:
            vpc.egress_addresses = self.external.take()
            spec: Json = {"vpc": vpc.name, "internalSubnet": vpc.home.name, "externalSubnet": self.external.name, "replicas": 1}
            spec |= {"externalIPs": [both(vpc.egress_addresses)], "policies": []}
            spec["nodeSelector"] = [{"matchLabels": {"kubernetes.io/hostname": self.hosts[Host.GATEWAY]}}]
            spec["selectors"] = [{"podSelector": {"matchLabels": {"egress": vpc.name}}}]
            vpc.egress_gateway = custom("VpcEgressGateway", vpc.name, **spec)
            vpc.egress_gateway["metadata"]["namespace"] = SYSTEM
            self.pods.append(vpc.egress_gateway)
        return vpc.egress_gateway

    def _way_out(self, server: Server) -> list[Json]:
        name, vpc, way_out, metadata = f"{server.pod.name}-out", server.vpc, server.target.way_out, server.manifest["metadata"]
        match way_out:
            case WayOut.EIP | WayOut.SNAT:
                family = self.families[0 if server.target.host == Host.GATEWAY else -1]  # an annotation has one address
                server.outside = {family: self.external.take()[family]}
                metadata["annotations"][NOTE + way_out.name.lower()] = both(server.outside)
            case WayOut.SNAT_RULE | WayOut.SOURCE_ROUTE | WayOut.SECOND_EXTERNAL:
                subnet = self.second_external if way_out == WayOut.SECOND_EXTERNAL else self._pool_of(server.target)
                server.outside = subnet.take()
                return [
                    self._eip(name, server.outside, vpc, subnet=subnet),
                    custom("OvnSnatRule", name, ovnEip=name, ipName=server.ip_name),
                ]
            case WayOut.NAT_GATEWAY:
                server.outside, source = self.external.take(), alone(server.pod.addresses)
                if vpc is self.default_vpc:  # other Vpcs have a static route
                    self._nat_gateway(vpc)["spec"]["internalCIDRs"] += source.values()
                eip = self._eip(name, server.outside, vpc, of_gateway=True)
                return [eip, custom("IptablesSnatRule", name, eip=name, internalCIDR=both(source))]
            case WayOut.EGRESS_GATEWAY:
                gateway = self._egress_gateway(vpc)
                server.outside = vpc.egress_addresses
                if server.target.host == Host.GATEWAY:  # half of them by selector, half by policy
                    metadata["labels"]["egress"] = vpc.name
                else:
                    gateway["spec"]["policies"].append({"snat": True, "ipBlocks": [*alone(server.pod.addresses).values()]})
        return []

    def way_in(self, server: Server, backend: Server, port: int = 0) -> list[Json]:
        """The rules that lead from the front of *server* to the Pod of *backend*; to its *port*, if they name one."""
        name, eip, way_in, port = server.name, f"{server.name}-in", server.target.way_in, port or server.port
        ports = [{"name": protocol.lower(), "protocol": protocol, "port": FRONT_PORT, "targetPort": port} for protocol in PROTOCOLS]
        backends: Json = {"namespace": NAMESPACE, "ports": ports, "selector": [f"pod:{backend.pod.name}"]}
        if backend.target.place == Place.SECOND:
            backends |= {"selector": [], "endpoints": [*backend.pod.addresses.values()]}
        forwards = {
            f"{name}-{protocol}": {"protocol": protocol, "externalPort": str(FRONT_PORT), "internalPort": str(port)}
            for protocol in map(str.lower, PROTOCOLS)
        }
        service: Json = {"selector": {"pod": backend.pod.name}, "ports": ports, "ipFamilyPolicy": "PreferDualStack"}
        metadata: Json = {"name": name, "namespace": NAMESPACE}
        match way_in:
            case WayIn.ADDRESS | WayIn.VIP | WayIn.HOST_PORT:
                return []
            case WayIn.SWITCH_LB:
                return [custom("SwitchLBRule", name, vip=both(server.front), **backends)]
            case WayIn.ROUTER_LB:
                return [custom("RouterLBRule", name, vpc=server.vpc.name, ovnEip=eip, **backends)]
            case WayIn.FIP | WayIn.DISTRIBUTED_FIP:
                placement = "centralized" if way_in == WayIn.FIP else "distributed"
                return [custom("OvnFip", name, ovnEip=eip, ipName=backend.ip_name, type=placement)]
            case WayIn.DNAT:
                return [custom("OvnDnatRule", rule, ovnEip=eip, ipName=backend.ip_name, **spec) for rule, spec in forwards.items()]
            case WayIn.GATEWAY_FIP:
                return [custom("IptablesFIPRule", name, eip=eip, internalIp=both(backend.pod.addresses))]
            case WayIn.GATEWAY_DNAT:
                internal = both(backend.pod.addresses)
                return [custom("IptablesDnatRule", rule, eip=eip, internalIp=internal, **spec) for rule, spec in forwards.items()]
            case WayIn.NODE_PORT | WayIn.LOCAL_NODE_PORT:
                service |= {"type": "NodePort", "externalTrafficPolicy": "Cluster" if way_in == WayIn.NODE_PORT else "Local"}
                service["ports"] = [each | {"nodePort": server.front_port} for each in ports]
            case WayIn.LOAD_BALANCER:
                service |= {"type": "LoadBalancer", "loadBalancerClass": "ovnloom.io/ovn", "allocateLoadBalancerNodePorts": False}
                metadata["annotations"] = {"ovnloom.io/load-balancer-ips": both(server.front)}
                if server.target.pool == Pool.ROUTED:
                    metadata["annotations"][EXTERNAL_SUBNET] = self.pool.name
        return [{"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service}]

    # policies

    def with_policy(self, policy: Policy) -> list[Server]:
        """One server of each Pod."""
        return list({server.pod.name: server for server in self.servers if server.target.policy == policy}.values())

    def policies(self) -> list[Json]:
        """They allow the ports of the servers, in both directions. The Pods of the SecurityGroup still have to name it."""
        ports = [{"ports": [{"protocol": protocol, "port": PORT, "endPort": LAST_PORT} for protocol in PROTOCOLS]}]
        selected = {"key": "pod", "operator": "In", "values": [server.pod.name for server in self.with_policy(Policy.ITSELF)] or ["none"]}
        spec = {"podSelector": {"matchExpressions": [selected]}, "policyTypes": ["Ingress", "Egress"], "ingress": ports, "egress": ports}
        metadata = {"name": "paths", "namespace": NAMESPACE}
        rules = [
            {"ipVersion": f"ipv{family}", "protocol": protocol, "remoteType": "address", "remoteAddress": anywhere, "policy": "allow"}
            | {"priority": 1}
            | ({"portRangeMin": PORT, "portRangeMax": LAST_PORT} if protocol != "icmp" else {})
            for family, anywhere in self._own("0.0.0.0/0", "::/0").items()
            for protocol in ("tcp", "udp", "icmp")
        ]
        return [
            {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec},
            custom("SecurityGroup", "paths", ingressRules=rules, egressRules=rules),
        ]

    def subnet_acls(self) -> dict[str, list[Json]]:
        acls: dict[str, list[Json]] = {}
        for server in self.with_policy(Policy.SUBNET_ACL):
            for family, address in server.pod.addresses.items():
                for priority, action, match in (
                    (1002, "drop", f" && (tcp.dst == {CLOSED_PORT} || udp.dst == {CLOSED_PORT})"),
                    (1001, "allow-related", ""),
                ):
                    acl = {"direction": "to-lport", "priority": priority, "action": action, "match": f"ip{family}.dst == {address}{match}"}
                    acls.setdefault(server.subnet.name, []).append(acl)
        return acls
