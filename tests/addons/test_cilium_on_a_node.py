"""Cilium's agent and CNI plugin behind ours, on one node without a cluster: ``./loom test node tests/addons/test_cilium_on_a_node.py``."""

from __future__ import annotations

import asyncio
import json
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest
import yaml

from ovnloom.agent.runtime import conflist
from ovnloom.sandbox import addons, roots
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.ready import until
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.functional.apiserver import ApiServer, binary
from tests.functional.gateway.live import LiveCluster, ask, listening, live_cluster
from tests.functional.gateway.test_packets import member, subnet

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn, pytest.mark.kube]
Built = tuple[Path, dict[str, Path | str]]
# /proc/sys/kernel is read-only, because the agent would change settings of the whole machine there.
START = """
home=$1 debian=$2 shared=$3 root=$1/root; shift 3
mount -t overlay overlay -o "lowerdir=$home/files:$debian,upperdir=$home/upper,workdir=$home/work" "$root"
mount -t proc proc "$root/proc"; mount -o bind,ro "$root/proc/sys/kernel" "$root/proc/sys/kernel"
mount -t sysfs sysfs "$root/sys"; mount -t bpf bpf "$root/sys/fs/bpf"; mount --rbind /dev "$root/dev"
mkdir -p "$root/run/cilium" "$root$home"; mount --bind "$shared" "$root/run/cilium"; mount --bind "$home" "$root$home"
K8S_NODE_NAME=node1 PATH=/usr/sbin:/usr/bin exec chroot "$root" cilium-agent "$@"
"""
# What Cilium's chart makes of the values in docs/cilium.md. Without its operator, it takes its own addresses from the Node.
SETTINGS = (
    *("--cni-chaining-mode=generic-veth", "--cni-chaining-target=kube-ovn", "--cni-exclusive=false", "--routing-mode=native"),
    *("--enable-ipv4-masquerade=false", "--enable-ipv6-masquerade=false", "--enable-identity-mark=false", "--enable-ipv6=true"),
    *("--enable-host-legacy-routing=true", "--enable-endpoint-health-checking=false", "--enable-l7-proxy=false", "--ipam=kubernetes"),
)


def post(api: ApiServer, path: str, body: dict[str, Any]) -> dict[str, Any]:
    return dict(json.loads(api.request("POST", path, body)))


@pytest.fixture(scope="module")
def built() -> Built:
    """Builds Cilium. By its scope that happens before the test enters the node's network namespace, where Go can download nothing."""
    return addons.cilium_files(default_cache())


@pytest.fixture
async def live(bed: Bed) -> AsyncIterator[LiveCluster]:
    async with live_cluster(bed) as made:
        await made.apply(subnet("pods", 21), *(member(name, "pods") for name in ("web", "friend", "stranger")))
        yield made


@pytest.fixture
def api(live: LiveCluster, tmp_path: Path) -> Iterator[ApiServer]:
    etcd, server = binary("etcd"), binary("kube-apiserver")
    assert etcd and server
    made = ApiServer(tmp_path, etcd, server)
    try:
        made.up()
        post(made, "/api/v1/namespaces", {"metadata": {"name": "d"}})
        addresses = [{"type": "InternalIP", "address": address} for address in ("192.0.2.1", "2001:db8::1")]
        blocks = {"podCIDRs": ["10.244.0.0/24", "fd00:244::/112"], "podCIDR": "10.244.0.0/24"}
        post(made, "/api/v1/nodes", {"metadata": {"name": "node1"}, "spec": blocks, "status": {"addresses": addresses}})
        yield made
    finally:
        made.down()


@pytest.fixture
def chained_list(built: Built, bed: Bed, api: ApiServer, tmp_path: Path) -> Iterator[dict[str, Any]]:
    """Starts the agent; the CNI configuration that it writes."""
    cache = default_cache()
    source, files = built
    for crd in (source / "pkg/k8s/apis/cilium.io/client/crds").glob("*/*.yaml"):
        post(api, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", yaml.safe_load(crd.read_text()))
    addons.fill(tmp_path / "files", files)
    for folder in (tmp_path / "root", tmp_path / "upper", tmp_path / "work", tmp_path / "net.d", bed.node.home / "cilium"):
        folder.mkdir()
    conflist.write(tmp_path / "net.d", str(bed.socket), "10")
    written, log = tmp_path / "net.d/05-cilium.conflist", tmp_path / "cilium.log"
    places = [str(tmp_path), str(roots.node_root().path(cache)), str(bed.node.home / "cilium")]
    options = [*SETTINGS, f"--k8s-kubeconfig-path={api.kubeconfig}", f"--write-cni-conf-when-ready={written}"]
    enclosed = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", START, "sh"]
    with log.open("w") as output, subprocess.Popen([*enclosed, *places, *options], stdout=output, stderr=output) as agent:
        try:
            until(lambda: written.exists() or agent.poll() is not None, lambda: f"Cilium is not ready:\n{log.read_text()[-3000:]}", 240)
            assert agent.poll() is None, log.read_text()[-3000:]
            yield json.loads(written.read_text())
        finally:
            agent.kill()


def chain(live: LiveCluster, api: ApiServer, network: dict[str, Any], name: str, container: str) -> None:
    """ADD of the last plugin in the list *network*, for a pod that has its interface from ours."""
    spec = {"nodeName": "node1", "containers": [{"name": "c", "image": "c"}]}
    uid = post(api, "/api/v1/namespaces/d/pods", {"metadata": {"name": name, "labels": {"pod": name}}, "spec": spec})["metadata"]["uid"]
    env = {
        "CILIUM_SOCK": str(live.bed.node.home / "cilium/cilium.sock"),
        "CNI_COMMAND": "ADD",
        "CNI_CONTAINERID": container,
        "CNI_NETNS": live.spaces[name],
        "CNI_IFNAME": "eth0",
        "CNI_PATH": "/opt/cni/bin",
        "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE=d;K8S_POD_NAME={name};K8S_POD_UID={uid}",
    }
    config = {**network["plugins"][-1], "name": network["name"], "cniVersion": network["cniVersion"], "prevResult": live.results[name]}
    program = addons.cilium().path(default_cache()) / "cilium-cni"
    done = subprocess.run(
        [program], input=json.dumps(config | {"log-file": ""}), env=env, text=True, capture_output=True, timeout=200, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert json.loads(done.stdout)["ips"] == live.results[name]["ips"]


def isolate(api: ApiServer, pod: str, direction: str, peer: str) -> None:
    rule = {"from" if direction == "Ingress" else "to": [{"podSelector": {"matchLabels": {"pod": peer}}}]}
    spec = {"podSelector": {"matchLabels": {"pod": pod}}, "policyTypes": [direction], direction.lower(): [rule]}
    post(api, "/apis/networking.k8s.io/v1/namespaces/d/networkpolicies", {"metadata": {"name": pod}, "spec": spec})


async def test_cilium_enforces_ingress_rules(live: LiveCluster, api: ApiServer, chained_list: dict[str, Any]) -> None:
    async def answered(client: str, server: str, family: int, tries: int = 10) -> bool:
        return await ask(live.spaces[client], live.address(server, family), tries=tries) == live.address(client, family)

    assert [plugin["type"] for plugin in chained_list["plugins"]] == ["kube-ovn", "portmap", "cilium-cni"]
    for number, name in enumerate(live.spaces, 1):
        await asyncio.to_thread(chain, live, api, chained_list, name, f"{number:012x}")
    await live.apply(subnet("more", 22))  # our agent looks at the node again
    assert "cilium_host" in sh("ip", "link")
    async with AsyncExitStack() as stack:
        for space in live.spaces.values():
            await stack.enter_async_context(listening(space))
        for family in (4, 6):
            assert await answered("friend", "web", family) and await answered("stranger", "web", family)
        isolate(api, "friend", "Egress", "web")
        isolate(api, "web", "Ingress", "friend")
        for family in (4, 6):
            async with asyncio.timeout(60):
                while await answered("stranger", "web", family, tries=2):
                    await live.bed.settled()
            assert await answered("friend", "web", family)
            assert not await answered("stranger", "web", family, tries=4)
        # As docs/cilium.md warns: the userspace datapath has read the packet before Cilium drops it.
        assert await answered("friend", "stranger", 4)
