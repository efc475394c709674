"""The section ``speaker`` of the configuration file."""

from __future__ import annotations

import re
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, IPvAnyAddress, IPvAnyNetwork, field_validator, model_validator

from ovnloom.plugins.speaker.neighbors import AUTH_KEY
from ovnloom.sdk import Settings

_SECONDS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 0.001}
_DURATION = re.compile(r"(?:\d+(?:\.\d+)?(?:h|ms|m|s))+")
_PART = re.compile(r"(\d+(?:\.\d+)?)(h|ms|m|s)")


def _seconds(given: Any) -> Any:
    """``90s`` and ``1m30s``, as Kube-OVN's flags have them, are 90. A number is of seconds."""
    if isinstance(given, str) and _DURATION.fullmatch(given):
        return round(sum(float(number) * _SECONDS[unit] for number, unit in _PART.findall(given)))
    return given


def _listed(given: Any) -> Any:
    """``a,b`` is a list, as in Kube-OVN's flags."""
    return [part.strip() for part in given.split(",") if part.strip()] if isinstance(given, str) else given


Seconds = Annotated[int, BeforeValidator(_seconds)]
Addresses = Annotated[tuple[IPvAnyAddress, ...], BeforeValidator(_listed)]
V4Addresses = Annotated[tuple[IPv4Address, ...], BeforeValidator(_listed)]
V6Addresses = Annotated[tuple[IPv6Address, ...], BeforeValidator(_listed)]
AsNumber = Annotated[int, Field(ge=0, le=0xFFFF_FFFF)]


class Neighbor(Settings):
    """A router that is not one for all nodes, or has a number of its own. *as_number* 0: ``neighborAs``.

    *node_selector*: labels of the nodes that speak to it. *auth_key*: the key of its password in the Secret.
    """

    address: IPvAnyAddress
    as_number: AsNumber = Field(default=0, alias="as")
    node_selector: dict[str, str] = {}
    auth_key: str = Field(default=AUTH_KEY, pattern=r"^[-._a-zA-Z0-9]+$")


class SpeakerConfig(Settings):
    """Keys are the flags of Kube-OVN's speaker. Times are in seconds, or written as ``1m30s``; those of BFD are in milliseconds."""

    neighbor_address: V4Addresses = ()
    neighbor_ipv6_address: V6Addresses = ()
    neighbors: tuple[Neighbor, ...] = ()
    neighbor_as: AsNumber = 0
    cluster_as: AsNumber = 0
    router_id: IPv4Address | None = None
    node_ips: Addresses = ()
    allowed_source_addresses: V4Addresses = ()
    allowed_source_ipv6_addresses: V6Addresses = ()
    auth_secret: str = Field(default="", pattern=r"^([a-z0-9]([-.a-z0-9]*[a-z0-9])?)?$")
    holdtime: Seconds = Field(default=90, ge=3, le=65535)
    ebgp_multihop: int = Field(default=1, ge=1, le=255)
    passivemode: bool = False
    extended_nexthop: bool = False
    announce_cluster_ip: bool = False
    learn_routes: Annotated[tuple[IPvAnyNetwork, ...], BeforeValidator(_listed)] = ()
    max_routes: int = Field(default=50_000, ge=1)
    graceful_restart: bool = False
    graceful_restart_time: Seconds = Field(default=90, ge=1, le=4095)
    graceful_restart_deferral_time: Seconds = Field(default=10, ge=1, le=64800)
    nat_gw_mode: bool = False
    node_route_eip_mode: bool = False
    enable_bfd: bool = False
    bfd_min_tx: int = Field(default=1000, ge=10, le=60_000)
    bfd_min_rx: int = Field(default=1000, ge=10, le=60_000)
    bfd_detection_multiplier: int = Field(default=3, ge=1, le=255)
    enable_metrics: bool = True

    @field_validator("neighbors")
    @classmethod
    def _once(cls, given: tuple[Neighbor, ...]) -> tuple[Neighbor, ...]:
        seen: set[tuple[object, ...]] = set()
        for neighbor in given:
            key = (neighbor.address, *sorted(neighbor.node_selector.items()))
            if key in seen:
                raise ValueError(f"{neighbor.address} is listed twice for the same nodes; keep one")
            seen.add(key)
        return given

    @model_validator(mode="after")
    def _modes(self) -> SpeakerConfig:
        if self.nat_gw_mode and self.node_route_eip_mode:
            raise ValueError("natGwMode is for a speaker in the gateway's pod, nodeRouteEipMode for one on the node; choose one")
        return self

    @property
    def families(self) -> set[int]:
        """The IP versions whose routes some router is told."""
        addresses = (*self.neighbor_address, *self.neighbor_ipv6_address, *(neighbor.address for neighbor in self.neighbors))
        return {4, 6} if self.extended_nexthop and addresses else {ip_address(address).version for address in addresses}

    def to_json(self) -> str:
        """All of it, as ``commands.settings`` reads it."""
        return self.model_dump_json()

    def missing_settings(self) -> list[str]:
        """What keeps a speaker from starting, a message each. The settings are valid all the same: the controller reads them, too."""
        where = "plugins.speaker"
        missing = []
        if not (self.neighbor_address or self.neighbor_ipv6_address or self.neighbors):
            missing.append(f"{where}.neighborAddress: to whom should routes be told? Give the addresses of your routers")
        if not self.cluster_as:
            missing.append(f"{where}.clusterAs: give the AS number of the cluster, 64512 to 65534 if it has none of its own")
        needs_neighbor_as = (
            self.neighbor_address or self.neighbor_ipv6_address or any(not neighbor.as_number for neighbor in self.neighbors)
        )
        if not self.neighbor_as and needs_neighbor_as:
            missing.append(f"{where}.neighborAs: give the AS number of your routers")
        sources = (*self.allowed_source_addresses, *self.allowed_source_ipv6_addresses)
        for key, addresses in (("nodeIps", self.node_ips), ("allowedSourceAddresses", sources)):
            for address in map(ip_address, map(str, addresses)):
                if address.is_unspecified or address.is_multicast or (address.version == 6 and address.is_link_local):
                    missing.append(f"{where}.{key}: routers cannot send packets to {address}; give an address that nodes have for others")
        return missing
