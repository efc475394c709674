"""The logical network that is desired: the rows of the store, put together as ovn-northd reads them (ovn-nb(5)).

Only what decides where a packet goes. Rows that nobody desires are not here, whatever the database holds.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import TypeAlias

from ovnloom.cli.trace.domains import Terms, terms_in
from ovnloom.core.base import net
from ovnloom.core.base.net import Address, Network
from ovnloom.core.desired.desired_row import Contributor, DesiredRow
from ovnloom.core.desired.store import Store
from ovnloom.core.desired.values import Row
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import Atom, RowKey, Value
from ovnloom.sdk.bgp import LEARNED_BY
from ovnloom.sdk.internal.match import Names
from ovnloom.sdk.names import REMOTE_PORT

FROM, TO = "from-lport", "to-lport"
Socket: TypeAlias = tuple[Address, int]
MAIN = ""  # the route table of ports that name none


@dataclass(frozen=True, slots=True)
class Cause:
    """The row (or the element of a row) that decided, and who says it: *object* by *plugin*."""

    table: str
    key: str
    object: Key | None = None
    plugin: str = ""
    name: str = ""  # the row's own name column
    detail: str = ""

    @property
    def author(self) -> str:
        """Empty if nobody is known."""
        if self.object == CLUSTER_KEY:
            return "its SecurityGroups" if self.plugin == "acl" and self.key.startswith("Port_Group/") else "a rule for the whole cluster"
        return str(self.object or "")


@dataclass(frozen=True, slots=True)
class Rule:
    """One of the lists of rules of a switch: looked at in the order of *tier*, then from the highest *priority* on."""

    direction: str
    tier: int
    priority: int
    match: str
    action: str
    after_balancing: bool
    cause: Cause
    label: int = 0  # for the connection
    by_chassis: bool = False  # its match differs on other nodes
    domains: Terms = ()


@dataclass(frozen=True, slots=True)
class Marking:
    """Of those that match in one *direction*, that with the highest *priority* sets ``pkt.mark``, if it has a *mark*."""

    direction: str
    priority: int
    match: str
    mark: int | None


@dataclass(frozen=True, slots=True)
class Port:
    """A switch's. *peer* is the router port it leads to. *secured*: the only addresses that it sends from and is sent to; empty: any."""

    name: str
    switch: str
    mac: str = ""
    addresses: tuple[Address, ...] = ()
    type: str = ""
    peer: str = ""
    secured: frozenset[Address] = frozenset()
    cause: Cause = field(default=Cause("", ""), compare=False)
    outside: str = ""  # the network behind a port of type localnet, with the tag of its packets
    proxied: frozenset[Address] = frozenset()  # for which it answers neighbours, though they are not its own


@dataclass(frozen=True, slots=True)
class Balancer:
    """*template*: who answers differs by chassis; *fronts* are those of one of them. One with port 0 stands for its whole address."""

    protocol: str
    fronts: Mapping[Socket, tuple[tuple[Socket, ...], Cause]]
    reject: bool
    cause: Cause
    loopback: tuple[Address, ...] = ()  # whom a pod that is its own endpoint sees, instead of the address that it asked
    template: bool = False


@dataclass(slots=True)
class Switch:
    """*holders*: the port that has each address; for one that pods share, the first of them. *wire* is its port of type localnet."""

    name: str
    ports: dict[str, Port] = field(default_factory=dict)
    rules: list[Rule] = field(default_factory=list)
    balancers: list[Balancer] = field(default_factory=list)
    markings: list[Marking] = field(default_factory=list)
    holders: dict[Address, Port] = field(default_factory=dict)
    to_routers: list[Port] = field(default_factory=list)
    wire: Port | None = None
    stateful: bool = False  # a rule asks for connection tracking

    def add(self, port: Port) -> None:
        self.ports[port.name] = port
        self.holders |= dict.fromkeys(port.addresses, port)
        self.to_routers += [port] if port.peer else []
        self.wire = port if port.type == "localnet" else self.wire

    @property
    def balances(self) -> bool:
        return any(balancer.fronts for balancer in self.balancers)

    def tracks(self, port: Port) -> bool:
        """Whether connections are tracked at *port*, unless a rule exempts them (ovn-northd(8), "Pre-ACLs" and "Pre-LB")."""
        return not port.peer and (self.balances or (self.stateful and port is not self.wire))


@dataclass(frozen=True, slots=True)
class RouterPort:
    """*networks*: the port's own address in each, and the block. *chassis*: the active one, if it is a gateway port.

    *peer*: the port of another router that it is connected to.
    """

    name: str
    router: str
    mac: str
    networks: tuple[tuple[Address, Network], ...]
    table: str = MAIN
    chassis: str = ""
    peer: str = ""

    def has(self, address: Address) -> bool:
        return any(own == address for own, _ in self.networks)

    def reaches(self, address: Address) -> bool:
        return any(block.contains(address) for _, block in self.networks)


@dataclass(frozen=True, slots=True)
class Route:
    block: Network
    by_source: bool
    table: str
    next_hop: Address | None  # none: discarded
    output_port: str
    cause: Cause


@dataclass(frozen=True, slots=True)
class RouterRule:
    """A router's own rule, by falling *priority*: *action* is allow, drop, reroute or jump, to the rules of chain *jump*.

    Those of the chain without a name come first.
    """

    priority: int
    match: str
    action: str
    next_hops: tuple[Address, ...]
    cause: Cause
    chain: str = ""
    jump: str = ""


@dataclass(frozen=True, slots=True)
class Translation:
    """What hosts outside see of *inner* is *outer*. *inward*: and they reach it there; without *outward* only that.

    With *mac* the node of *port* translates, otherwise the gateway node.
    """

    outer: Address
    inner: Network
    inward: bool
    cause: Cause
    outward: bool = True
    stateless: bool = False
    port: str = ""
    mac: str = ""
    match: str = ""
    gateway_port: str = ""

    def is_at(self, port: RouterPort) -> bool:
        return self.gateway_port == port.name if self.gateway_port else port.reaches(self.outer)


@dataclass(slots=True)
class Router:
    name: str
    ports: dict[str, RouterPort] = field(default_factory=dict)
    routes: list[Route] = field(default_factory=list)
    rules: list[RouterRule] = field(default_factory=list)
    translations: list[Translation] = field(default_factory=list)  # that of a single address first
    balancers: list[Balancer] = field(default_factory=list)  # for who comes by the network that they are in


class LogicalNetwork:
    """*macs*: of router ports, where the database has already chosen one."""

    def __init__(self, store: Store, macs: Mapping[str, str] | None = None) -> None:
        self._store, self._macs = store, macs or {}
        self.switches: dict[str, Switch] = {}
        self.routers: dict[str, Router] = {}
        self.ports: dict[str, Port] = {}
        self.router_ports: dict[str, RouterPort] = {}
        self.shared: dict[str, Port] = {}  # by virtual port, the first of its parents
        self._filled: dict[tuple[RowKey, str], Balancer] = {}
        self._tables: dict[str, list[tuple[RowKey, DesiredRow, Contributor, Row]]] = defaultdict(list)
        for key, desired in store.rows.items():
            if definition := desired.definition:
                self._tables[key.table].append((key, desired, *definition))
        self._places()
        self._share()
        self._bind()
        self._rules()
        self._markings()
        self._balance()
        self._route()

    @cached_property
    def names(self) -> Names:
        groups = {key.key: frozenset(self._keys(key, "ports")) for key, *_ in self._tables["Port_Group"]}
        sets: dict[str, list[str]] = {"svc_monitor_mac": []}  # OVN's own: no traced packet is for a health check
        for name, members in groups.items():  # OVN makes these of each group
            held = [address for port in members if port in self.ports for address in self.ports[port].addresses]
            for version in (4, 6):
                sets[f"{name}_ip{version}"] = [str(address) for address in held if address.version == version]
        for key, *_ in self._tables["Address_Set"]:
            sets[key.key] = [str(element) for element in self._elements(key, "addresses")]
        return Names(sets, groups)

    def behind(self, router_port: str) -> Port | None:
        """The switch port that leads to *router_port*."""
        return self._peers.get(router_port)

    @cached_property
    def _peers(self) -> Mapping[str, Port]:
        return {port.peer: port for port in self.ports.values() if port.peer}

    def answering(self, switch: Switch, address: Address) -> Port | None:
        """The port of *switch* that leads to a router which has *address*, or balances or translates it there."""
        return self._answering.get((switch.name, address))

    @cached_property
    def _answering(self) -> Mapping[tuple[str, Address], Port]:
        ports: dict[tuple[str, Address], Port] = {}
        for port in self._peers.values():
            addresses = list(port.proxied)
            if peer := self.router_ports.get(port.peer):
                router = self.routers[peer.router]
                balanced = (front for balancer in router.balancers for front, _ in balancer.fronts)
                addresses += filter(
                    peer.reaches, (*(own for own, _ in peer.networks), *(one.outer for one in router.translations), *balanced)
                )
            for address in addresses:
                ports.setdefault((port.switch, address), port)
        return ports

    def way_in(self, address: Address) -> Port | None:
        """The port by which hosts of a physical network reach *address*, if a router answers for it there."""
        return next((switch.wire for switch in self.switches.values() if switch.wire and self.answering(switch, address)), None)

    def holders(self, address: Address) -> Sequence[Port]:
        """The switch ports that have *address*: more than one only in networks apart."""
        return self._holders.get(address, ())

    @cached_property
    def _holders(self) -> Mapping[Address, Sequence[Port]]:
        by_address: dict[Address, list[Port]] = defaultdict(list)
        for switch in self.switches.values():
            for address, port in switch.holders.items():
                by_address[address].append(port)
        return dict(by_address)

    def balancers(self, switch: Switch, chassis: str, address: Address) -> Iterator[Balancer]:
        """Those of *switch* that may have *address*, as packets meet them that come from ports on *chassis*."""
        is_balanced = self.is_balanced(address)
        for balancer in switch.balancers:
            if not balancer.template:  # the addresses of a template differ by chassis
                if is_balanced:
                    yield balancer
                continue
            key = RowKey(balancer.cause.table, balancer.cause.key)
            if (key, chassis) not in self._filled and (definition := self._store.rows[key].definition):
                self._filled[key, chassis] = self._balancer(key, *definition, self._variables.get(chassis, {}))
            yield self._filled[key, chassis]

    def on_chassis(self, rule: Rule, chassis: str) -> Rule | None:
        """A template *rule* with the variables of *chassis*, whose contributor is its cause. ``None`` if one is missing."""
        match, names = _filled_in(rule.match, self._variables.get(chassis, {})), re.findall(r"\^(\w+)", rule.match)
        if not names or "^" in match:
            return None if names else rule
        by = self._store.rows[RowKey("Chassis_Template_Var", chassis)].first_for("variables", names[0])
        cause = replace(rule.cause, object=by.object if by else rule.cause.object, detail=f"{rule.action} if {match}")
        return replace(rule, match=match, cause=cause, by_chassis=True)

    def is_balanced(self, address: Address) -> bool:
        """Whether a switch balances a port of *address*."""
        return address in self._balanced

    @cached_property
    def _balanced(self) -> frozenset[Address]:
        return frozenset(front for switch in self.switches.values() for balancer in switch.balancers for front, _ in balancer.fronts)

    def fronts(self, obj: Key) -> list[tuple[str, Address, int]]:
        """Protocol, address and port of what is balanced because of *obj*."""
        fronts: dict[tuple[str, Address, int], None] = {}
        places: list[Switch | Router] = [*self.switches.values(), *self.routers.values()]
        for place in places:
            for balancer in place.balancers:
                for front, (_, cause) in balancer.fronts.items():
                    if cause.object == obj:
                        fronts[balancer.protocol, *front] = None
        return list(fronts)

    @cached_property
    def causes(self) -> Mapping[RowKey, Cause]:
        """The rows that rules, balancers and routers consist of."""
        causes = [rule.cause for switch in self.switches.values() for rule in switch.rules]
        causes += [balancer.cause for switch in self.switches.values() for balancer in switch.balancers]
        causes += [balancer.cause for router in self.routers.values() for balancer in router.balancers]
        causes += [route.cause for router in self.routers.values() for route in router.routes]
        causes += [rule.cause for router in self.routers.values() for rule in router.rules]
        causes += [translation.cause for router in self.routers.values() for translation in router.translations]
        return {RowKey(cause.table, cause.key): cause for cause in causes}

    # reading rows

    def _columns(self, key: RowKey, row: Row, name: str) -> Mapping[str, str]:
        value = row.columns.get(name, {})
        own = dict(value) if isinstance(value, Mapping) else {}
        return own | {str(element): text for element, text in self._store.rows[key].elements(name).items()}

    def _elements(self, key: RowKey, name: str) -> Iterator[Atom]:
        desired = self._store.rows.get(key)
        if desired is None or desired.definition is None:
            return
        yield from _many(desired.definition[1].columns.get(name, ()))
        yield from desired.elements(name)

    def _keys(self, key: RowKey, name: str) -> Iterator[str]:
        return (element.key for element in self._elements(key, name) if isinstance(element, RowKey))

    # building

    def _places(self) -> None:
        for key, *_ in self._tables["Logical_Switch"]:
            self.switches[key.key] = Switch(key.key)
        for key, *_ in self._tables["Logical_Router"]:
            self.routers[key.key] = Router(key.key)
        for key, _, contributor, row in self._tables["Logical_Switch_Port"]:
            if row.parent is None:
                continue
            if row.parent.row.key not in self.switches or row.columns.get("type") == "router":
                self._remote_ports(row.parent.row.key, self._columns(key, row, "external_ids"), _cause(key, contributor))
            if (switch := self.switches.get(row.parent.row.key)) is None:
                continue
            mac, addresses = _addresses(self._elements(key, "addresses"))
            options = self._columns(key, row, "options")
            kind, peer = str(row.columns.get("type", "")), options.get("router-port", "")
            secured = frozenset(_addresses(self._elements(key, "port_security"))[1])
            tag = _number(row.columns.get("tag"))
            beyond = options.get("network_name")
            outside = f"{f'with tag {tag}' if tag else 'untagged'} in network {beyond}" if beyond else ""
            proxied = frozenset(map(net.address, filter(net.is_address, options.get("arp_proxy", "").split())))
            self.ports[key.key] = Port(
                key.key, switch.name, mac, addresses, kind, peer, secured, _cause(key, contributor), outside, proxied
            )
            switch.add(self.ports[key.key])
        servers = sorted((row for *_, row in self._tables["Gateway_Chassis"]), key=lambda row: _number(row.columns.get("priority")))
        active = {row.parent.row.key: str(row.columns.get("chassis_name", "")) for row in servers if row.parent}
        for key, _, _, row in self._tables["Logical_Router_Port"]:
            if row.parent is None or (router := self.routers.get(row.parent.row.key)) is None:
                continue
            mac = self._macs.get(key.key) or str(row.columns.get("mac", ""))
            networks = tuple(_interface(str(text)) for text in self._elements(key, "networks"))
            table = self._columns(key, row, "options").get("route_table", MAIN)
            made = RouterPort(key.key, router.name, mac, networks, table, active.get(key.key, ""), _text(row.columns.get("peer")))
            router.ports[key.key] = self.router_ports[key.key] = made

    def _bind(self) -> None:
        """Gives an address with a static MAC binding to the port that has this MAC address."""
        for *_, row in self._tables["Static_MAC_Binding"]:
            if (near := self.behind(_text(row.columns.get("logical_port")))) is None:
                continue
            switch, mac = self.switches[near.switch], _text(row.columns.get("mac"))
            for port in switch.ports.values():
                peer = self.router_ports.get(port.peer)
                if (peer.mac if peer else port.mac) == mac:
                    switch.holders.setdefault(net.address(_text(row.columns.get("ip"))), port)

    def _share(self) -> None:
        """Which parent has claimed the address of a virtual port is not among the rows."""
        for key, _, _, row in self._tables["Logical_Switch_Port"]:
            if row.columns.get("type") == "virtual":
                options = self._columns(key, row, "options")
                parent = next((self.ports[name] for name in options.get("virtual-parents", "").split(",") if name in self.ports), None)
                if parent and net.is_address(address := options.get("virtual-ip", "")):
                    self.shared[key.key] = self.switches[parent.switch].holders[net.address(address)] = parent

    def _remote_ports(self, switch: str, external_ids: Mapping[str, str], cause: Cause) -> None:
        """Adds the ports that *external_ids* of our port name, and their *switch*: another program makes both."""
        for entry, addresses in external_ids.items():
            if entry.startswith(REMOTE_PORT):
                name = entry.removeprefix(REMOTE_PORT)
                outside = f"for another one by port {name}, where other rules may apply"
                port = Port(name, switch, *_addresses(iter([addresses])), "remote", cause=cause, outside=outside)
                self.ports[name] = port
                self.switches.setdefault(switch, Switch(switch)).add(port)

    def _rules(self) -> None:
        by_group: dict[str, list[Rule]] = defaultdict(list)
        domains_of_sets = {key.key: domain for key, _, _, row in self._tables["Address_Set"] if (domain := self._domain(key, row))}
        for key, _, contributor, row in self._tables["ACL"]:
            if row.parent is None:
                continue
            columns, after = row.columns, self._columns(key, row, "options").get("apply-after-lb") == "true"
            match, action = str(columns.get("match", "")), str(columns.get("action", ""))
            cause = _cause(key, contributor, str(columns.get("name", "")), f"{action} if {match}")
            tier, priority = _number(columns.get("tier")), _number(columns.get("priority"))
            rule = Rule(str(columns.get("direction", "")), tier, priority, match, action, after, cause, _number(columns.get("label")))
            if terms := terms_in(match, self._domain(key, row), domains_of_sets):
                rule = replace(rule, domains=terms)
            if row.parent.row.table == "Logical_Switch":
                if switch := self.switches.get(row.parent.row.key):
                    switch.rules.append(rule)
            else:
                by_group[row.parent.row.key].append(rule)
        for group, rules in by_group.items():
            members = self._keys(RowKey("Port_Group", group), "ports")
            for name in {self.ports[port].switch for port in members if port in self.ports}:
                self.switches[name].rules += rules
        for switch in self.switches.values():
            switch.rules.sort(key=lambda rule: (rule.tier, -rule.priority, rule.action == "drop"))
            switch.stateful = any(rule.action == "allow-related" for rule in switch.rules)

    def _domain(self, key: RowKey, row: Row) -> str:
        return self._columns(key, row, "external_ids").get("domain", "")

    def _markings(self) -> None:
        for key, _, _, row in self._tables["QoS"]:
            if row.parent and (switch := self.switches.get(row.parent.row.key)):
                columns, mark = row.columns, self._columns(key, row, "action").get("mark")
                direction, priority = _text(columns.get("direction")), _number(columns.get("priority"))
                switch.markings.append(Marking(direction, priority, _text(columns.get("match")), None if mark is None else int(mark)))
        for switch in self.switches.values():
            marks = any(marking.mark is not None for marking in switch.markings)
            switch.markings = sorted(switch.markings, key=lambda marking: -marking.priority) if marks else []

    def _balance(self) -> None:
        self._variables = {key.key: self._columns(key, row, "variables") for key, _, _, row in self._tables["Chassis_Template_Var"]}
        every = {name: value for variables in self._variables.values() for name, value in variables.items()}
        made = {key: self._balancer(key, contributor, row, every) for key, _, contributor, row in self._tables["Load_Balancer"]}
        for name, switch in self.switches.items():
            key = RowKey("Logical_Switch", name)
            uuids = list(self._keys(key, "load_balancer"))
            for group in self._keys(key, "load_balancer_group"):
                uuids += self._keys(RowKey("Load_Balancer_Group", group), "load_balancer")
            switch.balancers = [
                made[balancer_key] for each in dict.fromkeys(uuids) if (balancer_key := RowKey("Load_Balancer", each)) in made
            ]
        for name, router in self.routers.items():
            keys = (RowKey("Load_Balancer", each) for each in self._keys(RowKey("Logical_Router", name), "load_balancer"))
            router.balancers = [made[balancer_key] for balancer_key in keys if balancer_key in made]

    def _balancer(self, key: RowKey, contributor: Contributor, row: Row, variables: Mapping[str, str]) -> Balancer:
        fronts = {}
        options = self._columns(key, row, "options")
        template = options.get("template") == "true"
        by_front = {element: by for column, element, by in self._store.rows[key].contributors() if column == "vips"}
        for text, backends in self._columns(key, row, "vips").items():
            by = by_front.get(text, contributor)
            if template:
                text, backends = _filled_in(text, variables), _filled_in(backends, variables)
                if "^" in text + backends:  # a chassis without the variable has no such flow
                    continue
            each = dict.fromkeys(filter(None, backends.split(",")))  # one may be there several times, for a greater share
            cause = _cause(key, by, detail=f"{text} -> {','.join(each) or 'nothing'}")
            fronts[read_socket(text)] = (tuple(map(read_socket, each)), cause)
        loopback = tuple(net.address(text) for text in options.get("hairpin_snat_ip", "").split() if net.is_address(text))
        protocol, reject = str(row.columns.get("protocol", "tcp")), options.get("reject") == "true"
        return Balancer(protocol, fronts, reject, _cause(key, contributor), loopback, template)

    def _route(self) -> None:
        for key, _, contributor, row in self._tables["Logical_Router_Static_Route"]:
            if row.parent and (router := self.routers.get(row.parent.row.key)):
                columns = row.columns
                prefix, hop = str(columns.get("ip_prefix", "")), str(columns.get("nexthop", ""))
                source = columns.get("policy") == "src-ip"
                detail, ids = f"{'from' if source else 'to'} {prefix} by {hop}", columns.get("external_ids")
                if isinstance(ids, Mapping) and LEARNED_BY in ids:
                    detail += f", learned by {ids[LEARNED_BY]}"
                cause = _cause(key, contributor, detail=detail)
                output = _text(columns.get("output_port"))
                to = net.address(hop) if net.is_address(hop) else None
                router.routes.append(Route(read_block(prefix), source, str(columns.get("route_table", MAIN)), to, output, cause))
        for key, _, contributor, row in self._tables["Logical_Router_Policy"]:
            if row.parent and (router := self.routers.get(row.parent.row.key)):
                columns = row.columns
                match, action = str(columns.get("match", "")), str(columns.get("action", ""))
                hops = tuple(sorted(net.address(str(hop)) for hop in _many(columns.get("nexthops", ()))))
                chain, jump = str(columns.get("chain", "")), str(columns.get("jump_chain", ""))
                says = f"{action} {', '.join(map(str, hops)) or jump}".strip() + f" if {match}"
                cause = _cause(key, contributor, detail=says)
                router.rules.append(RouterRule(_number(columns.get("priority")), match, action, hops, cause, chain, jump))
        for key, _, contributor, row in self._tables["NAT"]:
            if row.parent and (router := self.routers.get(row.parent.row.key)):
                router.translations.append(self._translation(key, contributor, row))
        for router in self.routers.values():
            router.rules.sort(key=lambda rule: -rule.priority)
            router.translations.sort(key=lambda translation: (not translation.match, -translation.inner.prefix))

    def _translation(self, key: RowKey, contributor: Contributor, row: Row) -> Translation:
        names = ("type", "external_ip", "logical_ip", "logical_port", "external_mac", "match", "gateway_port")
        kind, outer, inner, port, mac, match, gateway_port = (_text(row.columns.get(name)) for name in names)
        stateless = kind == "dnat_and_snat" and self._columns(key, row, "options").get("stateless") == "true"
        made = Translation(net.address(outer), read_block(inner), kind != "snat", _cause(key, contributor), kind != "dnat", stateless)
        return replace(made, port=port, mac=mac if port else "", match=match, gateway_port=gateway_port)


def _cause(key: RowKey, contributor: Contributor, name: str = "", detail: str = "") -> Cause:
    return Cause(key.table, key.key, contributor.object, contributor.plugin, name, detail)


def _filled_in(text: str, variables: Mapping[str, str]) -> str:
    """*text* of a template: ``^name`` is a variable (ovn-nb(5), "Chassis_Template_Var"). IPv6 before a port gets its brackets."""

    def value(variable: re.Match[str]) -> str:
        filled = variables.get(variable[1], variable[0])
        return f"[{filled}]" if variable[2] and filled.count(":") > 1 else filled

    return re.sub(r"\^(\w+)(?=(:)?)", value, text)


def _many(value: Value) -> tuple[Atom, ...]:
    if isinstance(value, tuple | frozenset) and not isinstance(value, RowKey):
        return tuple(value)
    return () if isinstance(value, Mapping) else (value,)


def _number(value: Value | None) -> int:
    return value if isinstance(value, int) else 0


def _text(value: Value | None) -> str:
    return value.key if isinstance(value, RowKey) else str(value or "")


def _addresses(entries: Iterator[Atom]) -> tuple[str, tuple[Address, ...]]:
    """``MAC IP …`` of a port; ``router``, ``unknown``, ``dynamic`` say nothing here."""
    mac, addresses = "", list[Address]()
    for entry in entries:
        first, *rest = str(entry).split() or [""]
        if first.count(":") == 5:
            mac = mac or first
            addresses += [net.address(text) for text in rest if net.is_address(text)]
    return mac, tuple(addresses)


def _interface(text: str) -> tuple[Address, Network]:
    return net.address(text.partition("/")[0]), net.network(text)


@lru_cache(4096)
def read_block(text: str) -> Network:
    """A block, or an address as one."""
    return net.network(text if "/" in text else f"{text}/{128 if ':' in text else 32}")


def read_socket(text: str) -> tuple[Address, int]:
    """``10.0.0.1:80``, ``[fd00::1]:80``; without a port 0."""
    if text.startswith("["):
        host, _, port = text[1:].partition("]")
        return net.address(host), int(port.lstrip(":") or 0)
    if net.is_address(text):
        return net.address(text), 0
    host, _, port = text.rpartition(":")
    return net.address(host), int(port)


def socket(where: Address, port: int) -> str:
    """As OVN writes it: ``10.0.0.1:80``, ``[fd00::1]:80``."""
    return f"[{where}]:{port}" if where.version == 6 else f"{where}:{port}"
