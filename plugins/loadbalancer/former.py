"""Keeps the connections of Pods that are no longer endpoints, as after a change of the selector, of a label or of a ``targetPort``.

A router translates replies only from the backends of some VIP, and no EndpointSlice names these Pods any more. So the Service's IP object
records each endpoint for as long as its Pod lives. Those that have left are the backends of a port that the Service does not have.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

import msgspec

from ovnloom.plugins.loadbalancer.addresses import ip_object_of
from ovnloom.plugins.loadbalancer.frontend import EXTERNAL_ROLE, FORMER_ROLE, Backend, Frontend
from ovnloom.plugins.loadbalancer.model import Service
from ovnloom.sdk import IPS, SUBNETS, ClusterConfig, Contribution, MapEntries, Row, RowKey, View, net, register_limit
from ovnloom.sdk.forwarded import Forwarded, rivals
from ovnloom.sdk.names import OWNER_UID

RECORD = "ovnloom.io/endpoints"  # an annotation of the IP object: {"80/tcp 443/tcp": {"ADDRESS": "PORT/UID"}}
MAX_RECORD = register_limit("Service", "endpoints of a load balancer", "characters for their names, addresses and ports", 200_000)
_WITH_CONNECTIONS = ("tcp", "sctp")  # UDP flows move to another endpoint
_LAST_PORT = 65535
_PUNCTUATION = 8  # characters of JSON around an entry


class Holder(NamedTuple):
    """The Pod with *uid* has an address on the switch port *port*."""

    port: str
    uid: str


Endpoints = Mapping[Backend, Holder]


def recorded(service: Service, view: View) -> Endpoints:
    """Returns the endpoints in the IP object of *service*, or none if they cannot be read."""
    ip = ip_object_of(service, view)
    text = ip.metadata.annotations.get(RECORD, "{}") if ip else "{}"
    try:
        return dict(_decoded(text))
    except ValueError:
        return {}


def _decoded(text: str) -> Iterator[tuple[Backend, Holder]]:
    for ports, holders in msgspec.json.decode(text, type=dict[str, dict[str, str]]).items():
        for port in ports.split():
            number, protocol = port.split("/")
            if protocol not in _WITH_CONNECTIONS or not 0 < int(number) <= _LAST_PORT:
                raise ValueError(port)
            for address, holder in holders.items():
                switch_port, uid = holder.split("/")
                yield Backend(protocol, address, int(number)), Holder(switch_port, uid)


def record(endpoints: Endpoints, view: View) -> dict[str, str]:
    """Returns the annotations by which an IP object records *endpoints*."""
    ports_of = defaultdict[tuple[str, Holder], list[str]](list)
    for backend, holder in sorted(endpoints.items()):
        ports_of[backend.address, holder].append(f"{backend.port}/{backend.protocol}")
    by_ports = defaultdict[str, dict[str, str]](dict)
    size = 0
    for (address, holder), listed in ports_of.items():
        ports = " ".join(listed)
        size += len(address) + len(holder.port) + len(holder.uid) + _PUNCTUATION
        size += 0 if ports in by_ports else len(ports) + _PUNCTUATION
        if size > MAX_RECORD.most:
            message = "has too many endpoints to record; some lose their external connections when they leave it. Use several Services"
            view.warn(message, "TooLarge")
            break
        by_ports[ports][address] = "/".join(holder)
    return {RECORD: msgspec.json.encode(by_ports).decode()}


def current_and_former(service: Service, frontend: Frontend, view: View, cluster: ClusterConfig) -> Endpoints:
    """Returns the endpoints that *service* has, and those that it had and whose Pods still live.

    A former one gives way to whatever leads to it from another Subnet: its replies can leave through only one.
    """
    current = frontend.backends
    forwarded = frontend.forwarded(service)
    endpoints = dict(_held(current, frontend.vpc, view))
    for backend, holder in recorded(service, view).items():
        if backend in endpoints or not _still_holds(holder, backend.address, frontend.vpc, view):
            continue
        if backend in current or not rivals(forwarded._replace(sockets=[backend]), view, cluster):
            endpoints[backend] = holder
    return endpoints


def _held(backends: Collection[Backend], vpc: str, view: View) -> Iterator[tuple[Backend, Holder]]:
    with_connections = [backend for backend in backends if backend.protocol in _WITH_CONNECTIONS]
    addresses = {backend.address for backend in with_connections}
    holders = {address: _holder(address, vpc, view) for address in addresses}
    for backend in with_connections:
        if holder := holders[backend.address]:
            yield backend, holder


def _holder(address: str, vpc: str, view: View) -> Holder | None:
    for subnet in view.overlapping_subnets(vpc, [net.block_of(address)]):
        lease = view.holder(subnet.metadata.name, address)
        if lease and lease.uid:
            return Holder(lease.port, lease.uid)
    return None


def _still_holds(holder: Holder, address: str, vpc: str, view: View) -> bool:
    """Asks the Pod's IP object, which a controller that starts knows before any lease."""
    ip = view.get(IPS, holder.port)
    if ip is None or ip.metadata.annotations.get(OWNER_UID) != holder.uid or address not in ip.addresses:
        return False
    subnet = view.get(SUBNETS, ip.spec.subnet)
    return subnet is not None and subnet.spec.vpc == vpc


def noted(frontend: Frontend, service: Service, endpoints: Endpoints) -> Forwarded:
    """Returns what other objects are told. A former endpoint is no rival of a forwarded port, only of an OvnFip, which has all ports."""
    current = frontend.backends
    former = [backend._replace(protocol=f"{backend.protocol}({FORMER_ROLE})") for backend in endpoints.keys() - current]
    return frontend.forwarded(service)._replace(sockets=[*current, *former])


def added_to(frontend: Frontend, service: Service, endpoints: Endpoints) -> Frontend:
    """Returns *frontend* with a load balancer for each protocol in which some of *endpoints* are former ones."""
    former = endpoints.keys() - frontend.backends
    port = _spare_port(frontend)
    balancers = dict(frontend.balancers)
    for protocol in _WITH_CONNECTIONS:
        vips = {}
        for vip in frontend.lease.addresses:
            backends = sorted(one for one in former if one.protocol == protocol and (":" in one.address) == (":" in vip))
            if backends:
                vips[_socket(vip, port)] = ",".join(_socket(backend.address, backend.port) for backend in backends)
        if vips:
            balancers[RowKey("Load_Balancer", f"{service.namespaced_name}:{FORMER_ROLE}:{protocol}")] = vips
    return frontend._replace(balancers=balancers)


def balancer_rows(frontend: Frontend) -> Iterator[Contribution]:
    """Yields the load balancers that ``added_to`` has given *frontend*."""
    for key, vips in frontend.balancers.items():
        _, role, protocol = key.key.split(":")
        if role == FORMER_ROLE:
            yield Row(key.table, {"name": key.key, "protocol": protocol})
            yield MapEntries(key, "vips", vips)


def _spare_port(frontend: Frontend) -> int:
    """Returns the second highest port that the Service does not have. The highest is for endpoints that are not ready."""
    used = set[int]()
    for key, vips in frontend.balancers.items():
        if key.key.split(":")[1] == EXTERNAL_ROLE:
            used.update(int(vip.rpartition(":")[2]) for vip in vips)
    spare = (number for number in range(_LAST_PORT, 0, -1) if number not in used)
    next(spare)
    return next(spare)


def _socket(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
