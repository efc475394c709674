"""What is wrong with an IPPool: a message for each error, with the field and the fix. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.plugins.ippool.model import IP_POOLS, IpPool, common, inside, spans
from ovnloom.sdk import Subnet, field_errors, shown

MAX_NAMED = 3  # entries in messages


def problems(pool: IpPool, subnet: Subnet | None) -> Iterator[str]:
    """All errors of *pool* that show without looking at others. *subnet* is the one that it names, if it is there."""
    return field_errors(IP_POOLS, pool, _beside_others(pool, subnet))


def _beside_others(pool: IpPool, subnet: Subnet | None) -> Iterator[str]:
    """Errors that show only when several fields, or the Subnet, are looked at."""
    spec = pool.spec
    if spec.ip_count:
        if spec.ips:
            yield "spec.ipCount: cannot stand beside spec.ips; leave one of them out"
        yield from _address_set_errors(pool, len(subnet.spec.cidr_block.split(",")) if subnet else 1)
        return
    if not pool.entries:
        yield "spec.ips: is empty; list addresses, ranges and blocks, as 10.0.0.5, 10.0.0.5..10.0.0.9 or 10.0.0.0/28, or give spec.ipCount"
    taken, beyond = inside(pool.entries, subnet)
    if subnet and not taken:
        yield from (f"{_not_in(entry, subnet)}; choose addresses inside it" for entry in beyond)
    yield from _address_set_errors(pool, len({span.version for span in spans(taken)}))


def left_out(pool: IpPool, subnet: Subnet | None) -> Iterator[str]:
    """Says which entries of *pool* do not count, or not as a whole, because they are not in *subnet*."""
    taken, beyond = inside(pool.entries, subnet)
    if subnet and taken and not pool.spec.ip_count:
        yield from (f"{_not_in(entry, subnet)}; what is outside is left out" for entry in beyond[:MAX_NAMED])
        if len(beyond) > MAX_NAMED:
            yield f"spec.ips: {len(beyond) - MAX_NAMED} more entries are not in Subnet {subnet.metadata.name}"
        yield from _left_behind(taken, subnet)


def _left_behind(entries: Iterable[str], subnet: Subnet) -> Iterator[str]:
    """Yields a message for each family of which the pool has addresses only in a block that *subnet* is leaving."""
    for block in subnet.current_blocks if subnet.retiring_blocks else ():
        of_family = [span for span in spans(entries) if span.version == block.version]
        if of_family and not any(common(of_family, spans([str(block)]))):
            yield f"spec.ips: Subnet {subnet.metadata.name} is being renumbered, and new pods wait for addresses of {block}; add some"


def _not_in(entry: str, subnet: Subnet) -> str:
    return f"spec.ips: {entry} is not in {subnet.spec.cidr_block} of Subnet {subnet.metadata.name}"


def _address_set_errors(pool: IpPool, families: int) -> Iterator[str]:
    if pool.spec.enable_address_set and families > 1:
        yield "spec.enableAddressSet: an address set has one family; make an IPPool for each, or set it to false"
    if pool.spec.enable_address_set and pool.address_set[:1].isdigit():
        yield (
            f"spec.enableAddressSet: OVN reads no address set whose name begins with a digit, as {shown(pool.metadata.name)} does; "
            "choose another name for the IPPool, or set it to false"
        )
