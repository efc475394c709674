"""Numbered packets on sockets that stay open, and the verdict on where they arrive."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from tests.e2e.cluster import IN_A_ROW
from tests.e2e.paths.case import Case
from tests.e2e.paths.probe import INTERVAL
from tests.e2e.paths.probes import HAS_TO_PASS, Probes

Faults = list[tuple[Case, str]]


class Streams:
    def __init__(self, probes: Probes) -> None:
        self._probes = probes
        self.cases: dict[str, Case] = {}  # by the name of the flow
        self._first: dict[str, int] = {}  # by flow: the first packet that is judged
        self._arrived: dict[str, dict[str, set[int]]] = defaultdict(lambda: defaultdict(set))  # by flow and receiver

    def start(self, cases: Sequence[Case]) -> None:
        names = self._probes.start_flows([case.request for case in cases])
        self.cases |= zip(names, cases, strict=True)

    def judge_from_now(self) -> None:
        """Ignores the packets that have been sent so far."""
        self._first = self._probes.positions()

    def undelivered(self, receiver_of: Callable[[Case], str]) -> list[Case]:
        """Returns the cases of which one of the first packets does not reach its receiver. Those without a receiver are left out."""
        deadline = time.monotonic() + HAS_TO_PASS.timeout
        time.sleep(IN_A_ROW * INTERVAL)
        while True:
            time.sleep(INTERVAL)
            self._collect()
            missing = [case for name, case in self.cases.items() if not self._has_reached(name, receiver_of(case))]
            if not missing or time.monotonic() > deadline:
                return missing

    def arrivals(self) -> Iterator[tuple[Case, str]]:
        """Yields each case with each receiver that has got one of its packets."""
        self._collect()
        for name, case in self.cases.items():
            for receiver, numbers in self._arrived[name].items():
                if any(number >= self._first.get(name, 0) for number in numbers):
                    yield case, receiver

    def _has_reached(self, name: str, receiver: str) -> bool:
        first = self._first.get(name, 0)
        return not receiver or self._arrived[name][receiver].issuperset(range(first, first + IN_A_ROW))

    def _collect(self) -> None:
        for name, number, receiver in self._probes.collect_flows():
            self._arrived[name][receiver].add(number)


@contextmanager
def streaming(probes: Probes, cases: Sequence[Case]) -> Iterator[Streams]:
    streams = Streams(probes)
    try:
        streams.start(cases)
        yield streams
    finally:
        probes.stop_flows()
