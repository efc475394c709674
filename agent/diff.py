"""Compares the desired state of the node with its present state, and returns the writes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain

from ovnloom.agent import ovs
from ovnloom.agent.kernel import Kernel
from ovnloom.core.base.net import network
from ovnloom.core.desired.host import Address, HostState, Link, OvsExternalId, OvsPort, Route, Rule, Sysctl
from ovnloom.sdk.names import TUNNEL_OVERHEAD

DEFAULT_ENCAP_IP = "ovn-encap-ip-default"  # ovn-controller(8): the tunnel address of ports without ``encap-ip``
TEMPORARY = {"ovnloom": "temporary"}  # in external_ids of an interface: its port is removed when no plugin returns it any more
TEMPORARY_PREFIX = "ovnloom-temporary-"  # in external_ids of Open_vSwitch: this prefix plus a key marks that key as temporary

# Size of the tunnel's headers in bytes, by ovn-encap-type; with IPv6 tunnels 20 more.
_OVERHEAD = {"geneve": 100, "vxlan": 50, "stt": 72}


@dataclass(slots=True)
class Writes:
    """*blocked*: what cannot be done before something else exists, as messages. *on_switch*: by the key of the value that they are for."""

    on_switch: dict[str, list[ovs.Operation]] = field(default_factory=dict)
    ensure: list[Link | Address | Route | Rule | Sysctl] = field(default_factory=list)
    remove: list[Address | Route | Rule] = field(default_factory=list)
    blocked: list[str] = field(default_factory=list)

    @property
    def operations(self) -> list[ovs.Operation]:
        return list(chain.from_iterable(self.on_switch.values()))

    @property
    def count(self) -> int:
        return len(self.operations) + len(self.ensure) + len(self.remove)


def network_mtu(configured: int, tunnel_mtu: int, external_ids: Mapping[str, str]) -> int:
    """The MTU of pods and of the node's port: the *configured* one, else the largest that fits into the
    tunnels; 0 if it is not known yet.
    """
    if configured or not tunnel_mtu:
        return configured
    over_ipv6 = ":" in external_ids.get("ovn-encap-ip", "").partition(",")[0]
    wrapping = external_ids.get(TUNNEL_OVERHEAD, "").split(",")[-1 if over_ipv6 else 0]
    outside = (20 if over_ipv6 else 0) + (int(wrapping) if wrapping.isdecimal() else 0)
    return tunnel_mtu - max(_OVERHEAD.get(kind, 100) for kind in external_ids.get("ovn-encap-type", "geneve").split(",")) - outside


def excessive_mtu(configured: int, tunnel_mtu: int, external_ids: Mapping[str, str]) -> list[str]:
    """A message if the *configured* MTU of pods is too large for the tunnels."""
    left = network_mtu(0, tunnel_mtu, external_ids)
    if not 0 < left < configured:
        return []
    return [f"pods have an MTU of {configured} (networking.MTU), but the tunnels leave {left}: larger packets to other nodes are lost"]


def tunnel_writes(addresses: Iterable[str], external_ids: Mapping[str, str]) -> list[ovs.Operation]:
    """Writes that make *addresses* further tunnel addresses. The one that the switch was set up with stays the first and the default.

    Further addresses that an administrator has configured stay, as long as there never were *addresses*.
    """
    first, *held = external_ids.get("ovn-encap-ip", "").split(",")
    wanted = sorted({*addresses} - {first})
    if not first or held == wanted or not (wanted or DEFAULT_ENCAP_IP in external_ids):
        return []
    ids = {"ovn-encap-ip": ",".join((first, *wanted)), DEFAULT_ENCAP_IP: first}
    return [ovs.set_keys("Open_vSwitch", [], "external_ids", ids)]


def switch_writes(wanted: Iterable[HostState], switch: ovs.Switch, mtu: int = 0) -> Writes:
    """Writes to the local switch. Of other ports only temporary ones are removed: those of pods belong to ADD and DEL.

    *mtu* is set as ``mtu_request`` of internal ports. Otherwise the switch would lower their MTU to the smallest
    on the bridge, again and again.
    """
    writes, ports, wanted_keys = Writes(), set(), set()
    for value in wanted:
        operations: list[ovs.Operation] = []
        if isinstance(value, OvsPort):
            ports.add(value.name)
            if value.bridge not in switch.bridges:
                writes.blocked.append(f"the switch has no bridge {value.bridge} yet")
                continue
            own = replace(value, external_ids={**value.external_ids, **TEMPORARY}) if value.temporary else value
            operations = _port(own, switch, mtu if value.type == "internal" else 0)
        elif isinstance(value, OvsExternalId):
            wanted_keys.add(value.external_id)
            operations = _external_id(value, switch)
        if operations:
            writes.on_switch[value.key] = operations
    for name, interface in switch.interfaces.items():
        if name not in ports and TEMPORARY.items() <= interface.external_ids.items() and (bridge := switch.bridge_of(name)):
            writes.on_switch[f"ovs port {name}"] = [ovs.remove_port(bridge, switch.ports[name].uuid)]
    for mark in switch.external_ids:
        if mark.startswith(TEMPORARY_PREFIX) and (key := mark.removeprefix(TEMPORARY_PREFIX)) not in wanted_keys:
            writes.on_switch[OvsExternalId(key, "").key] = [ovs.replace_keys("Open_vSwitch", [], "external_ids", (key, mark), {})]
    return writes


def _external_id(wanted: OvsExternalId, switch: ovs.Switch) -> list[ovs.Operation]:
    key, mark = wanted.external_id, TEMPORARY_PREFIX + wanted.external_id
    if switch.external_ids.get(key) == wanted.value and (mark in switch.external_ids) == wanted.temporary:
        return []
    entries = {key: wanted.value} | ({mark: "true"} if wanted.temporary else {})
    return [ovs.replace_keys("Open_vSwitch", [], "external_ids", [mark], entries)]


def _port(port: OvsPort, switch: ovs.Switch, mtu: int) -> list[ovs.Operation]:
    interface, bridge = switch.interfaces.get(port.name), switch.bridge_of(port.name)
    if interface is None or bridge != port.bridge:
        before = [ovs.remove_port(bridge, switch.ports[port.name].uuid)] if bridge else []
        return [*before, *ovs.add_port(port.bridge, port.name, type=port.type, mac=port.mac, external_ids=port.external_ids)]
    where = [["name", "==", port.name]]
    operations: list[ovs.Operation] = []
    changed: dict[str, object] = {}
    if interface.type != port.type:
        changed["type"] = port.type
    if port.mac and interface.mac != port.mac:
        changed["mac"] = port.mac
    if mtu and interface.mtu_request != mtu:
        changed["mtu_request"] = mtu
    if changed:
        operations.append({"op": "update", "table": "Interface", "where": where, "row": changed})
    if keys := {key: value for key, value in port.external_ids.items() if interface.external_ids.get(key) != value}:
        operations.append(ovs.set_keys("Interface", where, "external_ids", keys))
    return [*operations, ovs.next_cfg()] if changed else operations


def kernel_writes(wanted: Iterable[HostState], kernel: Kernel, mtu: int, userspace: bool) -> Writes:
    """Writes to the kernel: first links, then settings, addresses, routes and rules, then removals.

    Addresses are removed only from links for which a plugin returns an address. Only our own routes and rules are removed.
    """
    writes = Writes()
    values = list(wanted)
    for value in values:
        if isinstance(value, Link):
            _link(value, kernel, mtu, userspace, writes)
        elif isinstance(value, Sysctl):
            _sysctl(value, kernel, writes)
    addresses = {v for v in values if isinstance(v, Address)}
    for address in sorted(addresses, key=lambda a: a.key):
        if address.link in kernel.links and address not in kernel.addresses:
            writes.ensure.append(address)
        elif address.link not in kernel.links:
            writes.blocked.append(f"there is no device {address.link} yet")
    managed = {address.link for address in addresses}
    writes.remove += sorted((a for a in kernel.addresses - addresses if a.link in managed), key=lambda a: a.key)
    # the kernel itself makes the route to the network of an address, as soon as it has the address
    coming = {(a.link, str(network(a.address))) for a in writes.ensure if isinstance(a, Address)}
    routes = [v for v in values if isinstance(v, Route) and (v.gateway or (v.link, v.destination) not in coming)]
    _routes([replace(route, mtu=route.mtu if route.mtu < mtu else 0) for route in routes], kernel, writes)
    rules = {v for v in values if isinstance(v, Rule)}
    writes.ensure += sorted(rules - kernel.rules, key=lambda r: r.key)
    writes.remove += sorted(kernel.rules - rules, key=lambda r: r.key)
    writes.blocked = list(dict.fromkeys(writes.blocked))
    return writes


def _link(link: Link, kernel: Kernel, mtu: int, userspace: bool, writes: Writes) -> None:
    state = kernel.links.get(link.name)
    if state is None:
        writes.blocked.append(f"there is no device {link.name} yet")
        return
    wanted = replace(link, mtu=link.mtu or mtu, checksum=False if link.checksum is None and userspace else link.checksum)
    if not wanted.mtu:
        writes.blocked.append("no device has the tunnels' address (external_ids:ovn-encap-ip) yet, so the MTU is not known")
        return
    same = (
        state.up == wanted.up
        and state.mtu == wanted.mtu
        and wanted.mac in ("", state.mac)
        and (wanted.checksum is None or state.checksum is None or state.checksum == wanted.checksum)
    )
    if not same:
        writes.ensure.append(wanted)


def _sysctl(sysctl: Sysctl, kernel: Kernel, writes: Writes) -> None:
    held = kernel.sysctls.get(sysctl.path)
    if held is None:
        writes.blocked.append(f"the kernel has no setting {sysctl.path} yet")
    elif held != sysctl.value:
        writes.ensure.append(sysctl)


def _routes(wanted: list[Route], kernel: Kernel, writes: Writes) -> None:
    needed, ways = set(), dict[tuple[str, int], Route]()
    held = {state.route for state in kernel.routes}
    # gateways must be on a link before they are used; of two ways to one place the one that is there stays
    for route in sorted(wanted, key=lambda r: (bool(r.gateway), not any(_satisfies(r, there) for there in held), r.key)):
        if route.link and route.link not in kernel.links:
            writes.blocked.append(f"there is no device {route.link} yet")
            continue
        if ways.setdefault((route.destination, route.table), route) != route:
            continue
        matching = {state.route for state in kernel.routes if _satisfies(route, state.route)}
        needed |= matching
        if not matching:
            writes.ensure.append(route)
    replaced = {replace(route, mtu=0) for route in writes.ensure if isinstance(route, Route)}  # a new MTU takes the place of the old one
    stale = (s.route for s in kernel.routes if s.ours and s.route not in needed and replace(s.route, mtu=0) not in replaced)
    writes.remove += sorted(stale, key=lambda r: r.key)


def _satisfies(wanted: Route, held: Route) -> bool:
    same_way = (wanted.destination, wanted.gateway, wanted.table, wanted.mtu) == (held.destination, held.gateway, held.table, held.mtu)
    return same_way and wanted.link in ("", held.link) and wanted.source in ("", held.source)
