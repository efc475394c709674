"""The section ``encryption`` of the configuration file, as the controller and the agent both read it."""

from __future__ import annotations

from typing import Literal

from pydantic import Field, IPvAnyNetwork, field_validator

from ovnloom.plugins.encryption.model import DEVICES, TUNNEL_PORTS
from ovnloom.sdk import Settings


class EncryptionConfig(Settings):
    """*port* is the first of four. *clear_networks* has the other ends of tunnels that ``strict`` lets pass without encryption."""

    mode: Literal["strict", "permissive"] = "strict"
    port: int = Field(default=61020, ge=1, le=65536 - len(DEVICES))
    rotate_after_hours: int = Field(default=168, ge=1, le=8760)
    lower_mtu: bool = True
    clear_networks: tuple[IPvAnyNetwork, ...] = ()

    @field_validator("port")
    @classmethod
    def _is_free(cls, first: int) -> int:
        for kind, taken in TUNNEL_PORTS.items():
            if first <= taken < first + len(DEVICES):
                raise ValueError(f"WireGuard needs {len(DEVICES)} ports from {first} on, and {taken} is used by {kind}; choose another")
        return first
