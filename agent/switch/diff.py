"""Compares the desired state of the node's switch with its present state, and returns the writes. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain

from ovnloom.core.desired.host import HostState, OvsExternalId, OvsPort
from ovnloom.sdk.names import TUNNEL_OVERHEAD
from ovnloom.sdk.switch import ovs

DEFAULT_ENCAP_IP = "ovn-encap-ip-default"  # ovn-controller(8): the tunnel address of ports without ``encap-ip``
CONFIGURED_ENCAP_IP = "ovnloom-configured-encap-ip"  # the address that ovs-ovn has chosen, while a ``TunnelLink`` replaces it
TEMPORARY = {"ovnloom": "temporary"}  # in external_ids of an interface: its port is removed when no plugin returns it any more
TEMPORARY_PREFIX = "ovnloom-temporary-"  # in external_ids of Open_vSwitch: this prefix plus a key marks that key as temporary

# Size of the tunnel's headers in bytes, by ovn-encap-type; with IPv6 tunnels 20 more.
_OVERHEAD = {"geneve": 100, "vxlan": 50, "stt": 72}


@dataclass(slots=True)
class Writes:
    """Both by the keys of values. *blocked* says what has to exist first."""

    on_switch: dict[str, list[ovs.Operation]] = field(default_factory=dict)
    blocked: dict[str, str] = field(default_factory=dict)

    @property
    def operations(self) -> list[ovs.Operation]:
        return list(chain.from_iterable(self.on_switch.values()))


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


def tunnel_link_writes(address: str, external_ids: Mapping[str, str]) -> list[ovs.Operation]:
    """Returns the writes that make *address* the first tunnel address. Without one, the address that ovs-ovn has chosen returns."""
    first, *further = external_ids.get("ovn-encap-ip", "").split(",")
    is_replaced = CONFIGURED_ENCAP_IP in external_ids
    if not first or (address == first and is_replaced) or not (address or is_replaced):
        return []
    configured = external_ids.get(CONFIGURED_ENCAP_IP, first)
    chosen = address or configured
    ids = {"ovn-encap-ip": ",".join(dict.fromkeys((chosen, *further)))}
    if DEFAULT_ENCAP_IP in external_ids:
        ids[DEFAULT_ENCAP_IP] = chosen
    if address:
        ids[CONFIGURED_ENCAP_IP] = configured
    return [ovs.replace_keys("Open_vSwitch", [], "external_ids", [CONFIGURED_ENCAP_IP], ids)]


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
                writes.blocked[value.key] = f"the switch has no bridge {value.bridge} yet"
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
