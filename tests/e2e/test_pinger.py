"""``kube-ovn-pinger`` on real nodes: each metric of Kube-OVN's, and who does not answer."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TypeAlias

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ovnloom.sandbox.plan import bracketed
from ovnloom.sandbox.ready import TooLate
from tests.e2e.cluster import SYSTEM, Cluster, Pod, pod_of
from tests.thorough import on_demand

APP = "app=kube-ovn-pinger"
SOURCE = "src_node_name src_node_ip src_pod_ip"
TARGET = "target_node_name target_node_ip"
INTERFACE = "hostname interfaceName pod_name pod_namespace"
METRICS = {
    **{f"pinger_{name}": "nodeName" for name in ("ovs_up", "ovs_down", "ovn_controller_up", "ovn_controller_down")},
    **{f"pinger_{name}_{word}": "nodeName" for name in ("apiserver", "internal_dns", "external_dns") for word in ("healthy", "unhealthy")},
    **{f"pinger_{name}_latency_ms_count": "nodeName" for name in ("apiserver", "internal_dns", "external_dns")},
    "pinger_inconsistent_port_binding": "nodeName",
    **{f"pinger_pod_ping_{what}": f"{SOURCE} {TARGET} target_pod_ip" for what in ("latency_ms_count", "lost_total", "count_total")},
    **{f"pinger_node_ping_{what}": f"{SOURCE} {TARGET}" for what in ("latency_ms_count", "lost_total", "count_total")},
    **{f"pinger_external_ping_{what}": f"{SOURCE} target_address" for what in ("latency_ms_count", "lost_total")},
    "kube_ovn_ovs_status": "hostname component",
    "kube_ovn_ovs_info": "system_id rundir hostname system_type system_version ovs_version db_version",
    "kube_ovn_failed_req_count": "hostname",
    "kube_ovn_datapath": "hostname datapath type",
    "kube_ovn_dp_total": "hostname",
    "kube_ovn_dp_if": "hostname datapath port type ofPort",
    **{f"kube_ovn_dp_{name}": "hostname datapath" for name in ("if_total", "flows_total", "flows_lookup_hit", "flows_lookup_missed")},
    "kube_ovn_dp_flows_lookup_lost": "hostname datapath",
    "kube_ovn_interface": "hostname uuid interfaceName",
    **{f"kube_ovn_interface_{name}": "hostname interfaceName" for name in ("admin_state", "link_state", "mtu", "of_port", "if_index")},
    "kube_ovn_interface_mac_in_use": "hostname interfaceName mac_address",
    **{f"kube_ovn_interface_{way}_{what}": INTERFACE for way in ("tx", "rx") for what in ("packets", "bytes", "dropped", "errors")},
}
"""With their labels. The switch in userspace counts no masks, and its interfaces no collisions and frames."""

ANSWERS = ("apiserver_healthy", "internal_dns_healthy", "external_dns_healthy", "ovs_up", "ovn_controller_up")

Samples: TypeAlias = Mapping[str, Sequence[tuple[Mapping[str, str], float]]]


@pytest.fixture(scope="module")
def token(cluster: Cluster) -> Iterator[str]:
    """Of somebody who may read metrics."""
    name = "e2e-pinger"
    cluster.kubectl("-n", SYSTEM, "create", "serviceaccount", name)
    cluster.kubectl("create", "clusterrole", name, "--verb=get", "--non-resource-url=/metrics")
    cluster.kubectl("create", "clusterrolebinding", name, f"--clusterrole={name}", f"--serviceaccount={SYSTEM}:{name}")
    yield cluster.kubectl("-n", SYSTEM, "create", "token", name).strip()
    cluster.delete("clusterrolebinding,clusterrole", name)
    cluster.delete("serviceaccount", name, namespace=SYSTEM)


def pingers(cluster: Cluster) -> list[Pod]:
    return [pod_of(obj) for obj in cluster.all("pod", SYSTEM, f"-l={APP}")]


def samples(cluster: Cluster, pod: Pod, token: str) -> Samples:
    words = ("curl", "-sk", "-H", f"Authorization: Bearer {token}", f"https://{bracketed(pod.addresses[cluster.families[0]])}:8080/metrics")
    found: dict[str, list[tuple[Mapping[str, str], float]]] = {}
    for family in text_string_to_metric_families(cluster.inside(pod, *words)):
        for sample in family.samples:
            found.setdefault(sample.name, []).append((sample.labels, sample.value))
    return found


def test_every_metric_is_there(cluster: Cluster, token: str) -> None:
    pod = pingers(cluster)[0]

    def missing() -> list[str]:
        found = samples(cluster, pod, token)
        return [name for name, labels in METRICS.items() if not any(set(one) == set(labels.split()) for one, _ in found.get(name, ()))]

    with suppress(TooLate):
        cluster.eventually(lambda: not missing(), "all metrics")
    assert missing() == []


def unanswered(cluster: Cluster, pod: Pod, token: str) -> list[str]:
    """What *pod* did not hear in its last round."""
    found = samples(cluster, pod, token)
    others = set(cluster.plan.nodes) - {pod.node}
    heard = {labels["target_node_name"] for labels, _ in found.get("pinger_pod_ping_count_total", ())}
    nodes = len(found.get("pinger_node_ping_count_total", ()))
    return [
        *(f"pods on {node}" for node in others ^ heard),
        *([f"{nodes} addresses of nodes"] if nodes != len(others) * len(cluster.families) else []),
        *(name for name in ANSWERS if [value for _, value in found.get(f"pinger_{name}", ())] != [1]),
    ]


def test_everybody_answers(cluster: Cluster, token: str) -> None:
    """In one round at least: pingers that just started have not asked yet, and a busy machine loses an answer at times."""
    missing: dict[str, list[str]] = {}

    def everybody() -> bool:
        missing.update({pod.node: unanswered(cluster, pod, token) for pod in pingers(cluster)})
        return not any(missing.values())

    with suppress(TooLate):
        cluster.eventually(everybody, "an answer from everybody")
    assert missing == {node: [] for node in cluster.plan.nodes}


@on_demand  # tests/functional/pinger has the job too
def test_a_job_names_who_does_not_answer(cluster: Cluster) -> None:
    pod = pingers(cluster)[0]
    job = "ovnloom pinger --mode job"
    cluster.alone()
    cluster.settle()
    cluster.answers(pod, job.split(), times=1)
    nobody = "n9=192.0.2.9=192.0.2.10"
    silent = {"the pod 192.0.2.10 on n9", "the node n9 at 192.0.2.9"}
    script = f"echo {nobody} >/tmp/peers; {job} --exit-code=7 --peers=/tmp/peers; echo ended with $?"
    *said, ended = cluster.inside(pod, "sh", "-c", script).splitlines()
    assert ended == "ended with 7"
    assert {line.partition(":")[0] for line in said} == silent


def test_what_it_takes(cluster: Cluster, record: Callable[[str, object], None]) -> None:
    """Measured: its memory, and its share of a CPU since it began."""
    script = """
import os
words, tick = open("/proc/1/stat").read().rsplit(")")[1].split(), os.sysconf("SC_CLK_TCK")
lived = float(open("/proc/uptime").read().split()[0]) - int(words[19]) / tick
print((int(words[11]) + int(words[12])) / tick / lived, int(words[21]) * os.sysconf("SC_PAGESIZE") / 1e6)
"""
    share, megabytes = map(float, cluster.inside(pingers(cluster)[0], "python3", "-c", script).split())
    record("pinger: share of a CPU", round(share, 4))
    record("pinger: resident memory, MB", round(megabytes))
    assert megabytes < 60
