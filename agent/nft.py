"""Our nftables table. It is rendered from the desired values and replaced as a whole.

To see whether it differs, the text is first loaded into an empty network namespace. What nft prints there is compared with what it prints
here, because nft merges networks and normalizes rules.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterable

from ovnloom.agent import netns
from ovnloom.core.desired.host import CHAINS, NftRule, NftSet, blocks

TABLE = "ovnloom"
# Not `type ipv4_addr`: with that nft 1.1 stores a description in the kernel on which nft 1.0.6 crashes, in any command for any table.
# Nodes, firewalld and the image of kube-proxy may have that version.
_KEYS = {4: "ip saddr", 6: "ip6 saddr"}
_LIST = ("list", "table", "inet", TABLE)
_FROM_PACKETS = re.compile(r"(?<=\ttimeout 1d\n)\s*elements = \{[^}]*\}\n|\s*# count \d+")


class NftError(OSError):
    """nft failed. The message is its own."""


def render(values: Iterable[NftSet | NftRule]) -> str:
    """The table as a ruleset for ``nft -f``; ``""`` if nothing is wanted in it.

    Raises ``ValueError`` for a chain or a network that is none.
    """
    values = list(values)
    rules = sorted((v for v in values if isinstance(v, NftRule)), key=lambda r: (r.priority, r.text))
    if unknown := {rule.chain for rule in rules} - CHAINS.keys():
        raise ValueError(f"there is no chain {', '.join(sorted(unknown))}; use one of {', '.join(CHAINS)}")
    lines = []
    for nft_set in sorted((v for v in values if isinstance(v, NftSet)), key=lambda s: s.name):
        options = ("size 65535", "flags dynamic,timeout", "timeout 1d") if nft_set.fields else ("flags interval", "auto-merge")
        lines += [f"\tset {nft_set.name} {{", f"\t\ttypeof {nft_set.fields or _KEYS[nft_set.family]}", *(f"\t\t{one}" for one in options)]
        if nft_set.networks:
            lines.append(f"\t\telements = {{ {', '.join(map(str, blocks(nft_set)))} }}")
        lines.append("\t}")
    for chain, kind in CHAINS.items():
        if texts := [rule.text for rule in rules if rule.chain == chain]:
            lines += [f"\tchain {chain} {{", f"\t\t{kind}; policy accept;", *(f"\t\t{text}" for text in texts), "\t}"]
    return "\n".join([f"table inet {TABLE} {{", *lines, "}", ""]) if rules else ""


async def printed(text: str) -> str:
    """The table *text* as nft prints it. Raises ``NftError`` if nft refuses it."""

    def load() -> str:
        run("-f", "-", text=text)
        return run(*_LIST)

    return await netns.in_new(load) if text else ""


async def current_table() -> str:
    """Our present table as nft prints it, without the elements that packets have added; ``""`` if there is none."""

    def read() -> str:
        try:
            return _FROM_PACKETS.sub("", run(*_LIST))
        except NftError as error:
            if "No such file" in str(error):
                return ""
            raise

    return await netns.in_thread(read)


async def replace(text: str) -> None:
    """Replaces our table by *text* in one transaction; ``""`` deletes it."""
    await netns.in_thread(lambda: run("-f", "-", text=f"table inet {TABLE}\ndelete table inet {TABLE}\n{text}"))


def run(*arguments: str, text: str = "") -> str:
    """What nft prints; *text* is its standard input. Blocking. Raises ``NftError``."""
    done = subprocess.run(["nft", *arguments], input=text, text=True, capture_output=True, check=False)
    if done.returncode:
        raise NftError(f"nft {' '.join(arguments)}: {done.stderr.strip()}")
    return done.stdout
