"""One ``probe.py`` on each node, and one for the hosts of the data centre."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from tests.e2e.cluster import SYSTEM, Cluster

DATA_CENTRE = "data centre"


class End(NamedTuple):
    """A Pod, node or host. It sends from *addresses* if it is *bound*, and else from what its routes choose."""

    name: str
    machine: str
    space: str
    addresses: Mapping[str, str]
    bound: bool = False


class Request(NamedTuple):
    client: End
    address: str
    port: int  # 0 for ICMP
    protocol: str
    size: int = 0

    @property
    def family(self) -> str:
        return "6" if ":" in self.address else "4"

    def words(self, token: str) -> tuple[object, ...]:
        source = self.client.addresses[self.family] if self.client.bound else ""
        return token, self.client.space, source, self.address, self.port, self.protocol


class Outcome(NamedTuple):
    failure: str  # empty if the reply arrived
    seen: Mapping[str, str]  # by the name of each server that got the request, its source


class Probes:
    def __init__(self, cluster: Cluster) -> None:
        program = ("-c", Path(__file__).with_name("probe.py").read_text())
        agents = cluster.all("pod", SYSTEM, "--selector=app=kube-ovn-cni")  # they have Python, and see the namespaces of Pods
        commands = {agent["spec"]["nodeName"]: cluster.exec_argv(agent, ("python3", *program)) for agent in agents}
        commands[DATA_CENTRE] = [sys.executable, *program]
        self._processes = {
            machine: subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) for machine, argv in commands.items()
        }
        self._at_once = 2 if cluster.plan.machines else 40  # requests of each probe; emulated guests lose more than a few
        self._tokens = (f"{number:016}" for number in count())

    def close(self) -> None:
        for process in self._processes.values():
            process.communicate(timeout=60)

    def serve(self, ports: Iterable[tuple[End, int]]) -> None:
        """Each end answers TCP and UDP at its port. At the port 0 it records pings."""
        sockets = {(end.name, end.space, address, port): end for end, port in ports for address in end.addresses.values()}
        self._spread("serve", ((end, words) for words, end in sockets.items()))

    def claim(self, end: End, interface: str) -> None:
        self._call(end.machine, "claim", end.space, interface, [*end.addresses.values()])

    def ask(self, requests: Sequence[Request], *, gently: bool = False) -> list[Outcome]:
        """*gently*: fewer at once. A userspace switch that is too busy to cache its flows stays so while the load lasts."""
        at_once = max(self._at_once // 5, 2) if gently else self._at_once
        tokens = [next(self._tokens) for _ in requests]
        work = ((request.client, (*request.words(token), request.size)) for request, token in zip(requests, tokens, strict=True))
        failures = {token: failure for answer in self._spread("ask", work, at_once) for token, failure in answer.items()}
        seen = self.collect()
        return [Outcome(failures[token], seen.get(token, {})) for token in tokens]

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
        """Returns their tokens."""
        tokens = [next(self._tokens) for _ in requests]
        self._spread("start_flows", ((request.client, request.words(token)) for request, token in zip(requests, tokens, strict=True)))
        return tokens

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
