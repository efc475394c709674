"""Files of expectations: one a line, in words that a colleague reads without a manual.

shop/web may reach shop/db:5432
anybody else may not
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TypeAlias

from ovnloom.cli.trace.ends import DOMAIN
from ovnloom.core.base import net
from ovnloom.core.base.errors import shown
from ovnloom.core.base.net import Network

PROTOCOLS = ("tcp", "udp", "sctp")
_FORMS = ("NAMESPACE/NAME", "NAMESPACE/LABEL=VALUE", "svc/NAMESPACE/NAME", "an address or block")
PARTIES = ", ".join((*_FORMS, "anybody", "anybody in NAMESPACE", "anybody outside", "anybody else"))

_LINE = re.compile(r"(?P<source>.+?)\s+may(?P<no>\s+not)?(?:\s+reach\s+(?P<target>.+))?", re.IGNORECASE)
_ANYBODY = re.compile(r"anybody(?:\s+(?:(?P<word>outside|else)|in\s+(?P<namespace>\S+)))?", re.IGNORECASE)
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_LABEL = re.compile(r"[A-Za-z0-9]([A-Za-z0-9./_-]{0,315}[A-Za-z0-9])?=([A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?)?")
_PORT = re.compile(r":(?P<port>\d{1,5}|[a-z0-9-]{1,15})(?:/(?P<protocol>[A-Za-z]+))?$")


class BadExpectation(ValueError):
    """A message for the file's author."""


@dataclass(frozen=True, slots=True)
class Named:
    """The pods of a workload, or one pod. *service*: those behind a Service."""

    namespace: str
    name: str
    service: bool = False


@dataclass(frozen=True, slots=True)
class Labelled:
    """A pod with these labels, whether the manifests have one or not."""

    namespace: str
    labels: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Anybody:
    """All pods, and all addresses outside of the cluster. *namespace*: only its pods."""

    namespace: str = ""
    inside: bool = True
    outside: bool = True
    others: bool = False  # but for those whom another line lets reach the same target


@dataclass(frozen=True, slots=True)
class Domain:
    """A host outside the cluster, which the source has looked up by this DNS name."""

    name: str


Party: TypeAlias = Named | Labelled | Anybody | Network


@dataclass(frozen=True, slots=True)
class Target:
    """*port*: a number, a name, or none: whatever port and protocol, pings too. *protocol*: empty is TCP, or what a Service says."""

    party: Party | Domain
    port: int | str | None
    protocol: str


@dataclass(frozen=True, slots=True)
class Expectation:
    line: int
    source: Party
    target: Target
    allowed: bool
    text: str  # with the target, also where the line leaves it out


_UNREADABLE = Expectation(0, Anybody(), Target(Anybody(), None, ""), True, "")


def read(content: str, faults: list[str]) -> list[Expectation]:
    """The lines that can be read. Adds to *faults* each that cannot, by its number."""
    expectations: list[Expectation] = []
    before: Expectation | None = None
    for number, line in _lines(content):
        try:
            before = _expectation(number, line, before)
            if before.target is not _UNREADABLE.target:
                expectations.append(before)
        except BadExpectation as bad:
            faults.append(f"line {number}: {bad}")
            before = _UNREADABLE  # whom the next line means is not known if it leaves that out
    if before is None:
        faults.append("has no expectation; write one a line, as: shop/web may reach shop/db:5432")
    return expectations


def _lines(content: str) -> Iterator[tuple[int, str]]:
    for number, line in enumerate(content.splitlines(), 1):
        if said := re.sub(r"(^|\s)#.*", "", line).strip():
            yield number, " ".join(said.split())


def _expectation(number: int, line: str, before: Expectation | None) -> Expectation:
    parts = _LINE.fullmatch(line)
    if parts is None:
        raise BadExpectation(f"{shown(line)} is no expectation; write: SOURCE may reach TARGET:PORT, or: SOURCE may not reach TARGET:PORT")
    source = _party(parts["source"])
    if isinstance(source, Named) and source.service:
        raise BadExpectation(f"{shown(parts['source'])}: a Service asks nobody; name the workload behind it")
    if parts["target"]:
        target, said = _target(parts["target"]), line
    elif before:
        target, said = before.target, f"{line} reach {before.text.partition(' reach ')[2]}"
    else:
        raise BadExpectation(f"{shown(line)}: reach whom? Only lines after the first may leave that out")
    return Expectation(number, source, target, not parts["no"], said)


def _target(text: str) -> Target:
    if net.is_address(text) or ("/" not in text and _is_block(text)):
        return Target(_party(text), None, "")
    port, protocol, party = None, "", text
    if port_text := _PORT.search(text):
        party, protocol = text[: port_text.start()], (port_text["protocol"] or "").lower()
        port = int(port_text["port"]) if port_text["port"].isdecimal() else port_text["port"]
        if protocol and protocol not in PROTOCOLS:
            raise BadExpectation(f"{shown(text)}: protocol {shown(protocol)} is not one of {', '.join(PROTOCOLS)}")
        if isinstance(port, int) and not 1 <= port <= 65535:
            raise BadExpectation(f"{shown(text)}: port {port} is not a number from 1 to 65535")
    if DOMAIN.fullmatch(party):
        return Target(Domain(party), port, protocol)
    found_party = _party(party.removeprefix("[").removesuffix("]"))
    if isinstance(found_party, Anybody) and found_party.others:
        raise BadExpectation(f"{shown(text)}: 'anybody else' can only ask; write anybody")
    return Target(found_party, port, protocol)


def _party(text: str) -> Party:
    if said := _ANYBODY.fullmatch(text):
        word = (said["word"] or "").lower()
        if said["namespace"]:
            return Anybody(_name(said["namespace"], text), outside=False)
        return Anybody(inside=word != "outside", others=word == "else")
    if net.is_address(text) or _is_block(text):
        block = text if "/" in text else f"{text}/{net.BITS[net.address(text).version]}"
        return net.network(block)
    match text.split("/", 2):
        case ["svc" | "service", namespace, name]:
            return Named(_name(namespace, text), _name(name, text), service=True)
        case [namespace, *rest] if rest and "=" in rest[-1]:
            labels = "/".join(rest).split(",")
            if wrong := [label for label in labels if not _LABEL.fullmatch(label)]:
                raise BadExpectation(f"{shown(text)}: {shown(wrong[0])} is no label; write it as app=web")
            pairs = tuple((key, value) for key, _, value in (label.partition("=") for label in labels))
            return Labelled(_name(namespace, text), pairs)
        case [namespace, name]:
            return Named(_name(namespace, text), _name(name, text))
    raise BadExpectation(f"{shown(text)} is nobody known; write one of: {PARTIES}")


def _is_block(text: str) -> bool:
    try:
        net.network(text)
    except ValueError:
        return False
    return "/" in text


def _name(name: str, text: str) -> str:
    if not _NAME.fullmatch(name):
        raise BadExpectation(f"{shown(text)}: {shown(name)} is no name that Kubernetes gives; write one of: {PARTIES}")
    return name
