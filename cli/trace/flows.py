"""What the flows on a node make of a packet: questions for ``ovs-appctl ofproto/trace`` (ovs-vswitchd(8)), and what it printed.

A logical flow's OpenFlow flows carry the beginning of its UUID as their cookie; those of the last tables, which hand
packets to ports and tunnels, that of the Port_Binding (ovn-controller's physical flows).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from ovnloom.cli.trace.live import Database, Logical, TraceResult, drop, rows_of, stage_of
from ovnloom.cli.trace.walk import Packet, Verdict

MARK = "# probe "  # starts the line before the answer to each probe
_TABLE = re.compile(r"\s*(\d+)\. .*priority \d+(?:, cookie 0x([0-9a-f]+))?")
_CHOSEN = re.compile(r"nat\(dst=([^)]*)\)")
_TUNNEL = re.compile(r"-> output to (?:native|kernel) tunnel")


@dataclass(frozen=True, slots=True)
class Probe:
    """A question to the switch of *node*: *flow* enters by the interface that *find* finds (a condition of ``ovs-vsctl find``)."""

    node: str
    find: str
    flow: str

    def __str__(self) -> str:
        return "\t".join((self.node, self.find, self.flow))


@dataclass(slots=True)
class Answer:
    """What ofproto/trace printed, read. *flows*: each flow that was met, with what it did: ``output``, ``tunnel``, ``controller``."""

    probe: str  # as it was asked
    flows: list[tuple[str, list[str]]] = field(default_factory=list)
    backend: str = ""
    complete: bool = False
    complaint: str = ""

    @property
    def node(self) -> str:
        return self.probe.partition("\t")[0]

    @property
    def by_tunnel(self) -> bool:
        return "\toptions:remote_ip=" in self.probe


def microflow(packet: Packet) -> str:
    """*packet* as ovs-ofctl(8) writes flows, without the port it enters by. A hash lets groups choose (selection by ``dp_hash``)."""
    six = packet.src.version == 6
    network = ("ipv6_src", "ipv6_dst") if six else ("nw_src", "nw_dst")
    word = packet.protocol + ("6" if six else "")
    parts = [word, "dp_hash=1", f"dl_src={packet.eth_src}", f"dl_dst={packet.eth_dst}"]
    parts += [f"{network[0]}={packet.src}", f"{network[1]}={packet.dst}", f"nw_ttl={packet.ttl}"]
    if packet.protocol == "icmp":
        return ",".join([*parts, *(("icmpv6_type=128", "icmpv6_code=0") if six else ("icmp_type=8", "icmp_code=0"))])
    # not tp_src: ofproto/trace takes that for TCP's alone
    return ",".join([*parts, f"{packet.protocol}_src={packet.source_port}", f"{packet.protocol}_dst={packet.port}"])


def answers(text: str) -> list[Answer]:
    """What the nodes said, in order: before each answer a line of ``MARK`` and the probe."""
    listed: list[Answer] = []
    for line in text.splitlines():
        if line.startswith(MARK):
            listed.append(Answer(line.removeprefix(MARK)))
        elif listed:
            _read(listed[-1], line)
    return listed


def _read(answer: Answer, line: str) -> None:
    action = line.strip()
    if table := _TABLE.match(line):
        if len(cookie := f"{int(table[2] or '0', 16):08x}") == 8 or not answer.flows:  # the agent's own flows have longer ones
            answer.flows.append((cookie, []))
    elif line.startswith("Datapath actions:"):
        answer.complete = True
    elif action.startswith(("error:", "ovs-appctl:", "ovs-vsctl:", "Error", "syntax error")):
        answer.complaint = answer.complaint or action
    elif not answer.flows:
        answer.complaint = answer.complaint or ("" if action.startswith(("Flow:", "bridge(", "--")) else action)
    else:
        if chosen := _CHOSEN.search(action):
            answer.backend = chosen[1]
        done = answer.flows[-1][1]
        if action.startswith("output:"):
            done.append("output")
        elif _TUNNEL.match(action):
            done.append("tunnel")
        elif action.startswith("controller(") and not re.search("[(,]id=", action):  # ovn-controller has no id
            done.append("controller")


async def results_of(database: Database, given: Iterable[Answer]) -> list[tuple[Answer, TraceResult, Mapping[str, Logical]]]:
    """The result in each answer. Raises ``TraceFailed``."""
    given = list(given)
    cookies = {cookie for answer in given for cookie, _ in answer.flows}
    logical = await rows_of(database, "Logical_Flow", cookies)
    ports = await rows_of(database, "Port_Binding", cookies - logical.keys())
    return [(answer, result_of(answer, logical, ports), logical) for answer in given]


def result_of(answer: Answer, logical: Mapping[str, Logical], ports: Mapping[str, Logical]) -> TraceResult:
    result, rule, last = TraceResult(), "", ""
    if answer.complaint or not answer.complete:
        result.note = answer.complaint or "no answer"
        return result
    for cookie, done in answer.flows:
        flow = logical.get(cookie)
        stage = flow.stage if flow else ""
        if flow:
            last = cookie
            rule = cookie if stage.endswith("_eval") else rule
            if kind := stage_of(stage):
                result.met.append((kind, "", cookie))
        if ("output" in done or "tunnel" in done) and (port := ports.get(cookie)):
            result.verdict, result.port, result.tunneled = Verdict.ALLOWED, port.name, "tunnel" in done
            return result
        if "controller" in done and (verdict := _told(stage)):
            result.verdict, result.flow = verdict, rule if stage.endswith("_action") else cookie
            return result
    drop(result, logical[last].stage if last else "", rule, last)
    return result


def _told(stage: str) -> Verdict | None:
    """What it means that a flow of *stage* asks ovn-controller; a line in the log means nothing."""
    if stage.endswith(("_acl_action", "_after_lb_action", "_in_lb")) or stage == "lr_in_ip_input":
        return Verdict.REJECTED
    return Verdict.NOBODY if stage == "lr_in_arp_request" else None
