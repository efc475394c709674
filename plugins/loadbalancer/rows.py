"""Frontend -> the load balancers on its router, and policies for the replies. Source ranges -> ACLs on the external Subnet's switch."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import suppress
from hashlib import sha256

from ovnloom.plugins.loadbalancer.frontend import EXTERNAL_ROLE, PROTOCOLS, Backend, Frontend
from ovnloom.plugins.loadbalancer.model import MAX_RANGES, Service
from ovnloom.sdk import AddressLease, ClusterConfig, Contribution, Row, RowKey, SetElement, Value, View, net, reserve_priority, shown
from ovnloom.sdk.bgp import external_subnet_of
from ovnloom.sdk.routes import static_routes
from ovnloom.sdk.translated import Guard, external_ports

REPLIES_TO_SUBNET = reserve_priority("Logical_Router_Policy", 29417, "replies of a load balancer to hosts in its external Subnet")
REPLIES = reserve_priority("Logical_Router_Policy", 29416, "replies of a load balancer to other external hosts")
DRAINING = reserve_priority("ACL", 31502, "new connections to endpoints of a load balancer that are not ready")
ALLOWED_CLIENTS = reserve_priority("ACL", 31501, "clients within the source ranges of a load balancer")
OTHER_CLIENTS = reserve_priority("ACL", 31500, "other clients of a load balancer with source ranges")
FIRST_TIER = 0  # of ACLs: before all network policies, which still apply to what passes here
NEVER_MATCHES = "0"  # a match that is never true


def attach_balancers(frontend: Frontend) -> Iterator[Contribution]:
    """Drops new connections to the VIPs of unready and former endpoints, which exist only for their replies."""
    for key, vips in frontend.balancers.items():
        yield SetElement(RowKey("Logical_Router", frontend.vpc), "load_balancer", key)
        _, role, protocol = key.key.split(":")
        for address, _, port in (vip.rpartition(":") for vip in vips if role != EXTERNAL_ROLE):
            match = f"ip{6 if ':' in address else 4}.dst == {address.strip('[]')} && {protocol}.dst == {port}"
            yield _acl(frontend.subnet.metadata.name, DRAINING, match, "drop")


def reply_policies(service: Service, frontend: Frontend, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """Policies that send the backends' replies out through the port that the requests came in on.

    Routes are not enough, even if all lead there: the policy of an egress gateway or of the Vpc would take the replies.
    The backends are in an address set, so the policies do not change when Pods come and go.
    """
    backends, policies = frontend.backends, RowKey("Logical_Router", frontend.vpc).column("policies")
    families = {net.address(text).version for text in frontend.lease.addresses}
    for block in (block for block in frontend.subnet.blocks if block.version in families):
        family = block.version
        family_backends = [backend for backend in backends if (":" in backend.address) == (family == 6)]
        if not family_backends:
            continue
        address_set = Row("Address_Set", {"name": _set_name(service, family)})
        yield address_set
        yield from (
            SetElement(address_set.key, "addresses", address) for address in sorted({backend.address for backend in family_backends})
        )
        replies = f"ip{family}.src == ${address_set.key.key} && {_source_port_match(family_backends)}"
        to_neighbours: dict[str, Value] = {
            "priority": REPLIES_TO_SUBNET,
            "match": f"{replies} && ip{family}.dst == {block}",
            "action": "allow",
        }
        yield Row("Logical_Router_Policy", to_neighbours, policies)
        if gateway := _gateway(frontend, family):
            if frontend.vpc != cluster.router and (inner := ", ".join(sorted(set(_behind_pods(frontend, family, view))))):
                message = f"hosts in {inner} get no reply at the address, because Vpc {frontend.vpc} routes them to a Pod"
                view.warn(f"{message}; they must ask the ClusterIP", "ServedInPart")
                replies += f" && ip{family}.dst != {{{inner}}}"
            to_gateway: dict[str, Value] = {"priority": REPLIES, "match": replies, "action": "reroute", "nexthops": frozenset([gateway])}
            yield Row("Logical_Router_Policy", to_gateway, policies)


def _behind_pods(frontend: Frontend, family: int, view: View) -> Iterator[str]:
    """The networks that the backends' route tables send to a next hop in a Subnet of the Vpc, such as a VPN Pod."""
    tables = {subnet.spec.route_table for subnet in frontend.backend_subnets(view)}
    for route in static_routes(frontend.vpc, view):
        with suppress(ValueError):  # the plugin vpc reports it
            block, hop = net.block_of(route.cidr), net.block_of(route.next_hop_ip)
            applies = route.route_table in tables and route.policy != "policySrc" and block.prefix and block.version == family
            if applies and any(subnet.routed_by_vpc for subnet in view.overlapping_subnets(frontend.vpc, [hop])):
                yield str(block)


def against_leaks(frontend: Frontend, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """For backends that go. One that is unready or has left keeps its TCP connections, so it does not count which balancer has it."""
    guard = Guard("loadbalancer", frontend.subnet.metadata.name, external_ports(frontend.vpc, view, cluster))
    targets = defaultdict[tuple[str, int], list[str]](list)
    for backend in sorted(frontend.backends):
        targets[backend.protocol, backend.port].append(backend.address)
    udp_fronts = sorted(vip for key, vips in frontend.balancers.items() if key.key.endswith(":udp") for vip in vips)
    for (protocol, port), addresses in targets.items():
        front = " ".join(udp_fronts) if protocol == "udp" else frontend.lease.text
        yield from guard.after(front, addresses, protocol, port)
        yield from guard.elsewhere(view, addresses, protocol, port)


def source_range_acls(service: Service, lease: AddressLease, view: View) -> Iterator[Row]:
    """Drops clients outside the source ranges before they reach a router. An invalid range admits no client."""
    ranges = service.source_ranges
    for message in MAX_RANGES.exceeded_by(len(ranges)):
        view.warn(f"{message}; until then only the first ones apply", "TooLarge")
    blocks = set[net.Network]()
    for text in ranges[: MAX_RANGES.most]:
        with suppress(ValueError):
            blocks.add(net.sloppy_network(text))
            continue
        view.warn(f"spec.loadBalancerSourceRanges: {shown(text)} is not a CIDR block and admits no client; write it like 192.0.2.0/24")
    switch = external_subnet_of(lease.subnet, view)
    for address in map(net.address, lease.addresses if ranges and switch else ()):
        family = f"ip{address.version}"
        to_vip = f"{family}.dst == {address}"
        if allowed := ", ".join(str(block) for block in sorted(blocks) if block.version == address.version):
            yield _acl(switch, ALLOWED_CLIENTS, f"{to_vip} && {family}.src == {{{allowed}}}", "pass")
            # OVN tracks what passes only if a later tier exists. Otherwise it would drop the replies as invalid.
            yield _acl(switch, ALLOWED_CLIENTS, f"{to_vip} && {NEVER_MATCHES}", "drop", FIRST_TIER + 1)
        yield _acl(switch, OTHER_CLIENTS, to_vip, "drop")


def _acl(switch: str, priority: int, match: str, action: str, tier: int = FIRST_TIER) -> Row:
    columns: dict[str, Value] = {"direction": "from-lport", "tier": tier, "priority": priority, "match": match, "action": action}
    return Row("ACL", columns, RowKey("Logical_Switch", switch).column("acls"))


def _source_port_match(backends: Collection[Backend]) -> str:
    """The match for what *backends* send from their ports."""
    ports = {protocol: sorted({backend.port for backend in backends if backend.protocol == protocol}) for protocol in PROTOCOLS}
    matches = [f"{protocol}.src == {{{', '.join(map(str, numbers))}}}" for protocol, numbers in ports.items() if numbers]
    return matches[0] if len(matches) == 1 else f"({' || '.join(matches)})"


def _gateway(frontend: Frontend, family: int) -> str:
    return next((text for text in frontend.subnet.spec.gateway.split(",") if text and (":" in text) == (family == 6)), "")


def _set_name(service: Service, family: int) -> str:
    """OVN allows no ``-`` in the name. The digest keeps names apart that differ only in ``-`` and ``/``."""
    readable = service.namespaced_name.replace("/", ".").replace("-", ".")
    return f"lb.{readable}_{sha256(service.namespaced_name.encode()).hexdigest()[:8]}_v{family}"
