"""The nodes' side: a node takes no packet from the networks of a list."""

from collections.abc import Iterable

from blocklist.kinds import BLOCKLISTS, blocked, families
from ovnloom.sdk import Kind, Object, Plugin, View, hookimpl
from ovnloom.sdk.node import HostState, NftRule, NftSet


class BlocklistAgent(Plugin):
    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [BLOCKLISTS]

    @hookimpl
    def node_state(self, view: View) -> Iterable[HostState]:
        for family, blocks in families(blocked(view)):
            yield NftSet(f"blocklist{family}", family, frozenset(blocks))
            yield NftRule("input", 50, f"{'ip' if family == 4 else 'ip6'} saddr @blocklist{family} drop")
