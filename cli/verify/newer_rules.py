"""What only some supported versions of Kubernetes refuse. ``verify`` knows no cluster, so it notes that and goes on."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator, Mapping
from typing import Any

from ovnloom.core.base import net


def notes(body: Mapping[str, Any]) -> Iterator[str]:
    """Yields a message for each such field of a manifest."""
    if body["kind"] == "Service" and body["metadata"]["name"][0].isdigit():
        yield "metadata.name: Kubernetes before 1.36 refuses a Service whose name begins with a digit"
    if body["kind"] == "NetworkPolicy":
        for cidr in _cidrs(body.get("spec")):
            if canonical := _corrected(cidr):
                yield f"ipBlock: Kubernetes 1.36 and newer refuse {cidr} in a new policy; write {canonical}"


def _cidrs(value: object) -> Iterator[object]:
    """Yields the CIDRs of each ipBlock at any depth. The manifest has not been validated yet."""
    if isinstance(value, list):
        for item in value:
            yield from _cidrs(item)
    elif isinstance(value, Mapping):
        block = value.get("ipBlock")
        if isinstance(block, Mapping):
            exceptions = block.get("except")
            yield block.get("cidr")
            yield from exceptions if isinstance(exceptions, list) else ()
        yield from _cidrs(list(value.values()))


def _corrected(cidr: object) -> str:
    """Returns how to write a CIDR that has host bits or leading zeros; empty for any other value."""
    try:
        ipaddress.ip_network(str(cidr))
        return ""
    except ValueError:
        pass
    try:
        return str(net.sloppy_network(str(cidr)))
    except ValueError:
        return ""
