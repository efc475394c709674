"""What stays of the node's table when it changes, with the image's nft."""

from __future__ import annotations

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.sdk.internal.kernel import nftables
from ovnloom.sdk.node import NftRule, NftSet
from tests.agent.node import need_node, own_network
from tests.agent.test_older_nft import hosts_nft

__all__ = ["hosts_nft"]
pytestmark = pytest.mark.node
TABLE = f"inet {nft.TABLE}"


def ruleset(*blocks: str, chain: str = "forward", fields: str = "ip saddr") -> str:
    rule = NftRule(chain, 1, f"ip saddr @pods update @seen {{ {fields} }}")
    return nft.render([NftSet("pods", 4, frozenset(blocks)), NftSet("seen", 4, fields=fields), rule])


def test_only_what_rules_have_learned_stays(hosts_nft: str) -> None:
    def write(text: str) -> str:
        assert nftables.NftTables(TABLE).apply(text)
        assert not nftables.NftTables(TABLE).apply(text), "the table is not the ruleset"
        return nftables.run("list", "table", *TABLE.split())

    need_node()
    with own_network():
        write(ruleset("10.0.0.0/24"))
        nftables.run(f"add element {TABLE} seen {{ 192.0.2.9 }}; add chain {TABLE} foreign")
        for blocks in (["10.0.0.0/23"], ["10.0.0.0/24", "10.0.2.0/24"], ["10.0.1.0/24", "10.0.2.0/24"], [], ["10.0.0.0/8"]):
            assert "192.0.2.9" in write(ruleset(*blocks))
        assert "192.0.2.9" in write(ruleset(chain="input"))
        assert "192.0.2.9" not in write(ruleset(fields="ip daddr"))
        nftables.run(f"add table {TABLE} {{ flags dormant; }}")
        assert "dormant" not in write(ruleset(fields="ip daddr"))
