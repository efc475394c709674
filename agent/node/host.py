"""Keeps the node in the desired state: reads its present state, writes what differs, and repeats that when something changes.

Nothing is polled. Only after a failed write it tries again after a pause.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Set
from contextlib import suppress
from functools import partial
from itertools import chain
from typing import TypeVar

import structlog

from ovnloom.agent.firewall import forwarding, inherited_rules, nft
from ovnloom.agent.node import kernel, tunnel_link
from ovnloom.agent.node.notifications import Notifications
from ovnloom.agent.pod_network import conntrack
from ovnloom.agent.switch.diff import excessive_mtu, network_mtu, switch_writes, tunnel_link_writes, tunnel_writes
from ovnloom.agent.switch.port_ids import external_id_writes
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import (
    MAIN_TABLE,
    Address,
    Forwarded,
    ForwardedEndpoints,
    HostState,
    Link,
    NftRule,
    NftSet,
    OvsPort,
    Route,
    SourceTranslation,
    Translation,
    TunnelAddress,
    TunnelLink,
)
from ovnloom.core.kube import backoff
from ovnloom.sdk.internal.kernel import netns, nftables
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER, Netlink
from ovnloom.sdk.names import TUNNEL_INTERFACE
from ovnloom.sdk.node import NODE_LINK
from ovnloom.sdk.switch.ovs import Switch, SwitchError

log = structlog.get_logger()

State = TypeVar("State", bound=HostState)

COLLECT_FOR = 0.02  # seconds: notifications come in bursts (a dozen for one veth), which are handled together


class Host:
    """*wanted* returns the desired values by key. Call ``changed`` when they, or the node, may have changed.

    *of_pods* returns the keys of values that exist only because of pods, *of_packages* of those that come only from installed packages. The
    node is ready without these values, and if one fails, the others are still applied. ``package_errors`` has the errors of packages.

    *of_drivers* returns the values that node drivers need. *may_want_nothing* returns whether no values are an answer. Else the node's own
    are not known yet, and nothing is touched. *warn* takes the reason and the message of an Event of the Node.
    """

    def __init__(
        self,
        switch: Switch,
        wanted: Callable[[], Mapping[str, HostState]],
        *,
        of_pods: Callable[[], Set[str]] = frozenset,
        of_packages: Callable[[], Set[str]] = frozenset,
        of_drivers: Callable[[], Iterable[HostState]] = tuple,
        mtu: int = 0,
        may_want_nothing: Callable[[], bool] = lambda: False,
        warn: Callable[[str, str], None] = lambda reason, message: None,
    ) -> None:
        self._may_want_nothing, self._warn = may_want_nothing, warn
        self._switch, self._wanted, self._of_pods, self._of_packages = switch, wanted, of_pods, of_packages
        self._configured_mtu = mtu
        self._of_drivers = of_drivers
        self.mtu = 0  # of pods without a Subnet's own; 0: not known yet
        self.join_addresses = ""  # of the node's port, with a comma between, once the kernel has them and their routes
        self.problems: tuple[str, ...] = ("not looked at yet",)
        self.package_errors: list[str] = []
        self.changes = Signal()
        self.tunnel_link = ""  # the device with the tunnels' address
        self._tunnel_link_error = ""
        self.rulesets = 0  # counts changes of other firewalls
        self.kernel_writes = self.firewall_writes = 0
        self._translations: frozenset[Translation] = frozenset()
        self._source_nat: dict[str, str] = {}  # the settings of each block
        self._dirty = asyncio.Event()
        self._whole = True  # whether more may have changed than ``ports_changed`` says
        self._passes_started = self._passes_finished = 0  # calls of converge
        self._firewall_dirty = True
        self._text = ""  # of the table, as rendered
        self._table = ""  # ``_text`` without the rules that nft refuses
        self._refused_rules: list[str] = []  # those that nft refuses
        self._forwarded = self._endpoints = self._legacy = frozenset[str]()
        self._nftables = nftables.NftTables(f"inet {nft.TABLE}")
        self._notifications = Notifications(self.changed, self._firewall_changed, self._rulesets_changed)
        self._seen: object = None  # of the switch, what concerns the node itself
        self._refused: list[str] = []  # by the kernel, what the node works without
        self._refused_by_switch: list[str] = []

    @property
    def ready(self) -> bool:
        return not self.problems

    def changed(self) -> None:
        self._whole = True
        self._dirty.set()

    def ports_changed(self) -> None:
        """Only external_ids of ports or values of drivers have changed: then the kernel is not read, which takes much longer."""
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
        ports = [value.name for value in (*self._wanted().values(), *self._of_drivers()) if isinstance(value, OvsPort)]
        switch = self._switch
        state = [(switch.interfaces.get(name), switch.bridge_of(name)) for name in ports]
        seen = (switch.connected, switch.external_ids, sorted(switch.bridges), state)
        if seen != self._seen:  # ports of pods come and go
            self._seen = seen
            self.changed()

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
                    problems = await self.converge() if whole else await self._converge_ports()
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
        values = [*wanted.values(), *self._of_drivers()]
        former_mtu = self.mtu
        self.package_errors = []
        blocked = await self._apply_to_switch(values)
        await self._apply_to_ports(values)
        await self._apply_tunnel_link(values)
        blocked += await self._apply_to_kernel(values)
        if self.mtu != former_mtu:  # the MTU of pods is known only after the kernel was read
            await self._apply_to_switch(values)
        await self._apply_firewall(values)
        await self._forget_connections(values)
        package_prefixes = tuple(f"{key}: " for key in self._of_packages())
        refused = (*self._refused_by_switch, *self._refused, *self._refused_rules)
        self.package_errors += [reason for reason in refused if reason.startswith(package_prefixes)]
        return blocked

    async def _converge_ports(self) -> list[str]:
        wanted = self._wanted()
        if (wanted or self._may_want_nothing()) and self._switch.connected:
            await self._apply_to_ports(list(wanted.values()))
        return list(self.problems)

    async def _apply_to_switch(self, values: list[HostState]) -> list[str]:
        writes = switch_writes(values, self._switch, self.mtu)
        if writes.operations:
            log.info("switch.written", operations=len(writes.operations))
        optional = self._of_pods() | self._of_packages()
        needed = [operations for key, operations in writes.on_switch.items() if key not in optional]
        await self._switch.commit([*chain.from_iterable(needed)])
        further = {key: operations for key, operations in writes.on_switch.items() if key in optional}
        refused = [f"{key}: {error}" for key, error in (await self._switch.commit_apart(further)).items()]
        if refused and refused != self._refused_by_switch:
            log.warning("switch.refused", reasons=refused)
        self._refused_by_switch = refused
        return self._blocked(writes.blocked)

    def _blocked(self, messages: Mapping[str, str]) -> list[str]:
        """Of *messages* by key, those that keep the node from being ready. Those of packages are added to ``package_errors``."""
        of_pods, of_packages = self._of_pods(), self._of_packages()
        of_node = {key: message for key, message in messages.items() if key not in of_pods}
        needed = list(dict.fromkeys(message for key, message in of_node.items() if key not in of_packages))
        self.package_errors += dict.fromkeys(message for message in of_node.values() if message not in needed)
        return needed

    def _needed(self, values: Iterable[State]) -> list[State]:
        """The values that the node needs to be ready."""
        optional = self._of_pods() | self._of_packages()
        return [value for value in values if value.key not in optional]

    async def _apply_to_ports(self, values: list[HostState]) -> None:
        await self._switch.commit_each("external_ids", external_id_writes(values, self._switch))

    async def _apply_tunnel_link(self, values: list[HostState]) -> None:
        wanted = next((value.name for value in values if isinstance(value, TunnelLink)), "")
        address = error = ""
        if wanted:
            devices, addresses = await netns.in_thread(tunnel_link.read_devices)
            try:
                address = tunnel_link.tunnel_address(wanted, devices, addresses, self._switch)
            except tunnel_link.Unusable as unusable:
                error = str(unusable)
        if not error:
            await self._switch.commit(tunnel_link_writes(address, self._switch.external_ids))
        elif error != self._tunnel_link_error:
            self._warn("TunnelInterfaceUnusable", f"annotation {TUNNEL_INTERFACE}: {error}; the tunnels keep their present address")
        self._tunnel_link_error = error

    async def _apply_to_kernel(self, values: list[HostState]) -> list[str]:
        links = {v.name for v in values if isinstance(v, Link)} | {v.link for v in values if isinstance(v, Address | Route) and v.link}
        tunnel = self._switch.external_ids.get("ovn-encap-ip", "").split(",")[0]
        further = {v.address for v in values if isinstance(v, TunnelAddress)}
        state = await netns.in_thread(lambda: kernel.read_tunnels(tunnel, further))
        self.tunnel_link = state.link
        self._notifications.links = frozenset({*links, state.link}) if state.link and not self._tunnel_link_error else frozenset()
        self.mtu = network_mtu(self._configured_mtu, min(state.mtus), self._switch.external_ids)
        self.package_errors += excessive_mtu(self._configured_mtu, max(state.mtus), self._switch.external_ids)
        if missing := sorted(further - state.further):
            log.warning("tunnels.missing", addresses=missing, reason="no device of this node that is up has them")
        # only addresses that are here: with one of another node, OVN would take this node's tunnels for that one's
        await self._switch.commit(tunnel_writes(state.further, self._switch.external_ids))
        outcome = await netns.in_thread(lambda: kernel.reconcile(values, self.mtu, userspace=self._switch.userspace))
        if outcome.written:
            self.kernel_writes += len(outcome.written)
            log.info("kernel.written", changed=outcome.written)
        optional = {*self._of_pods(), *self._of_packages(), *(v.key for v in values if isinstance(v, Route) and v.table != MAIN_TABLE)}
        if fatal := [reason for key, reason in outcome.refused.items() if key not in optional]:
            raise OSError(fatal[0])
        if (refused := list(outcome.refused.values())) and refused != self._refused:
            log.warning("kernel.refused", reasons=refused)
        on_port = [value for value in values if isinstance(value, Address) and value.link == NODE_LINK]
        if not outcome.blocked.keys() & {value.key for value in on_port}:
            self.join_addresses = ",".join(sorted((value.address.partition("/")[0] for value in on_port), key=lambda text: ":" in text))
        self._refused = refused  # they are tried again whenever the node's network changes
        return self._blocked(outcome.blocked)

    async def _apply_firewall(self, values: list[HostState]) -> None:
        rules = [v for v in values if isinstance(v, NftSet | NftRule)]
        text = nft.render(rules)
        forwarded = frozenset(v.link for v in values if isinstance(v, Forwarded))
        endpoints = frozenset(v.block for v in values if isinstance(v, ForwardedEndpoints))
        legacy = forwarding.legacy_tables()  # nobody tells when one is made
        is_written = (text, forwarded, endpoints, legacy) == (self._text, self._forwarded, self._endpoints, self._legacy)
        if is_written and not self._firewall_dirty:
            return
        if text != self._text:
            self._table, self._refused_rules = await netns.in_new(partial(self._acceptable, rules, self._needed(rules)))
            self._text = text
        self._firewall_dirty = False
        try:
            if await netns.in_thread(lambda: self._nftables.apply(self._table)):
                self.firewall_writes += 1
                log.info("firewall.written", rules=text.count("masquerade"))
            self._notifications.chains = await forwarding.allow_forwarding(forwarded, endpoints)
            if forwarded and not self._forwarded:  # the node's port is there, and with it our rules
                await netns.in_thread(inherited_rules.remove)
            self._forwarded, self._endpoints, self._legacy = forwarded, endpoints, legacy
        except OSError:
            self._firewall_dirty = True  # until the write has succeeded
            raise

    async def _forget_connections(self, values: list[HostState]) -> None:
        """Call it after the firewall is written: nftables sees only the first packet of a connection."""
        wanted, before = frozenset(v for v in values if isinstance(v, Translation)), self._translations
        source_nat = {v.block: v.settings for v in values if isinstance(v, SourceTranslation)}
        changed = [block for block, settings in source_nat.items() if self._source_nat.get(block, settings) != settings]

        def forget() -> None:
            with Netlink(NETFILTER) as netfilter:
                conntrack.forget(netfilter, wanted, before - wanted, wanted - before)
                conntrack.forget_datagrams(netfilter, changed)

        if wanted != before or changed:
            await netns.in_thread(forget)
        self._translations, self._source_nat = wanted, source_nat

    def _acceptable(self, rules: list[NftSet | NftRule], needed: list[NftSet | NftRule]) -> tuple[str, list[str]]:
        """The table without the *rules* that nft refuses, and why it does. Raises ``NftError`` for one of *needed*. Blocking."""
        with suppress(nftables.NftError):
            if len(needed) < len(rules):
                self._nftables.check(nft.render(rules))
            return nft.render(rules), []
        taken, refused = list(needed), []
        self._nftables.check(nft.render(taken))
        for value in sorted((rule for rule in rules if rule not in needed), key=lambda rule: isinstance(rule, NftRule)):
            try:
                self._nftables.check(nft.render([*taken, value]))
                taken.append(value)
            except nftables.NftError as error:
                refused.append(f"{value.key}: {str(error).splitlines()[0]}")
                log.warning("rule.refused", reason=refused[-1])
        return nft.render(taken), refused
