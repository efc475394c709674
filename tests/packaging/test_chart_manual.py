"""Commands of docs/install.md, upgrade.md and recovery.md do what the pages say, on a real API server.

No pods run there: what waits for them is left out.
"""

from __future__ import annotations

import base64
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.conventions import repository
from tests.packaging.chart import CHART, UNVALIDATED_HELM
from tests.packaging.test_install import MERGE, SYSTEM, Cluster, cluster
from tests.thorough import on_demand

__all__ = ["cluster"]
pytestmark = [pytest.mark.kube, on_demand]

BEGINNING, *SECTIONS = repository.text("docs/install.md").split("\n## ")
PARTS = {part.partition("\n")[0]: part for part in SECTIONS} | {"": BEGINNING}
RECOVERY = {part.partition("\n")[0]: part for part in repository.text("docs/recovery.md").split("\n## ")}
# What needs Docker, machines, running pods or the network.
ELSEWHERE = re.compile(r"docker |kubeadm |systemctl |python3 -m venv |kubectl ko |kubectl (run|wait|exec) |kubectl .*\brollout ")
MASTERS, NEW = ["n1", "n2", "n3"], "n4"


def run(cluster: Cluster, commands: str, folder: Path) -> str:
    """What the commands print. Those that cannot work here are left out."""
    lines = [line for line in commands.splitlines() if not ELSEWHERE.match(line)]
    assert lines, "nothing is left to run"
    script = "\n".join(lines).replace(".venv/bin/python", sys.executable)
    for name in ("deploy", "ovnloom"):
        if not (folder / name).exists():
            (folder / name).symlink_to(repository.ROOT / name)
    programs = os.environ.get("OVNLOOM_BIN", str(Path.home() / ".cache/ovnloom/bin/current"))
    env = os.environ | cluster.environment() | {"KUBECONFIG": str(cluster.kubeconfig), "PATH": f"{programs}:{os.environ['PATH']}"}
    done = subprocess.run(["bash", "-euc", script], cwd=folder, env=env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def central(cluster: Cluster) -> tuple[str, str]:
    """The image of ovn-central, and the addresses of its members."""
    deployment = cluster.get("/apis/apps/v1/namespaces/kube-system/deployments/ovn-central")
    [container] = deployment["spec"]["template"]["spec"]["containers"]
    return container["image"], next(one["value"] for one in container["env"] if one["name"] == "NODE_IPS")


@pytest.fixture(scope="module")
def installed(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    for number in (3, 4):
        cluster.request("POST", "/api/v1/nodes", {"metadata": {"name": f"n{number}"}})
        status = {"status": {"addresses": [{"type": "InternalIP", "address": f"10.1.0.{number}"}]}}
        cluster.request("PATCH", f"/api/v1/nodes/n{number}/status", status, content_type=MERGE)
    for name in MASTERS:  # as kubeadm does
        labels = {"metadata": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}
        cluster.request("PATCH", f"/api/v1/nodes/{name}", labels, content_type=MERGE)
    folder = tmp_path_factory.mktemp("checkout")
    for block in repository.blocks(PARTS[""], "sh"):
        if not all(ELSEWHERE.match(line) for line in block.splitlines()):
            run(cluster, block, folder)
    assert {path.name for path in (folder / "build/cni").iterdir()} >= {"kube-ovn-amd64", "kube-ovn-arm64"}  # for the Dockerfile
    yield cluster


def test_the_short_way_installs_the_image_that_was_pushed(installed: Cluster) -> None:
    [pushed] = re.findall(r"(?m)^docker push (\S+)$", PARTS[""])
    assert central(installed) == (pushed, "10.1.0.1,10.1.0.2,10.1.0.3")
    assert installed.get("/api/v1/namespaces/default/services/web")["spec"]["selector"] == {"app": "web"}


def test_an_upgrade_keeps_ones_values(installed: Cluster, tmp_path: Path) -> None:
    before = central(installed)
    run(installed, UNVALIDATED_HELM + repository.blocks(repository.text("docs/upgrade.md"), "sh")[0], tmp_path)
    assert central(installed) == before


def test_an_image_of_another_name(installed: Cluster, tmp_path: Path) -> None:
    commands, _ = repository.blocks(PARTS["The image and its registry"], "sh")
    [pushed] = re.findall(r"(?m)^docker push (\S+)$", commands)
    run(installed, UNVALIDATED_HELM + commands, tmp_path)
    assert central(installed)[0] == pushed


def test_keys_are_replaced(installed: Cluster, tmp_path: Path) -> None:
    before = installed.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"]
    run(installed, UNVALIDATED_HELM + repository.blocks(PARTS["Keys"], "sh")[0], tmp_path)
    after = installed.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"]
    assert before.keys() == after.keys() and not set(before.values()) & set(after.values())


def test_a_dead_master_is_followed_by_another_node(installed: Cluster, tmp_path: Path) -> None:
    commands, *_ = repository.blocks(RECOVERY["A dead master"], "sh")
    run(installed, UNVALIDATED_HELM + commands.replace("DEAD", MASTERS[0]).replace("NEW", NEW), tmp_path)
    assert central(installed)[1] == "10.1.0.2,10.1.0.3,10.1.0.4"


def make_secret(cluster: Cluster, name: str, **files: str) -> None:
    data = {file.replace("_", "."): base64.b64encode(content.encode()).decode() for file, content in files.items()}
    cluster.request("POST", f"{SYSTEM}/secrets", {"metadata": {"name": name}, "data": data})


def test_a_certificate_of_ones_own(installed: Cluster, tmp_path: Path) -> None:
    words = ("upgrade", "ovnloom", str(CHART), "--reuse-values", "--set", "certificates.databases=ovn-databases")
    assert "the Secret ovn-databases in kube-system has no ca.crt, tls.crt, tls.key: make it before" in installed.helm(*words, check=False)
    make_secret(installed, "ovn-databases", ca_crt="another", tls_crt="certificate", tls_key="key")
    said = installed.helm(*words, check=False)
    assert "the databases use the Secret kube-ovn-tls, of another authority" in said and "into it as cacert, cert and key" in said
    same = base64.b64decode(installed.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"]["cacert"]).decode()
    make_secret(installed, "of-the-same", ca_crt=same, tls_crt="certificate", tls_key="key")
    installed.helm(*words[:-1], "certificates.databases=of-the-same")
    said = installed.helm(*words[:-1], "certificates.databases=", check=False)
    assert "the databases use the Secret of-the-same, of another authority" in said, "kube-ovn-tls would be made anew"

    installed.helm("uninstall", "ovnloom", "--no-hooks")
    run(installed, repository.blocks(PARTS["Keys"], "sh")[1], tmp_path)
    volumes = installed.get("/apis/apps/v1/namespaces/kube-system/deployments/ovn-central")["spec"]["template"]["spec"]["volumes"]
    assert [volume["secret"]["secretName"] for volume in volumes if volume["name"] == "tls"] == ["ovn-databases"]
    names = {secret["metadata"]["name"] for secret in installed.get(f"{SYSTEM}/secrets")["items"]}
    assert "kube-ovn-node-ca" in names and "kube-ovn-tls" not in names


def test_both_families(installed: Cluster, tmp_path: Path) -> None:
    installed.helm("uninstall", "ovnloom", "--no-hooks")
    run(installed, repository.blocks(PARTS["Addresses"], "sh")[0], tmp_path)
    text = installed.get(f"{SYSTEM}/configmaps/ovnloom-config")["data"]["ovnloom.yaml"]
    assert "10.16.0.0/16,fd00:10:16::/112" in text
