"""Lets the traffic of pods through other firewalls of the node (Docker's, ufw's, an administrator's) that
drop forwarded packets by default.

A packet must be accepted by every chain, so a rule in our own table is not enough. Each chain that drops by default gets rules of ours, as
kube-proxy and Docker do it, too: at the end, or before the rule that drops the rest. What earlier rules drop stays dropped.

Tables of nftables, also those of iptables-nft, are read in the JSON format of ``nft`` (libnftables-json(5)). Those of iptables-legacy can
only be changed by that program. Rules for Service endpoints match on connection tracking, and iptables-nft refuses to list a chain that has
such a match in the form of nftables. So iptables-nft writes them into its own chains.
"""

from __future__ import annotations

import ipaddress
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import structlog

from ovnloom.agent.firewall import nft
from ovnloom.sdk.internal.kernel import netns, nftables, programs

log = structlog.get_logger()

COMMENT = nft.TABLE  # of each of our rules; ``notifications`` recognizes them by it
LEGACY = {"iptables-legacy": "ip_tables_names", "ip6tables-legacy": "ip6_tables_names"}  # and where the kernel says which tables there are
_DIRECTIONS = {"iifname": "-i", "oifname": "-o"}
_PASSIVE = {"counter", "log"}
_OF_ENDPOINTS = f"-A FORWARD -m conntrack --ctstate DNAT --ctreplsrc {{}} -m comment --comment {COMMENT} -j ACCEPT"  # as it is listed

Rule: TypeAlias = Mapping[str, Any]


class Chain(NamedTuple):
    family: str
    table: str
    name: str

    def __str__(self) -> str:
        return " ".join(self)


IPTABLES_NFT = {Chain("ip", "filter", "FORWARD"): "iptables-nft", Chain("ip6", "filter", "FORWARD"): "ip6tables-nft"}


class Traffic(NamedTuple):
    """One of the two rules for a link."""

    direction: str
    link: str

    def __str__(self) -> str:
        return f'{self.direction} "{self.link}"'


class Endpoints(NamedTuple):
    """The rule for both directions of the connections that the node has translated to a CIDR."""

    block: ipaddress.IPv4Network | ipaddress.IPv6Network

    @property
    def family(self) -> str:
        return "ip" if self.block.version == 4 else "ip6"

    def __str__(self) -> str:
        return f"ct status dnat ct reply {self.family} saddr {self.block}"

    def for_iptables(self) -> str:
        return _OF_ENDPOINTS.format(self.block if self.block.num_addresses > 1 else self.block.network_address)


Read: TypeAlias = Callable[[Chain], list[Rule]]


def base_chains(listing: str) -> dict[Chain, bool]:
    """The other chains of the hook ``forward``, and whether their policy is ``drop``, from the output of ``nft -j list chains``."""
    chains = [entry["chain"] for entry in json.loads(listing)["nftables"] if "chain" in entry]
    return {
        Chain(chain["family"], chain["table"], chain["name"]): chain.get("policy") == "drop"
        for chain in chains
        if chain.get("hook") == "forward" and chain["family"] in ("ip", "ip6", "inet") and chain["table"] != nft.TABLE
    }


def nft_commands(chain: Chain, rules: list[Rule], last: int | None, wanted: list[Traffic | Endpoints]) -> list[str]:
    """Returns the commands for ``nft -f`` that make *wanted* our rules in *chain*, before its rule number *last* or at its end."""
    kept: dict[Traffic | Endpoints, Rule] = {}
    for rule in rules[:last]:
        if (traffic := _accepted(rule)) in wanted:
            kept.setdefault(traffic, rule)
    stale = [rule for rule in rules if rule.get("comment") == COMMENT and rule not in kept.values()]
    place = f"add rule {chain}" if last is None else f"insert rule {chain} position {rules[last]['handle']}"
    added = [f'{place} {traffic} accept comment "{COMMENT}"' for traffic in wanted if traffic not in kept]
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


def _accepted(rule: Rule) -> Traffic | Endpoints | None:
    """The traffic that *rule* accepts, if it does nothing else. iptables-restore may have rewritten our rule in another form."""
    words = [
        statement
        for statement in rule["expr"]
        if not isinstance(statement, dict) or (not _PASSIVE & statement.keys() and statement.get("xt", {}).get("name") != "comment")
    ]
    match words:
        case [{"match": {"op": "==", "left": {"meta": {"key": direction}}, "right": str(link)}}, {"accept": _}]:
            return Traffic(direction, link)
        case [{"match": {"right": "dnat"}}, {"match": {"op": "==", "left": {"ct": {"dir": "reply"}}, "right": source}}, {"accept": _}]:
            if rule.get("comment") == COMMENT:
                block = source if isinstance(source, str) else "{addr}/{len}".format_map(source["prefix"])
                return Endpoints(ipaddress.ip_network(block))
    return None


def open_nftables(links: Iterable[str], blocks: Collection[str] = ()) -> dict[Chain, str]:
    """Lets the traffic of *links*, and of the endpoints in *blocks*, through all chains of nftables; without any it removes our rules.

    Returns the chains, each with the error if it could not be changed (else ``""``). Blocking. Raises ``NftError`` if they cannot be read.
    """
    of_links = [Traffic(direction, link) for link in sorted(links) for direction in _DIRECTIONS]
    known: dict[Chain, list[Rule]] = {}

    def read(chain: Chain) -> list[Rule]:
        if chain not in known:
            listed = json.loads(nftables.run("-j", "list", "chain", *chain))["nftables"]
            known[chain] = [entry["rule"] for entry in listed if "rule" in entry]
        return known[chain]

    reasons = {}
    for chain, drops in base_chains(nftables.run("-j", "list", "chains")).items():
        reasons[chain] = ""
        try:
            last = _dropping(chain, read, frozenset())
            if drops or last is not None:
                _open_chain(chain, read(chain), last, of_links, _endpoints(blocks, chain.family))
            else:
                _open_chain(chain, read(chain), last, [], [])
        except programs.ProgramError as error:  # a table may have an owner that lets nobody else change it: firewalld's has
            reasons[chain] = str(error)
    return reasons


def _open_chain(chain: Chain, rules: list[Rule], last: int | None, links: list[Traffic], endpoints: list[Endpoints]) -> None:
    by_iptables = _open_with_iptables_nft(chain, rules, last, endpoints)  # first, because *last* counts the rules as they were read
    if commands := nft_commands(chain, rules, last, [*links] if by_iptables else [*links, *endpoints]):
        log.info("forwarding.written", chain=str(chain), rules=commands)
        nftables.run("-f", "-", text="\n".join([*commands, ""]))


def _open_with_iptables_nft(chain: Chain, rules: list[Rule], last: int | None, endpoints: list[Endpoints]) -> bool:
    """Writes the rules for *endpoints* if *chain* belongs to iptables-nft. Returns whether it has."""
    may_hold_ours = any({"xt": {"type": "match", "name": "conntrack"}} in rule["expr"] for rule in rules)
    if chain not in IPTABLES_NFT or not (endpoints or may_hold_ours):
        return False
    try:
        held = _forward_rules(IPTABLES_NFT[chain])
    except programs.ProgramError as error:
        if "incompatible" in str(error):  # a chain of nftables that only has the same name
            return False
        raise
    _write_endpoints(IPTABLES_NFT[chain], held, last, endpoints)
    return True


def _endpoints(blocks: Collection[str], family: str) -> list[Endpoints]:
    """Returns the rules for those of *blocks* that a table of *family* sees."""
    of_all_families = [Endpoints(ipaddress.ip_network(block, strict=False)) for block in sorted(blocks)]
    return [endpoints for endpoints in of_all_families if family in (endpoints.family, "inet")]


def _write_endpoints(program: str, held: list[str], last: int | None, endpoints: list[Endpoints]) -> None:
    """Makes *endpoints* our rules of that kind among the rules *held*, before number *last* or at the end."""
    wanted = [one.for_iptables() for one in endpoints]
    for rule in wanted:
        if rule not in held[:last]:
            _add_rule(program, last, rule.split()[2:])
    start, end = _OF_ENDPOINTS.split("{}")
    for rule in held:
        if rule.startswith(start) and rule.endswith(end) and rule not in wanted:
            log.info("forwarding.removed", program=program, rule=rule)
            _iptables(program, "-D", *rule.split()[1:])


def legacy_tables() -> frozenset[str]:
    """The programs of iptables-legacy that have a table ``filter`` on this node."""

    def names(file: str) -> list[str]:
        try:
            return Path("/proc/thread-self/net", file).read_text().split()
        except FileNotFoundError:
            return []

    return frozenset(program for program, file in LEGACY.items() if "filter" in names(file))


def open_legacy(links: Iterable[str], blocks: Collection[str] = ()) -> None:
    """Adds our rules to iptables-legacy. It sends no notifications, so they are added whether it drops or not. Those for links stay."""
    for program in sorted(legacy_tables()):
        held = _forward_rules(program)
        last = next((n for n, rule in enumerate(held) if rule.startswith(("-A FORWARD -j REJECT", "-A FORWARD -j DROP"))), None)
        for words in legacy_rules(links):
            if f"-A FORWARD {' '.join(words)}" not in held:
                _add_rule(program, last, words)
        _write_endpoints(program, held, last, _endpoints(blocks, "ip6" if program.startswith("ip6") else "ip"))


def legacy_rules(links: Iterable[str]) -> Iterator[tuple[str, ...]]:
    for link in sorted(links):
        for option in _DIRECTIONS.values():
            yield (option, link, "-m", "comment", "--comment", COMMENT, "-j", "ACCEPT")


def _forward_rules(program: str) -> list[str]:
    _policy, *rules = _iptables(program, "-S", "FORWARD").splitlines()
    return rules


def _add_rule(program: str, last: int | None, words: Iterable[str]) -> None:
    """Adds a rule before the one with the number *last*, counted from 0, or at the end."""
    place = ("-A", "FORWARD") if last is None else ("-I", "FORWARD", str(last + 1))
    log.info("forwarding.written", program=program, rule=words)
    _iptables(program, *place, *words)


def _iptables(program: str, *words: str) -> str:
    return programs.run(program, "-w", "10", *words)


async def allow_forwarding(links: Collection[str], blocks: Collection[str]) -> frozenset[str]:
    """Opens all firewalls for *links* and for the endpoints in *blocks*. Returns the names of nftables' chains of the hook ``forward``."""

    def work() -> dict[Chain, str]:
        reasons = open_nftables(links, blocks)
        open_legacy(links, blocks)
        return reasons

    reasons = await netns.in_thread(work)
    for chain, reason in reasons.items():
        if reason:
            hint = "let its firewall accept what is forwarded from and to ovn0"
            log.warning("forwarding.blocked", chain=str(chain), reason=reason, hint=hint)
    return frozenset(chain.name for chain in reasons)
