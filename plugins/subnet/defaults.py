"""Writes a Subnet's defaults without ever changing a field of its author's, which would be a drift for GitOps."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from ovnloom.plugins.subnet import model
from ovnloom.sdk import SUBNETS, Finalizer, Subnet, key_of, net
from ovnloom.sdk.names import APPLIED_CIDR, DEFAULTS

CONSTANT = ("provider", "vpc", "gatewayType")  # the other defaults follow the block, so the annotation DEFAULTS says which are ours
REFILLED = "ovnloom.io/refilled"  # an annotation that only the controller's cache has: the fields that ``with_dropped`` has filled in


class _Record(msgspec.Struct, rename="camel", omit_defaults=True):
    gateway: str = ""
    protocol: str = ""
    exclude_ips: list[str] = []


def to_write(subnet: Subnet, default_vpc: str, *, is_applied: bool) -> tuple[Mapping[str, object], str | None]:
    """Returns the fields to write, and the annotation ``DEFAULTS`` to write with them. *subnet* is normalized."""
    values, recorded = model.fields_with_defaults(subnet), _recorded(subnet)
    refilled = subnet.metadata.annotations.get(REFILLED, "").split()
    missing = _missing(subnet, default_vpc) | {field: value for field, value in values.items() if field in refilled}
    ours = {field: values[field] for field, value in recorded.items() if values[field] == _normalized(subnet, field, value)}
    writes = {field: value for field, value in ours.items() if value != recorded[field]}
    if is_applied and _was_replaced(subnet):  # ``with_dropped`` may have filled them in
        writes = ours | {field: values[field] for field in CONSTANT if values[field]}
    record = {field: value for field, value in sorted((ours | missing).items()) if field not in CONSTANT}
    return writes | missing, msgspec.json.encode(record).decode() if record else None


def in_own_blocks(subnet: Subnet) -> Subnet:
    """Returns *subnet* with the gateway and ``excludeIps`` that the controller chose for an earlier block moved to the present one."""
    recorded, spec = _recorded(subnet), subnet.spec
    if not recorded or not subnet.current_blocks:
        return subnet
    moved: dict[str, object] = {}
    gateway = spec.gateway
    if gateway == recorded.get("gateway") and not net.contains(spec.cidr_block, gateway):
        known = [*gateway.split(","), *subnet.retiring_blocks.values()]
        moved["gateway"] = gateway = ",".join(_gateway_in(block, known) for block in subnet.current_blocks)
    if spec.exclude_ips == recorded.get("excludeIps") and not all(net.contains(spec.cidr_block, text) for text in spec.exclude_ips):
        moved["excludeIps"] = gateway.split(",") if net.contains(spec.cidr_block, gateway) else spec.exclude_ips
    return model.with_fields(subnet, moved) if moved else subnet


def _gateway_in(block: net.Network, known: Iterable[str]) -> str:
    first = net.text(block.version, block.usable[0])
    return next((gateway for gateway in known if net.contains(str(block), gateway)), first)


def with_dropped(subnet: Subnet, default_vpc: str) -> Subnet:
    """Returns *subnet* with the defaults that its author has just dropped or emptied, so that no plugin renders it without them."""
    try:
        missing = _missing(subnet, default_vpc)
    except ValueError:  # ``validate`` says what is wrong
        return subnet
    if not missing:
        return subnet
    refilled = model.with_fields(subnet, missing)
    if _was_replaced(subnet):
        return refilled
    annotations = {**subnet.metadata.annotations, REFILLED: " ".join(missing)}
    return replace(refilled, metadata=replace(subnet.metadata, annotations=annotations))


def _was_replaced(subnet: Subnet) -> bool:
    """Returns whether it lacks the controller's annotation and finalizer, which come back in one patch with the defaults."""
    finalizer = Finalizer(key_of(SUBNETS, subnet)).name
    return APPLIED_CIDR not in subnet.metadata.annotations and finalizer not in subnet.metadata.finalizers


def _missing(subnet: Subnet, default_vpc: str) -> dict[str, object]:
    is_written = model.fields_with_defaults(subnet) | {"excludeIps": not subnet.lacks_exclude_ips}
    return {field: value for field, value in model.defaults(subnet, default_vpc).items() if not is_written[field]}


def _recorded(subnet: Subnet) -> Mapping[str, object]:
    try:
        record = msgspec.json.decode(subnet.metadata.annotations.get(DEFAULTS, "{}"), type=_Record)
    except msgspec.DecodeError:
        return {}
    return dict(msgspec.to_builtins(record))


def _normalized(subnet: Subnet, field: str, value: object) -> object:
    """Returns what plugins would read if the stored *field* of *subnet* had *value*."""
    return model.fields_with_defaults(in_own_blocks(model.with_fields(subnet, {field: value})).normalized())[field]
