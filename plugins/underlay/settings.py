"""The section ``underlay`` of the configuration file."""

from __future__ import annotations

from pydantic import Field

from ovnloom.sdk import Settings


class UnderlayConfig(Settings):
    """A Vlan and its ProviderNetwork for the default Subnet, which uses them if ``vlan`` of the plugin ``subnet`` names the Vlan.

    They are created if they are missing and *interface* is set. To change them later, edit the objects.

    *keep_client_address*: nodes do not hide the clients that they forward to their own Pods in Subnets with ``enableExternalLBAddress``.
    """

    interface: str = ""
    provider_network: str = "provider"
    vlan: str = "ovn-vlan"
    id: int = Field(100, ge=0, le=4094)
    exchange_link_name: bool = False
    keep_client_address: bool = False
