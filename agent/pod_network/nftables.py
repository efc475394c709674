"""Keeps the nftables table of a pod. Blocking, in the pod's network namespace.

The kernel counts the transactions of each namespace. As long as all were ours, the table is as we left it, and only the difference is
written. Otherwise it is compared as ``agent/nft.py`` does it, and replaced if it differs.
"""

from __future__ import annotations

from contextlib import suppress

from ovnloom.agent import netns, nft
from ovnloom.agent.netlink.rtnetlink import Netlink
from ovnloom.agent.pod_network import nft_script
from ovnloom.agent.pod_network.nft_script import Table

_GET_GENERATION, _GENERATION = 10 << 8 | 16, 1  # NFT_MSG_GETGEN of NFNL_SUBSYS_NFTABLES, NFTA_GEN_ID


class Nftables:
    def __init__(self) -> None:
        self._table = Table()
        self._generation: int | None = None  # at which the kernel had that table

    def apply(self, table: Table, netfilter: Netlink) -> bool:
        """Returns whether it wrote. Raises ``NftError``, and then nothing has changed."""
        generation = _generation(netfilter)
        known = generation == self._generation
        if unchanged := table == self._table if known else _is_present(table):
            self._table, self._generation = table, generation
        else:
            self._write(table, nft_script.difference(self._table, table) if known else None)
            self._table, self._generation = table, generation + 1
        return not unchanged

    @staticmethod
    def _write(table: Table, difference: str | None) -> None:
        if difference:
            with suppress(nft.NftError):  # some versions of nft cannot delete and add overlapping ranges in one transaction
                nft.run("-f", "-", text=difference)
                return
        nft.run("-f", "-", text=nft_script.replacement(table))


def check(table: Table) -> None:
    """Raises ``NftError`` if nft or the kernel would refuse *table*. It changes nothing."""
    nft.run("--check", "-f", "-", text=nft_script.replacement(table))


def _generation(netfilter: Netlink) -> int:
    return int.from_bytes(netfilter.get(_GET_GENERATION, bytes(4)).get(_GENERATION), "big")


def _is_present(table: Table) -> bool:
    def expected() -> str:
        nft.run("-f", "-", text=nft_script.replacement(table))
        return _listing()

    present = _listing()
    if not (present and table):
        return not (present or table)
    try:
        return nft_script.comparable(present) == nft_script.comparable(netns.in_new_blocking(expected))
    except nft.NftError:  # a rule may name an interface that only the pod has
        return False


def _listing() -> str:
    try:
        return nft.run("--stateless", "list", "table", "inet", nft.TABLE)
    except nft.NftError as error:
        if "No such file" in str(error):
            return ""
        raise
