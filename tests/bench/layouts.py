"""The prototypes of ADR 15: the northbound rows of the default Vpc in three layouts, as OVSDB operations. IPv4 only.

Each has egress, nodes, Services and policies, with the rows that the plugins write for them. Nodes are numbered from 0.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from ipaddress import ip_address
from typing import Any, NamedTuple
from uuid import NAMESPACE_URL, uuid5

Op = dict[str, Any]
Ops = Iterator[Op]

ROUTER, JOIN, TRANSIT = "ovn-cluster", "join", "transit"
JOIN_GATEWAY, TRANSIT_GATEWAY = "100.64.0.1", "100.65.0.1"
SERVICE_PORT, POD_PORT, HAIRPIN = 80, 8080, "169.254.42.1"
ROUTER_OPTIONS = {"dynamic_neigh_routers": "true", "always_learn_from_arp_request": "false"}
# A node's router reaches the Pods of all Subnets by these networks, since OVN refuses a /0. The routes for what they send are longer.
HALVES, QUARTERS = ("100.66.0.1/1", "169.254.66.1/1"), ("0.0.0.0/2", "64.0.0.0/2", "128.0.0.0/2", "192.0.0.0/2")
TO_PODS = 31000  # a priority of router policies


class Pod(NamedTuple):
    name: str
    app: int
    node: int
    address: str


# operations


def reference(table: str, name: str) -> list[str]:
    return ["uuid", str(uuid5(NAMESPACE_URL, f"{table}/{name}"))]


def as_value(value: Any) -> Any:
    if isinstance(value, dict):
        return ["map", list(value.items())]
    return ["set", list(value)] if isinstance(value, tuple) else value


def insert(table: str, key: str, **columns: Any) -> Op:
    row = {name: as_value(value) for name, value in columns.items()}
    return {"op": "insert", "table": table, "uuid": reference(table, key)[1], "row": row}


def mutate(table: str, key: str, column: str, value: Any, how: str = "insert") -> Op:
    return {"op": "mutate", "table": table, "where": [["_uuid", "==", reference(table, key)]], "mutations": [[column, how, value]]}


def child(parent: tuple[str, str, str], table: str, key: str, **columns: Any) -> Ops:
    """Inserts a row into *parent*, which is a table, a key and a column."""
    yield insert(table, key, **columns)
    yield mutate(*parent, reference(table, key))


def switch_port(switch: str, name: str, **columns: Any) -> Ops:
    return child(("Logical_Switch", switch, "ports"), "Logical_Switch_Port", name, name=name, **columns)


def link(router: str, switch: str, networks: tuple[str, ...], route_table: str = "", **options: str) -> Ops:
    """Connects *router* to *switch*. *options* are those of the switch's port."""
    name, address = f"{router}-{switch}", networks[0].partition("/")[0]
    columns = {"name": name, "mac": mac(address), "networks": networks, "options": {"route_table": route_table} if route_table else {}}
    yield from child(("Logical_Router", router, "ports"), "Logical_Router_Port", name, **columns)
    yield from switch_port(switch, f"{switch}-{router}", type="router", addresses="router", options={"router-port": name, **options})


def router_policy(router: str, priority: int, match: str, action: str, **columns: Any) -> Ops:
    row = {"priority": priority, "match": match, "action": action, **columns}
    return child(("Logical_Router", router, "policies"), "Logical_Router_Policy", f"{router}/{priority}/{match}", **row)


def route(router: str, prefix: str, hop: str, **columns: str) -> Ops:
    row = {"ip_prefix": prefix, "nexthop": hop, **columns}
    return child(("Logical_Router", router, "static_routes"), "Logical_Router_Static_Route", f"{router}/{prefix}", **row)


def acl(table: str, key: str, direction: str, tier: int, priority: int, match: str, action: str, **columns: Any) -> Ops:
    row = {"direction": direction, "tier": tier, "priority": priority, "match": match, "action": action, **columns}
    return child((table, key, "acls"), "ACL", f"{key}/{row}", **row)


def neighbour(port: str, address: str) -> Op:
    return insert("Static_MAC_Binding", f"{port}/{address}", logical_port=port, ip=address, mac=mac(address))


# names and addresses


def host(first: str, number: int) -> str:
    return str(ip_address(first) + number)


def mac(address: str) -> str:
    return "0a:00:" + ip_address(address).packed.hex(":")


def node_name(node: int) -> str:
    return f"node{node + 1}"


def chassis_name(node: int) -> str:
    return f"00000000-0000-4000-8000-{node + 1:012d}"


def node_address(node: int) -> str:
    return host("172.31.0.2", node)


def join_address(node: int) -> str:
    return host(JOIN_GATEWAY, node + 1)


def transit_address(node: int) -> str:
    return host(TRANSIT_GATEWAY, node + 1)


def block(subnet: int) -> str:
    return f"10.{16 + subnet}.0.0/16"


def gateway(subnet: int) -> str:
    return f"10.{16 + subnet}.0.1"


def cluster_ip(app: int) -> str:
    return host("10.96.0.2", app)


class Switched:
    """The layout of the product: a switch for each Subnet, with a port for each of its Pods.

    An app has its Pods in one Subnet, and a Service. The first *policies* apps admit only the app ``peer_of``.
    """

    node_options: tuple[str, ...] = ()

    def __init__(self, subnets: int, apps: int, policies: int) -> None:
        self.subnets, self.apps, self.policies = subnets, apps, policies
        self.pods: dict[int, list[Pod]] = defaultdict(list)  # by app

    def peer_of(self, app: int) -> int:
        return (app + self.subnets) % self.apps

    def cluster(self) -> Ops:
        yield insert("Logical_Router", ROUTER, name=ROUTER, options=ROUTER_OPTIONS)
        yield from route(ROUTER, "0.0.0.0/0", JOIN_GATEWAY)
        yield insert("Logical_Switch", JOIN, name=JOIN)
        yield from link(ROUTER, JOIN, (f"{JOIN_GATEWAY}/16",))
        yield from router_policy(ROUTER, TO_PODS, "ip4.dst == 100.64.0.0/16", "allow")
        yield insert("Address_Set", "distributed", name="distributed", addresses=tuple(map(block, range(self.subnets))))
        yield from router_policy(ROUTER, 29000, "ip4.src == $distributed", "jump", jump_chain="home")
        yield insert("Load_Balancer_Group", "services", name="services")
        yield from self._subnets()

    def node(self, node: int) -> Ops:
        name, hop = node_name(node), join_address(node)
        yield insert("Address_Set", name, name=name)
        yield insert("Chassis_Template_Var", name, chassis=chassis_name(node), variables={"own_address": node_address(node)})
        yield from switch_port(JOIN, f"node-{name}", addresses=f"{mac(hop)} {hop}")
        yield from router_policy(ROUTER, 30000, f"ip4.dst == {node_address(node)}", "reroute", nexthops=hop)
        here = f'is_chassis_resident("node-{name}")'
        yield from router_policy(ROUTER, 32761, f"ip4.src == ${name} && {here}", "reroute", nexthops=hop, chain="home")
        yield from router_policy(ROUTER, 32760, f"ip4 && {here}", "reroute", nexthops=hop, chain="home")

    def ports_to_claim(self, node: int) -> Iterable[str]:
        """Returns what the node's ovn-controller binds, beside its Pods and its port on ``join``."""
        return ()

    def app(self, app: int) -> Ops:
        """Creates the Service and the policy of *app*, which has no Pods yet."""
        columns = {"name": f"app{app}", "protocol": "tcp", "options": {"reject": "true", "hairpin_snat_ip": HAIRPIN}}
        yield from child(("Load_Balancer_Group", "services", "load_balancer"), "Load_Balancer", f"app{app}", **columns)
        if app < self.policies:
            yield insert("Address_Set", f"app{self.peer_of(app)}", name=f"app{self.peer_of(app)}")
            yield from self._policy(app)

    def add(self, pod: Pod) -> Ops:
        self.pods[pod.app].append(pod)
        yield from self._port(pod)
        yield from self._memberships(pod, "insert")

    def remove(self, pod: Pod) -> Ops:
        self.pods[pod.app].remove(pod)
        yield mutate("Logical_Switch", self._switch_of(pod), "ports", reference("Logical_Switch_Port", pod.name), "delete")
        yield from self._memberships(pod, "delete")

    def endpoints(self, app: int, pods: Iterable[Pod]) -> Op:
        vips = {f"{cluster_ip(app)}:{SERVICE_PORT}": ",".join(f"{pod.address}:{POD_PORT}" for pod in pods)}
        where = [["_uuid", "==", reference("Load_Balancer", f"app{app}")]]
        return {"op": "update", "table": "Load_Balancer", "where": where, "row": {"vips": as_value(vips)}}

    def _subnets(self) -> Ops:
        for subnet in range(self.subnets):
            yield from self._pod_switch(f"subnet{subnet}")
            yield from link(ROUTER, f"subnet{subnet}", (f"{gateway(subnet)}/16",))
            yield from router_policy(ROUTER, TO_PODS, f"ip4.dst == {block(subnet)}", "allow")

    def _pod_switch(self, name: str) -> Ops:
        yield insert("Logical_Switch", name, name=name, load_balancer_group=reference("Load_Balancer_Group", "services"))
        for direction in ("to-lport", "from-lport"):
            yield from acl("Logical_Switch", name, direction, 0, 0, "ct.est && ct_mark.blocked", "pass")
            yield from acl("Logical_Switch", name, direction, 1, 0, "ct.est && ct_mark.blocked", "pass")
            yield from acl("Logical_Switch", name, direction, 2, 0, "ip4 && ip6", "pass")
        yield from acl("Logical_Switch", name, "to-lport", 2, 3000, "flags.loopback && ip", "allow")
        yield from acl("Logical_Switch", name, "to-lport", 2, 3000, "ip4.src == {^own_address}", "allow-related")
        after_balancing = {"apply-after-lb": "true"}
        yield from acl("Logical_Switch", name, "from-lport", 2, 3000, "ip4.dst == {^own_address}", "pass", options=after_balancing)

    def _policy(self, app: int) -> Ops:
        group = f"policy{app}"
        allowed = f"outport == @{group} && ip4.src == $app{self.peer_of(app)} && tcp.dst == {POD_PORT}"
        yield insert("Port_Group", group, name=group)
        yield from acl("Port_Group", group, "to-lport", 2, 2000, f"outport == @{group} && ip", "drop")
        yield from acl("Port_Group", group, "to-lport", 2, 2001, allowed, "allow-related")

    def _switch_of(self, pod: Pod) -> str:
        return f"subnet{pod.app % self.subnets}"

    def _port(self, pod: Pod, **options: str) -> Ops:
        addresses = f"{mac(pod.address)} {pod.address}"
        options["requested-chassis"] = node_name(pod.node)
        return switch_port(self._switch_of(pod), pod.name, addresses=addresses, port_security=addresses, options=options)

    def _memberships(self, pod: Pod, how: str) -> Ops:
        yield mutate("Address_Set", node_name(pod.node), "addresses", pod.address, how)
        yield mutate("Address_Set", f"app{pod.app}", "addresses", pod.address, how)  # nothing happens if no policy names it
        yield mutate("Port_Group", f"policy{pod.app}", "ports", reference("Logical_Switch_Port", pod.name), how)


class Routed(Switched):
    """One database. Each node has a switch and a gateway router, which it alone loads. The cluster's router finds it by an address set.

    All ARP requests are answered with the router's MAC address, so nobody's cache is wrong when an address moves to another node.
    """

    node_options = ("external_ids:ovn-monitor-all=false",)

    def node(self, node: int) -> Ops:
        name, hop = node_name(node), transit_address(node)
        router = f"router-{name}"
        yield from super().node(node)
        yield insert("Logical_Router", router, name=router, options={"chassis": chassis_name(node), **ROUTER_OPTIONS})
        yield from self._node_switch(router, node, HALVES, route_table="pods")
        yield from link(router, TRANSIT, (f"{hop}/16",))
        for quarter in QUARTERS:
            yield from route(router, quarter, TRANSIT_GATEWAY, route_table="pods", output_port=f"{router}-{TRANSIT}")
        yield from router_policy(ROUTER, TO_PODS + 1, f"ip4.dst == ${name}", "reroute", nexthops=hop)
        yield neighbour(f"{router}-{TRANSIT}", TRANSIT_GATEWAY)
        yield neighbour(f"{ROUTER}-{TRANSIT}", hop)

    def ports_to_claim(self, node: int) -> Iterable[str]:
        name = node_name(node)
        for switch in (name, TRANSIT):
            yield from (f"router-{name}-{switch}", f"{switch}-router-{name}")

    def _subnets(self) -> Ops:
        yield insert("Logical_Switch", TRANSIT, name=TRANSIT)
        yield from link(ROUTER, TRANSIT, (f"{TRANSIT_GATEWAY}/16", *self._gateways()))
        yield from router_policy(ROUTER, TO_PODS, "ip4.dst == $distributed", "drop")

    def _gateways(self) -> tuple[str, ...]:
        return tuple(f"{gateway(subnet)}/16" for subnet in range(self.subnets))

    def _node_switch(self, router: str, node: int, networks: tuple[str, ...], route_table: str = "") -> Ops:
        yield from self._pod_switch(node_name(node))
        yield from link(router, node_name(node), networks, route_table, arp_proxy=" ".join(map(block, range(self.subnets))))

    def _switch_of(self, pod: Pod) -> str:
        return node_name(pod.node)

    def _port(self, pod: Pod, **options: str) -> Ops:
        return super()._port(pod, disable_arp_nd_rsp="true")


class Zone(Routed):
    """The databases of the node *own* alone. Other nodes are remote ports of a transit switch, as with OVN's interconnect."""

    node_options = ("external_ids:ovn-is-interconn=true",)

    def __init__(self, subnets: int, apps: int, policies: int, own: int = 0) -> None:
        super().__init__(subnets, apps, policies)
        self.own = own
        self._with_policy: set[int] = set()  # a zone needs only the policies of its own Pods

    def node(self, node: int) -> Ops:
        name, hop = node_name(node), transit_address(node)
        key = {"requested-tnl-key": str(node + 1)}
        if node == self.own:
            yield from Switched.node(self, node)
            yield from self._node_switch(ROUTER, node, self._gateways())
            yield from link(ROUTER, TRANSIT, (f"{hop}/16",), **key)
            yield from router_policy(ROUTER, TO_PODS + 1, f"ip4.dst == ${name}", "allow")
            return
        options = {"requested-chassis": chassis_name(node), **key}
        yield insert("Address_Set", name, name=name)
        yield from switch_port(TRANSIT, name, type="remote", addresses=f"{mac(hop)} {hop}", options=options)
        yield from router_policy(ROUTER, TO_PODS + 1, f"ip4.dst == ${name}", "reroute", nexthops=hop)
        yield from router_policy(ROUTER, TO_PODS + 2, f"ip4.dst == {{{node_address(node)}, {join_address(node)}}}", "reroute", nexthops=hop)

    def ports_to_claim(self, node: int) -> Iterable[str]:
        return ()

    def add(self, pod: Pod) -> Ops:
        if pod.node == self.own and pod.app < self.policies and pod.app not in self._with_policy:
            self._with_policy.add(pod.app)
            yield from super()._policy(pod.app)
        yield from super().add(pod)

    def _subnets(self) -> Ops:
        settings = {"interconn-ts": TRANSIT, "requested-tnl-key": "16711683"}
        yield insert("Logical_Switch", TRANSIT, name=TRANSIT, other_config=settings)
        yield from router_policy(ROUTER, TO_PODS, "ip4.dst == $distributed", "drop")

    def _policy(self, app: int) -> Ops:
        return iter(())

    def _port(self, pod: Pod, **options: str) -> Ops:
        return super()._port(pod) if pod.node == self.own else iter(())

    def _memberships(self, pod: Pod, how: str) -> Ops:
        for operation in super()._memberships(pod, how):
            if pod.node == self.own or operation["table"] == "Address_Set":
                yield operation


def chassis(node: int, *, remote: bool) -> Ops:
    """Yields the southbound rows of another node. *remote*: it is in another zone."""
    name = chassis_name(node)
    yield insert("Encap", name, type="geneve", ip=node_address(node), chassis_name=name, options={"csum": "true"})
    settings = {"is-remote": "true"} if remote else {}
    yield insert("Chassis", name, name=name, hostname=node_name(node), encaps=reference("Encap", name), other_config=settings)


LAYOUTS = {"switched": Switched, "routed": Routed, "zone": Zone}
