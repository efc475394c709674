"""NetworkPolicy (networking.k8s.io/v1), and what of it becomes a match: peers and ports, parsed."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec

from ovnloom.sdk import Invalid, Kind, Object, net, shown
from ovnloom.sdk.names import ANNOTATION, DEFAULT_PROVIDER, EGRESS_DOMAINS, group
from ovnloom.sdk.selectors import check


class IPBlock(msgspec.Struct, rename="camel"):
    cidr: str = ""
    except_: list[str] = msgspec.field(default_factory=list, name="except")

    def read(self) -> tuple[net.Network, list[net.Network]]:
        """The block, and the exceptions that are in it, as the API server reads them.

        Raises ValueError if one cannot be read: then nobody is meant, for whom the exception left out must not get in.
        """
        whole, exceptions = net.sloppy_network(self.cidr), [net.sloppy_network(cidr) for cidr in self.except_]
        return whole, [exception for exception in exceptions if exception.overlaps(whole)]


class Peer(msgspec.Struct, rename="camel"):
    pod_selector: dict[str, Any] | None = None
    namespace_selector: dict[str, Any] | None = None
    ip_block: IPBlock | None = None

    def errors(self) -> dict[str, str]:
        """What cannot be read, by field; such a peer is nobody."""
        errors = {"podSelector": unreadable(self.pod_selector), "namespaceSelector": unreadable(self.namespace_selector)}
        if self.ip_block:
            try:
                self.ip_block.read()
            except ValueError as error:
                errors["ipBlock"] = str(error)
        elif self.pod_selector is None and self.namespace_selector is None:
            errors[""] = "names nobody in a way that is known; use podSelector, namespaceSelector or ipBlock"
        return {field: error for field, error in errors.items() if error}


class Port(msgspec.Struct, rename="camel"):
    protocol: str = "TCP"
    port: int | str | None = None
    end_port: int | None = None

    def errors(self) -> Iterator[str]:
        """What is wrong with it; a port with an error means no packet."""
        if self.protocol not in PROTOCOLS:
            yield f"protocol {shown(self.protocol)} is unknown; choose one of {', '.join(PROTOCOLS)}"
        if isinstance(self.port, str) and self.port.isdecimal():
            yield f"port {shown(self.port)} is a text, which stands for a name; write the number without quotes"
        numbers = [n for n in (self.port, self.end_port) if isinstance(n, int)]
        if any(not 1 <= number <= LAST_PORT for number in numbers):
            yield f"port numbers are 1 to {LAST_PORT}"
        elif self.end_port is not None and not isinstance(self.port, int):
            yield "a range needs a number to begin with, not a name; give both ends as numbers"
        elif len(numbers) > 1 and numbers[0] > numbers[1]:
            yield f"begins at {numbers[0]} and ends before that at {numbers[1]}; turn it round"


class IngressRule(msgspec.Struct, rename="camel"):
    from_: list[Peer] = msgspec.field(default_factory=list, name="from")
    ports: list[Port] = []

    @property
    def peers(self) -> list[Peer]:
        return self.from_


class EgressRule(msgspec.Struct, rename="camel"):
    to: list[Peer] = []
    ports: list[Port] = []

    @property
    def peers(self) -> list[Peer]:
        return self.to


Rule = IngressRule | EgressRule


class PolicySpec(msgspec.Struct, rename="camel"):
    pod_selector: dict[str, Any] = {}
    policy_types: list[str] | None = None
    ingress: list[IngressRule] | None = None
    egress: list[EgressRule] | None = None


class NetworkPolicy(Object):
    spec: PolicySpec = msgspec.field(default_factory=PolicySpec)

    @property
    def usual_group(self) -> str:
        """What Kube-OVN calls its port group. Other policies may have the same name."""
        name = self.metadata.name
        return group(name if name[:1].isalpha() else f"np{name}", self.metadata.namespace)

    def directions(self) -> Iterator[tuple[str, list[Rule]]]:
        """``ingress`` and ``egress`` with their rules. Where ``policyTypes`` is given, it alone decides (the API's words)."""
        types = self.spec.policy_types or ["Ingress", *(["Egress"] if self.spec.egress else [])]
        if not set(types) <= set(TYPES):  # its author wanted something isolated
            types = TYPES
        if "Ingress" in types:
            yield "ingress", list(self.spec.ingress or ())
        if "Egress" in types:
            yield "egress", list(self.spec.egress or ())

    @property
    def networks(self) -> Sequence[str]:
        """The networks of pods that it is for, as ``view.address_set`` takes them; none: all. An annotation that cannot be read takes
        nothing away from the policy.
        """
        named = words(self.metadata.annotations.get(FOR, ""))
        if not all(name == DEFAULT_PROVIDER or _ATTACHED.fullmatch(name) for name in named):
            return ()
        return tuple(".".join(reversed(name.split("/"))) for name in named)

    def lax(self, default: bool) -> bool:
        return {"lax": True, "standard": False}.get(self.metadata.annotations.get(ENFORCEMENT, ""), default)

    def logs(self, action: str) -> bool:
        """*action*: ``drop`` or ``allow``. Where there is a log at all, it has what is dropped because nothing allows it."""
        annotations = self.metadata.annotations
        return annotations.get(ENABLE_LOG) == "true" and (action == "drop" or action in words(annotations.get(LOG_ACTIONS, "drop")))

    @property
    def log_rate(self) -> int:
        """Lines per second; 0: that of the configuration."""
        text = self.metadata.annotations.get(LOG_RATE, "")
        return int(text) if text.isascii() and text.isdigit() and 0 < int(text) < 2**31 else 0

    def misspelt(self, most_logged: int) -> Iterator[str]:
        """Annotations that mean nothing, or less than they say. The policy holds without them; who writes them is told.

        *most_logged* is ``logRate`` of the configuration.
        """
        annotations = self.metadata.annotations
        if FOR in annotations and not all(n == "ovn" or _ATTACHED.fullmatch(n) for n in words(annotations[FOR]) or [""]):
            message = "is no list of ovn and <namespace>/<attachment>; the policy holds on all networks"
            yield f"annotation {FOR}: {shown(annotations[FOR])} {message}"
        if annotations.get(ENFORCEMENT, "lax") not in ("lax", "standard"):
            yield f"annotation {ENFORCEMENT}: {shown(annotations[ENFORCEMENT])} is unknown and counts for nothing; choose standard or lax"
        if annotations.get(ENABLE_LOG, "true") not in ("true", "false"):
            yield f"annotation {ENABLE_LOG}: {shown(annotations[ENABLE_LOG])} is neither true nor false; nothing is logged"
        if unknown := [a for a in words(annotations.get(LOG_ACTIONS, "")) if a not in ("allow", "drop")]:
            yield f"annotation {LOG_ACTIONS}: {shown(unknown[0])} is unknown; choose allow, drop or both with a comma between"
        if self.log_rate > most_logged:
            yield f"annotation {LOG_RATE}: {self.log_rate} is more than logRate of the configuration, {most_logged}, which holds"
        if LOG_RATE in annotations and not self.log_rate:
            message = "is no number of lines per second; logRate of the configuration holds"
            yield f"annotation {LOG_RATE}: {shown(annotations[LOG_RATE])} {message}"


NETWORK_POLICIES: Kind[NetworkPolicy] = Kind(
    "networking.k8s.io",
    "v1",
    "networkpolicies",
    "NetworkPolicy",
    NetworkPolicy,
    indexes={
        "port group": lambda policy: [policy.usual_group],
        "namespace": lambda policy: [policy.metadata.namespace],
        "domains": lambda policy: [policy.metadata.namespace] if EGRESS_DOMAINS in policy.metadata.annotations else [],
    },
)

ENABLE_LOG = ANNOTATION + "enable_log"
LOG_ACTIONS = ANNOTATION + "log_acl_actions"
LOG_RATE = ANNOTATION + "acl_log_meter_rate"
ENFORCEMENT = ANNOTATION + "network_policy_enforcement"
FOR = ANNOTATION + "network_policy_for"

TYPES = ["Ingress", "Egress"]
LAST_PORT = 65535
PROTOCOLS = {"TCP": "tcp", "UDP": "udp", "SCTP": "sctp"}

_ATTACHED = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?/[a-z0-9]([-a-z0-9.]*[a-z0-9])?")  # a NetworkAttachmentDefinition


def unreadable(selector: Mapping[str, Any] | None) -> str:
    """What is wrong with a label selector; ``""``: nothing."""
    try:
        check(selector or {})
    except Invalid as error:
        return str(error)
    return ""


def words(text: str) -> list[str]:
    """What stands between commas."""
    return [word.strip() for word in text.split(",") if word.strip()]
