"""Reconciles nftables tables. Blocking, in the network namespace of the calling thread.

nft merges networks and normalizes rules. So to compare a ruleset, it is loaded into an empty network namespace and listed there.
A set with a timeout is filled by rules, so its elements are neither compared nor lost when the table changes.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress

from ovnloom.sdk.internal.kernel import netns, programs
from ovnloom.sdk.internal.kernel.reconcile import PROTOCOL, Kernel
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER, Netlink

_GET_GENERATION, _GENERATION = 10 << 8 | 16, 1  # NFT_MSG_GETGEN of NFNL_SUBSYS_NFTABLES, NFTA_GEN_ID
_BLOCK = re.compile(r"^\t(\w+ \S+) \{.*?^\t\}$", re.MULTILINE | re.DOTALL)
_ELEMENTS = re.compile(r"^\t\telements = \{(.*?)\}$", re.MULTILINE | re.DOTALL)
_TIMEOUT = "\t\ttimeout "  # in the declaration of a set


NftError = programs.ProgramError  # nft has refused something


class NftTables:
    """The tables with these *names*, such as ``"inet mine"``. Blocking, in the network namespace of the calling thread."""

    def __init__(self, *names: str) -> None:
        self._names = names
        self._ruleset, self._generation = "", -1  # the kernel counts transactions, and had this ruleset at that count
        self._normalized: tuple[str, list[object]] | None = None

    def apply(self, ruleset: str, *, difference: str | None = None, devices: Collection[str] = ()) -> bool:
        """Replaces the tables by *ruleset* in one transaction, if they differ; ``""`` deletes them. Returns whether it wrote.

        *difference* is a shorter script from the last ruleset to this one. *devices* are those that must exist for *ruleset* to load.
        Raises ``OSError``, and then nothing has changed.
        """
        with Netlink(NETFILTER) as netfilter:
            generation = int.from_bytes(netfilter.get(_GET_GENERATION, bytes(4)).get(_GENERATION), "big")
        known = generation == self._generation and not devices  # a device takes its chains along without a transaction
        if differs := ruleset != self._ruleset if known else self._differs(ruleset, devices):
            self._write(ruleset, difference if known else None)
        self._ruleset, self._generation = ruleset, generation + differs
        return differs

    def check(self, ruleset: str) -> None:
        """Raises ``OSError`` if nft or the kernel would refuse *ruleset*."""
        run("--check", "-f", "-", text=self._replacement(ruleset))

    def _write(self, ruleset: str, difference: str | None) -> None:
        if difference:
            with suppress(NftError):  # some versions of nft cannot delete and add overlapping ranges in one transaction
                run("-f", "-", text=difference)
                return
        if _TIMEOUT in ruleset:
            with suppress(NftError):  # somebody has changed the table, or it is not there
                run("-f", "-", text="".join(_emptying(name, ruleset) for name in self._names) + ruleset)
                return
        run("-f", "-", text=self._replacement(ruleset))

    def _replacement(self, ruleset: str) -> str:
        return "".join(f"add table {name}\ndelete table {name}\n" for name in self._names) + ruleset

    def _differs(self, ruleset: str, devices: Collection[str]) -> bool:
        def load() -> list[object]:
            with Kernel(PROTOCOL) as kernel:
                for name in devices:
                    kernel.add_link(name, "veth")
            run("-f", "-", text=ruleset)
            return self._listings()

        if not (held := self._listings()) or not ruleset:
            return bool(held or ruleset)
        if self._normalized is None or self._normalized[0] != ruleset:
            try:
                self._normalized = ruleset, netns.in_new_blocking(load)
            except NftError:  # a rule may name an interface that is not there
                return True
        return held != self._normalized[1]

    def _listings(self) -> list[object]:
        listings: list[object] = []
        for name in self._names:
            try:
                listings.append(_comparable(run("--stateless", "list", "table", *name.split())))
            except NftError as error:
                if "No such file" not in str(error):
                    raise
        return listings


def _emptying(table: str, ruleset: str) -> str:
    """Returns a script that deletes all in *table* but the sets with a timeout that *ruleset* declares alike. Raises ``NftError``."""
    held, wanted = _comparable(run("--terse", "--stateless", "list", "table", *table.split())), _comparable(ruleset)
    kept = {block[1] for block in _BLOCK.finditer(ruleset) if _TIMEOUT in block[0] and held.get(block[1]) == wanted[block[1]]}
    if not kept or held.pop("table") != wanted["table"]:
        return f"delete table {table}\n"
    lines = [f"flush table {table}\n"]
    for block in sorted(held.keys() - kept, reverse=True):  # maps before the chains that they name
        kind, name = block.split()
        lines.append(f"delete {kind} {table} {name}\n")
    return "".join(lines)


def _comparable(listing: str) -> dict[str, tuple[str, list[str]]]:
    """What ``nft list table`` printed, without what depends on the order of changes, or on traffic."""
    blocks = {"table": (" ".join(_BLOCK.sub("", listing).split()), list[str]())}
    for block in _BLOCK.finditer(listing):
        rest, elements = re.sub(r"\s*# count \d+", "", _ELEMENTS.sub("", block[0])), _ELEMENTS.search(block[0])
        managed = elements[1].split(",") if elements and _TIMEOUT not in rest else []
        blocks[block[1]] = (" ".join(rest.split()), sorted(element.strip() for element in managed))
    return blocks


def run(*arguments: str, text: str = "") -> str:
    """What nft prints; *text* is its standard input. Blocking. Raises ``NftError``."""
    return programs.run("nft", *arguments, stdin=text, error_length=None)
