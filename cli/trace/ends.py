"""The two ends of a trace as they are typed: read into values, so that nothing else of the text goes any further."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TypeAlias

from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid, shown
from ovnloom.core.base.net import Address

PROTOCOLS = ("tcp", "udp", "sctp", "icmp")
LAST_PORT = 65535
# names and namespaces as Kubernetes has them, after RFC 1123
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_NAMESPACE = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_INTERFACE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?")
_MAC = re.compile(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}")
DOMAIN = re.compile(r"([a-z0-9_-]{1,63}\.)+(?![0-9]+$)[a-z0-9_-]{1,63}")
_OF_A_SERVICE = re.compile(r"(?P<name>[^.]+)\.(?P<namespace>[^.]+)\.svc(\..*)?")
_FORMS = (
    "NAMESPACE/POD, pod/NAMESPACE/NAME, vm/NAMESPACE/NAME, node/NAME, svc/NAMESPACE/NAME, an address, or as the target a DNS name; "
    "an interface may follow a pod, as in @net1"
)


@dataclass(frozen=True, slots=True)
class PodEnd:
    """*interface*: the name that one of its interfaces has in the pod, or the provider of its network; empty if none is named.

    With *is_machine*, *name* is that of the virtual machine that runs in the pod.
    """

    namespace: str
    name: str
    interface: str = ""
    is_machine: bool = False

    def __str__(self) -> str:
        kind = "vm" if self.is_machine else "pod"
        return f"{kind}/{self.namespace}/{self.name}" + (f"@{self.interface}" if self.interface else "")


@dataclass(frozen=True, slots=True)
class NodeEnd:
    name: str

    def __str__(self) -> str:
        return f"node/{self.name}"


@dataclass(frozen=True, slots=True)
class ServiceEnd:
    namespace: str
    name: str

    def __str__(self) -> str:
        return f"svc/{self.namespace}/{self.name}"


@dataclass(frozen=True, slots=True)
class AddressEnd:
    address: Address

    def __str__(self) -> str:
        return str(self.address)


@dataclass(frozen=True, slots=True)
class DomainEnd:
    """A host outside the cluster, whose address is not known."""

    name: str

    def __str__(self) -> str:
        return self.name


End: TypeAlias = PodEnd | NodeEnd | ServiceEnd | AddressEnd | DomainEnd


@dataclass(frozen=True, slots=True)
class TraceRequest:
    source: End
    target: End
    protocol: str
    port: int | None
    family: int  # 4 or 6; 0: the first that both ends have
    domain: str = ""  # by which the source has looked up the target

    @classmethod
    def read(cls, source: str, target: str, protocol: str = "", family: int = 0, more: Sequence[str] = ()) -> TraceRequest:
        """Parses the arguments of a trace. Without *protocol* it is TCP if a port is given, else an echo request. Raises ``Invalid``.

        *more* are the words that Kube-OVN's command takes: [MAC] [protocol [port]]. The MAC is found out here, whichever is given.
        """
        end, port, domain = _target(target)
        protocol, port = _protocol_and_port(more, protocol, port)
        if not protocol:
            protocol = "icmp" if port is None and not isinstance(end, ServiceEnd) else "tcp"
        if protocol not in PROTOCOLS:
            raise Invalid(f"--proto {shown(protocol)} is not known; choose one of {', '.join(PROTOCOLS)}")
        if family not in (0, 4, 6):
            raise Invalid(f"--family {family} is not known; choose 4 or 6")
        _check_target(end, protocol, port)
        return cls(_end(source, source), end, protocol, port, family, domain)

    @classmethod
    def of_line(cls, line: str) -> TraceRequest:
        """``SRC DST[:PORT] [PROTO] [4|6]``. Raises ``Invalid``."""
        words = line.split()
        family = int(words.pop()) if len(words) > 2 and words[-1] in ("4", "6") else 0
        if len(words) not in (2, 3):
            raise Invalid(f"{shown(line)} is no question; write it as SRC DST[:PORT] [PROTO] [4|6]")
        return cls.read(words[0], words[1], "".join(words[2:]), family)


def _protocol_and_port(more: Sequence[str], protocol: str, port: int | None) -> tuple[str, int | None]:
    """Fills in *protocol* and *port* from ``[MAC] [protocol [port]]``. Raises ``Invalid`` if either is given twice."""
    words = more[1:] if more and _MAC.fullmatch(more[0]) else more
    if not words:
        return protocol, port
    has_port = len(words) > 1
    if len(words) > 2 or protocol or (has_port and port is not None):
        raise Invalid(f"{shown(' '.join(more))} is too much: write the port behind the target and the protocol as --proto")
    if has_port:
        port = _port(words[1])
    return words[0], port


def _check_target(target: End, protocol: str, port: int | None) -> None:
    """Raises ``Invalid`` if *protocol* does not go with *target* and its *port*."""
    if protocol == "icmp":
        if port is not None:
            raise Invalid("--proto icmp has no ports: leave the one of the target out")
        if isinstance(target, ServiceEnd):
            raise Invalid("a Service is balanced by its ports only and answers no ping: choose --proto tcp, udp or sctp")
    elif port is None and not isinstance(target, ServiceEnd):
        raise Invalid(f"--proto {protocol} needs the port of the target, as in {shown(f'{target}:80')}")


def _target(text: str) -> tuple[End, int | None, str]:
    """Returns the target, its port, and the DNS name by which it was looked up: ``NAME[:PORT]`` or ``NAME=ADDRESS[:PORT]``."""
    name, equals, address = text.partition("=")
    if not equals:
        name, colon, port = text.partition(":")
    domain = name.lower().removesuffix(".")
    if not DOMAIN.fullmatch(domain):
        return *_with_port(text), ""
    if service := _OF_A_SERVICE.fullmatch(domain):
        raise Invalid(f"{shown(name)} is the name of a Service; write it as svc/{service['namespace']}/{service['name']}")
    if not equals:
        return DomainEnd(domain), _port(port if colon else None), domain
    end, number = _with_port(address)
    if not isinstance(end, AddressEnd):
        raise Invalid(f"{shown(text)}: {shown(address)} is no address; write it like api.example.com=192.0.2.1:443")
    return end, number, domain


def _with_port(text: str) -> tuple[End, int | None]:
    """A colon starts the port, but for an IPv6 address that has no brackets around it."""
    if bracketed := re.fullmatch(r"\[([^\[\]]*)\](?::(.*))?", text):
        return _end(bracketed[1], text), _port(bracketed[2])
    if net.is_address(text):
        return _end(text, text), None
    head, colon, port = text.partition(":")
    return _end(head, text), _port(port if colon else None)


def _port(text: str | None) -> int | None:
    if text is None:
        return None
    if not (text.isascii() and text.isdigit() and len(text) < 6 and 1 <= int(text) <= LAST_PORT):
        raise Invalid(f"port {shown(text)} is not a number from 1 to {LAST_PORT}")
    return int(text)


def _end(text: str, whole: str) -> End:
    if net.is_address(text):
        return AddressEnd(net.address(text))
    match text.split("/"):
        case ["node", name] | ["node", "", name]:
            return NodeEnd(_name(name, whole))
        case ["pod", namespace, name]:
            return _pod(namespace, name, whole)
        case ["vm" | "vmi", namespace, name]:
            return replace(_pod(namespace, name, whole), is_machine=True)
        case ["svc" | "service", namespace, name]:
            return ServiceEnd(_name(namespace, whole, _NAMESPACE), _name(name, whole))
        case [namespace, name]:
            return _pod(namespace, name, whole)
    raise Invalid(f"{shown(whole)} is no end of a trace; write it as {_FORMS}")


def _pod(namespace: str, name_and_interface: str, whole: str) -> PodEnd:
    name, at, interface = name_and_interface.partition("@")
    if at and not _INTERFACE.fullmatch(interface):
        example = "name it like @net1, or by the provider of its network: @blue.default.ovn"
        raise Invalid(f"{shown(whole)}: {shown(interface)} is no interface; {example}")
    return PodEnd(_name(namespace, whole, _NAMESPACE), _name(name, whole), interface)


def _name(text: str, whole: str, form: re.Pattern[str] = _NAME) -> str:
    if not form.fullmatch(text):
        raise Invalid(f"{shown(whole)}: {shown(text)} is no name that Kubernetes gives; write it as {_FORMS}")
    return text
