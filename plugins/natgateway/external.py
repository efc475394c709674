"""How a gateway's Pod gets its interface in the external Subnet: from the node's agent, or from Multus."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

import msgspec

from ovnloom.sdk import NETWORK_ATTACHMENT_DEFINITIONS, Invalid, NotYet, Subnet, View, shown
from ovnloom.sdk.names import DEFAULT_PROVIDER, NIC, in_ovn

_NIC_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.]{0,14}")
_PLAIN_KEYS = {"cniVersion", "name", "type", "master", "mode", "ipam"}


class ExternalLink(NamedTuple):
    """*nic*: the agent makes a macvlan on this device. *definition*: Multus makes the interface from this NetworkAttachmentDefinition.

    Without either it is a port of OVN.
    """

    nic: str = ""
    definition: str = ""


def link_to(subnet: Subnet, view: View) -> ExternalLink:
    """Raises ``Invalid`` if gateways cannot be connected to *subnet*."""
    name, provider = subnet.metadata.name, subnet.spec.provider
    if in_ovn(provider):
        if subnet.routed_by_vpc and "." not in provider:
            raise Invalid(f"Subnet {name} is not external; name one with a Vlan, or with the provider of another network")
        return ExternalLink()
    if nic := subnet.metadata.annotations.get(NIC, "").strip():
        if not _NIC_NAME.fullmatch(nic):
            raise Invalid(NotYet(f"Subnet {name}: annotation {NIC}: {shown(nic)} is not the name of a device; write it like eth1"))
        return ExternalLink(nic)
    definition_name, _, namespace = provider.rpartition(".")
    definition = view.get(NETWORK_ATTACHMENT_DEFINITIONS, definition_name, namespace)
    if definition is None:
        fix = f"annotate it with {NIC}: eth1, or create the NetworkAttachmentDefinition {namespace}/{definition_name}"
        raise Invalid(NotYet(f"nothing says which device of the nodes is in Subnet {name}; {fix}"))
    master = _master_of_plain_macvlan(definition.spec.config)
    return ExternalLink(master) if master else ExternalLink(definition=f"{namespace}/{definition_name}")


def definition_of(provider: str) -> str:
    """The NetworkAttachmentDefinition of a *provider* in OVN, as ``NAMESPACE/NAME``; empty for the default network."""
    name, _, namespace = provider.removesuffix(f".{DEFAULT_PROVIDER}").rpartition(".")
    return f"{namespace}/{name}" if name else ""


def _master_of_plain_macvlan(config: str) -> str:
    """The device of a CNI configuration that asks for a macvlan in bridge mode and nothing else; otherwise empty."""
    try:
        plugin = msgspec.json.decode(config, type=dict[str, Any])
    except msgspec.DecodeError:
        return ""
    plain = plugin.keys() <= _PLAIN_KEYS and (plugin.get("type"), plugin.get("mode", "bridge")) == ("macvlan", "bridge")
    master = str(plugin.get("master", ""))
    return master if plain and _NIC_NAME.fullmatch(master) else ""
