"""What ovn-trace(8) makes of a packet: the pipelines that ovn-northd compiled, as the southbound database has them now.

ovn-trace is run with an argument list; what it prints is read, and each logical flow is led back to the northbound row
it was compiled from: ``stage-hint`` in its ``external_ids`` is the beginning of that row's UUID.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

import msgspec

from ovnloom.cli.trace.network import Cause, Socket, socket
from ovnloom.cli.trace.walk import Packet, Stage, Step, Verdict
from ovnloom.core.ovn.remote import Tls

STATES = 16  # how often a packet may meet conntrack on its way; each time it is new
SECONDS = 60.0
HINT = 8  # characters of a UUID
_FLOW = re.compile(r"\s*\d+\. (\w+) \([^)]*\): (.*), priority (\d+), uuid ([0-9a-f]{8})")
_SECTION = re.compile(r'(ingress|egress)\(dp="([^"]*)"(?:, inport="([^"]*)")?(?:, outport="([^"]*)")?\)')
_OUTPUT = re.compile(r'/\* output to "([^"]*)", type "([^"]*)" \*/')
_BACKENDS = re.compile(r"ct_lb(?:_mark)?\(backends=([^;)]*)")
_REFUSALS = ("reject", "tcp_reset", "icmp4 {", "icmp6 {", "icmp4_error", "icmp6_error", "sctp_abort")


class TraceFailed(Exception):
    """A program could not be asked. The message says why."""


class Programs(Protocol):
    """Runs OVN's programs on the southbound database, or on an excerpt of it."""

    async def run(self, program: str, *arguments: str) -> str: ...


@dataclass(frozen=True, slots=True)
class Database:
    """The southbound one, as ``--sb`` and ``--tls`` name it.

    *before*: words in front of each command line. *folder*: where programs that start so can reach a socket, if not in ``$TMPDIR``.
    """

    remote: str
    tls: Tls | None = None
    before: tuple[str, ...] = ()
    folder: str | None = None

    async def run(self, program: str, *arguments: str) -> str:
        """What *program* prints. Raises ``TraceFailed``."""
        pki = ["-p", self.tls.key, "-c", self.tls.certificate, "-C", self.tls.ca] if self.tls else []
        words = [*self.before, program, f"--db={self.remote}", "--no-leader-only", *pki, *arguments]
        try:
            process = await asyncio.create_subprocess_exec(*words, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE)
        except OSError as error:
            raise TraceFailed(f"{program} cannot be run: {error.strerror}") from error
        try:
            async with asyncio.timeout(SECONDS):
                out, complaint = await process.communicate()
        except TimeoutError:
            process.kill()
            await process.wait()
            raise TraceFailed(f"{program} did not answer within {SECONDS:.0f} s; can {self.remote} be reached?") from None
        if process.returncode:
            raise TraceFailed(f"{program}: {complaint.decode(errors='replace').strip()[:500]}")
        return out.decode(errors="replace")


@dataclass(slots=True)
class TraceResult:
    """What a program says of a packet.

    *flow* identifies, by the beginning of its UUID, the logical flow that decided. *port* is where the packet arrived.
    """

    verdict: Verdict = Verdict.UNKNOWN
    port: str = ""
    flow: str = ""
    note: str = ""
    tunneled: bool = False  # it left for the node of *port*
    backends: tuple[str, ...] = ()
    met: list[tuple[Stage, str, str]] = field(default_factory=list)  # stage, place, flow: where a row may have had a word in it


def microflow(packet: Packet) -> str:
    """*packet* in the words of ovn-trace."""
    family = f"ip{packet.src.version}"
    parts = [
        f'inport == "{packet.inport}"',
        f"eth.src == {packet.eth_src}",
        f"eth.dst == {packet.eth_dst}",
        f"{family}.src == {packet.src}",
        f"{family}.dst == {packet.dst}",
        f"ip.ttl == {packet.ttl}",
    ]
    if packet.protocol == "icmp":
        word = "icmp4.type == 8" if packet.src.version == 4 else "icmp6.type == 128"
        return " && ".join([*parts, word, word.replace("type", "code").split(" ==")[0] + " == 0"])
    return " && ".join([*parts, f"{packet.protocol}.src == {packet.source_port}", f"{packet.protocol}.dst == {packet.port}"])


async def ask(database: Programs, packet: Packet, switch: str, backend: Socket | None = None) -> TraceResult:
    """*packet* enters *switch* as the first of its connection. *backend* is what it is balanced to, where there is a choice.

    ovn-trace takes a backend at its word only by giving the packet that address from the start. So it is asked without first:
    what holds before the packet is balanced is in that answer. Raises ``TraceFailed``.
    """
    states = ["--ct=new"] * STATES
    first = read(await database.run("ovn-trace", *states, switch, microflow(packet)))
    if backend is None or len(first.backends) < 2:
        return first
    if socket(*backend) not in first.backends:
        first.verdict, first.note = Verdict.UNKNOWN, f"{socket(*backend)} is none of the backends {', '.join(first.backends)}"
        return first
    second = read(await database.run("ovn-trace", *states, f"--lb-dst={socket(*backend)}", switch, microflow(packet)))
    second.backends = first.backends
    return second


def read(text: str) -> TraceResult:
    """What ovn-trace printed. The first thing that answers the packet or hands it over decides; else it was dropped."""
    result, place, last, stage = TraceResult(), "", "", ""
    rule = ""  # the flow of the list of rules that was met last: what it marks is done in a later table
    for line in text.splitlines():
        if section := _SECTION.match(line):
            direction, switch, inport, outport = (part or "" for part in section.groups())
            place = f"{switch}, {'from ' + inport if direction == 'ingress' else 'to ' + outport}"
        elif flow := _FLOW.match(line):
            stage, last = flow[1], flow[4]
            rule = last if stage.endswith("_eval") else rule
            if kind := stage_of(stage):
                result.met.append((kind, place, last))
        else:
            action = line.strip()
            if backends := _BACKENDS.search(action):
                result.backends = tuple(backend.strip() for backend in backends[1].split(","))
            if _answered(result, action, stage, rule if stage.endswith("_action") else last, place):
                return result
    if stage.endswith("_lb_aff_learn"):
        result.verdict, result.note = Verdict.UNKNOWN, "it ends at session affinity, which flows of the node's agent pass"
    elif stage:
        drop(result, stage, rule, last)
    else:  # it also exits with 0 if it does not understand the question
        result.note = text.strip().rpartition("\n")[2] or "no answer"
    return result


def stage_of(stage: str) -> Stage | None:
    if stage.endswith("_eval"):
        return Stage.EGRESS if stage.startswith("ls_in") else Stage.INGRESS
    return {"ls_in_lb": Stage.BALANCE, "lr_in_policy": Stage.ROUTE, "lr_in_ip_routing": Stage.ROUTE}.get(stage)


def drop(result: TraceResult, stage: str, rule: str, last: str) -> None:
    """The packet's way ended in *stage* at the flow *last*. A list of rules decides by the one that was met last in it."""
    result.verdict = Verdict.NO_ROUTE if stage.startswith("lr_in_ip_routing") else Verdict.DROPPED
    result.flow, result.note = rule if stage.endswith("_action") else last, f"in {stage}"


def _answered(result: TraceResult, action: str, stage: str, flow: str, place: str) -> bool:
    if output := _OUTPUT.search(action):
        if output[2] == "patch":
            return False
        result.verdict, result.port = Verdict.ALLOWED, output[1]
    elif action.startswith(_REFUSALS):
        result.verdict, result.flow = Verdict.REJECTED, flow
    elif stage == "lr_in_ip_input" and "<->" in action:
        result.verdict, result.port = Verdict.ALLOWED, place.rpartition(" ")[2]
    elif stage == "lr_in_arp_request" and action.startswith(("arp {", "nd_ns {")):
        result.verdict, result.note = Verdict.NOBODY, "the router asks who has the address"
    else:
        return False
    return True


@dataclass(frozen=True, slots=True)
class Binding:
    """Of a port in the southbound database: *key* and *datapath* tell it from others in tunnels; *tunnel* is its node's address there."""

    key: int
    datapath: int
    tunnel: str


async def bindings(database: Database, *ports: str) -> Mapping[str, Binding]:
    """Those of *ports* that are there. Raises ``TraceFailed``."""
    columns = {
        "Port_Binding": "logical_port,tunnel_key,datapath,chassis",
        "Datapath_Binding": "_uuid,tunnel_key",
        "Chassis": "_uuid,encaps",
        "Encap": "_uuid,ip",
    }
    tables: dict[str, list[list[Any]]] = {}
    for table, wanted in columns.items():
        records = ports if table == "Port_Binding" else ()
        printed = await database.run("ovn-sbctl", "--format=json", "--if-exists", f"--columns={wanted}", "list", table, *records)
        tables[table] = msgspec.json.decode(printed)["data"]
    keys = {uuid: int(key) for (_, uuid), key in tables["Datapath_Binding"]}
    tunnels = {uuid: str(address) for (_, uuid), address in tables["Encap"]}
    nodes = {uuid: next((tunnels[encap] for encap in _uuids(encaps) if encap in tunnels), "") for (_, uuid), encaps in tables["Chassis"]}
    return {
        name: Binding(int(key), keys[datapath], next((nodes.get(chassis_uuid, "") for chassis_uuid in _uuids(chassis)), ""))
        for name, key, (_, datapath), chassis in tables["Port_Binding"]
    }


def _uuids(value: Sequence[Any]) -> list[str]:
    """A reference or a set of references (RFC 7047, 5.1)."""
    kind, content = value
    return [content] if kind == "uuid" else [uuid for _, uuid in content]


@dataclass(frozen=True, slots=True)
class Logical:
    """Of a southbound row: a Logical_Flow's stage and hint, a Port_Binding's name."""

    stage: str = ""
    hint: str = ""
    name: str = ""


async def rows_of(database: Programs, table: str, beginnings: Iterable[str]) -> Mapping[str, Logical]:
    """The rows of *table* by the beginnings of their UUIDs, as far as there are any. Raises ``TraceFailed``."""
    wanted = sorted(set(beginnings))
    if not wanted:
        return {}
    column = "logical_port" if table == "Port_Binding" else "external_ids"
    columns = f"--columns=_uuid,{column}"
    printed = await database.run("ovn-sbctl", "--format=json", "--if-exists", columns, "list", table, *wanted)
    by_hint = {}
    for (_, uuid), value in msgspec.json.decode(printed, type=_Listed).data:
        if isinstance(value, str):
            by_hint[uuid[:HINT]] = Logical(name=value)
        else:
            entries = dict(value[1])
            by_hint[uuid[:HINT]] = Logical(entries.get("stage-name", ""), entries.get("stage-hint", ""))
    return by_hint


class _Listed(msgspec.Struct):
    """A table as ovs-db-ctl prints it in JSON: UUIDs and maps are pairs of a word and the value (RFC 7047, 5.1)."""

    data: list[tuple[tuple[str, str], str | tuple[str, list[tuple[str, str]]]]]


def steps(result: TraceResult, flows: Mapping[str, Logical], causes: Mapping[str, Cause]) -> Sequence[Step]:
    """What was met on the way and has a cause: *causes* are known by the beginnings of the UUIDs of their rows."""
    made = []
    for stage, place, flow in result.met:
        logical = flows.get(flow)
        if logical and (cause := causes.get(logical.hint)):
            made.append(Step(stage, place, result.verdict if flow == result.flow else Verdict.ALLOWED, cause))
    return made
