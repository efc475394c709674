"""Brings the network namespace of one pod into the state that a plugin wants."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import astuple, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TypeVar

from ovnloom.agent.firewall.nft import TABLE
from ovnloom.agent.pod_network import conntrack, rates
from ovnloom.agent.pod_network.nft_script import Table, difference, ruleset
from ovnloom.agent.pod_network.undo_log import UndoLog
from ovnloom.agent.pods.announce import announce
from ovnloom.agent.pods.veth import PodInterface
from ovnloom.core.desired.host import Address, Sysctl
from ovnloom.core.desired.pod_network import PodNetworkState, PodRoute, PodRoutingRule, RateLimit, Translation
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.nftables import NftError, NftTables
from ovnloom.sdk.internal.kernel.reconcile import POD_NETWORK_PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER, Netlink
from ovnloom.sdk.internal.kernel.rules import RoutingRule
from ovnloom.sdk.internal.pod_values import Answer

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Outcome:
    """*errors* has a message for each refused value that all entries need; *refused* one for each entry whose own value was refused.

    *missing* are awaited interfaces; what needs them is not applied yet. *carriers* says for each interface whether it has one.
    """

    writes: int = 0
    errors: Sequence[str] = ()
    missing: frozenset[str] = frozenset()
    refused: Mapping[str, str] = field(default_factory=dict)
    carriers: Mapping[str, bool] = field(default_factory=dict)


class PodNamespace:
    """*namespace* is its file descriptor, *undo_log* the file for what has to be remembered. Run one ``apply`` at a time."""

    def __init__(self, namespace: int, undo_log: Path) -> None:
        self._namespace, self._undo_log, self._nftables = namespace, UndoLog(undo_log), NftTables(f"inet {TABLE}")
        self._table = Table()
        self._translations = self._undo_log.changes.translations  # those that the connections agree with
        self._last_good: Answer | None = None

    async def apply(self, answer: Answer, awaited: Mapping[str, Collection[str]] | None = None) -> Outcome:
        """Writes what differs from *answer*. If nftables refuses what all entries need, the last answer that it took is applied.

        *awaited* are interfaces that another program makes, with the addresses that they have when it is done. Raises ``OSError`` if the
        namespace cannot be read.
        """
        try:
            try:
                outcome = await self._apply(answer, awaited or {})
            except NftError:
                if not (refused := await netns.inside(self._namespace, partial(_refused_by_nftables, answer, self._last_good))):
                    raise
                answer = answer.without(refused)
                outcome = await self._apply(answer, awaited or {})
        except NftError as error:
            repaired = Outcome() if self._last_good is None else await self._apply(self._last_good, awaited or {})
            return replace(repaired, errors=[_first_mistake(error)])
        self._last_good = answer
        return outcome

    async def _apply(self, answer: Answer, awaited: Mapping[str, Collection[str]]) -> Outcome:
        outcome, arrived = await netns.inside(self._namespace, lambda: self._apply_inside(answer, awaited))
        for interface in arrived:
            await announce(interface, self._namespace)
        return outcome

    def _apply_inside(self, answer: Answer, awaited: Mapping[str, Collection[str]]) -> tuple[Outcome, list[PodInterface]]:
        """Filters and limits come first, so that no packet passes without them. Also returns the addresses to announce."""
        with Kernel(POD_NETWORK_PROTOCOL) as kernel, Netlink(NETFILTER) as netfilter:
            missing = _missing(kernel, awaited)
            values = [value for value in answer.values if missing.isdisjoint(_links_of(value))] if missing else answer.values
            translations, classes = frozenset(_only(Translation, values)), rates.class_numbers(_only(RateLimit, values))
            self._undo_log.update(translations=self._undo_log.changes.translations | translations)
            table = _table(values, classes)
            writes = int(self._nftables.apply(ruleset(table), difference=difference(self._table, table)))
            self._table = table
            rates.apply(kernel, classes)
            arrived = self._undo_log.set_addresses(kernel, _only(Address, values))
            self._undo_log.set_routes(kernel, {route.key: _within_mtu(route, kernel) for route in _only(PodRoute, values)})
            kernel.set_rules({RoutingRule(*astuple(rule)): rule.key for rule in _only(PodRoutingRule, values)})
            self._undo_log.set_sysctls(kernel, _only(Sysctl, values))
            with kernel.attempt("connections"):
                removed, added = self._undo_log.changes.translations - translations, translations - self._translations
                conntrack.forget(netfilter, translations, removed, added)
                self._translations = translations
                self._undo_log.update(translations=translations)
            failures = kernel.take_errors()
        announced = [
            PodInterface(link, link, kernel.devices[link].mac, tuple(new.address for new in arrived if new.link == link), (), 0)
            for link in sorted({address.link for address in arrived} - {"lo"})
        ]
        errors, refused = [], dict(answer.refused)
        for message, keys in failures.items():
            refused = {entry: message for key in keys for entry in answer.entries.get(key, ())} | refused
            if any(key not in answer.entries for key in keys):
                errors.append(message)
        carriers = {name: link.carrier for name, link in kernel.devices.items() if name not in missing}
        return Outcome(writes + kernel.netlink.writes + netfilter.writes, errors, missing, refused, carriers), announced


def _table(values: Sequence[PodNetworkState], classes: Mapping[RateLimit, int]) -> Table:
    return Table.of([*values, rates.chain(classes)] if classes else values)


def _refused_by_nftables(answer: Answer, last_good: Answer | None) -> dict[str, str]:
    """The entries that keep nftables from taking *answer*, found by halving. Of two that clash, the one that is applied already stays.

    Raises ``NftError`` if it refuses what all entries need.
    """
    undecided = {entry for entries in answer.entries.values() for entry in entries} - answer.refused.keys()
    refused = dict(answer.refused)

    def check(left_out: Collection[str]) -> None:
        values = answer.without(dict.fromkeys((*refused, *left_out), "")).values
        NftTables(f"inet {TABLE}").check(ruleset(_table(values, rates.class_numbers(_only(RateLimit, values)))))

    def decide(entries: Sequence[str]) -> None:
        try:
            check(undecided.difference(entries))
        except NftError as error:
            if len(entries) == 1:
                refused[entries[0]] = _first_mistake(error)
            else:
                decide(entries[: len(entries) // 2])
                decide(entries[len(entries) // 2 :])
        undecided.difference_update(entries)

    check(undecided)
    applied = set(last_good.values if last_good else ())
    changed = {entry for value in answer.values if value not in applied for entry in answer.entries.get(value.key, ())}
    for entries in filter(None, (sorted(undecided - changed), sorted(undecided & changed))):
        decide(entries)
    return refused


def _within_mtu(route: PodRoute, kernel: Kernel) -> PodRoute:
    is_smaller = any(route.mtu < link.mtu for hop in route.hops if (link := kernel.devices.get(hop.link)))
    return route if is_smaller else replace(route, mtu=0)


def _only(type_: type[T], values: Sequence[object]) -> list[T]:
    return [value for value in values if isinstance(value, type_)]


def _missing(kernel: Kernel, awaited: Mapping[str, Collection[str]]) -> frozenset[str]:
    present = kernel.addresses() if awaited else []
    up = {name for name, device in kernel.devices.items() if device.up}
    return frozenset(name for name, own in awaited.items() if name not in up or any(Address(name, text) not in present for text in own))


def _links_of(value: PodNetworkState) -> Collection[str]:
    """The interfaces without which *value* cannot be applied."""
    match value:
        case Address(link) | RateLimit(link):
            return [link]
        case PodRoute():
            return [hop.link for hop in value.hops]
        case Sysctl(path):
            return path.split("/")
    return ()


def _first_mistake(error: NftError) -> str:
    """The message of nft and the line that it quotes."""
    return "nftables: " + (": ".join(line.strip() for line in str(error).partition("Error: ")[2].splitlines()[:2]) or str(error))
