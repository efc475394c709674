"""The section ``vpc`` of the configuration file."""

from __future__ import annotations

from ovnloom.sdk import Settings


class VpcConfig(Settings):
    """*asymmetric_routing*: switches leave packets that connection tracking finds invalid to the ACLs, instead of dropping them.

    ``None`` keeps what the northbound database has.
    """

    asymmetric_routing: bool | None = None
