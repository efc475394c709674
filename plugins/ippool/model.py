"""IPPools, and what pods and Namespaces have to do with them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Annotated, Any

import msgspec

from ovnloom.sdk import AddressUsage, CelRule, Crd, Field, Fields, Kind, Object, Subnet, formats, net
from ovnloom.sdk.names import IP_ADDRESS, IP_POOL, group

READY = "UpdateIPAMSucceeded"  # reasons of Kube-OVN's conditions
INVALID = "UpdateIPAMFailed"
LARGEST_COUNT = 32  # of ``spec.ipCount``, as in Kube-OVN
CHOSEN = "ovnloom.io/chosen-addresses"  # an annotation with the pool's name and ``status.ips``, because a backup has no status


def _read_entry(entry: str) -> None:
    if entry := _without_spaces(entry):
        net.span(entry)


def _without_spaces(entry: str) -> str:
    """``a .. b`` is ``a..b``."""
    return "..".join(map(str.strip, entry.split("..")))


ENTRY = formats.Format("an address, range or block", "10.0.0.5, 10.0.0.5..10.0.0.9 or 10.0.0.0/28", _read_entry)


class IpPoolSpec(Fields):
    subnet: Annotated[
        str,
        Field(
            "The Subnet whose addresses these are.",
            required="name the Subnet whose addresses these are",
            rules=(CelRule("self == oldSelf", "an IPPool stays in its Subnet; make another one"),),
        ),
    ] = ""
    ips: Annotated[tuple[str, ...], Field("Addresses, ranges a..b and CIDR blocks.", max_entries=1_000, format=ENTRY)] = ()
    ip_count: Annotated[
        int,
        Field("Number of addresses per IP version of the Subnet, instead of ips. status.ips lists them.", minimum=1, maximum=LARGEST_COUNT),
    ] = 0
    namespaces: Annotated[tuple[str, ...], Field("The pods of these Namespaces get addresses of this pool only.", max_entries=10_000)] = ()
    enable_address_set: Annotated[
        bool, Field("Whether OVN has an address set of the pool's name, for matches of your own.", default=False)
    ] = False


class IpPoolStatus(Fields):
    """Numbers of addresses are floats: those of a /64 are too large for an integer in JSON."""

    ips: Annotated[tuple[str, ...], Field("The addresses that were chosen for spec.ipCount.")] = ()
    v4AvailableIPs: Annotated[float, Field("How many IPv4 addresses are free.")] = 0
    v4AvailableIPRange: Annotated[str, Field("The free IPv4 addresses, as ranges.")] = ""
    v4UsingIPs: Annotated[float, Field("How many IPv4 addresses are in use.")] = 0
    v4UsingIPRange: Annotated[str, Field("The IPv4 addresses in use, as ranges.")] = ""
    v6AvailableIPs: Annotated[float, Field("How many IPv6 addresses are free.")] = 0
    v6Available: Annotated[str, Field("The same as text. As a number kubectl would show 1.8446744073709552e+19 for a /64.")] = ""
    v6AvailableIPRange: Annotated[str, Field("The free IPv6 addresses, as ranges.")] = ""
    v6UsingIPs: Annotated[float, Field("How many IPv6 addresses are in use.")] = 0
    v6UsingIPRange: Annotated[str, Field("The IPv6 addresses in use, as ranges.")] = ""
    conditions: list[dict[str, Any]] = []


class IpPool(Object):
    """A part of a Subnet's addresses."""

    spec: Annotated[IpPoolSpec, Field(rules=(CelRule("has(self.ips) != has(self.ipCount)", "give either ips or ipCount"),))] = IpPoolSpec()
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def full_name(self) -> str:
        """As Subnets and pools are named where addresses are asked for."""
        return f"{self.spec.subnet}/{self.metadata.name}"

    @property
    def entries(self) -> tuple[str, ...]:
        """``spec.ips`` without spaces that mean nothing, and without empty entries; with ``spec.ipCount``, what was chosen until now."""
        if self.spec.ip_count:
            return self.chosen
        return tuple(_without_spaces(entry) for entry in self.spec.ips if entry.strip())

    @property
    def chosen(self) -> tuple[str, ...]:
        """``status.ips``: the addresses that were chosen for ``spec.ipCount``, the first ones first."""
        return tuple(_status(self).get("ips") or ()) or self.recorded

    @property
    def recorded(self) -> tuple[str, ...]:
        """The same, from the annotation. A copy under another name has none."""
        name, _, addresses = self.metadata.annotations.get(CHOSEN, "").partition(" ")
        if name != self.metadata.name:
            return ()
        return tuple(filter(net.is_address, addresses.split(",")[: 2 * LARGEST_COUNT]))

    def has(self, address: str) -> bool:
        """Whether *address*, which is one, is in the pool."""
        return any(True for _ in common(spans(self.entries), spans([address])))

    @property
    def address_set(self) -> str:
        return group(self.metadata.name)


IP_POOLS = Kind(
    "kubeovn.io",
    "v1",
    "ippools",
    "IPPool",
    IpPool,
    namespaced=False,
    indexes={
        "any": lambda pool: ["true"],
        "namespace": lambda pool: pool.spec.namespaces,
        "subnet": lambda pool: [pool.spec.subnet],
        "address set": lambda pool: [pool.address_set] if pool.spec.enable_address_set else [],
    },
    invalid_reason=INVALID,
    defines_pools=True,
    ready_reason=READY,
    crd=Crd(
        short_names=("ippool",),
        columns={
            "Subnet": ".spec.subnet",
            "enableAddressSet": ".spec.enableAddressSet",
            "IPs": ".spec.ips",
            "V4Used": ".status.v4UsingIPs",
            "V4Available": ".status.v4AvailableIPs",
            "V6Used": ".status.v6UsingIPs",
            "V6Available": ".status.v6Available",
        },
        status=IpPoolStatus,
    ),
)


def _status(pool: IpPool) -> dict[str, Any]:
    return msgspec.json.decode(pool.status) if pool.status else {}


def applied_entries(pool: IpPool) -> Sequence[str]:
    """The addresses that the pool had last, from ``status``."""
    status = _status(pool)
    fields = ("v4UsingIPRange", "v4AvailableIPRange", "v6UsingIPRange", "v6AvailableIPRange")
    ranges = [part for field in fields for part in (status.get(field) or "").split(",") if part]
    return [part.replace("-", "..") for part in ranges]


def applied_instead_of_spec(pool: IpPool) -> Sequence[str]:
    """The same, if ``status`` does not say that the present ``spec`` is applied; empty if it does."""
    for one in _status(pool).get("conditions") or ():
        if one.get("type") == "Ready" and one.get("status") == "True" and one.get("observedGeneration", 0) >= pool.metadata.generation:
            return ()
    return applied_entries(pool)


def chosen_in_order(pool: IpPool, usage: AddressUsage) -> list[str]:
    """For ``status.ips``: the addresses that were chosen for ``spec.ipCount``, IPv4 first, older ones before newer ones.

    Empty as long as the pool does not have that many.
    """
    if {usage.v4_using + usage.v4_available, usage.v6_using + usage.v6_available} - {0} != {pool.spec.ip_count}:
        return []
    ranges = ",".join((usage.v4_using_ranges, usage.v4_available_ranges, usage.v6_using_ranges, usage.v6_available_ranges))
    place = {address: index for index, address in enumerate(pool.chosen)}
    held = [
        (span.version, place.get(text := net.text(span.version, number), len(place)), number, text)
        for span in spans(part.replace("-", "..") for part in ranges.split(",") if part)
        for number in range(span.first, span.last + 1)
    ]
    return [text for *_, text in sorted(held)]


def spans(entries: Iterable[str]) -> list[net.Range]:
    """*entries* in order. What cannot be read is left out."""
    found = []
    for entry in entries:
        with suppress(ValueError):
            found.append(net.span(entry))
    return sorted(found)


def common(ours: Sequence[net.Range], theirs: Sequence[net.Range]) -> Iterator[net.Range]:
    """What is in both, which are in order."""
    mine, other = 0, 0
    while mine < len(ours) and other < len(theirs):
        one, two = ours[mine], theirs[other]
        if one.version == two.version and one.first <= two.last and two.first <= one.last:
            yield net.Range(one.version, max(one.first, two.first), min(one.last, two.last))
        if (one.version, one.last) < (two.version, two.last):
            mine += 1
        else:
            other += 1


def _spans_of(subnet: Subnet) -> list[net.Range]:
    """Returns the addresses of *subnet* in order. While it shrinks, one of its blocks is inside another."""
    blocks = subnet.blocks
    spans = []
    for block in blocks:
        is_inside_another = any(other != block and other.covers(block) for other in blocks)
        if not is_inside_another:
            spans.append(net.Range(*block[:3]))
    return sorted(spans)


def inside(entries: Iterable[str], subnet: Subnet | None) -> tuple[list[str], list[str]]:
    """Of *entries* what lies in *subnet*, and those that do not lie there as a whole. What cannot be read counts as inside.

    A range is cut off where the Subnet ends. A block around the Subnet counts for nothing: it would take all addresses from everybody.
    """
    found, beyond = [], []
    for entry in entries:
        try:
            span = net.span(entry)
        except ValueError:
            found.append(entry)
            continue
        parts = list(common([span], _spans_of(subnet))) if subnet and subnet.blocks else [span]
        if parts != [span]:
            beyond.append(entry)
        if parts == [span]:
            found.append(entry)
        elif "/" not in entry:
            found += map(str, parts)
    return found, beyond


def blocks(entry: str) -> Iterator[str]:
    """The fewest addresses and CIDR blocks that are *entry*: an address, a range ``a..b`` or a block. Raises ``ValueError``."""
    version, first, last = net.span(entry)
    while first <= last:
        aligned = (first & -first) if first else 1 << net.BITS[version]
        size = min(aligned, 1 << (last - first + 1).bit_length() - 1)
        prefix = net.BITS[version] - (size.bit_length() - 1)
        yield net.text(version, first) + (f"/{prefix}" if size > 1 else "")
        first += size


def annotated_addresses(annotations: dict[str, str]) -> Iterator[tuple[str, str]]:
    """The certain addresses that a pod asks for, each with its annotation."""
    for key in (IP_ADDRESS, IP_POOL):
        for part in annotations.get(key, "").replace(";", ",").split(","):
            if net.is_address(text := part.strip().partition("/")[0]):
                yield key, text
