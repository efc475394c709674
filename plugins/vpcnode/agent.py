"""The node's side: a device in each custom Vpc's Subnet that has a pod on this node, and the firewall rules for these devices.

The node reaches each pod through a host route. Pods reach only the Services that the controller lists, through the node's own load
balancing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.plugins.vpcnode.model import PORT_MAC, device_name, node_port_name
from ovnloom.plugins.vpcnode.settings import VpcNodeConfig
from ovnloom.plugins.vpcnode.twins import warn_of_twins
from ovnloom.sdk import NODES, SUBNETS, Kind, Object, Plugin, Pod, View, hookimpl, net
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, REACHED_THROUGH_NODE, VENDOR
from ovnloom.sdk.node import BRIDGE, Forwarded, HostState, Link, NftRule, NftSet, NodeWorker, OvsPort, Route, Sysctl

FILTER_PRIORITY, MASQUERADE_PRIORITY = 50, 400
DEVICE_PATTERN = "vpc-*"


class VpcNodeAgent(Plugin):
    name, config_class = "vpcnode", VpcNodeConfig

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS]

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [warn_of_twins]

    @hookimpl
    def pod_state(self, pod: Pod, view: View) -> Iterable[HostState]:
        subnet, node = view.get(SUBNETS, pod.metadata.annotations.get(LOGICAL_SWITCH, "")), view.get(NODES, pod.spec.node_name)
        services = subnet.metadata.annotations.get(REACHED_THROUGH_NODE) if subnet else None
        if subnet is None or node is None or services is None or subnet.spec.vpc in ("", self.cluster.router):
            return
        name = subnet.metadata.name
        device = device_name(name)
        yield OvsPort(BRIDGE, device, "internal", PORT_MAC, {"iface-id": node_port_name(name), "vendor": VENDOR}, temporary=True)
        if any(block.version == 6 for block in subnet.applied_blocks):
            # Before the link is up. While its link-local address is tentative, the node cannot resolve pods for replies that it forwards.
            yield Sysctl(f"net/ipv6/conf/{device}/accept_dad", "0")
        yield Link(device, PORT_MAC)
        yield Forwarded(device)
        yield from _firewall_rules([net.address(service) for service in services.split(",") if service])
        pod_addresses = map(net.address, filter(net.is_address, pod.metadata.annotations.get(IP_ADDRESS, "").split(",")))
        for address in (address for address in pod_addresses if any(block.contains(address) for block in subnet.applied_blocks)):
            if address.version == 6:
                yield Sysctl(f"net/ipv6/conf/{device}/disable_ipv6", "0")
                yield Sysctl(f"net/ipv6/conf/{device}/accept_ra", "0")
            node_ip = next((node_ip for node_ip in node.internal_ips if net.address(node_ip).version == address.version), "")
            yield Route(f"{address}/{32 if address.version == 4 else 128}", device, source=node_ip, mtu=subnet.spec.mtu)


def _firewall_rules(services: list[net.Address]) -> Iterator[HostState]:
    """The firewall rules, the same for all pods. They are needed because a pod could send any packet to the device."""
    for version, family, protocol in ((4, "ip", "ipv4"), (6, "ip6", "ipv6")):
        allowed_set = f"services_from_node{version}"
        yield NftSet(allowed_set, version, frozenset(str(service) for service in services if service.version == version))
        new_from_pods = f'iifname "{DEVICE_PATTERN}" meta nfproto {protocol} ct state {{ new, invalid }}'
        drop_others = f"{new_from_pods} ct original {family} daddr != @{allowed_set} drop"
        for chain in ("input", "forward"):
            yield NftRule(chain, FILTER_PRIORITY, drop_others)
        # what kube-proxy has not translated, such as a wrong port, would leave by the node's default route
        untranslated = f'iifname "{DEVICE_PATTERN}" {family} daddr @{allowed_set} drop'
        yield NftRule("early", FILTER_PRIORITY, untranslated)
        yield NftRule("forward", FILTER_PRIORITY, f"ct state invalid {untranslated}")
    # only the node may connect to these pods
    yield NftRule("forward", FILTER_PRIORITY, f'oifname "{DEVICE_PATTERN}" ct state {{ new, invalid }} drop')
    yield NftRule("postrouting", MASQUERADE_PRIORITY, f'iifname "{DEVICE_PATTERN}" masquerade')
