"""Plays recorded allocation traces on our allocator. See ``tests/vectors`` and ``docs/ipam.md``."""

from __future__ import annotations

import gzip
import json
from functools import cache
from pathlib import Path
from random import Random
from typing import Any

from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid
from ovnloom.core.ipam.mac import mac_number, mac_text, random_mac
from ovnloom.core.ipam.ranges import of_entries, of_numbers
from ovnloom.core.ipam.space import Space
from ovnloom.core.ipam.subnet import NO_MAC, RANDOM_MAC, AddressConstraints, Holding, Layout, SubnetLeases, read_layout
from ovnloom.core.kube.resource import Key

VECTORS = Path(__file__).parents[2] / "vectors"

KINDS = {
    "NoAvailableAddress": "no_available",
    "AddressConflict": "conflict",
    "MacConflict": "conflict",
    "AddressOutOfRange": "out_of_range",
    "InvalidAddress": "invalid_address",
    "InvalidCidr": "invalid_cidr",
    "InvalidGateway": "invalid_gateway",
    "InvalidFamily": "invalid_family",
    "NoSubnet": "no_subnet",
    "PoolOverlap": "pool_overlap",
}
FAMILIES = {"": (), "ipv4": (4,), "IPv4": (4,), "ipv6": (6,), "IPv6": (6,)}


@cache
def traces() -> list[dict[str, Any]]:
    with gzip.open(VECTORS / "ipam.jsonl.gz", "rt") as lines:
        return [json.loads(line) for line in lines]


def pod_key(pod: str) -> Key:
    namespace, _, name = pod.rpartition("/")
    return Key("pods", namespace, name)


def usage(space: Space | None, pool: str | None = None) -> list[str]:
    if not space or (pool is not None and pool not in space.pools):
        return ["0", "0", "", ""]
    version, held = space.network.version, space.held_ranges(pool)
    available = space.available() if pool is None else space.pools[pool].free
    return [str(available), str(held.count), space.free_ranges(pool).text(version), held.text(version)]


class UncheckedLeases(SubnetLeases):
    """Kube-OVN can be told to give an address whoever has it."""

    checked = True

    def reserved_as(self, version: int, number: int) -> str:
        return super().reserved_as(version, number) if self.checked else ""

    def _may_share(self, holding: Holding, port: str, constraints: AddressConstraints) -> bool:
        return not self.checked or super()._may_share(holding, port, constraints)


class Player:
    """One trace's allocator. ``play`` answers a step as the recording does; MACs made here are renamed by appearance."""

    def __init__(self) -> None:
        self.subnets: dict[str, UncheckedLeases] = {}
        self._random = Random(1)
        self._made: dict[int, str] = {}
        self._fixed: set[int] = set()
        self._state: dict[str, list[str]] = {}

    def play(self, step: dict[str, Any]) -> dict[str, Any]:
        answer: dict[str, Any]
        try:
            answer = {"ok": getattr(self, step["op"])(step)}
        except Invalid as error:
            answer = {"err": KINDS[error.reason]}
        state = {name: usage(subnet.spaces.get(4)) + usage(subnet.spaces.get(6)) for name, subnet in self.subnets.items()}
        names = state.keys() | self._state.keys()
        if changed := {name: state.get(name) for name in names if state.get(name) != self._state.get(name)}:
            answer["s"] = changed
        self._state = state
        return answer

    def _subnet(self, name: str) -> UncheckedLeases:
        if name not in self.subnets:
            raise Invalid(f"no subnet {name}", reason="NoSubnet")
        return self.subnets[name]

    def _mac(self, number: int) -> str:
        if number < 0:
            return ""
        if number in self._fixed:
            return mac_text(number)
        return self._made.setdefault(number, f"m{len(self._made) + 1}")

    def add_subnet(self, step: dict[str, Any]) -> bool:
        name = step["name"]
        layout: Layout = read_layout(name, step["cidr"], step["gw"], step["exclude"])
        if name in self.subnets:
            self.subnets[name].set_layout(layout)
        else:
            self.subnets[name] = UncheckedLeases(name, layout, lambda: random_mac(self._random))
        return True

    def del_subnet(self, step: dict[str, Any]) -> bool:
        self.subnets.pop(step["name"], None)
        return True

    def _allocate(self, step: dict[str, Any], **predicate: Any) -> list[str]:
        if step["family"] not in FAMILIES:
            raise Invalid("family", reason="InvalidFamily")
        mac = RANDOM_MAC if step["mac"] is None else NO_MAC
        if step["mac"]:
            mac = mac_number(step["mac"])
            self._fixed.add(mac)
        asked = AddressConstraints(versions=FAMILIES[step["family"]], mac=mac, **predicate)
        subnet = self._subnet(step["subnet"])
        subnet.checked = step["check"]
        held = subnet.allocate(step["nic"], pod_key(step["pod"]), "", asked)
        asked_for = asked.versions or (4, 6)
        v4, v6 = (net.text(v, held.number(v)) if v in asked_for and held.number(v) >= 0 else "" for v in (4, 6))
        return [v4, v6, self._mac(held.mac)]

    def random(self, step: dict[str, Any]) -> list[str]:
        skip: dict[int, set[int]] = {4: set(), 6: set()}
        for entry in step["skip"]:
            address = net.address(entry)
            skip[address.version].add(address.value)
        return self._allocate(step, pool=step["pool"], skip=skip)

    def static(self, step: dict[str, Any]) -> list[str]:
        numbers: dict[int, int] = {}
        mac_only = not self._subnet(step["subnet"]).spaces
        for part in () if mac_only and not step["ip"] else step["ip"].split(","):
            try:
                address = net.address(part)
            except ValueError as error:
                raise Invalid(str(error), reason="InvalidAddress") from None
            numbers[address.version] = address.value
        return self._allocate(step, numbers=numbers)

    def _chosen(self, step: dict[str, Any]) -> list[SubnetLeases]:
        return [self.subnets[name] for name in ([step["subnet"]] if step["subnet"] else self.subnets) if name in self.subnets]

    def release_pod(self, step: dict[str, Any]) -> bool:
        for subnet in self._chosen(step):
            for holding in [h for h in subnet.ports.values() if h.owner == pod_key(step["pod"])]:
                subnet.release(holding.port)
        return True

    def release_nic(self, step: dict[str, Any]) -> bool:
        for subnet in self._chosen(step):
            subnet.release(step["nic"])
        return True

    def add_pool(self, step: dict[str, Any]) -> bool:
        self._subnet(step["subnet"]).set_pool(step["name"], step["ips"])
        return True

    def del_pool(self, step: dict[str, Any]) -> bool:
        if step["subnet"] in self.subnets:
            self.subnets[step["subnet"]].remove_pool(step["name"])
        return True

    def pool_stats(self, step: dict[str, Any]) -> list[str]:
        subnet = self.subnets.get(step["subnet"])
        return [text for version in (4, 6) for text in usage(subnet.spaces.get(version) if subnet else None, step["name"])]

    def pod_addresses(self, step: dict[str, Any]) -> list[list[str]]:
        found = []
        for name, subnet in self.subnets.items():
            for held in [h for h in subnet.ports.values() if h.owner == pod_key(step["pod"])]:
                found += [[name, net.text(v, held.number(v)), self._mac(held.mac)] for v in (4, 6) if held.number(v) >= 0]
        return sorted(found)

    def contains(self, step: dict[str, Any]) -> bool:
        if not net.is_address(step["ip"]):
            return False
        address = net.address(step["ip"])
        return any(address.version in s.spaces and address.value in s.spaces[address.version].held for s in self.subnets.values())

    def assigned_to_other(self, step: dict[str, Any]) -> list[Any]:
        if not net.is_address(step["ip"]):
            return ["", False]
        address = net.address(step["ip"])
        subnet = self.subnets.get(step["subnet"])
        space = subnet.spaces.get(address.version) if subnet else None
        owners = [f"{h.owner.namespace}/{h.owner.name}" for h in space.holders(address.value)] if space else []
        others = [owner for owner in owners if owner != step["pod"]]
        return [",".join(others), bool(others)]

    def gateway_mac(self, step: dict[str, Any]) -> bool:
        mac = mac_number(step["mac"])
        self._fixed.add(mac)
        self._subnet(step["subnet"]).router_macs.add(mac)
        return True

    def range_strings(self, step: dict[str, Any]) -> list[str]:
        excluded = of_entries(step["exclude"], lenient=True)
        using, available = [], []
        subnet = self.subnets.get(step["subnet"])
        for version in (4, 6):
            space = subnet.spaces.get(version) if subnet else None
            if not space:
                using.append("")
                available.append("")
                continue
            using.append((of_numbers(space.held) - excluded[version]).text(version))
            available.append((space.free_ranges() - excluded[version]).text(version))
        return using + available
