"""What other firewalls drop by default gets past them if it is from or to the node's port, or the node has translated it to a VLAN."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from ovnloom.agent.firewall import forwarding
from ovnloom.sdk.internal.kernel import netns, nftables
from tests.agent.node import need_node, root_folder, sh, wait

pytestmark = pytest.mark.node

DOCKER = """
table ip filter {
  chain DOCKER-USER { return; }
  chain FORWARD {
    type filter hook forward priority filter; policy drop;
    jump DOCKER-USER
    oifname "docker0" accept
  }
}"""
UFW = """
table ip6 filter {
  chain ufw-reject-forward { counter reject; }
  chain FORWARD {
    type filter hook forward priority filter; policy accept;
    ip6 saddr fd00::/64 drop
    counter jump ufw-reject-forward
    accept
  }
}"""
OPEN = """
table inet own {
  chain forward {
    type filter hook forward priority 10; policy accept;
    iifname "eth7" drop
    iifname "eth8" jump { accept; }
    ct state established accept
    accept
    drop
  }
  chain in { type filter hook input priority 0; policy drop; }
}"""


def rules(chain: str) -> list[str]:
    lines = sh("nft", "list", "chain", *chain.split()).splitlines()
    return [line.strip() for line in lines[3:-2]]


OURS = ['iifname "ovn0" accept comment "ovnloom"', 'oifname "ovn0" accept comment "ovnloom"']


@pytest.mark.parametrize(
    ("table", "chain", "place"), [(DOCKER, "ip filter FORWARD", 2), (UFW, "ip6 filter FORWARD", 1), (OPEN, "inet own forward", None)]
)
async def test_rules_come_where_the_default_begins(table: str, chain: str, place: int | None) -> None:
    need_node()

    def work() -> None:
        nftables.run("-f", "-", text=table)
        before = rules(chain)
        wanted = before if place is None else [*before[:place], *OURS, *before[place:]]
        for _ in range(2):
            assert set(forwarding.open_nftables(["ovn0"]).values()) == {""}
            assert rules(chain) == wanted
        forwarding.open_nftables([])
        assert rules(chain) == before

    await netns.in_new(work)


async def test_a_default_that_comes_before_our_rules_is_overtaken() -> None:
    need_node()

    def work() -> list[str]:
        nftables.run("-f", "-", text=DOCKER)
        forwarding.open_nftables(["ovn0"])
        nftables.run("insert", "rule", "ip", "filter", "FORWARD", "drop")
        forwarding.open_nftables(["ovn0"])
        return rules("ip filter FORWARD")

    assert await netns.in_new(work) == [*OURS, "drop", "jump DOCKER-USER", 'oifname "docker0" accept']


async def test_a_table_that_only_its_owner_may_change_is_told_of() -> None:
    """As firewalld's."""
    need_node()

    def work() -> dict[forwarding.Chain, str]:
        with subprocess.Popen(["nft", "-i"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True) as owner:
            assert owner.stdin
            owner.stdin.write(
                "add table inet theirs { flags owner; }\nadd chain inet theirs f { type filter hook forward priority 0; policy drop; }\n"
            )
            owner.stdin.flush()
            wait(lambda: "policy drop" in sh("nft", "list", "ruleset"), "the owner's table")
            found = forwarding.open_nftables(["ovn0"])
            owner.stdin.close()
        return found

    [(chain, reason)] = (await netns.in_new(work)).items()
    assert str(chain) == "inet theirs f" and "not permitted" in reason


@pytest.fixture
def old_iptables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The programs, from where the switch comes from."""
    need_node()
    root = root_folder()
    if not shutil.which("iptables-legacy"):
        names = (*forwarding.LEGACY, *forwarding.IPTABLES_NFT.values())
        for program in (f"{name}{part}" for name in names for part in ("", "-save", "-restore")):
            script = f'#!/bin/sh\nexec unshare -m sh -c \'mount -t tmpfs t {root}/run; exec chroot {root} {program} "$@"\' - "$@"\n'
            (tmp_path / program).write_text(script)
            (tmp_path / program).chmod(0o755)
        monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


async def test_the_old_iptables(old_iptables: None) -> None:
    def work() -> None:
        forwarding.open_legacy(["ovn0"])
        assert not forwarding.legacy_tables(), "a node that does not have it does not get it"
        sh("iptables-legacy", "-P", "FORWARD", "DROP")
        sh("iptables-legacy", "-A", "FORWARD", "-i", "eth7", "-j", "DROP")
        sh("iptables-legacy", "-A", "FORWARD", "-j", "REJECT")
        for _ in range(2):
            forwarding.open_legacy(["ovn0"])
            rules = sh("iptables-legacy", "-S", "FORWARD").splitlines()[1:]
            ours = sorted(" ".join(("-A", "FORWARD", *rule)) for rule in forwarding.legacy_rules(["ovn0"]))
            assert (rules[0], sorted(rules[1:3])) == ("-A FORWARD -i eth7 -j DROP", ours) and "REJECT" in rules[3] and len(rules) == 4

    await netns.in_new(work)


OFFICE, SHOP, OFFICE6 = "172.28.10.0/24", "172.28.20.0/24", "fd00:172:28:10::/64"


@pytest.mark.parametrize("program", ["iptables-legacy", "iptables-nft", "ip6tables-legacy", "ip6tables-nft"])
async def test_iptables_gets_rules_for_endpoints_that_it_can_list(old_iptables: None, program: str) -> None:
    def endpoints_after(*blocks: str) -> list[str]:
        assert not any(forwarding.open_nftables(["ovn0"], blocks).values())
        forwarding.open_legacy(["ovn0"], blocks)
        *accepting, last = sh(program, "-S", "FORWARD").splitlines()[1:]
        assert "REJECT" in last and sum("ovn0" in rule for rule in accepting) == 2
        return re.findall(r"--ctstate DNAT --ctreplsrc (\S+)", "\n".join(accepting))

    def work() -> None:
        sh(program, "-A", "FORWARD", "-j", "REJECT")
        of_family = [OFFICE6] if program.startswith("ip6") else [OFFICE, SHOP]
        for _ in range(2):
            assert sorted(endpoints_after(OFFICE, SHOP, OFFICE6)) == of_family
        assert endpoints_after(OFFICE, OFFICE6) == of_family[:1]
        assert not endpoints_after()

    await netns.in_new(work)


@pytest.mark.parametrize(("chain", "blocks"), [("inet own forward", [OFFICE, OFFICE6]), ("ip filter FORWARD", [OFFICE])])
async def test_nftables_gets_rules_for_endpoints_once(old_iptables: None, chain: str, blocks: list[str]) -> None:
    """The second chain has the name of one of iptables, which cannot read its rule."""

    def work() -> None:
        nftables.run("add", "table", *chain.split()[:2])
        nftables.run("-f", "-", text=f"add chain {chain} {{ type filter hook forward priority 0; policy drop; }}")
        nftables.run("-f", "-", text=f"add rule {chain} ct state established accept")
        forwarding.open_nftables([], [OFFICE, OFFICE6])
        written = sh("nft", "--handle", "list", "ruleset")
        assert re.findall(r"ct status dnat ct reply ip6? saddr (\S+) accept", written) == blocks
        forwarding.open_nftables([], [OFFICE, OFFICE6])
        assert sh("nft", "--handle", "list", "ruleset") == written
        forwarding.open_nftables([])
        assert rules(chain) == ["ct state established accept"]

    await netns.in_new(work)
