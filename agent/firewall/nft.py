"""The node's nftables table, rendered from the desired values."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.core.desired.host import CHAINS, NftRule, NftSet
from ovnloom.sdk.internal.host_values import blocks

TABLE = "ovnloom"
# Not `type ipv4_addr`: with that nft 1.1 stores a description in the kernel on which nft 1.0.6 crashes, in any command for any table.
# Nodes, firewalld and the image of kube-proxy may have that version.
_KEYS = {4: "ip saddr", 6: "ip6 saddr"}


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
