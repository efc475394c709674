"""What is wrong with a Vip: a message for each error, with the field and the fix. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.vip.model import AAPS, VIPS, VIRTUAL_MACHINE, Vip
from ovnloom.sdk import NotYet, Subnet, field_errors, net, register_limit, shown

VIPS_OF_PODS = register_limit("Pod", f"annotation {AAPS}", "Vips", 100)


def problems(vip: Vip, subnet: Subnet | None) -> Iterator[str]:
    """All errors of *vip* that show without looking at others. *subnet* is the one that it names, if it is there."""
    return field_errors(VIPS, vip, _beside_others(vip, subnet))


def _beside_others(vip: Vip, subnet: Subnet | None) -> Iterator[str]:
    """Errors that show only when several fields, or the Subnet, are looked at."""
    spec = vip.spec
    if spec.subnet and subnet is None:
        yield NotYet(f"spec.subnet: there is no Subnet {shown(spec.subnet)}; create it or name another")
    if spec.type == VIRTUAL_MACHINE and not spec.namespace:
        yield f"spec.namespace: is missing; the port of the machine is called {vip.metadata.name}.NAMESPACE"
    for field, version, text in (("v4ip", 4, spec.v4ip), ("v6ip", 6, spec.v6ip)):
        if subnet and net.is_address(text) and net.address(text).version == version and not subnet.has_address(text):
            yield f"spec.{field}: {text} is not in {subnet.spec.cidr_block} of Subnet {spec.subnet}; choose an address inside it"
