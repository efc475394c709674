"""The section ``flows`` of the configuration file."""

from __future__ import annotations

from pydantic import Field, field_validator

from ovnloom.plugins.flows.ipfix import target
from ovnloom.sdk import Settings


class FlowsConfig(Settings):
    rate: int = Field(default=20, ge=1, le=200)
    max_flows: int = Field(default=20_000, ge=100, le=1_000_000)
    max_series: int = Field(default=1_000, ge=0, le=100_000)
    ipfix: str = ""

    @field_validator("ipfix")
    @classmethod
    def _readable(cls, given: str) -> str:
        if given:
            target(given)
        return given
