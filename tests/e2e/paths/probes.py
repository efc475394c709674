"""One ``probe.py`` on each node, and one for the hosts of the data centre."""

from __future__ import annotations

import json
import subprocess
import sys
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from tests.e2e.cluster import SYSTEM, Cluster
from tests.e2e.paths.probe import SEQUENCE, TOKEN, Answer

DATA_CENTRE = "data centre"


class Patience(NamedTuple):
    """Seconds for which an unanswered request *holds* up the next one, and after which it has failed.

    Without the first, requests would pile up while a userspace switch waits for a processor, until its sockets overflow.
    """

    holds: float
    timeout: float


REPEATED_TIMEOUT = 5.0  # seconds
HAS_TO_PASS, MAY_BE_LOST, HAS_TO_FAIL = Patience(2.0, 15.0), Patience(0.5, 2.0), Patience(0.1, 2.0)


class End(NamedTuple):
    """A Pod, node or host. It sends from *addresses* if it is *bound*, and else from what its routes choose."""

    name: str
    machine: str
    space: str
    addresses: Mapping[str, str]
    bound: bool = False

    def __hash__(self) -> int:
        return hash(self.name)


class Request(NamedTuple):
    client: End
    address: str
    port: int  # 0 for ICMP
    protocol: str
    size: int = 0

    @property
    def family(self) -> str:
        return "6" if ":" in self.address else "4"

    def words(self) -> tuple[object, ...]:
        source = self.client.addresses[self.family] if self.client.bound else ""
        return self.client.space, source, self.address, self.port, self.protocol


class Outcome(NamedTuple):
    failure: str  # empty if the reply arrived
    sent_at: float
    seen: Mapping[str, str]  # by the name of each server that got the request, its source


class Sent(NamedTuple):
    request: Request
    at: float
    failure: str


class Probes:
    def __init__(self, cluster: Cluster, nodes: Sequence[str] = ()) -> None:
        """Starts them on *nodes*, or on all."""
        program = ("-c", Path(__file__).with_name("probe.py").read_text())
        agents = cluster.all("pod", SYSTEM, "--selector=app=kube-ovn-cni")  # they have Python, and see the namespaces of Pods
        agents = [agent for agent in agents if not nodes or agent["spec"]["nodeName"] in nodes]
        commands = {agent["spec"]["nodeName"]: cluster.exec_argv(agent, ("python3", *program)) for agent in agents}
        commands[DATA_CENTRE] = [sys.executable, *program]
        self._processes = {
            machine: subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for machine, argv in commands.items()
        }
        self._at_once = 2 if cluster.plan.machines else 8  # requests of each probe
        self._tokens = (f"{number:0{TOKEN}}" for number in count())
        self._flow_names = (f"f{number:0{TOKEN - SEQUENCE - 1}}" for number in count())

    def close(self) -> None:
        for process in self._processes.values():
            process.communicate(timeout=60)

    def serve(self, ports: Iterable[tuple[End, int]]) -> None:
        """Each end answers TCP and UDP at its port. At the port 0 it records pings."""
        sockets = {(end.name, end.space, address, port): end for end, port in ports for address in end.addresses.values()}
        self._spread("serve", ((end, words) for words, end in sockets.items()))

    def set_sysctls(self, ends: Iterable[End], values: Mapping[str, int]) -> None:
        self._spread("set_sysctls", ((end, end.space) for end in ends), values)

    def claim(self, end: End, interface: str) -> None:
        self._call(end.machine, "claim", end.space, interface, [*end.addresses.values()])

    def ask(self, requests: Sequence[tuple[Request, Patience]], *, one_by_one: bool = False) -> list[Outcome]:
        """Sends each request once. *one_by_one*: each probe waits for a reply before it sends the next."""
        tokens = [next(self._tokens) for _ in requests]
        work = []
        for (request, patience), token in zip(requests, tokens, strict=True):
            work.append((request.client, (token, patience.holds, *request.words(), request.size, patience.timeout)))
        answers: dict[str, Answer] = {}
        for answer in self._spread("ask", work, 1 if one_by_one else self._at_once):
            answers |= answer
        seen = self.collect()
        ambiguous = self._from_used_ports()
        for (request, patience), token in zip(requests, tokens, strict=True):
            failure, sent_at = answers[token]
            if patience is HAS_TO_PASS and failure == "no reply" and token in ambiguous:
                warnings.warn(f"no reply from {request.address} to a source port that its server had just seen", stacklevel=1)
                answers[token] = "", sent_at
        return [Outcome(*answers[token], seen.get(token, {})) for token in tokens]

    def _from_used_ports(self) -> set[str]:
        """Returns the datagrams that may meet the limitation one-socket-two-ways. NAT chooses its ports at random."""
        return {token for machine in self._processes for token in self._call(machine, "collect_from_used_ports")}

    @contextmanager
    def repeating(self, requests: Sequence[Request], interval: float) -> Iterator[list[Sent]]:
        """Sends *requests* again and again while the block runs. Afterwards the list has what became of each."""
        sent: list[Sent] = []
        work = [(request.client, (index, *request.words(), request.size, REPEATED_TIMEOUT)) for index, request in enumerate(requests)]
        self._spread("start_repeating", work, interval)
        try:
            yield sent
        finally:
            for machine in self._processes:
                sent += [Sent(requests[index], at, failure) for index, at, failure in self._call(machine, "stop_repeating")]

    def collect(self) -> dict[str, dict[str, str]]:
        """By token, what servers saw since the last call."""
        seen: dict[str, dict[str, str]] = {}
        for machine in self._processes:
            for token, servers in self._call(machine, "collect").items():
                seen.setdefault(token, {}).update(servers)
        return seen

    def last_arrival(self, receivers: Mapping[str, str]) -> float:
        return float(max(self._call(machine, "last_arrival", receivers) for machine in self._processes))

    def start_flows(self, requests: Sequence[Request]) -> list[str]:
        """Returns their names."""
        names = [next(self._flow_names) for _ in requests]
        self._spread("start_flows", ((request.client, (name, *request.words())) for request, name in zip(requests, names, strict=True)))
        return names

    def positions(self) -> dict[str, int]:
        """Returns the number of each flow's next packet."""
        positions: dict[str, int] = {}
        for machine in self._processes:
            positions |= self._call(machine, "positions")
        return positions

    def collect_flows(self) -> Iterator[tuple[str, int, str]]:
        """Yields the flow, the number and the receiver of each packet that has arrived since the last call."""
        for token, receivers in self.collect().items():
            if token.startswith("f"):
                yield from ((token[:-SEQUENCE], int(token[-SEQUENCE:]), receiver) for receiver in receivers)

    def stop_flows(self) -> None:
        for machine in self._processes:
            self._call(machine, "stop_flows")

    def listen(self, spaces: Sequence[str]) -> None:
        self._call(DATA_CENTRE, "listen", spaces)

    def heard(self) -> set[str]:
        return set(self._call(DATA_CENTRE, "heard"))

    def _spread(self, method: str, work: Iterable[tuple[End, object]], *more: object) -> list[Any]:
        shares: dict[str, list[object]] = {machine: [] for machine in self._processes}
        for end, words in work:
            shares[end.machine].append(words)
        with ThreadPoolExecutor(len(shares)) as pool:
            return list(pool.map(lambda machine: self._call(machine, method, shares[machine], *more), shares))

    def _call(self, machine: str, *words: object) -> Any:
        process = self._processes[machine]
        assert process.stdin and process.stdout
        print(json.dumps(words), file=process.stdin, flush=True)
        line = process.stdout.readline()
        assert line, f"the probe of {machine} has ended"
        return json.loads(line)
