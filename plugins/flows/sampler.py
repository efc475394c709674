"""Keeps the taps in the node's switch, and counts what they copy."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

import structlog
from msgspec.structs import replace

from ovnloom.plugins.flows import samples, taps
from ovnloom.plugins.flows.audits import AuditedPorts
from ovnloom.plugins.flows.domains import Domains
from ovnloom.plugins.flows.samples import MAX_SAMPLES, PodPort, Point, Report, Sample
from ovnloom.sdk import flow_monitor, openflow, ovn
from ovnloom.sdk.flow_monitor import Send, Update
from ovnloom.sdk.pipeline import Pipeline, PipelineWatch, Signature, Unsupported
from ovnloom.sdk.pipeline.releases import PORT_ZONE

log = structlog.get_logger()

BATCH = 0.15  # seconds in which equal samples become one
MAX_AGE = 60.0  # seconds that samples wait for the collector; later their addresses may belong to other Pods
_METER_EXISTS = bytes.fromhex("000c0001")


class _Tapper:
    """Taps the flows of a whole change, unless that has also moved OVN's stages: a tap in the wrong stage would overwrite a register."""

    def __init__(self, pipeline: Pipeline, wanted: taps.Taps, send: Send) -> None:
        self._pipeline, self._taps, self._send = pipeline, wanted, send
        self._signature = Signature()
        self._audited = AuditedPorts(pipeline)
        self._modifications: dict[bytes, bytes] = {}  # by flow

    def update(self, update: Update) -> None:
        self._signature.update(update)
        self._audited.update(update)
        self._modifications.pop(update.flow, None)
        if update.event != flow_monitor.REMOVED and (actions := self._taps.tapped(update)) is not None:
            self._modifications[update.flow] = update.with_actions(actions)

    def settled(self) -> None:
        if not self._signature.fits(self._pipeline):
            self._change_flows(self._audited.suspension())
            return
        for modification in self._modifications.values():
            self._send(openflow.FLOW_MOD, modification)
        self._modifications.clear()
        self._change_flows(self._audited.changes())

    def _change_flows(self, messages: Iterable[bytes]) -> None:
        for message in messages:
            self._send(openflow.FLOW_MOD, message[openflow.HEADER.size :])


class _Losses:
    """What the meters have dropped, and what they have passed but the switch's queues have not."""

    def __init__(self) -> None:
        self.awaited = 0  # packets that had passed at the last reading, less those received
        self._counts: dict[int, tuple[int, int]] = {}

    def read(self, statistics: bytes) -> int:
        """Returns how many more are lost."""
        lost = max(0, self.awaited)
        self.awaited -= lost
        for meter, packets, dropped in openflow.meter_counts(statistics):
            before = self._counts.get(meter, (packets, dropped))
            if meter in taps.METERS:
                self._counts[meter] = packets, dropped
                lost += (new := max(0, dropped - before[1]))  # a meter that is set anew counts from zero
                self.awaited += max(0, packets - before[0] - new)
        return lost


class Sampler:
    """*folder* has the sockets of Open vSwitch, and *ovn_folder* that of ovn-controller."""

    def __init__(self, rate: int, folder: Path = Path("/run/openvswitch"), ovn_folder: Path = Path("/run/ovn")) -> None:
        self._rate, self._folder = rate, folder
        self._watch = PipelineWatch(folder, ovn_folder)
        self._former: Pipeline | None = None
        self._samples, self._lost, self._news = Counter[Sample](), 0, asyncio.Event()
        self._domains = Domains()
        self._unnamed: dict[Sample, PodPort] = {}  # whose DNS reply may still come: the switch's threads keep no order
        self._since = 0.0  # the time of the oldest sample

    async def run(self) -> None:
        """Until cancelled. Then the switch stops sampling."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._watch.run())
            tasks.create_task(self._watch.keep(self._sample))

    async def _sample(self, layout: Pipeline | Unsupported) -> None:
        if isinstance(layout, Unsupported):  # the Node's condition says so
            return
        wanted = taps.Taps(layout, self._former)
        self._former = layout
        follow = partial(flow_monitor.follow, "flows", [*wanted.patterns, *Signature.PATTERNS], partial(_Tapper, layout, wanted))
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(flow_monitor.stay_connected(self._folder, "taps", follow))
            tasks.create_task(flow_monitor.stay_connected(self._folder, "samples", self._receive))

    async def report(self) -> Report:
        """Waits until there is something to report."""
        await self._news.wait()
        if time.monotonic() - self._since > MAX_AGE:
            self._lose(self._samples.total())
            self._samples.clear()
            self._unnamed.clear()
        await asyncio.sleep(BATCH)
        senders = await self._senders({sample.ofport for sample in self._samples} - {0})
        named = []
        for sample, count in self._samples.items():
            if sample.ofport in senders:
                named.append((replace(sample, sender=senders[sample.ofport]), count))
            elif port := self._unnamed.get(sample):
                named.append((self._with_domain(sample, port), count))
            else:
                named.append((sample, count))
        report, self._samples, self._lost = Report(named, self._lost), Counter(), 0
        self._unnamed.clear()
        self._news.clear()
        return report

    async def _senders(self, ofports: set[int]) -> dict[int, str]:
        queries = [ovn.select("Interface", ["ofport", "external_ids"], [["ofport", "==", number]]) for number in ofports]
        with suppress(ConnectionError):
            results = await ovn.transact(f"unix:{self._folder}/db.sock", "Open_vSwitch", queries, None) if queries else ()
            ports = {row["ofport"]: row["external_ids"] for result in results for row in ovn.rows(result)}
            return {number: f"{ids.get('pod_namespace')}/{ids['pod_name']}" for number, ids in ports.items() if "pod_name" in ids}
        return {}

    async def _receive(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """A meter that drops also lets packets through, so its count is read within two seconds after one."""
        loop, install = asyncio.get_running_loop(), taps.installation(self._rate) + openflow.ask_meters()
        writer.write(openflow.message(openflow.HELLO) + openflow.hear_of_packets(taps.CONTROLLER_ID) + install)
        losses, asks_at = _Losses(), 0.0
        try:
            while True:
                kind, body = await openflow.receive(reader, writer)
                if kind == openflow.PACKET_IN:
                    metadata, frame = openflow.packet_in(body)
                    if samples.is_dns_reply(metadata):
                        self._learn(metadata, frame)
                        continue
                    losses.awaited -= 1
                    self._take(metadata, frame)
                    if asks_at < loop.time() + 1:
                        loop.call_at(asks_at := loop.time() + 2, writer.write, openflow.ask_meters())
                elif kind == openflow.MULTIPART_REPLY:
                    self._lose(losses.read(body))
                elif kind == openflow.FLOW_REMOVED:  # ovn-controller has started
                    writer.write(install)
                elif kind == openflow.ERROR and body[:4] != _METER_EXISTS:
                    log.error("flows.refused", flows="samples", error=body[:4].hex())
        except asyncio.CancelledError:
            await _remove(reader, writer)
            raise

    def _learn(self, metadata: Mapping[str, int], frame: bytes) -> None:
        if reply := samples.read_dns_reply(metadata, frame):
            self._domains.learn(reply, metadata.get(PORT_ZONE, 0) % taps.GROUPS, time.monotonic())

    def _take(self, metadata: Mapping[str, int], frame: bytes) -> None:
        sample = samples.read(metadata, frame)
        if sample is None:
            return
        if sample.point in (Point.DEPARTURE, Point.EGRESS_ACL):
            port = samples.sending_port(metadata, frame)
            sample = self._with_domain(sample, port)
            if not sample.domain and len(self._unnamed) < MAX_SAMPLES:
                self._unnamed[sample] = port
        self._count(sample)

    def _with_domain(self, sample: Sample, port: PodPort) -> Sample:
        lookup = self._domains.find(port, sample.destination, time.monotonic())
        return replace(sample, domain=lookup.domain, asker=lookup.asker) if lookup else sample

    def _count(self, sample: Sample) -> None:
        if not self._samples:
            self._since = time.monotonic()
        if sample in self._samples or len(self._samples) < MAX_SAMPLES:
            self._samples[sample] += 1
            self._news.set()
        else:
            self._lose(1)

    def _lose(self, count: int) -> None:
        if count:
            self._lost += count
            self._news.set()


async def _remove(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """The switch stops reading from a connection to which it cannot write, so it has to close first."""
    with suppress(OSError):
        writer.write(taps.removal())
        writer.write_eof()
        await asyncio.wait_for(reader.read(), 1.0)
