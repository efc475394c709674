"""The way that docs/install.md leads: from ``kubeadm init`` to pods that talk."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from ovnloom.sandbox import build, golang, images, install, kubeadm, product, store, supply
from ovnloom.sandbox.cluster import in_lan, kubectl, kubernetes_environment
from ovnloom.sandbox.command import run
from ovnloom.sandbox.container import Machine, execute
from ovnloom.sandbox.images import Support
from ovnloom.sandbox.paths import CHECKOUT, Cache
from ovnloom.sandbox.plan import Options, Plan, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.roots import node_root
from tests.conventions.repository import blocks
from tests.sandbox.test_life import plan, pytestmark

__all__ = ["plan", "pytestmark"]

PAGE = (CHECKOUT / "docs/install.md").read_text().split("\n## ")[0]
# The kernel of this machine may have no module for the switch: what the page says of such nodes.
NO_MODULE = " --set networking.DATAPATH_TYPE=netdev,networking.IFACE=eth1"
# Beside machines, the container that has the control plane gets no network: the chart has one datapath for all nodes.
NOT_NODE1 = {"matchExpressions": [{"key": "node-role.kubernetes.io/control-plane", "operator": "DoesNotExist"}]}
WORKERS = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [NOT_NODE1]}}}
WORKERS_ONLY = f" --set-json 'nodes.affinity={json.dumps(WORKERS)}'"


def fill_nginx(cache: Cache, folder: Path) -> None:
    """There is no registry. As the real image it serves a page on port 80, has curl, and runs the command that it is given."""
    shutil.copy2(cache.bin / "current" / "agnhost", folder / "agnhost")
    (folder / "start.sh").write_text('#!/bin/sh\n[ $# -gt 0 ] || set -- /agnhost netexec --http-port=80\nexec "$@"\n')
    (folder / "start.sh").chmod(0o755)


def give_images(plan: Plan) -> None:
    """What the page takes from registries, under the names that it uses."""
    [pushed] = re.findall(r"(?m)^docker push (\S+)$", PAGE)
    [nginx] = set(re.findall(r"--image=(\S+)", PAGE))
    archive = plan.cache.images / kubeadm.IMAGES / f"nginx-{node_root().key()}" / "nginx.tar"
    images.write_archive(plan.cache, Support("nginx", f"docker.io/library/{nginx}", fill_nginx, node_root(), ("/start.sh",)), archive)
    for node in plan.nodes:
        store.import_archive(Machine(plan, node), archive)
        execute(Machine(plan, node), ["ctr", "-n", "k8s.io", "images", "tag", product.NAME, pushed])


@pytest.fixture
def program(plan: Plan) -> Path:
    return supply.programs(plan.cache, golang.kubeadm()) / "kubeadm"


@pytest.fixture
def options() -> Options:
    return Options(nodes=2, stack="ipv4")


@pytest.fixture
def bed(plan: Plan, program: Path, options: Options) -> Iterator[Plan]:
    two = make_plan(plan.cache, plan.name, options)
    build.build_all(two, Board(), install=False)
    [pods] = re.findall(r"(?m)^kubeadm init --pod-network-cidr=(\S+)$", PAGE)
    kubeadm.up(two, program, pods)
    give_images(two)
    yield two


@pytest.mark.on_demand
def test_from_kubeadm_to_pods_that_talk(bed: Plan) -> None:
    def shell(block: str) -> str:
        home = {f"HELM_{kind}_HOME": str(bed.folder / "helm") for kind in ("CACHE", "CONFIG", "DATA")}
        argv = in_lan(bed, "bash", "-euo", "pipefail", "-c", f"cd {CHECKOUT}\n{block}")
        return run(argv, env=kubernetes_environment(bed) | home, timeout=400 * bed.slowness)

    *_, network, pods = blocks(PAGE, "sh")
    with install.explained(bed):
        shell(re.sub("(?m)^helm install .*$", lambda line: line[0] + (WORKERS_ONLY if bed.machines else NO_MODULE), network))
        kubectl(bed, "wait", "--for=condition=Ready", "node", *(bed.machines or bed.nodes), install.timeout(bed))
        answer = shell(pods)
    assert "NOW: " in answer, "the page of agnhost"
    for said in re.findall("`(kubectl [^`]*ovnloom status)`", PAGE):
        assert "Nothing is wrong." in shell(said)
