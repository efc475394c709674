"""Lets the traffic of pods through other firewalls of the node (Docker's, ufw's, an administrator's) that
drop forwarded packets by default.

A packet must be accepted by every chain, so a rule in our own table is not enough. Each chain that drops by default gets rules of ours, as
kube-proxy and Docker do it, too: at the end, or before the rule that drops the rest. What earlier rules drop stays dropped.

Tables of nftables, also those of iptables-nft, are read in the JSON format of ``nft`` (libnftables-json(5)). Those of iptables-legacy can
only be changed by that program.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import structlog

from ovnloom.agent import nft
from ovnloom.sdk.internal.kernel import netns, nftables, programs

log = structlog.get_logger()

COMMENT = nft.TABLE  # of each of our rules; ``notifications`` recognizes them by it
LEGACY = {"iptables-legacy": "ip_tables_names", "ip6tables-legacy": "ip6_tables_names"}  # and where the kernel says which tables there are
_DIRECTIONS = {"iifname": "-i", "oifname": "-o"}
_PASSIVE = {"counter", "log"}

Rule: TypeAlias = Mapping[str, Any]


class Chain(NamedTuple):
    family: str
    table: str
    name: str

    def __str__(self) -> str:
        return " ".join(self)


class Traffic(NamedTuple):
    """One of the two rules for a link."""

    direction: str
    link: str


Read: TypeAlias = Callable[[Chain], list[Rule]]


def base_chains(listing: str) -> dict[Chain, bool]:
    """The other chains of the hook ``forward``, and whether their policy is ``drop``, from the output of ``nft -j list chains``."""
    chains = [entry["chain"] for entry in json.loads(listing)["nftables"] if "chain" in entry]
    return {
        Chain(chain["family"], chain["table"], chain["name"]): chain.get("policy") == "drop"
        for chain in chains
        if chain.get("hook") == "forward" and chain["family"] in ("ip", "ip6", "inet") and chain["table"] != nft.TABLE
    }


def nft_commands(chain: Chain, drops: bool, read: Read, links: Iterable[str]) -> list[str]:
    """The commands for ``nft -f`` that let the traffic of *links* through *chain*. *drops*: its policy is ``drop``."""
    rules = read(chain)
    last = _dropping(chain, read, frozenset())
    wanted = [Traffic(direction, link) for link in sorted(links) for direction in _DIRECTIONS] if drops or last is not None else []
    kept: dict[Traffic, Rule] = {}
    for rule in rules[:last]:
        if (traffic := _accepted(rule)) in wanted:
            kept.setdefault(traffic, rule)
    stale = [rule for rule in rules if rule.get("comment") == COMMENT and rule not in kept.values()]
    place = f"add rule {chain}" if last is None else f"insert rule {chain} position {rules[last]['handle']}"
    added = [f'{place} {traffic.direction} "{traffic.link}" accept comment "{COMMENT}"' for traffic in wanted if traffic not in kept]
    return added + [f"delete rule {chain} handle {rule['handle']}" for rule in stale]


def _dropping(chain: Chain, read: Read, seen: frozenset[Chain]) -> int | None:
    """The number of the first rule of *chain* that drops every packet, if there is one."""
    for number, rule in enumerate(read(chain)):
        verdict = _verdict(rule)
        if verdict in ("accept", "return"):
            return None
        if verdict in ("drop", "reject"):
            return number
        target = chain._replace(name=verdict)
        if verdict and target not in seen and _dropping(target, read, seen | {chain}) is not None:
            return number
    return None


def _verdict(rule: Rule) -> str:
    """The verdict of *rule* for every packet, or the chain to which it jumps. ``""``: none, or it depends on the packet."""
    verdict = ""
    for statement in rule["expr"]:
        if not isinstance(statement, dict):  # nft has no JSON for it, as for a jump into a chain without a name: it writes text
            return ""
        [(word, value)] = statement.items()
        if word in _PASSIVE or (word == "xt" and value and value.get("name") == "comment"):
            continue
        if word in ("jump", "goto"):
            if not isinstance(value, dict):
                return ""
            verdict = str(value["target"])
        elif word == "xt" and value and value.get("type") == "target" and value.get("name") in ("REJECT", "DROP"):
            verdict = "reject"
        elif word in ("accept", "drop", "reject", "return"):
            verdict = word
        else:
            return ""
    return verdict


def _accepted(rule: Rule) -> Traffic | None:
    """The traffic that *rule* accepts, if it does nothing else. iptables-restore may have rewritten our rule in another form."""
    words = [
        statement
        for statement in rule["expr"]
        if not isinstance(statement, dict) or (not _PASSIVE & statement.keys() and statement.get("xt", {}).get("name") != "comment")
    ]
    match words:
        case [{"match": {"op": "==", "left": {"meta": {"key": direction}}, "right": str(link)}}, {"accept": _}]:
            return Traffic(direction, link)
    return None


def open_nftables(links: Iterable[str]) -> dict[Chain, str]:
    """Lets the traffic of *links* through all chains of nftables; without links it removes our rules.

    Returns the chains, each with the error if it could not be changed (else ``""``). Blocking. Raises ``NftError`` if they cannot be read.
    """
    links, known = frozenset(links), dict[Chain, list[Rule]]()

    def read(chain: Chain) -> list[Rule]:
        if chain not in known:
            listed = json.loads(nftables.run("-j", "list", "chain", *chain))["nftables"]
            known[chain] = [entry["rule"] for entry in listed if "rule" in entry]
        return known[chain]

    reasons = {}
    for chain, drops in base_chains(nftables.run("-j", "list", "chains")).items():
        reasons[chain] = ""
        try:
            if commands := nft_commands(chain, drops, read, links):
                log.info("forwarding.written", chain=str(chain), rules=commands)
                nftables.run("-f", "-", text="\n".join([*commands, ""]))
        except nftables.NftError as error:  # a table may have an owner that lets nobody else change it: firewalld's has
            reasons[chain] = str(error)
    return reasons


def legacy_tables() -> frozenset[str]:
    """The programs of iptables-legacy that have a table ``filter`` on this node."""

    def names(file: str) -> list[str]:
        try:
            return Path("/proc/thread-self/net", file).read_text().split()
        except FileNotFoundError:
            return []

    return frozenset(program for program, file in LEGACY.items() if "filter" in names(file))


def open_legacy(links: Iterable[str]) -> None:
    """Adds our rules to iptables-legacy. It sends no notifications, so they are added whether it drops or not, and stay."""
    for program in sorted(legacy_tables()):
        held = _iptables(program, "-S", "FORWARD").splitlines()[1:]
        last = next((n for n, rule in enumerate(held, 1) if rule.startswith(("-A FORWARD -j REJECT", "-A FORWARD -j DROP"))), 0)
        for words in legacy_rules(links):
            if f"-A FORWARD {' '.join(words)}" not in held:
                log.info("forwarding.written", program=program, rule=words)
                _iptables(program, *(("-I", "FORWARD", str(last)) if last else ("-A", "FORWARD")), *words)


def legacy_rules(links: Iterable[str]) -> Iterator[tuple[str, ...]]:
    for link in sorted(links):
        for option in _DIRECTIONS.values():
            yield (option, link, "-m", "comment", "--comment", COMMENT, "-j", "ACCEPT")


def _iptables(program: str, *words: str) -> str:
    return programs.run(program, "-w", "10", *words)


async def allow_forwarding(links: Iterable[str]) -> frozenset[str]:
    """Lets the traffic of *links* through nftables and iptables-legacy. Returns the names of the chains of the hook ``forward``."""

    def work() -> dict[Chain, str]:
        reasons = open_nftables(links)
        open_legacy(links)
        return reasons

    reasons = await netns.in_thread(work)
    for chain, reason in reasons.items():
        if reason:
            hint = "let its firewall accept what is forwarded from and to ovn0"
            log.warning("forwarding.blocked", chain=str(chain), reason=reason, hint=hint)
    return frozenset(chain.name for chain in reasons)
