"""What a pod's veth lets pass if Cilium is chained. A tc filter that drops everything stands in Cilium's place."""

from __future__ import annotations

import errno
import json
import sys
from pathlib import Path

import pytest

from ovnloom.agent.pods import ndp_bypass
from tests.agent.conftest import Bed
from tests.agent.node import sh
from tests.agent.test_on_a_node import PORT

pytestmark = pytest.mark.node

NEIGHBOUR = "fd00:10:16::9"
UNKNOWN_HOOK = 9999  # as the tcx hook is to Linux before 6.6
DROP_ALL = ("bpf", "da", "bytecode", "1,6 0 0 2")
CONNECT = "import socket, sys; link = socket.socket(socket.AF_INET6); link.settimeout(2); print(link.connect_ex((sys.argv[1], 9)))"


def chain(bed: Bed, last_plugin: str) -> None:
    folder = bed.node.home / "net.d"
    folder.mkdir(exist_ok=True)
    (folder / "05-chain.conflist").write_text(json.dumps({"plugins": [{"type": "kube-ovn"}, {"type": last_plugin}]}))


@pytest.mark.parametrize(("last_plugin", "is_resolved"), [("cilium-cni", True), ("bandwidth", False)])
async def test_only_neighbour_solicitations_bypass_cilium(bed: Bed, netns: str, last_plugin: str, is_resolved: bool) -> None:
    chain(bed, last_plugin)
    bed.pod()
    assert (await bed.add(netns)).status == 200

    bed.node.vsctl("del-port", PORT)  # the node itself answers instead of the switch
    sh("sysctl", f"net.ipv6.conf.{PORT}.disable_ipv6=0")
    sh("ip", "address", "add", f"{NEIGHBOUR}/112", "dev", PORT, "nodad")
    sh("tc", "qdisc", "replace", "dev", PORT, "clsact")
    sh("tc", "filter", "add", "dev", PORT, "ingress", *DROP_ALL)
    in_pod = ("ip", "netns", "exec", Path(netns).name)

    assert sh(*in_pod, sys.executable, "-c", CONNECT, NEIGHBOUR).strip() != str(errno.ECONNREFUSED)
    assert ("lladdr" in sh(*in_pod, "ip", "neighbour", "show", NEIGHBOUR)) == is_resolved


async def test_a_pod_starts_and_is_told_if_the_kernel_has_no_tcx_hook(bed: Bed, netns: str, monkeypatch: pytest.MonkeyPatch) -> None:
    reasons: list[str] = []
    monkeypatch.setattr(bed.agent.events, "warn", lambda kind, obj, reason, message: reasons.append(reason))
    monkeypatch.setattr(ndp_bypass, "_TCX_INGRESS", UNKNOWN_HOOK)
    chain(bed, "cilium-cni")
    bed.pod()
    assert (await bed.add(netns)).status == 200
    assert "NeighbourDiscoveryIntercepted" in reasons
