"""What BIRD reads and says: its configuration as text, lines of its log and answers of its control socket as values."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from ovnloom.plugins.speaker.neighbors import Session
from ovnloom.plugins.speaker.routes import VIA

if TYPE_CHECKING:
    from ovnloom.plugins.speaker.settings import SpeakerConfig

BFD = "bfd1"
"""The name of that protocol; those of BGP are called by the neighbour's address, see ``protocol_name``."""
STATES = ("", "Idle", "Connect", "Active", "OpenSent", "OpenConfirm", "Established")
"""In the order of Kube-OVN's metric. ``Passive`` is Active for who waits to be called."""
LEARNED = "learned"
"""With an IP version, the name of the table with the routes of neighbours. The pipe that fills it has ``_pipe`` behind that."""
MOST_LEARNED = 1000  # routes of each family from one neighbour


class BirdOptions(NamedTuple):
    """What holds as long as the process runs. *port*: where it waits for neighbours. *md5*: passwords are to be marked so.

    *interface*: its addresses are announced, for as long as it has them.
    """

    router_id: str
    port: int
    md5: bool = True
    interface: str = ""


def protocol_name(neighbor: str) -> str:
    """What BIRD calls the session with *neighbor*. It knows no % in names: ``fe80::1%eth0`` is ``fe80::1-eth0``."""
    return neighbor.replace("%", "-")


def configuration(config: SpeakerConfig, options: BirdOptions, neighbors: Iterable[Session], routes: Mapping[int, Iterable[str]]) -> str:
    """The whole file. *routes*: by IP version, blocks such as ``10.16.0.7/32``, or ``203.0.113.7/32 via 192.0.2.9``."""
    lines = [
        "log stderr all;",
        "attribute ip vpc_port;",
        f"router id {options.router_id};",
        f"graceful restart wait {config.graceful_restart_deferral_time};",
        "protocol device { scan time 10; }",
    ]
    for version in (4, 6):
        lines += [f"protocol static routes{version} {{ ipv{version};", *_static_routes(routes[version]), "}"]
    for version in (4, 6) if config.learn_routes else ():
        table = f"{LEARNED}{version}"
        learned = "import none; export where source = RTS_BGP; debug { routes };"
        lines += [f"ipv{version} table {table};", f"protocol pipe {table}_pipe {{ table master{version}; peer table {table}; {learned} }}"]
    if options.interface:
        lines.append(f'protocol direct {{ ipv4; ipv6; interface "{options.interface}"; }}')
    if config.enable_bfd:
        timers = (
            f"min tx interval {config.bfd_min_tx} ms; min rx interval {config.bfd_min_rx} ms; multiplier {config.bfd_detection_multiplier};"
        )
        traced = "debug { events, packets };" if config.enable_metrics else "debug { events };"
        lines += [f"protocol bfd {BFD} {{", traced, f'interface "*" {{ {timers} }}; multihop {{ {timers} }};', "}"]
    for neighbor in neighbors:
        lines += [f"protocol bgp '{protocol_name(neighbor.address)}' {{", *_session(config, options, neighbor), "}"]
    return "\n".join((*lines, ""))


def _static_routes(routes: Iterable[str]) -> Iterator[str]:
    """Yields each block once: while an address moves to another Vpc, it may have two next hops, of which the later one counts."""
    next_hops = {}
    for route in routes:
        block, _, next_hop = route.partition(VIA)
        next_hops[block] = next_hop
    for block, next_hop in next_hops.items():
        yield f"route {block} unreachable {{ vpc_port = {next_hop}; }};" if next_hop else f"route {block} unreachable;"


def _session(config: SpeakerConfig, options: BirdOptions, neighbor: Session) -> Iterator[str]:
    yield "debug { states, events, packets };" if config.enable_metrics else "debug { states, events };"
    yield f"local {neighbor.source} port {options.port} as {config.cluster_as};"
    yield f"neighbor {neighbor.address.partition('%')[0]} as {neighbor.as_number};"
    if neighbor.interface:
        yield f'interface "{neighbor.interface}";'
    yield f"multihop {neighbor.hops};" if neighbor.hops else "direct;"
    if neighbor.password:
        yield f'password "{neighbor.password}";' + (" authentication md5;" if options.md5 else "")
    yield f"hold time {config.holdtime}; connect delay time 1; connect retry time 5; error wait time 1, 30; error forget time 60;"
    if config.passivemode:
        yield "passive yes;"
    if config.graceful_restart:
        yield f"graceful restart yes; graceful restart time {config.graceful_restart_time};"
    if config.enable_bfd and (neighbor.source or not neighbor.hops):  # over several hops it needs an address to speak from
        yield "bfd graceful;" if config.graceful_restart else "bfd yes;"
    for version in neighbor.families:
        extended = "extended next hop yes;" if version == 4 and neighbor.version == 6 else ""
        yield f"ipv{version} {{ {_import(config, version)} {_export(neighbor.next_hops.get(version))} {extended} }};"


def _import(config: SpeakerConfig, version: int) -> str:
    """With ``gateway recursive``, BIRD also keeps a route whose next hop is on a VLAN in which the node has no address."""
    blocks = ", ".join(f"{block}+" for block in map(str, config.learn_routes) if (":" in block) == (version == 6))
    return f"import where net ~ [{blocks}]; import limit {MOST_LEARNED} action block; gateway recursive;" if blocks else "import none;"


def _export(own_next_hop: str | None) -> str:
    """What one neighbour says is not passed to others. Another filter is no reason to end the session, unlike ``next hop address``."""
    otherwise = f"else bgp_next_hop = {own_next_hop};" if own_next_hop else ""
    return f"export filter {{ if source = RTS_BGP then reject; if defined(vpc_port) then bgp_next_hop = vpc_port; {otherwise} accept; }};"


# the log

_LINE = re.compile(r"\S+ \S+ <(\w+)> (.*)")
_PACKET = re.compile(r"(Got|Sending) (OPEN|KEEPALIVE|NOTIFICATION|ROUTE-REFRESH)\b")
_CONTROL = re.compile(r"(?:Sending CTL to|CTL received from) (\S+) \[(\w+)")
_BFD_STATE = re.compile(r"Session to (\S+) (?:added|changed state from (\w+) to (\w+))")
_BAD = re.compile(r"Bad packet from (\S+)(?: via \S+)? - (.*?)(?: \(\d+\))?$")


class Line(NamedTuple):
    """*level* is BIRD's word: TRACE, INFO, WARN, ERR, … *protocol* is the address of the neighbour it is about, or ``BFD``."""

    level: str
    protocol: str
    text: str


def parse_line(text: str, neighbors: Iterable[str]) -> Line:
    """One line of the log. What does not look like one is a warning."""
    matched = _LINE.fullmatch(text)
    if matched is None:
        return Line("WARN", "", text)
    level, said = matched.groups()
    protocol = next((name for name in (*neighbors, BFD) if said.startswith(f"{protocol_name(name)}: ")), "")
    return Line(level, protocol, said.removeprefix(f"{protocol_name(protocol)}: ") if protocol else said)


def parse_packet(text: str) -> tuple[str, str] | None:
    """``received`` or ``sent``, and the type of a BGP message as Kube-OVN's metrics have it. Not of updates: BIRD logs few of many."""
    matched = _PACKET.match(text)
    return ("received" if matched[1] == "Got" else "sent", matched[2].lower().removeprefix("route-")) if matched else None


def parse_bfd_packet(text: str) -> tuple[str, str, str] | None:
    """Neighbour, ``received`` or ``sent``, and the sender's state, of a packet of BFD."""
    matched = _CONTROL.match(text)
    return (matched[1], "sent" if text.startswith("Sending") else "received", matched[2]) if matched else None


def parse_bfd_state(text: str) -> tuple[str, str, str] | None:
    """Neighbour, state before and state now. A new session is down."""
    matched = _BFD_STATE.match(text)
    return (matched[1], matched[2] or "", matched[3] or "Down") if matched else None


def parse_bfd_fault(text: str) -> str:
    """What is wrong with a packet of BFD that was dropped: ``unknown`` (it is of no session), ``error`` (cut off), ``invalid``."""
    matched = _BAD.match(text)
    if matched is None:
        return ""
    return "unknown" if "unknown session" in matched[2] else "error" if matched[2] in ("too short", "length mismatch") else "invalid"


# the control socket


_CHANGES = {
    "Import updates": ("received", "update"),
    "Import withdraws": ("received", "withdraw_prefix"),
    "Export updates": ("sent", "update"),
    "Export withdraws": ("sent", "withdraw_prefix"),
}


class Answer(NamedTuple):
    """*code* is that of the last line; from 8000 on it is an error."""

    code: int
    lines: Sequence[str]

    @property
    def failed(self) -> bool:
        return self.code >= 8000


@dataclass(slots=True)
class State:
    """*session* is one of ``STATES``. *routes* counts since it is up: ``received`` or ``sent``, and ``update`` or ``withdraw_prefix``."""

    session: str = ""
    routes: Counter[tuple[str, str]] = field(default_factory=Counter)


def parse_states(lines: Iterable[str]) -> dict[str, State]:
    """Of ``show protocols all``: how it is with each neighbour, by ``protocol_name``."""
    by_protocol: dict[str, State] = {}
    now = State()
    for line in lines:
        name, _, rest = line.partition(":")
        if line and not line[0].isspace():
            now = by_protocol.setdefault(line.split()[0], State())
        elif name.strip() == "BGP state":
            now.session = {"Passive": "Active", "Down": "Idle", "Close": "Idle"}.get(rest.strip(), rest.strip())
        elif change := _CHANGES.get(name.strip()):
            way, _ = change
            now.routes[change] += int(rest.split()[0 if way == "received" else -1])
    return by_protocol


def parse_learned(lines: Iterable[str]) -> set[str]:
    """Of ``show route all``: each route as ``PREFIX via NEXT-HOP``. Further routes to a prefix do not repeat it."""
    routes, prefix = set[str](), ""
    for line in lines:
        first, *others = line.split() or [""]
        if "/" in first and not line[0].isspace():
            prefix = first
        elif first == "BGP.next_hop:" and others:
            routes.add(f"{prefix}{VIA}{others[0]}")
    return routes
