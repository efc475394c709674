"""Our tables do not crash the nft 1.0.6 of a node, of firewalld or of kube-proxy's image (see ``agent/firewall/nft.py``).

The image's nft loads them. The host's own then has to work, which on Debian 12 is 1.0.6. On any host the kernel is asked for what that
version crashes on: a set whose key or data is described by a constant instead of an expression.
"""

from __future__ import annotations

import os
import shutil
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from ovnloom.plugins.encryption import rules
from ovnloom.sdk.internal.kernel import nftables
from tests.agent.conftest import running
from tests.agent.node import Node, root_folder, sh
from tests.conventions import repository

pytestmark = pytest.mark.node

RELEASED = "table inet ovnloom {\n set nodes4 { type ipv4_addr; flags interval; auto-merge; }\n}"
GET_SETS, DUMP, NAME, USERDATA = 10 << 8 | 10, 0x301, 2, 13  # linux/netfilter/nf_tables.h
KEY_TYPEOF, DATA_TYPEOF, CONSTANT = 3, 4, 4  # libnftnl/udata.h; EXPR_VALUE of nft


@pytest.fixture
def hosts_nft(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Its path. `nft` is the image's from now on."""
    own, root = shutil.which("nft"), root_folder()
    assert own and root
    (tmp_path / "nft").write_text(f'#!/bin/sh\nexec chroot {root} /usr/sbin/nft "$@"\n')
    (tmp_path / "nft").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    return own


def sets_in_the_kernel() -> Iterator[tuple[str, bytes]]:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 12) as netlink:
        netlink.send(struct.pack("=IHHII4x", 20, GET_SETS, DUMP, 0, 0))
        data = netlink.recv(1 << 20)
        while (head := struct.unpack_from("=IH", data))[1] != 3:  # NLMSG_DONE
            body, attributes = data[20 : head[0]], {}
            while body:
                size, kind = struct.unpack_from("=HH", body)
                attributes[kind], body = body[4:size], body[(size + 3) & ~3 :]
            yield attributes[NAME].decode().rstrip("\0"), attributes.get(USERDATA, b"")
            data = data[head[0] :] or netlink.recv(1 << 20)


def fatal_sets() -> list[str]:
    found = []
    for name, userdata in sets_in_the_kernel():
        at = 0
        while at < len(userdata):
            if userdata[at] in (KEY_TYPEOF, DATA_TYPEOF) and struct.unpack_from("=I", userdata, at + 4) == (CONSTANT,):
                found.append(name)
            at += 2 + userdata[at + 1]
    return found


async def test_the_sets_of_the_released_agent_are_replaced_by_harmless_ones(a_node: Node, hosts_nft: str) -> None:
    nftables.run("-f", "-", text=RELEASED)
    assert fatal_sets() == ["nodes4"], "this test no longer sees the fault"
    steering = rules.Steering(("192.0.2.1", "fd00::1"), (6081, 4789), {}, strict=True, clear_networks=("10.0.0.0/8",))
    nftables.run("-f", "-", text=rules.tables(steering, by_bridge=False))
    async with running(a_node) as bed:
        await bed.ready()
        await bed.settled()
        assert bed.agent.host.firewall_writes == 1
    sh(hosts_nft, "--json", "list", "ruleset")
    sh(hosts_nft, "add table inet mine; add chain inet mine input; add rule inet mine input tcp dport 22 accept")
    assert {"nodes4", "nodes6", "subnets4", "routed_in4"} <= dict(sets_in_the_kernel()).keys()
    assert fatal_sets() == []


def test_no_other_table_of_the_node_has_maps_or_declares_sets() -> None:
    """Those in the namespaces of pods may."""
    in_pods = ("natgateway", "egressgateway")
    sources = [*repository.ROOT.glob("plugins/underlay/uplink/*.py"), *repository.ROOT.glob("plugins/*/*.py")]
    texts = {path: path.read_text() for path in sources if path.parent.name not in in_pods}
    assert not [path for path, text in texts.items() if any(words in text for words in ("map {", "type ipv4_addr", "type ipv6_addr"))]
