"""How a gateway's Pod gets its interface in the external Subnet: from the node's agent, or from Multus."""

from __future__ import annotations

import re

from ovnloom.sdk import NETWORK_ATTACHMENT_DEFINITIONS, Invalid, NotYet, Subnet, View, shown
from ovnloom.sdk.names import NIC, in_ovn
from ovnloom.sdk.uplinks import ExternalLink, external_link

NIC_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.]{0,14}")


def link_to(subnet: Subnet, view: View) -> ExternalLink:
    """Raises ``Invalid`` if gateways cannot be connected to *subnet*. A macvlan whose NIC has no name is left to Multus."""
    name, provider = subnet.metadata.name, subnet.spec.provider
    if in_ovn(provider):
        if subnet.routed_by_vpc and "." not in provider:
            raise Invalid(f"Subnet {name} is not external; name one with a Vlan, or with the provider of another network")
        return ExternalLink()
    link = external_link(subnet, view)
    if NIC_NAME.fullmatch(link.nic):
        return link
    if subnet.metadata.annotations.get(NIC, "").strip():
        raise Invalid(NotYet(f"Subnet {name}: annotation {NIC}: {shown(link.nic)} is not the name of a device; write it like eth1"))
    definition_name, _, namespace = provider.rpartition(".")
    if view.get(NETWORK_ATTACHMENT_DEFINITIONS, definition_name, namespace) is None:
        fix = f"annotate it with {NIC}: eth1, or create the NetworkAttachmentDefinition {namespace}/{definition_name}"
        raise Invalid(NotYet(f"nothing says which device of the nodes is in Subnet {name}; {fix}"))
    return ExternalLink(definition=f"{namespace}/{definition_name}")
