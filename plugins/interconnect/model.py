"""The ConfigMaps ``ovn-ic-config``, which an administrator writes, and ``ovn-ic-status``, which ovn-ic-controller writes."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

import msgspec

from ovnloom.sdk import ConfigMap, Fields, Kind, Object, net, shown

CONFIG_NAME, STATUS_NAME, SECRET_NAME = "ovn-ic-config", "ovn-ic-status", "ovn-ic-tls"
SECRET_LABELS = {"app.kubernetes.io/managed-by": "ovn-ic-controller"}  # a Secret with these is deleted with the plugin
STATUS_KEY = "status"
KEYS = ("enable-ic", "az-name", "ic-db-host", "ic-nb-port", "ic-sb-port", "gw-nodes", "auto-route")
NB_PORT, SB_PORT = 6645, 6646
MAX_GATEWAYS = 16
ZONE_NAME = re.compile(r"[A-Za-z0-9]([-A-Za-z0-9_]{0,61}[A-Za-z0-9])?")  # no dot: the ports of Pods have one
_DNS_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
_DNS_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


class StaticRoute(Fields):
    policy: str = ""
    cidr: str = ""
    next_hop_ip: str = msgspec.field(default="", name="nextHopIP")


class Peering(Fields):
    remote_vpc: str = ""
    local_connect_ip: str = msgspec.field(default="", name="localConnectIP")


class VpcSpec(Fields):
    static_routes: list[StaticRoute] = []
    vpc_peerings: list[Peering] = []


class Vpc(Object):
    """The fields of a Vpc that put networks on its router."""

    spec: VpcSpec = msgspec.field(default_factory=VpcSpec)


VPCS: Kind[Vpc] = Kind("kubeovn.io", "v1", "vpcs", "Vpc", Vpc, namespaced=False)


class Membership(msgspec.Struct, rename="camel", frozen=True):
    """A cluster's name among the others, which OVN calls an availability *zone*, and where the shared databases are."""

    zone: str
    hosts: tuple[str, ...]
    nb_port: int = NB_PORT
    sb_port: int = SB_PORT

    def is_same_zone(self, earlier: Membership) -> bool:
        """Whether this is the same zone in the same databases, even if some of their servers have changed."""
        return self.zone == earlier.zone and self.sb_port == earlier.sb_port and not set(self.hosts).isdisjoint(earlier.hosts)


class Config(NamedTuple):
    membership: Membership
    gateways: tuple[str, ...]
    auto_route: bool


class RemotePort(msgspec.Struct, frozen=True):
    """The port of another cluster's router on a transit switch."""

    zone: str
    name: str
    mac: str
    addresses: tuple[str, ...]


class TransitSwitch(msgspec.Struct, frozen=True):
    """*addresses*: of this cluster's router there, with prefix lengths."""

    name: str
    addresses: tuple[str, ...]
    ports: tuple[RemotePort, ...] = ()


class RemoteRoute(msgspec.Struct, rename="camel", frozen=True):
    """A block that *zone* advertises, with a next hop on each transit switch."""

    zone: str
    block: str
    next_hops: tuple[str, ...]


class RemoteGateway(msgspec.Struct, frozen=True):
    """A gateway node of another cluster. *addresses* are those of its tunnels."""

    zone: str
    node: str
    chassis: str
    addresses: tuple[str, ...]


class Status(msgspec.Struct, frozen=True, omit_defaults=True):
    """The last known content of the shared databases. *membership* is set until the cluster has left. *routes*: oldest first."""

    membership: Membership | None = None
    switches: tuple[TransitSwitch, ...] = ()
    routes: tuple[RemoteRoute, ...] = ()
    gateways: tuple[RemoteGateway, ...] = ()
    problems: tuple[str, ...] = ()


def read_status(config_map: ConfigMap | None) -> Status:
    """Raises ``ValueError`` if somebody has damaged it."""
    if config_map is None or not (text := config_map.data.get(STATUS_KEY)):
        return Status()
    status = msgspec.json.decode(text, type=Status)
    for route in status.routes:
        net.network(route.block)
    for switch in status.switches:
        for address in switch.addresses:
            net.network(address)
    return status


def is_enabled(data: Mapping[str, str]) -> bool:
    """Only ``"false"`` turns it off: a cluster must not leave because of a typo."""
    return data.get("enable-ic", "").strip() != "false"


def parse(data: Mapping[str, str]) -> Config:
    """*data* must be enabled and have no ``errors``."""
    hosts = tuple(str(net.address(host)) if net.is_address(host) else host for host in _hosts(data))
    ports = (int(data.get(key, "").strip() or default) for key, default in (("ic-nb-port", NB_PORT), ("ic-sb-port", SB_PORT)))
    membership = Membership(data["az-name"].strip(), hosts, *ports)
    return Config(membership, _entries(data, "gw-nodes"), data.get("auto-route", "").strip() == "true")


def errors(data: Mapping[str, str], tunnel_type: str) -> Iterator[str]:
    """A message for each key that is wrong or missing in a cluster with this *tunnel_type*. Both controllers go by these."""
    if not is_enabled(data):
        return
    if tunnel_type != "geneve":
        yield f'data.enable-ic: clusters are joined by Geneve only, and this one has networking.TUNNEL_TYPE {tunnel_type}; write "false"'
    if (enabled := data.get("enable-ic", "").strip()) != "true":
        yield f'data.enable-ic: {shown(enabled)} is neither "true" nor "false"; write one of them'
    if (auto_route := data.get("auto-route", "").strip()) not in ("", "true", "false"):
        yield f'data.auto-route: {shown(auto_route)} is neither "true" nor "false"; write one of them'
    if not ZONE_NAME.fullmatch(zone := data.get("az-name", "").strip()):
        yield f"data.az-name: {shown(zone)} is not a valid cluster name; use up to 63 letters, digits, - and _, such as az1"
    if not (hosts := _hosts(data)):
        yield "data.ic-db-host: is empty; list the addresses of the shared databases, separated by commas"
    for host in hosts:
        if not net.is_address(host) and not _is_host_name(host):
            yield f"data.ic-db-host: {shown(host)} is not an IP address or host name; omit protocol and port, as in 192.168.0.2"
    for key in ("ic-nb-port", "ic-sb-port"):
        if (port := data.get(key, "").strip()) and not (re.fullmatch("[0-9]{1,5}", port) and 0 < int(port) < 1 << 16):
            yield f"data.{key}: {shown(port)} is not a port number; write a number from 1 to 65535, or leave it out"
    if not (nodes := _entries(data, "gw-nodes")):
        yield "data.gw-nodes: is empty; list the nodes that carry the traffic to other clusters, separated by commas"
    if len(nodes) > MAX_GATEWAYS:
        yield f"data.gw-nodes: lists {len(nodes)} nodes; list at most {MAX_GATEWAYS}"
    for node in nodes:
        if not _DNS_NAME.fullmatch(node):
            yield f"data.gw-nodes: {shown(node)} is not the name of a node; separate the names by commas"


def unknown_keys(data: Mapping[str, str]) -> Iterator[str]:
    for key in sorted(data.keys() - set(KEYS)):
        similar = difflib.get_close_matches(key, KEYS, n=1)
        advice = f"did you mean {similar[0]}?" if similar else f"the keys are {', '.join(KEYS)}"
        yield f"data: the key {shown(key)} is unknown and has no effect; {advice}"


def _entries(data: Mapping[str, str], key: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(entry for part in data.get(key, "").split(",") if (entry := part.strip())))


def _hosts(data: Mapping[str, str]) -> list[str]:
    return [host.removeprefix("[").removesuffix("]").lower() for host in _entries(data, "ic-db-host")]


def _is_host_name(host: str) -> bool:
    """RFC 1123. Without a letter it is a mistyped address."""
    return len(host) <= 253 and all(map(_DNS_LABEL.fullmatch, host.split("."))) and bool(re.search("[a-z]", host))


def switch_port(switch: str, zone: str) -> str:
    return f"{switch}-{zone}"


def router_port(switch: str, zone: str) -> str:
    return f"{zone}-{switch}"
