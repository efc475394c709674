"""Answers to DHCP, and router advertisements."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from ovnloom.plugins.dhcp import model, rows
from ovnloom.plugins.dhcp.settings import DhcpConfig
from ovnloom.sdk import (
    NODES,
    PODS,
    SUBNETS,
    AddressLease,
    Contribution,
    Kind,
    MapEntries,
    Node,
    Object,
    Plugin,
    Pod,
    RowKey,
    Subnet,
    View,
    Warn,
    hookimpl,
)
from ovnloom.sdk.attachments import pod_in_network
from ovnloom.sdk.names import (
    ANNOTATION,
    CONFIGURED_BY,
    DEFAULT_PROVIDER,
    NETWORKS,
    POD_MTU,
    PROVIDER,
    TUNNEL_ADDRESSES,
    annotation_for,
)

V4_OPTIONS, V6_OPTIONS = ANNOTATION + "dhcp-v4-options", ANNOTATION + "dhcp-v6-options"
POD_ANNOTATIONS = {V4_OPTIONS: model.DHCPV4_OPTIONS, V6_OPTIONS: model.DHCPV6_OPTIONS}
_MAY_HAVE_OPTIONS = frozenset((*POD_ANNOTATIONS, NETWORKS, CONFIGURED_BY))
TUNNEL_OVERHEAD = {"geneve": 100, "vxlan": 50}  # bytes that a tunnel takes of each packet
IPV6_TUNNEL_OVERHEAD = 20
PHYSICAL_MTU = 1500
LEAST_MTU = 576  # RFC 791: every host takes packets of this size


class DhcpPlugin(Plugin):
    name, requires, config_class = "dhcp", ("subnet",), DhcpConfig
    supported_fields = (
        *(f"Subnet.spec.{field}" for field in ("enableDHCP", "dhcpV4Options", "dhcpV6Options", "enableIPv6RA", "ipv6RAConfigs")),
        *(f"Pod.{key}" for key in POD_ANNOTATIONS),
        *(f"Pod.{PROVIDER}{key.removeprefix(ANNOTATION)}" for key in POD_ANNOTATIONS),
    )

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        indexes = {**SUBNETS.indexes, "dhcp": lambda subnet: ["true"] if subnet.spec.enable_dhcp else []}
        of_nodes = {
            "tunnels over IPv6": lambda node: ["true"] if ":" in node.metadata.annotations.get(TUNNEL_ADDRESSES, "") else [],
            "published mtu": lambda node: ["true"] if _published_mtu(node) else [],
        }
        return [replace(SUBNETS, indexes=indexes), PODS, replace(NODES, indexes={**NODES.indexes, **of_nodes})]

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        """A Subnet or Pod does without what is wrong here: it has its addresses by other ways, too."""
        if isinstance(obj, Subnet):
            return list(_errors(obj))
        annotations = obj.metadata.annotations
        if not isinstance(obj, Pod) or annotations.keys().isdisjoint(POD_ANNOTATIONS):
            return ()
        errors = [
            (key, error) for key, known in POD_ANNOTATIONS.items() for error in model.parse_options(annotations.get(key, ""), known)[1]
        ]
        return [Warn(f"annotation {key}: {error}; until then it is left out") for key, error in errors]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case Subnet():
                return self._subnet(obj, view)
            case Pod():
                return self._pod(obj, view)
        return ()

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Subnet):
            return None
        uuids = {"dhcpV4OptionsUUID": "", "dhcpV6OptionsUUID": ""}
        for block in rows.blocks(obj, 0, obj.spec.gateway) if obj.spec.enable_dhcp else ():
            uuids["dhcpV6OptionsUUID" if block.is_v6 else "dhcpV4OptionsUUID"] = view.row_uuid(block.key())
        return uuids

    def _subnet(self, asked: Subnet, view: View) -> Iterator[Contribution]:
        spec = asked.spec
        if not (spec.enable_dhcp or spec.enable_ipv6_ra) or not (subnet := view.applied_subnet(asked.metadata.name)):
            return
        mtu = spec.mtu or self._mtu(view, subnet=subnet)
        for block in (*rows.blocks(subnet, mtu, view.default_gateways(subnet) or subnet.spec.gateway), *rows.retiring_blocks(subnet, mtu)):
            if spec.enable_dhcp:
                options = spec.dhcpv6_options if block.is_v6 else spec.dhcpv4_options
                yield block.row(options)
                yield from block.passing(options)
            if spec.enable_ipv6_ra and block.is_v6 and subnet.routed_by_vpc:  # else hosts of that network would send to the wrong router
                router_port = RowKey("Logical_Router_Port", view.subnet_ports(subnet)[0])
                yield MapEntries(router_port, "ipv6_ra_configs", model.ra_options(spec.ipv6_ra_configs))

    def _pod(self, pod: Pod, view: View) -> Iterator[Contribution]:
        annotations = pod.metadata.annotations
        # Most clusters have none of it. When a Subnet does, core repeats this: the plugin subnet has read the pod's one.
        if annotations.keys().isdisjoint(_MAY_HAVE_OPTIONS) and not view.has_any(SUBNETS, "dhcp", "true"):
            return
        for lease in view.leases(pod):
            if lease.in_ovn:
                yield from self._attachment(pod_in_network(pod, lease.provider), lease, view)

    def _attachment(self, pod: Pod, lease: AddressLease, view: View) -> Iterator[Contribution]:
        """What there is because of one attachment, that with *lease*. *pod* is as ``pod_in_network`` returns it."""
        annotations = pod.metadata.annotations
        has_options, subnet = not annotations.keys().isdisjoint(POD_ANNOTATIONS), view.applied_subnet(lease.subnet)
        if subnet is None or not (subnet.spec.enable_dhcp or has_options):
            return
        for key, known in POD_ANNOTATIONS.items() if lease.provider != DEFAULT_PROVIDER else ():  # else ``validate`` has said it
            for error in model.parse_options(annotations.get(key, ""), known)[1]:
                view.warn(f"annotation {annotation_for(lease.provider, key)}: {error}; until then it is left out")
        subnet = subnet.as_seen_from(lease.addresses)
        mtu = subnet.spec.mtu or (self._mtu(view, pod, subnet) if has_options else 0)  # others have the Subnet's row
        for block in rows.blocks(subnet, mtu, view.default_gateways(subnet) or subnet.spec.gateway):
            if not (lease.v6 if block.is_v6 else lease.v4):
                continue
            if own := annotations.get(V6_OPTIONS if block.is_v6 else V4_OPTIONS):
                yield block.row(own, lease.port)
                yield from block.passing(own, lease.port)
                yield block.used_by(lease, lease.port)
            elif subnet.spec.enable_dhcp:
                yield block.used_by(lease)

    def _mtu(self, view: View, pod: Pod | None = None, subnet: Subnet | None = None) -> int:
        """The MTU of *pod*'s interface, or of those of all pods. Where nodes differ, the smallest: a network has one. On a physical
        network no tunnel takes a part of it.
        """
        if subnet and not subnet.on_router:
            return PHYSICAL_MTU
        mtu: int = self.config.mtu
        if mtu:
            return mtu
        if pod and (node := view.get(NODES, pod.spec.node_name)) and (mtu := _published_mtu(node)):
            return mtu
        if published := [_published_mtu(node) for node in view.select(NODES, "published mtu", "true")]:
            return min(published)
        over_ipv6 = any(True for _ in view.select(NODES, "tunnels over IPv6", "true"))
        return PHYSICAL_MTU - TUNNEL_OVERHEAD[self.cluster.tunnel_type] - (IPV6_TUNNEL_OVERHEAD if over_ipv6 else 0)


def _published_mtu(node: Node) -> int:
    """The MTU that the agent of *node* gives its pods, from an annotation; 0: it has published none yet."""
    text = node.metadata.annotations.get(POD_MTU, "")
    return int(text) if re.fullmatch("[0-9]{3,5}", text) and LEAST_MTU <= int(text) <= 65535 else 0


def _errors(subnet: Subnet) -> Iterator[Warn]:
    spec = subnet.spec
    texts = {
        "dhcpV4Options": (spec.enable_dhcp, spec.dhcpv4_options, model.DHCPV4_OPTIONS),
        "dhcpV6Options": (spec.enable_dhcp, spec.dhcpv6_options, model.DHCPV6_OPTIONS),
        "ipv6RAConfigs": (spec.enable_ipv6_ra, spec.ipv6_ra_configs, model.RA_OPTIONS),
    }
    for field, (counts, text, known) in texts.items():
        if text and counts:
            yield from (Warn(f"spec.{field}: {error}; until then it is left out") for error in model.parse_options(text, known)[1])
    blocks = spec.cidr_block.split(",")
    if spec.enable_ipv6_ra and not any(":" in cidr for cidr in blocks):
        yield Warn("spec.enableIPv6RA: has no effect, for spec.cidrBlock has no IPv6 block; add one or leave it out")
    elif spec.enable_ipv6_ra and "slaac" in spec.ipv6_ra_configs and not any(":" in cidr and cidr.endswith("/64") for cidr in blocks):
        yield Warn("spec.ipv6RAConfigs: address_mode=slaac needs an IPv6 block with the prefix /64, others are not advertised")
