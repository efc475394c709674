"""The section ``gateway`` of the configuration file."""

from __future__ import annotations

from ovnloom.sdk import Settings


class GatewayConfig(Settings):
    """*ecmp*: every centralized Subnet uses all its gateways, as with ``spec.enableEcmp``."""

    ecmp: bool = False
