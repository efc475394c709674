"""The program of ``kube-ovn-monitor``: asks OVN when Prometheus asks, and never in between."""

from __future__ import annotations

import asyncio
import json
import sys
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

import structlog

from ovnloom.plugins.monitor import metrics, topology
from ovnloom.plugins.monitor.flow_delay import FlowDelay
from ovnloom.plugins.monitor.member import NORTHBOUND, SOUTHBOUND, Member, Sockets
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.programs import Sample, pieces, serving

if TYPE_CHECKING:
    from ovnloom.sdk.kubernetes import Callers

log = structlog.get_logger()

CACHE_TIME = 2.0  # seconds that an answer is given again: however many ask, OVN is asked no more often


@dataclass(frozen=True, slots=True)
class Options:
    """*node* is the value of the label ``hostname``. *run* has the sockets of ovn-central, *data* the files of its databases, *logs* its
    logs. *ports*: metrics of every port, too; *names*: with its name and addresses.

    *addresses*: where it listens, empty: everywhere; *secure*: only for clients that the API server authorizes.
    """

    node: str
    run: Path
    data: Path
    logs: Path
    ports: bool = True
    names: bool = True
    port: int = 10661
    addresses: tuple[str, ...] = ()
    secure: bool = False
    kubeconfig: str = ""
    probe_interval: int = 0


@dataclass(frozen=True, slots=True)
class Reading:
    """What OVN answered."""

    member: Member
    chassis: Sequence[topology.Chassis] = ()
    switches: Sequence[topology.Switch] = ()
    delays: Mapping[str, float] = field(default_factory=dict)


class Monitor:
    """What is known of this member."""

    def __init__(self, node: str, sockets: Sockets, *, ports: bool, names: bool = True, probe_interval: int = 0) -> None:
        self._node, self._sockets, self._ports, self._names = node, sockets, ports, names
        self._flow_delay = FlowDelay(sockets, probe_interval) if probe_interval else None
        self._asking = asyncio.Lock()
        self._reading: Reading | None = None
        self._cached_until = 0.0
        self._faults: dict[str, str] = {}

    async def text(self) -> Iterable[bytes]:
        """All metrics, as they are now."""
        async with self._asking:
            if self._reading is None or time.monotonic() > self._cached_until:
                self._reading = await self._read()
                self._cached_until = time.monotonic() + CACHE_TIME
            return pieces(self._samples(self._reading), metrics.DESCRIPTIONS)

    def _samples(self, reading: Reading) -> Iterator[Sample]:
        yield from metrics.of_member(self._node, reading.member, self._sockets.failures)
        yield from metrics.of_chassis(reading.chassis)
        yield from metrics.of_delays(self._node, reading.chassis, reading.delays)
        yield from metrics.of_switches(self._node, reading.switches)
        yield from metrics.of_ports(self._node, reading.switches, names=self._names)

    async def _read(self) -> Reading:
        member = await self._sockets.member()
        self._log_changes({name: words for name, (value, words) in metrics.states(member).items() if not value})
        chassis: Sequence[topology.Chassis] = ()
        switches: Sequence[topology.Switch] = ()
        delays: Mapping[str, float] = {}
        try:
            if not member.databases[SOUTHBOUND].fault:
                chassis = await topology.chassis(self._sockets)
                if not (northbound := member.databases[NORTHBOUND]).fault:
                    # ports may be many, and the same for every member: the leader's monitor tells
                    switches = await topology.switches(self._sockets, with_ports=self._ports and northbound.leads)
                    if self._flow_delay and northbound.leads:
                        delays = await self._flow_delay.measure()
        except ConnectionError as error:  # lost since we asked how it is
            log.warning("ovn.unanswered", reason=str(error))
        return Reading(member, chassis, switches, delays)

    def _log_changes(self, faults: dict[str, str]) -> None:
        """Logs what is wrong once, and once that it is well again."""
        for component in self._faults.keys() - faults.keys():
            log.info("ovn.well", component=component)
        for component, reason in faults.items():
            if component not in self._faults:
                log.warning("ovn.fault", component=component, reason=reason)
        self._faults = faults


async def serve(options: Options) -> None:
    """Serves metrics until cancelled. It is Ready whatever OVN does: the metrics tell. Raises ``OSError`` if it cannot listen."""
    sockets = Sockets(options.run, options.data, options.logs)
    monitor = Monitor(options.node, sockets, ports=options.ports, names=options.names, probe_interval=options.probe_interval)
    async with AsyncExitStack() as stack:
        callers = await _callers(stack, options.kubeconfig) if options.secure else None
        await stack.enter_async_context(serving(options.port, list, options.addresses, callers, monitor.text))
        log.info("monitor.serving", port=options.port)
        await asyncio.Event().wait()


async def _callers(stack: AsyncExitStack, kubeconfig: str) -> Callers:
    """Imported here: only then is the way to the API server in memory."""
    from ovnloom.sdk.kubernetes import Callers, Client

    return Callers(await stack.enter_async_context(Client.load(kubeconfig)))


def main(text: str) -> None:
    """*text*: the fields of ``Options`` and ``log_level``, as JSON."""
    options = json.loads(text)
    configure_log(options.pop("log_level"))
    run, data, logs = (Path(options.pop(name)) for name in ("run", "data", "logs"))
    run_until_signal(serve(Options(run=run, data=data, logs=logs, addresses=tuple(options.pop("addresses")), **options)))


if __name__ == "__main__":
    main(sys.argv[1])
