"""Who makes a replica's external interface: the agent, or Multus."""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from ovnloom.plugins.egressgateway.entries import EXTERNAL
from ovnloom.sdk import NETWORK_ATTACHMENT_DEFINITIONS, Subnet, View, interface_provider
from ovnloom.sdk.names import NIC, in_ovn
from ovnloom.sdk.uplinks import member_labels

_PLAIN_MACVLAN = {"cniVersion", "name", "type", "master", "mode", "ipam"}  # the keys of a configuration that the agent can follow


class ExternalLink(NamedTuple):
    """*provider* begins its annotations. *nic*: the node's device for a macvlan. *network*: what Multus is asked for; empty: nothing.

    *node_labels*: what a node needs to have the link.
    """

    provider: str
    nic: str = ""
    network: str = ""
    node_labels: tuple[tuple[str, str], ...] = ()


def external_link(subnet: Subnet, view: View) -> ExternalLink:
    """The agent makes ports of OVN and plain macvlans, so these work with and without Multus."""
    provider = interface_provider(EXTERNAL, subnet)
    name, _, namespace = provider.rpartition(".")
    definition = None if in_ovn(provider) else view.get(NETWORK_ATTACHMENT_DEFINITIONS, name, namespace)
    if definition is None:
        return ExternalLink(provider, subnet.metadata.annotations.get(NIC, ""), node_labels=tuple(member_labels(subnet, view).items()))
    try:
        config = msgspec.json.decode(definition.spec.config, type=dict[str, Any])
    except msgspec.DecodeError:
        config = {}
    if config.keys() <= _PLAIN_MACVLAN and (config.get("type"), config.get("mode", "bridge")) == ("macvlan", "bridge"):
        return ExternalLink(provider, str(config.get("master", "")))
    return ExternalLink(provider, network=f"{namespace}/{name}")
