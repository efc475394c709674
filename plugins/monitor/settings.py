"""The section ``monitor`` of the configuration file."""

from __future__ import annotations

from pydantic import Field

from ovnloom.sdk import Settings


class MonitorConfig(Settings):
    """*ports*: metrics of every port, three for each pod. Large clusters may do without them.

    *probe_interval*: seconds between two measurements of the delay of flows; 0 turns them off.
    """

    ports: bool = True
    probe_interval: int = Field(default=60, ge=0)
