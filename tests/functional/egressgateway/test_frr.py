"""The image's script runs the real FRR with the generated configuration, with no more rights than its container has."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sdk.names import FRR_CONFIG
from tests.agent.node import sh, wait
from tests.functional.speaker.routers import Frr, need_routers, remove, root, spaces
from tests.plugins.egressgateway.objects import deployment, gateway, prepared
from tests.plugins.vpc.objects import manifest

pytestmark = pytest.mark.node

BGP = {"localASN": 65000, "peerASN": 65001, "neighbours": ["192.0.2.2"], "password": "s3cret!#", "holdTime": "9s", "connectTime": "1s"}
FABRIC = """
frr defaults datacenter
router bgp 65001
 bgp router-id 192.0.2.2
 neighbor 192.0.2.1 remote-as 65000
 neighbor 192.0.2.1 password s3cret!#
 address-family ipv6 unicast
  neighbor 192.0.2.1 activate
 address-family l2vpn evpn
  neighbor 192.0.2.1 activate
"""
# As a container: the root is read-only, and the script's two folders are volumes.
ENTER = """
root=$1 home=$2; shift 2
mount -o bind,ro "$root" "$root"; mount --rbind /dev "$root/dev"; mount -t proc proc "$root/proc"
mount --bind "$home/etc" "$root/mnt"; mount -t tmpfs tmpfs "$root/run"; mkdir "$root/run/frr"
mount --bind "$home/state" "$root/run/frr"
exec chroot "$root" "$@"
"""


@pytest.fixture
def fabric() -> Iterator[tuple[str, Frr]]:
    """The namespace of a replica, and its neighbour."""
    need_routers()
    home = Path(tempfile.mkdtemp(prefix="frr-"))
    home.chmod(0o755)
    replica, outside = f"{home.name}-replica", f"{home.name}-router"
    with spaces(replica, outside):
        sh("ip", "netns", "exec", replica, "sysctl", "-w", "net.ipv6.conf.eth0.keep_addr_on_down=1")
        for change in (("eth0", "down"), ("eth0", "name", "net1"), ("net1", "up")):
            sh("ip", "-n", replica, "link", "set", *change)
        router = Frr(outside, home / "router", root("routers"), "192.0.2.2")
        try:
            router.run(FABRIC)
            yield replica, router
        finally:
            router.stop()
            remove(home, root("routers"))


@contextmanager
def running(space: str, home: Path, template: dict[str, Any], *arguments: str) -> Iterator[list[str]]:
    """Runs the container of *template*, and gives the words before a command that runs in it."""
    for folder in ("etc", "state"):
        (home / folder).mkdir()
        (home / folder).chmod(0o777)
    (home / "etc/frr.conf").write_text(template["metadata"]["annotations"][FRR_CONFIG])
    (home / "etc/start-frr.sh").write_text((CHECKOUT / "deploy/image/scripts/start-frr.sh").read_text().replace("/etc/gateway", "/mnt"))
    shutil.copy(CHECKOUT / "deploy/image/scripts/events.py", home / "etc")
    rights = template["spec"]["securityContext"] | template["spec"]["containers"][0]["securityContext"]
    capabilities = ",".join(("-all", *(f"+{name.lower()}" for name in rights["capabilities"]["add"])))
    user = (f"--reuid={rights['runAsUser']}", f"--regid={rights['runAsGroup']}", "--clear-groups", f"--bounding-set={capabilities}")
    inside = ["ip", "netns", "exec", space, "bash", "-euc", ENTER, "-", str(root("product")), str(home), "setpriv", *user]
    # The first process stays root: one that changes its user is no longer killed with its parent.
    argv = ["unshare", "--pid", "--kill-child", "sh", "-c", '"$@"; exit', "-", *inside, "bash", "/mnt/start-frr.sh", *arguments]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as container:
        try:
            yield inside
        finally:
            container.kill()


def template_of(*confs: dict[str, Any], **spec: str) -> dict[str, Any]:
    cluster = prepared(*confs, gateway(policies=[{"subnets": ["other"]}], **spec))
    return dict(deployment(cluster)["spec"]["template"])


def test_bgp_announces_the_sources_without_root_and_capabilities(fabric: tuple[str, Frr]) -> None:
    space, router = fabric
    template = template_of(manifest("BgpConf", "fabric", **BGP, ebgpMultiHop=True, gracefulRestart=True), bgpConf="fabric")
    with running(space, router.home.parent, template) as inside:
        router.until(lambda routes: routes == {"10.85.0.0/24": "192.0.2.1", "fd00:85::/64": "2001:db8::1"}, "routes to the sources")
        sh(*inside, "bash", "/mnt/start-frr.sh", "ready")
        router.stop()
        wait(lambda: subprocess.run([*inside, "bash", "/mnt/start-frr.sh", "ready"], check=False).returncode == 1, "probe that fails")


def test_evpn_is_negotiated_and_frr_takes_every_line(fabric: tuple[str, Frr]) -> None:
    """The VRF and the tunnel are left out: not every kernel has VRFs."""
    space, router = fabric
    confs = manifest("BgpConf", "fabric", **BGP), manifest("EvpnConf", "tenant", vni=1016, routeTargets=["65000:1016", "192.0.2.1:7"])
    template = template_of(*confs, bgpConf="fabric", evpnConf="tenant")
    with running(space, router.home.parent, template, "daemons") as inside:
        wait(lambda: "'state': 'Established'" in str(router.show("bgp l2vpn evpn summary")), "session for EVPN")

        def missing() -> set[str]:
            shown = sh(*inside, "vtysh", "--config_dir", "/var/run/frr", "-c", "show running-config")
            return {line.strip() for line in wanted.splitlines()} - {line.strip() for line in shown.splitlines()}

        wanted = template["metadata"]["annotations"][FRR_CONFIG].replace("ROUTER_ID", "192.0.2.1")
        wait(lambda: not missing(), "whole configuration")
