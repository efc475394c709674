"""Keeps the node in the desired state: reads its present state, writes what differs, and repeats that when something changes.

Nothing is polled. Only after a failed write it tries again after a pause.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Container, Iterable, Mapping, Set
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import TypeVar

import structlog

from ovnloom.agent import forwarding, kernel, netns, nft
from ovnloom.agent.diff import Writes, excessive_mtu, kernel_writes, network_mtu, switch_writes, tunnel_writes
from ovnloom.agent.netlink.rtnetlink import NETFILTER, Netlink
from ovnloom.agent.notifications import Notifications
from ovnloom.agent.one_armed_routers import OneArmedRouters
from ovnloom.agent.ovs import Operation, Switch, SwitchError, next_cfg
from ovnloom.agent.pod_network import conntrack
from ovnloom.agent.traffic import netem_removals, traffic_writes
from ovnloom.agent.uplink import vswitchd
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import (
    Address,
    Forwarded,
    HostState,
    Link,
    NftRule,
    NftSet,
    OneArmedRouter,
    OvsPort,
    Route,
    Sysctl,
    Translation,
    TunnelAddress,
)
from ovnloom.core.kube import backoff

log = structlog.get_logger()

State = TypeVar("State", bound=HostState)
Name = TypeVar("Name", str, int)

COLLECT_FOR = 0.02  # seconds: notifications come in bursts (a dozen for one veth), which are handled together
NETEM_WAIT = 5.0  # seconds for ovs-vswitchd to take netem off a port


class Host:
    """*wanted* returns the desired values by key. Call ``changed`` when they, or the node, may have changed.

    *of_pods* returns the keys of values that exist only because of pods, *of_packages* of those that come only from installed packages. The
    node is ready without these values, and if one fails, the others are still applied. ``package_errors`` has the errors of packages.

    *may_want_nothing* returns whether no values are an answer. Else the node's own are not known yet, and nothing is touched.
    """

    def __init__(
        self,
        switch: Switch,
        wanted: Callable[[], Mapping[str, HostState]],
        *,
        of_pods: Callable[[], Set[str]] = frozenset,
        of_packages: Callable[[], Set[str]] = frozenset,
        mtu: int = 0,
        may_want_nothing: Callable[[], bool] = lambda: False,
    ) -> None:
        self._may_want_nothing = may_want_nothing
        self._switch, self._wanted, self._of_pods, self._of_packages = switch, wanted, of_pods, of_packages
        self._configured_mtu = mtu
        self.routers = OneArmedRouters(Path(switch.endpoint.removeprefix("unix:")).with_name("pod-networks"), self.changed)
        self.mtu = 0  # of pods without a Subnet's own; 0: not known yet
        self.problems: tuple[str, ...] = ("not looked at yet",)
        self.package_errors: list[str] = []
        self.changes = Signal()
        self.tunnel_link = ""  # the device with the tunnels' address
        self.rulesets = 0  # counts changes of other firewalls
        self.kernel_writes = self.firewall_writes = 0
        self._translations: frozenset[Translation] = frozenset()
        self._dirty = asyncio.Event()
        self._whole = True  # whether more than rates and mirrors may have changed
        self._passes_started = self._passes_finished = 0  # calls of converge
        self._firewall_dirty = True
        self._text = ""  # of the table, as rendered
        self._table = ""  # ``_text`` without the rules that nft refuses
        self._refused_rules: list[str] = []  # those that nft refuses
        self._forwarded = self._legacy = frozenset[str]()
        self._printed = ""  # ``_table`` as nft prints it
        self._notifications = Notifications(self.changed, self._firewall_changed, self._rulesets_changed)
        self._seen: object = None  # of the switch, what concerns the node itself
        self._seen_traffic = 0
        self._refused: list[str] = []  # by the kernel, what the node works without
        self._refused_by_switch: list[str] = []

    @property
    def ready(self) -> bool:
        return not self.problems

    def changed(self) -> None:
        self._whole = True
        self._dirty.set()

    def traffic_changed(self) -> None:
        """Only rates or mirrors may have changed: then the kernel is not read, which takes much longer."""
        self._dirty.set()

    async def applied(self) -> None:
        """Returns when the present desired state has been written, or its write has failed."""
        last = self._passes_started + self._dirty.is_set()
        await self.changes.wait_until(lambda: self._passes_finished >= last)

    def _firewall_changed(self) -> None:
        self._firewall_dirty = True
        self.changed()

    def _rulesets_changed(self) -> None:
        self.rulesets += 1
        self.changes.changed()

    def _switch_changed(self) -> None:
        ports = [value.name for value in (*self._wanted().values(), *self.routers.ports) if isinstance(value, OvsPort)]
        switch = self._switch
        state = [(switch.interfaces.get(name), switch.bridge_of(name)) for name in ports]
        seen = (switch.connected, switch.external_ids, sorted(switch.bridges), state)
        if seen != self._seen:  # ports of pods come and go
            self._seen = seen
            self.changed()
        if switch.traffic_changes != self._seen_traffic:
            self._seen_traffic = switch.traffic_changes
            self.traffic_changed()

    async def run(self) -> None:
        """Never returns; cancel it."""
        self._switch.changes.listen(self._switch_changed)
        self._notifications.start()
        self._dirty.set()
        failures = 0
        try:
            while True:
                await self._wait_for_change(backoff.delay(failures, first=0.2, most=10.0) if failures else None)
                self._passes_started += 1
                whole, self._whole = self._whole, False
                try:
                    problems = await self.converge() if whole else await self._converge_traffic()
                    failures = 0
                except (OSError, SwitchError, ValueError) as error:
                    failures, self._whole = failures + 1, True
                    log.warning("host.failed", reason=str(error), failures=failures)
                    problems = [str(error)]
                except Exception as error:  # of one part of the host: pods come and go all the same
                    failures, self._whole = failures + 1, True
                    log.exception("host.failed", failures=failures)
                    problems = [f"{type(error).__name__}: {error}"]
                self._passes_finished = self._passes_started
                self._report(problems)
        finally:
            self._notifications.stop()
            await self.routers.stop()

    async def _wait_for_change(self, at_most: float | None) -> None:
        """Returns when something has changed, at the latest after *at_most* seconds."""
        try:
            await asyncio.wait_for(self._dirty.wait(), at_most)
            await asyncio.sleep(COLLECT_FOR)
        except TimeoutError:
            pass
        self._dirty.clear()

    def _report(self, problems: list[str]) -> None:
        if (now := tuple(problems)) != self.problems:
            log.info("host.state", problems=problems) if problems else log.info("host.ready", mtu=self.mtu)
        self.problems = now
        self.changes.changed()

    async def converge(self) -> list[str]:
        """Reads the node's state once and writes what differs. Returns what keeps the node from being ready.

        Raises ``OSError`` (kernel, nft), ``SwitchError`` or ``ValueError`` (a plugin's value that nobody could make true).
        """
        wanted = self._wanted()
        if not wanted and not self._may_want_nothing():
            return ["the Node has no address on the join Subnet yet (the controller gives it)"]
        if not self._switch.connected:
            return [f"no connection to the local switch at {self._switch.endpoint}"]
        await self.routers.apply([v for v in wanted.values() if isinstance(v, OneArmedRouter)], userspace=self._switch.userspace)
        values = [*wanted.values(), *self.routers.ports]
        former_mtu = self.mtu
        self.package_errors = []
        blocked = await self._apply_to_switch(values)
        await self._apply_traffic(values)
        blocked += await self._apply_to_kernel(values)
        if self.mtu != former_mtu:  # the MTU of pods is known only after the kernel was read
            await self._apply_to_switch(values)
        await self._apply_firewall(values)
        await self._forget_connections(values)
        package_prefixes = tuple(f"{key}: " for key in self._of_packages())
        refused = (*self._refused_by_switch, *self._refused, *self._refused_rules)
        self.package_errors += [reason for reason in refused if reason.startswith(package_prefixes)]
        return blocked

    async def _converge_traffic(self) -> list[str]:
        wanted = self._wanted()
        if (wanted or self._may_want_nothing()) and self._switch.connected:
            await self._apply_traffic(list(wanted.values()))
        return list(self.problems)

    async def _apply_to_switch(self, values: list[HostState]) -> list[str]:
        writes = switch_writes(values, self._switch, self.mtu)
        if writes.operations:
            log.info("switch.written", operations=len(writes.operations))
        optional = self._of_pods() | self._of_packages()
        needed = [operations for key, operations in writes.on_switch.items() if key not in optional]
        await self._switch.commit([*chain.from_iterable(needed)])
        further = {key: operations for key, operations in writes.on_switch.items() if key in optional}
        refused = [f"{key}: {error}" for key, error in (await self._commit_apart(further)).items()]
        if refused and refused != self._refused_by_switch:
            log.warning("switch.refused", reasons=refused)
        self._refused_by_switch = refused
        return self._blocked(lambda some: switch_writes(some, self._switch, self.mtu), values) if writes.blocked else []

    async def _commit_apart(self, units: Mapping[Name, list[Operation]]) -> dict[Name, SwitchError]:
        """Commits *units* together, or each alone if the switch refuses that. Returns why some of them were refused.

        Raises ``SwitchError`` if there is no connection.
        """
        try:
            await self._switch.commit([operation for unit in units.values() for operation in unit])
            return {}
        except SwitchError:
            if not self._switch.connected:
                raise
        refused = {}
        for name, unit in units.items():
            try:
                await self._switch.commit(unit)
            except SwitchError as error:
                refused[name] = error
        return refused

    def _blocked(self, writes: Callable[[list[HostState]], Writes], values: list[HostState]) -> list[str]:
        """The blocked writes that the node needs to be ready. The others are added to ``package_errors``."""
        needed, of_pods = writes(self._needed(values)).blocked, self._of_pods()
        of_node = writes([value for value in values if value.key not in of_pods]).blocked
        self.package_errors += [message for message in of_node if message not in needed]
        return needed

    def _needed(self, values: Iterable[State]) -> list[State]:
        """The values that the node needs to be ready."""
        optional = self._of_pods() | self._of_packages()
        return [value for value in values if value.key not in optional]

    async def _apply_traffic(self, values: list[HostState]) -> None:
        """Rates and mirrors. One that the switch refuses, such as a pod's, keeps no other from being applied."""
        if removals := netem_removals(values, self._switch):
            await self._switch.commit([*removals, next_cfg()])
            with suppress(vswitchd.SwitchAway):
                await vswitchd.wait_until_current(self._switch.endpoint, NETEM_WAIT)
        units = traffic_writes(values, self._switch)
        if not units:
            return
        log.info("traffic.written", changes=len(units))
        for place, error in (await self._commit_apart(dict(enumerate(units)))).items():
            log.error("traffic.refused", operations=units[place], reason=str(error))

    async def _apply_to_kernel(self, values: list[HostState]) -> list[str]:
        links = {v.name for v in values if isinstance(v, Link)} | {v.link for v in values if isinstance(v, Address | Route) and v.link}
        settings = {v.path for v in values if isinstance(v, Sysctl)}
        tunnel = self._switch.external_ids.get("ovn-encap-ip", "").split(",")[0]
        further = {v.address for v in values if isinstance(v, TunnelAddress)}
        state = await netns.in_thread(lambda: kernel.read_state(links, settings, tunnel, further))
        self.tunnel_link = state.tunnel
        self._notifications.links = frozenset({*links, state.tunnel}) if state.tunnel else frozenset()
        self.mtu = network_mtu(self._configured_mtu, state.mtu, self._switch.external_ids)
        self.package_errors += excessive_mtu(self._configured_mtu, state.largest_mtu, self._switch.external_ids)
        if missing := sorted(further - state.tunnel_addresses):
            log.warning("tunnels.missing", addresses=missing, reason="no device of this node that is up has them")
        # only addresses that are here: with one of another node, OVN would take this node's tunnels for that one's
        await self._switch.commit(tunnel_writes(state.tunnel_addresses, self._switch.external_ids))
        writes = kernel_writes(values, state, self.mtu, self._switch.userspace)
        refused = []
        if writes.count:
            self.kernel_writes += writes.count
            log.info("kernel.written", set=[v.key for v in writes.ensure], removed=[v.key for v in writes.remove])
            optional = self._of_pods() | self._of_packages()
            refused = await netns.in_thread(lambda: _write(writes, optional))
        self._report_refused(refused)
        return self._blocked(lambda some: kernel_writes(some, state, self.mtu, self._switch.userspace), values) if writes.blocked else []

    def _report_refused(self, reasons: list[str]) -> None:
        """They are tried again whenever the node's network changes."""
        if reasons and reasons != self._refused:
            log.warning("kernel.refused", reasons=reasons)
        self._refused = reasons

    async def _apply_firewall(self, values: list[HostState]) -> None:
        rules = [v for v in values if isinstance(v, NftSet | NftRule)]
        text = nft.render(rules)
        forwarded = frozenset(v.link for v in values if isinstance(v, Forwarded))
        legacy = forwarding.legacy_tables()  # nobody tells when one is made
        if (text, forwarded, legacy) == (self._text, self._forwarded, self._legacy) and not self._firewall_dirty:
            return
        if text != self._text:
            try:
                self._table, self._printed, self._refused_rules = text, await nft.printed(text), []
            except nft.NftError:
                await self._leave_out_refused(rules)
            self._text = text
        self._firewall_dirty = False
        try:
            if await nft.current_table() != self._printed:
                self.firewall_writes += 1
                log.info("firewall.written", rules=text.count("masquerade"))
                await nft.replace(self._table)
            self._notifications.chains = await forwarding.allow_forwarding(forwarded)
            self._forwarded, self._legacy = forwarded, legacy
        except OSError:
            self._firewall_dirty = True  # until the write has succeeded
            raise

    async def _forget_connections(self, values: list[HostState]) -> None:
        """Call it after the firewall is written: nftables sees only the first packet of a connection."""
        wanted, before = frozenset(v for v in values if isinstance(v, Translation)), self._translations

        def forget() -> None:
            with Netlink(NETFILTER) as netfilter:
                conntrack.forget(netfilter, wanted, before - wanted, wanted - before)

        if wanted != before:
            await netns.in_thread(forget)
            self._translations = wanted

    async def _leave_out_refused(self, rules: list[NftSet | NftRule]) -> None:
        """Leaves out what nft refuses. Raises ``NftError`` if the node needs it."""
        taken = self._needed(rules)
        table, refused = nft.render(taken), list[str]()
        printed = await nft.printed(table)
        for value in sorted((rule for rule in rules if rule not in taken), key=lambda rule: isinstance(rule, NftRule)):
            tried = nft.render([*taken, value])
            try:
                printed = await nft.printed(tried)
            except nft.NftError as error:
                refused.append(f"{value.key}: {str(error).splitlines()[0]}")
                log.warning("rule.refused", reason=refused[-1])
            else:
                table = tried
                taken.append(value)
        self._table, self._printed, self._refused_rules = table, printed, refused


def _write(writes: Writes, optional: Container[str]) -> list[str]:
    refused = kernel.ensure(writes.ensure, optional)
    kernel.remove(writes.remove)
    return refused
