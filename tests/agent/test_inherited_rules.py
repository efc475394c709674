"""The agent removes Kube-OVN's iptables rules, ipsets and nftables tables, and nobody else's."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from ovnloom.agent.firewall import inherited_rules
from ovnloom.sdk.internal.kernel import netns, programs
from tests.agent.node import need_node, root_folder

pytestmark = pytest.mark.node

SETS = ("ovn40subnets", "ovn40subnets-nat", "ovn40natpr-1a2b-src", "KUBE-CLUSTER-IP")
OF_OTHERS = """\
*nat
:KUBE-POSTROUTING - [0:0]
-A POSTROUTING -j KUBE-POSTROUTING
-A KUBE-POSTROUTING -m set --match-set KUBE-CLUSTER-IP dst -j MASQUERADE
COMMIT
*filter
-A INPUT -p udp -m udp --dport 6081 -j ACCEPT
COMMIT
*mangle
-A OUTPUT -j MARK --set-xmark 0x0/0x1
COMMIT
"""
OF_KUBE_OVN = """\
*nat
:OVN-POSTROUTING - [0:0]
:OVN-MASQUERADE - [0:0]
:OVN-NAT-PSUBNET-0123456789ab - [0:0]
-I POSTROUTING -m comment --comment "kube-ovn postrouting rules" -j OVN-POSTROUTING
-A OVN-POSTROUTING -m set --match-set ovn40subnets-nat src -m set ! --match-set ovn40subnets dst -j OVN-MASQUERADE
-A OVN-POSTROUTING -j OVN-NAT-PSUBNET-0123456789ab
-A OVN-NAT-PSUBNET-0123456789ab -m set --match-set ovn40natpr-1a2b-src src -j MARK --set-xmark 0x90001/0x90001
-A OVN-MASQUERADE -j MASQUERADE
COMMIT
*filter
-A INPUT -m set --match-set ovn40subnets src -j ACCEPT
-A FORWARD -s 10.16.0.0/16 -m comment --comment "ovn-subnet-gateway,ovn-default"
-A OUTPUT -p udp -m udp --dport 6081 -j MARK --set-xmark 0x0
COMMIT
*mangle
:OVN-POSTROUTING - [0:0]
-A POSTROUTING -m comment --comment "kube-ovn postrouting rules" -j OVN-POSTROUTING
COMMIT
"""


@pytest.fixture(autouse=True)
def programs_of_the_image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    need_node()
    root = root_folder()
    variants = (f"{name}-{kind}-{verb}" for name in ("iptables", "ip6tables") for kind in ("nft", "legacy") for verb in ("save", "restore"))
    for program in ("ipset", "nft", *variants):
        mounts = f"mount -t tmpfs t {root}/run; mount -t proc proc {root}/proc"
        (tmp_path / program).write_text(f'#!/bin/sh\nexec unshare -m sh -c \'{mounts}; exec chroot {root} {program} "$@"\' - "$@"\n')
        (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


@pytest.mark.parametrize("iptables", ["iptables-nft", "iptables-legacy"])
async def test_only_the_rules_of_others_stay(iptables: str) -> None:
    def rules() -> list[str]:
        return [line for line in programs.run(f"{iptables}-save").splitlines() if not line.startswith("#")]

    def work() -> None:
        for name in SETS:
            programs.run("ipset", "create", name, "hash:net")
        programs.run(f"{iptables}-restore", "--noflush", stdin=OF_OTHERS)
        before = rules()
        programs.run(f"{iptables}-restore", "--noflush", stdin=OF_KUBE_OVN)
        assert len(rules()) > len(before)
        inherited_rules.remove()
        assert rules() == before
        assert programs.run("ipset", "list", "-name").split() == ["KUBE-CLUSTER-IP"]

    await netns.in_new(work)


async def test_only_the_tables_of_others_stay() -> None:
    """Kube-OVN makes no ipset when it uses nftables."""
    others = ["table ip kube-proxy", "table ip kube-ovn-own", "table inet ovnloom"]

    def work() -> None:
        for table in (*others, "table ip kube-ovn", "table ip6 kube-ovn"):
            programs.run("nft", "-f", "-", stdin=f"{table} {{ chain out {{ type nat hook postrouting priority 99; masquerade; }}; }}")
        inherited_rules.remove()
        assert programs.run("nft", "list", "tables").splitlines() == others

    await netns.in_new(work)
