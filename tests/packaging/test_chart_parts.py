"""What can be said of each part: the nodes it runs on, how much it logs, the MTU, the CNI configuration's name, its certificates."""

from __future__ import annotations

import subprocess
from typing import Any

import pytest

from tests.packaging.box import SCRIPTS
from tests.packaging.chart import Manifest, container, find, refused, render

PARTS = {
    "ovn-central": "Deployment",
    "kube-ovn-controller": "Deployment",
    "ovs-ovn": "DaemonSet",
    "kube-ovn-cni": "DaemonSet",
}
LINUX = {"kubernetes.io/os": "linux"}


def pod(manifests: list[Manifest], part: str) -> Manifest:
    return dict(find(manifests, PARTS[part], part)["spec"]["template"]["spec"])


def test_some_nodes_can_be_without_the_network() -> None:
    virtual = {"matchExpressions": [{"key": "type", "operator": "NotIn", "values": ["virtual-kubelet"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [virtual]}}}
    tolerations = [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]
    manifests, before = render(nodes={"nodeSelector": {"net": "ovn"}, "affinity": affinity, "tolerations": tolerations}), render()
    for part, kind in PARTS.items():
        if kind == "DaemonSet":
            wanted = {"nodeSelector": {**LINUX, "net": "ovn"}, "affinity": affinity, "tolerations": tolerations}
            assert pod(before, part) | wanted == pod(manifests, part)
            assert pod(before, part)["nodeSelector"] == LINUX and "affinity" not in pod(before, part)
        else:
            assert pod(before, part) == pod(manifests, part), "MASTER_NODES says where they are"


def test_each_part_logs_as_much_as_is_wished() -> None:
    def levels(manifests: list[Manifest]) -> dict[str, list[str]]:
        told = {part: container(manifests, kind, part)["env"] for part, kind in PARTS.items()}
        return {part: [one["value"] for one in env if one["name"] == "OVNLOOM_LOG_LEVEL"] for part, env in told.items()}

    assert levels(render()) == {part: ["info"] for part in PARTS}
    wishes = dict(zip(PARTS, ("debug", "warning", "error", "info"), strict=True))
    assert levels(render(**{part: {"logLevel": level} for part, level in wishes.items()})) == {p: [level] for p, level in wishes.items()}
    assert levels(render(**{part: {"logLevel": None} for part in PARTS})) == {part: [] for part in PARTS}  # helm upgrade --reuse-values
    assert "/ovs-ovn/logLevel" in refused(**{"ovs-ovn": {"logLevel": "dbg"}})


@pytest.mark.parametrize(("level", "theirs"), [("debug", "dbg"), ("info", "info"), ("warning", "warn"), ("error", "err"), ("", "info")])
def test_programs_of_ovn_have_other_names_for_it(level: str, theirs: str) -> None:
    words = ["bash", "-uc", '. ./keeper.sh; echo "${LOGGING[0]}"']
    done = subprocess.run(words, cwd=SCRIPTS, env={"OVNLOOM_LOG_LEVEL": level}, capture_output=True, text=True, check=True)
    assert done.stdout == f"-vconsole:{theirs}\n"


def test_what_the_agent_is_told() -> None:
    def command(**values: Any) -> list[str]:
        return list(container(render(**values), "DaemonSet", "kube-ovn-cni")["command"])

    assert [*command(), "--mtu=8900"] == command(networking={"MTU": 8900})
    assert [*command(), "--conf-priority=10"] == command(cni_conf={"CNI_CONFIG_PRIORITY": 10})
    assert [*command(), "--conf-priority=05"] == command(cni_conf={"CNI_CONFIG_PRIORITY": "05"})
    assert command() == command(networking={"MTU": None}, cni_conf={"CNI_CONFIG_PRIORITY": None})
    assert "at '/networking/MTU': '900' must be from 1280" in refused(networking={"MTU": 900})
    assert "/cni_conf/CNI_CONFIG_PRIORITY" in refused(cni_conf={"CNI_CONFIG_PRIORITY": "first"})


def test_the_databases_can_have_a_secret_of_ones_own() -> None:
    manifests = render(certificates={"databases": "ovn-databases"})
    for part in ("ovn-central", "kube-ovn-controller"):
        [secret] = [volume["secret"] for volume in pod(manifests, part)["volumes"] if volume["name"] == "tls"]
        assert secret["secretName"] == "ovn-databases"
        assert {one["key"]: one["path"] for one in secret["items"]} == {"ca.crt": "cacert", "tls.crt": "cert", "tls.key": "key"}
    rules = find(manifests, "Role", "kube-ovn-certificates")["rules"]
    assert [rule.get("resourceNames") for rule in rules] == [None, ["kube-ovn-node-ca", "kube-ovn-webhook"]]


def test_kube_ovns_words_for_it() -> None:
    assert "at '/agent/affinity': use nodes.affinity" in refused(agent={"affinity": {"nodeAffinity": {}}})
    assert "at '/networking/pods/mtu': use networking.MTU" in refused(networking={"pods": {"mtu": 1400}})
    assert "at '/networking/TLS_MAX_VERSION': TLS 1.3 cannot be turned off" in refused(networking={"TLS_MAX_VERSION": "TLS12"})
    said = refused(agent={"nodeSelector": {"net": "ovn"}}, ovsOvn={"nodeSelector": LINUX}, networking={"pods": {"mtu": 1}})
    assert "they have no effect: agent.nodeSelector (use nodes.nodeSelector)\n" in said
    same = {"networking": {"MTU": 1400, "pods": {"mtu": 1400}}, "cni_conf": {"CNI_CONFIG_PRIORITY": "10"}, "cni": {"configPriority": "10"}}
    assert render(**same)
