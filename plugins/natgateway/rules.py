"""IptablesFIPRule, IptablesSnatRule and IptablesDnatRule.

The ``status`` of a rule is what is in effect: the gateway's Pods get nothing else, and it stays while a change of ``spec`` is wrong.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Annotated, Any, NamedTuple, TypeAlias

import msgspec

from ovnloom.plugins.natgateway.model import ADDRESSES, READY_REASON, addresses_in, family_of
from ovnloom.sdk import Crd, Field, Fields, Kind, Object, Status, View, formats, net, older_first

SHARE, EXCLUSIVE = "share", "exclusive"


def blocks_in(text: str) -> tuple[str, ...]:
    """Parses CIDR blocks with commas between into normal form. Raises ``ValueError``."""
    return tuple(map(str, sorted({net.block_of(part.strip()) for part in text.split(",")})))


def port_number(text: str) -> int:
    """Raises ``ValueError``."""
    if not (text.isascii() and text.isdecimal() and len(text) <= 5 and 1 <= int(text) <= 65535):
        raise ValueError(f"{text!r} is not a port")
    return int(text)


def protocol_name(text: str) -> str:
    """Raises ``ValueError``."""
    if text.lower() not in ("tcp", "udp"):
        raise ValueError(f"{text!r} is not a protocol")
    return text.lower()


_PORT = formats.Format("a port from 1 to 65535", '"8080"', port_number)
_PROTOCOL = formats.Format("tcp or udp", "tcp", protocol_name)
_BLOCKS = formats.Format("a CIDR block, or several with commas between", "10.0.0.0/24", blocks_in)
_INTERNAL_IP = Field(
    'The address in the Vpc; "v4,v6" for both families.', "give an address in the Vpc", format=ADDRESSES, stored_anyway=True
)


class RuleSpec(Fields):
    eip: Annotated[str, Field("The IptablesEIP.", required="name an IptablesEIP", stored_anyway=True)] = ""


class RuleStatus(Status):
    ready: Annotated[bool, Field("Its gateway has applied it as spec says.")] = False
    eip: Annotated[str, Field("The IptablesEIP of the rule that is in effect.")] = ""
    nat_gw_dp: Annotated[str, Field("The gateway that has the rule; empty if none is in effect.")] = ""
    v4ip: Annotated[str, Field("The external IPv4 address.")] = ""
    v6ip: Annotated[str, Field("The external IPv6 address.")] = ""
    redo: Annotated[str, Field("Not used.")] = ""


class FipSpec(RuleSpec):
    internal_ip: Annotated[str, _INTERNAL_IP] = ""


class FipStatus(RuleStatus):
    internal_ip: Annotated[str, Field("The value of spec.internalIp that is in effect.")] = ""


class SnatSpec(RuleSpec):
    internal_cidr: Annotated[str, Field("The sources in the Vpc.", "give a block in the Vpc", format=_BLOCKS, stored_anyway=True)] = (
        msgspec.field(default="", name="internalCIDR")
    )


class SnatStatus(RuleStatus):
    internal_cidr: Annotated[str, Field("The value of spec.internalCIDR that is in effect.")] = msgspec.field(
        default="", name="internalCIDR"
    )


class DnatSpec(FipSpec):
    protocol: Annotated[str, Field("tcp or udp.", "write tcp or udp", format=_PROTOCOL, stored_anyway=True)] = ""
    external_port: Annotated[str, Field("The port of the EIP.", "give a port", format=_PORT, stored_anyway=True)] = ""
    internal_port: Annotated[str, Field("The port of internalIp.", "give a port", format=_PORT, stored_anyway=True)] = ""
    type: Annotated[
        str,
        Field(
            "Rules of the type share may have the same port, and get equal shares of it.", allowed=("", EXCLUSIVE, SHARE), default=EXCLUSIVE
        ),
    ] = ""


class DnatStatus(FipStatus):
    protocol: Annotated[str, Field("The value of spec.protocol that is in effect.")] = ""
    external_port: Annotated[str, Field("The value of spec.externalPort that is in effect.")] = ""
    internal_port: Annotated[str, Field("The value of spec.internalPort that is in effect.")] = ""
    type: Annotated[str, Field("exclusive or share.")] = ""


class IptablesFIPRule(Object):
    """Maps an IptablesEIP to one address in the Vpc, in both directions."""

    spec: FipSpec = FipSpec()
    status: FipStatus = FipStatus()


class IptablesSnatRule(Object):
    """Gives connections from a block of the Vpc an IptablesEIP as their source."""

    spec: SnatSpec = SnatSpec()
    status: SnatStatus = SnatStatus()


class IptablesDnatRule(Object):
    """Forwards a port of an IptablesEIP to an address in the Vpc."""

    spec: DnatSpec = DnatSpec()
    status: DnatStatus = DnatStatus()


Rule: TypeAlias = IptablesFIPRule | IptablesSnatRule | IptablesDnatRule


class NatMapping(NamedTuple):
    """What a rule does. *internal* has addresses, or for SNAT blocks; *external* has the EIP's addresses of their families.

    *gateway* and *external* are empty until the EIP is looked up. Only DNAT has a *protocol* and ports.
    """

    eip: str
    internal: tuple[str, ...]
    protocol: str = ""
    external_port: int = 0
    internal_port: int = 0
    shared: bool = False
    gateway: str = ""
    external: tuple[str, ...] = ()

    @property
    def pairs(self) -> list[tuple[str, str]]:
        """Each external address with what it stands for."""
        return [(outer, inner) for outer in self.external for inner in self.internal if family_of(outer) == family_of(inner)]


def requested(rule: Rule) -> NatMapping | None:
    """What ``spec`` asks for; ``None`` if it cannot be parsed."""
    return _parsed(rule.spec.eip, *_texts(rule.spec), isinstance(rule, IptablesDnatRule) and rule.spec.type == SHARE)


def in_effect(rule: Rule) -> NatMapping | None:
    """What ``status`` says. That of Kube-OVN names neither the EIP nor the type."""
    status = rule.status
    shared = isinstance(rule, IptablesDnatRule) and (rule.status.type or rule.spec.type) == SHARE
    mapping = _parsed(status.eip or rule.spec.eip, *_texts(status), shared) if status.nat_gw_dp else None
    return mapping and mapping._replace(gateway=status.nat_gw_dp, external=_external(status.v4ip, status.v6ip))


def targets(rule: Rule, mapping: NatMapping) -> list[str]:
    """The sockets, or whole addresses, to which it lets connections in."""
    return [] if isinstance(rule, IptablesSnatRule) else [f"{one} {mapping.protocol} {mapping.internal_port}" for one in mapping.internal]


def as_status(rule: Rule, mapping: NatMapping | None) -> Mapping[str, str]:
    """The fields that ``in_effect`` reads."""
    effect = mapping or NatMapping("", ())
    v4, v6 = net.first_of_each_family(effect.external)
    internal = "internalCIDR" if isinstance(rule, IptablesSnatRule) else "internalIp"
    fields = {"eip": effect.eip, "natGwDp": effect.gateway, "v4ip": v4, "v6ip": v6, internal: ",".join(effect.internal)}
    if isinstance(rule, IptablesDnatRule):
        ports = {"externalPort": str(effect.external_port or ""), "internalPort": str(effect.internal_port or "")}
        fields |= {"protocol": effect.protocol, **ports, "type": "" if mapping is None else SHARE if effect.shared else EXCLUSIVE}
    return fields


def _texts(fields: Any) -> tuple[str, bool, tuple[str, str, str] | None]:
    """Of a ``spec`` or ``status``: what is internal, whether these are blocks, and protocol and ports."""
    if isinstance(fields, SnatSpec | SnatStatus):
        return fields.internal_cidr, True, None
    ports = (fields.protocol, fields.external_port, fields.internal_port) if isinstance(fields, DnatSpec | DnatStatus) else None
    return fields.internal_ip, False, ports


@lru_cache(8192)
def _parsed(eip: str, internal: str, blocks: bool, ports: tuple[str, str, str] | None, shared: bool) -> NatMapping | None:
    try:
        forwarded = (protocol_name(ports[0]), port_number(ports[1]), port_number(ports[2])) if ports else ("", 0, 0)
        return NatMapping(eip, blocks_in(internal) if blocks else addresses_in(internal), *forwarded, shared) if eip else None
    except ValueError:
        return None


@lru_cache(8192)
def _external(*texts: str) -> tuple[str, ...]:
    return tuple(str(net.address(text)) for text in texts if net.is_address(text))


def claims(rule: Rule, mapping: NatMapping | None) -> list[str]:
    """What no other rule of this kind may have on the gateway, in words for a message."""
    if mapping is None:
        return []
    where = f"on gateway {mapping.gateway}"
    if isinstance(rule, IptablesSnatRule):
        return [f"{block} {where}" for _, block in mapping.pairs]
    port = f"port {mapping.external_port}/{mapping.protocol} of " if mapping.protocol else ""
    return [f"{port}{address} {where}" for address, _ in mapping.pairs]


_INDEXES = {
    "gateway": lambda rule: [rule.status.nat_gw_dp] if rule.status.nat_gw_dp else [],
    "eip": lambda rule: [effect.eip] if (effect := in_effect(rule)) else [],
    "named eip": lambda rule: [rule.spec.eip],
    "target": lambda rule: targets(rule, effect) if (effect := in_effect(rule)) else [],
    "claim": lambda rule: claims(rule, in_effect(rule)),
    "exclusive claim": lambda rule: claims(rule, effect) if (effect := in_effect(rule)) and not effect.shared else [],
}


def _kind(struct: type[Rule], short_name: str, columns: Mapping[str, str]) -> Kind[Any]:
    return Kind(
        "kubeovn.io",
        "v1",
        f"iptables-{short_name}-rules",
        struct.__name__,
        struct,
        namespaced=False,
        indexes=_INDEXES,
        invalid_reason=f"Validate{struct.__name__}Failed",
        ready_reason=READY_REASON,
        crd=Crd(short_names=(short_name,), columns=columns),
    )


_V4, _V6, _GATEWAY, _READY = {"V4ip": ".status.v4ip"}, {"V6ip": ".status.v6ip"}, {"NatGwDp": ".status.natGwDp"}, {"Ready": ".status.ready"}
FIP_RULES: Kind[IptablesFIPRule] = _kind(
    IptablesFIPRule, "fip", {"Eip": ".spec.eip", **_V4, "InternalIp": ".spec.internalIp", **_V6, **_READY, **_GATEWAY}
)
SNAT_RULES: Kind[IptablesSnatRule] = _kind(
    IptablesSnatRule, "snat", {"EIP": ".spec.eip", **_V4, **_V6, "InternalCIDR": ".spec.internalCIDR", **_GATEWAY, **_READY}
)
DNAT_RULES: Kind[IptablesDnatRule] = _kind(
    IptablesDnatRule,
    "dnat",
    {
        **{"Eip": ".spec.eip", "Protocol": ".spec.protocol", **_V4, **_V6, "InternalIp": ".spec.internalIp"},
        **{"ExternalPort": ".spec.externalPort", "InternalPort": ".spec.internalPort", "Type": ".spec.type", **_GATEWAY, **_READY},
    },
)
RULES: Mapping[str, Kind[Rule]] = {"dnat": DNAT_RULES, "fip": FIP_RULES, "snat": SNAT_RULES}  # by their word in ``status.nat`` of an EIP


def kind_of(rule: Rule) -> Kind[Rule]:
    return next(kind for kind in RULES.values() if isinstance(rule, kind.struct))


def kind_and_name(rule: Rule) -> str:
    return f"{kind_of(rule).kind} {rule.metadata.name}"


def rules_of_gateway(name: str, view: View) -> Iterator[tuple[Rule, NatMapping]]:
    """The rules that are in effect on a gateway, the oldest first."""
    for rule in sorted((rule for kind in RULES.values() for rule in view.scan(kind, "gateway", name)), key=older_first):
        if not rule.metadata.deletion_timestamp and (mapping := in_effect(rule)):
            yield rule, mapping
