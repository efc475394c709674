"""The section ``service`` of the configuration file."""

from __future__ import annotations

from ovnloom.sdk import Settings


class ServiceConfig(Settings):
    """*hairpin_from_vip*: a Pod that reaches itself through a Service sees the Service's address as the source, not ``HAIRPIN_IPS``."""

    hairpin_from_vip: bool = False
