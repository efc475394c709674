"""Where OVN's stages are in a bridge."""

from __future__ import annotations

import re
import socket
from dataclasses import dataclass

from ovnloom.sdk.flow_monitor import Update
from ovnloom.sdk.openflow import FIELDS, Bits, Match
from ovnloom.sdk.pipeline.releases import RELEASES, Release, Tables

LAST_STAGE = "ls_in_l2_unknown"  # of a switch's ingress pipeline


@dataclass(frozen=True, slots=True)
class Pipeline:
    """The layout of a bridge. During an upgrade, ovn-controller may be of a later release than northd."""

    controller: Release
    northd: Release

    @property
    def tables(self) -> Tables:
        """The tables that are no logical stage."""
        return self.controller.tables

    def table(self, stage: str) -> int:
        """Returns the OpenFlow table of a stage of ovn-northd(8), such as ``ls_in_lb``. Switches and routers share the tables."""
        first = self.tables.egress if "_out_" in stage else self.tables.ingress
        return first + self.northd.stages[stage]

    def udp_vip_match(self) -> Match:
        """Returns what the flow of each UDP VIP matches, besides its address and port."""
        if register := self.northd.vip_register:
            return {register: Bits(socket.IPPROTO_UDP << 16, 0xFF << 16)}
        return {"ip_proto": socket.IPPROTO_UDP}

    def vip_port(self, flow: Update) -> bytes:
        """Returns the port that the *flow* of a UDP VIP matches, in network order; empty if it has none."""
        if not self.northd.vip_register:
            return flow.exact("udp_dst")
        register = FIELDS[self.northd.vip_register][:2]
        return next((field.value[2:] for field in flow.fields if field[:2] == register), b"")


@dataclass(frozen=True, slots=True)
class Unsupported:
    """An OVN whose layout is not known. *reason* names it, for a user."""

    reason: str


def release_of(version: str) -> Release | None:
    """Returns what is known of a version such as ``25.03.2``. A patch level from 90 on is a development branch of the next series."""
    parsed = re.fullmatch(r"(\d+\.\d+)\.(\d+)", version)
    if not parsed or int(parsed[2]) >= 90:
        return None
    fitting = [release for release in RELEASES if release.series == parsed[1] and release.patch <= int(parsed[2])]
    return fitting[-1] if fitting else None


def pipelines_of(controller: Release) -> list[Pipeline]:
    """Returns the layouts that *controller* can write: for its own northd, and for those of earlier releases, oldest first."""
    earlier = RELEASES[: RELEASES.index(controller)]
    return [Pipeline(controller, northd) for northd in (controller, *earlier)]


def supported_series() -> list[str]:
    return list(dict.fromkeys(release.series for release in RELEASES))
