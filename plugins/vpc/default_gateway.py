"""The ConfigMap ``ovn-external-gw-config``, which connects the default Vpc to an external network.

If the external Subnet exists, the ConfigMap only chooses gateway nodes. Otherwise it names the NIC and the addresses, and the Subnet, Vlan
and ProviderNetwork are generated from it. They are deleted with the ConfigMap, and the nodes get their NICs back.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ovnloom.plugins.vpc.model import PROVIDER_NETWORKS, Vpc
from ovnloom.sdk import (
    CONDITIONED_NODES,
    CONFIG_MAPS,
    SUBNETS,
    ClusterConfig,
    ConfigMap,
    Key,
    Kind,
    ManagedObject,
    Object,
    View,
    Warn,
    net,
    shown,
)
from ovnloom.sdk.names import MANAGED_BY
from ovnloom.sdk.uplinks import VLANS

CONFIG_MAP_NAME = "ovn-external-gw-config"
TYPES = ("", "centralized", "distributed")


class GatewayConfig(NamedTuple):
    """The parsed ConfigMap. *nodes* are gateways in addition to those with the label. *addresses* and *mac* are those of the router's port;
    empty means any. *gateway_cidrs* are the external gateways with their prefix lengths. Both have one entry for each family, IPv4 first.
    """

    nodes: tuple[str, ...]
    nic: str
    addresses: tuple[str, ...]
    mac: str
    gateway_cidrs: tuple[str, ...]

    @property
    def blocks(self) -> list[net.Network]:
        """The external networks in which the router has an address."""
        families = {net.address(address).version for address in self.addresses}
        return [block for block in map(net.network, self.gateway_cidrs) if block.version in families]

    @property
    def describes_network(self) -> bool:
        """Whether it has enough to generate the external Subnet."""
        return bool(self.nic and self.blocks)


def config_of(vpc: Vpc, cluster: ClusterConfig, view: View) -> GatewayConfig | None:
    """For the default Vpc, unless it names external Subnets itself; ``None`` for others, and if there is no such ConfigMap."""
    if vpc.metadata.name != cluster.router or vpc.spec.extra_external_subnets:
        return None
    config_map = view.get(CONFIG_MAPS, CONFIG_MAP_NAME, cluster.namespace)
    return parse(config_map.data) if config_map else None


def listed_nodes(cluster: ClusterConfig, view: View) -> tuple[str, ...]:
    """``external-gw-nodes``, which are gateway nodes for every Vpc."""
    config_map = view.get(CONFIG_MAPS, CONFIG_MAP_NAME, cluster.namespace)
    config = parse(config_map.data) if config_map else None
    return config.nodes if config else ()


def parse(data: Mapping[str, str]) -> GatewayConfig | None:
    """Returns ``None`` if the gateway is disabled. Invalid values are ignored here; ``problems`` reports them."""
    if data.get("enable-external-gw", "true").strip() == "false":
        return None
    nodes = tuple(dict.fromkeys(name for part in data.get("external-gw-nodes", "").split(",") if (name := part.strip())))
    addresses = [part.strip().partition("/")[0] for part in data.get("nic-ip", "").split(",")]
    gateway_cidrs = [part.strip() for part in data.get("external-gw-addr", "").split(",")]
    return GatewayConfig(
        nodes,
        data.get("external-gw-nic", "").strip(),
        _one_of_each_family(addresses, net.is_address),
        net.mac(data.get("nic-mac", "").strip()),
        _one_of_each_family(gateway_cidrs, _is_block),
    )


def problems(config_map: ConfigMap, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """Warnings about invalid values. The rest of the ConfigMap still applies."""
    data, config = config_map.data, parse(config_map.data)
    if config is None:
        return
    if data.get("type", "") not in TYPES:
        yield Warn(f"data.type: {shown(data['type'])} is unknown; choose centralized or distributed")
    for key, host, parsed in (("nic-ip", 1, config.addresses), ("external-gw-addr", 254, config.gateway_cidrs)):
        if data.get(key) and not parsed:
            example = f"172.56.0.{host}/16, or 172.56.0.{host}/16,fd56::{host}/64 for both families"
            yield Warn(f"data.{key}: {shown(data[key])} is not an address with a prefix length; write it like {example}")
    if data.get("nic-mac") and not config.mac:
        yield Warn(f"data.nic-mac: {shown(data['nic-mac'])} is not a MAC address, and left out; write it like 0a:00:00:00:00:01")
    for name in config.nodes:
        if view.get(CONDITIONED_NODES, name) is None:
            yield Warn(f"data.external-gw-nodes: there is no Node {shown(name)}; name others, or add it to the cluster")
    blocks = [net.network(text) for text in config.gateway_cidrs]
    for address in config.addresses if blocks else ():
        if not any(block.contains(net.address(address)) for block in blocks):
            yield Warn(f"data.nic-ip: {address} is not in the network of external-gw-addr, {','.join(map(str, blocks))}")
    if config.describes_network and len(config.blocks) < len(blocks):
        yield Warn(
            "data.nic-ip: has one family and external-gw-addr has two; the generated Subnet has only that one until you add the other"
        )
    if not config.describes_network and view.get(SUBNETS, cluster.external_subnet) is None:
        keys = "external-gw-nic, external-gw-addr and nic-ip"
        yield Warn(f"data: there is no Subnet {cluster.external_subnet}; create it on a Vlan, or set {keys}")


def generated_network(config_map: ConfigMap, cluster: ClusterConfig, gateways: frozenset[str], view: View) -> Iterator[ManagedObject]:
    """Generates the external Subnet, Vlan and ProviderNetwork, unless a user created one of them. *gateways* are the nodes to attach.

    The whole block is in ``excludeIps``, because other hosts may have any address: only explicit requests get one.
    """
    name, config = cluster.external_subnet, parse(config_map.data)
    if config is None or not config.describes_network:
        return
    blocks = config.blocks
    routers = [str(net.address(text.partition("/")[0])) for text in config.gateway_cidrs if net.network(text) in blocks]
    ranges = ["..".join(net.text(block.version, number) for number in block.usable) for block in blocks]
    excluded_nodes = sorted(node.metadata.name for node in view.list(CONDITIONED_NODES) if node.metadata.name not in gateways)
    subnet: dict[str, object] = {
        "cidrBlock": ",".join(map(str, blocks)),
        "gateway": ",".join(routers),
        "excludeIps": [*ranges, *routers],
        "protocol": "Dual" if len(blocks) > 1 else f"IPv{blocks[0].version}",
        "provider": "ovn",
        "vpc": cluster.router,
        "gatewayType": "distributed",
        "vlan": name,
    }
    if (existing := view.get(SUBNETS, name)) and existing.spec.enable_lb is not None:  # another plugin filled it in
        subnet["enableLb"] = existing.spec.enable_lb
    specs: Mapping[Kind[Object], Mapping[str, object]] = {
        PROVIDER_NETWORKS: {"defaultInterface": config.nic, "excludeNodes": excluded_nodes},
        VLANS: {"id": 0, "provider": name},
        SUBNETS: subnet,
    }
    if any((obj := view.get(kind, name)) and obj.metadata.labels.get(MANAGED_BY) != CONFIG_MAP_NAME for kind in specs):
        return
    for kind, spec in specs.items():
        metadata = {"name": name, "labels": {MANAGED_BY: CONFIG_MAP_NAME}}
        manifest = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata, "spec": spec}
        yield ManagedObject(Key(kind.resource, "", name), manifest)


def _one_of_each_family(texts: Sequence[str], is_valid: Callable[[str], bool]) -> tuple[str, ...]:
    """*texts* with IPv4 first; none if one is invalid, or two are of the same family."""
    valid = all(map(is_valid, texts)) and len({":" in text for text in texts}) == len(texts)
    return tuple(sorted(texts, key=lambda text: ":" in text)) if valid else ()


def _is_block(text: str) -> bool:
    try:
        return bool(net.network(text))
    except ValueError:
        return False
