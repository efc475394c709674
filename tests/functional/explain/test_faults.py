"""Each fault, made in a cluster of real processes, and the message that names it. Faults of kubelets are in tests/e2e."""

from __future__ import annotations

import json
import signal
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.functional.explain.cluster import SYSTEM, Cluster

NOTE = "ovn.kubernetes.io/"


@contextmanager
def without_controller(cluster: Cluster) -> Iterator[None]:
    cluster.stop_controller()
    try:
        yield
    finally:
        cluster.start_controller()


@contextmanager
def without_server(cluster: Cluster, name: str) -> Iterator[None]:
    cluster.ovn.end(name)
    try:
        yield
    finally:
        cluster.ovn.serve(name)


@contextmanager
def unready(cluster: Cluster, pod: str, reason: str, message: str) -> Iterator[None]:
    cluster.ready(pod, SYSTEM, ready=False, why={"reason": reason, "message": message})
    try:
        yield
    finally:
        cluster.ready(pod, SYSTEM)


def test_the_whole_way(cluster: Cluster) -> None:
    cluster.pod("web")
    cluster.compiled("web")
    stage, message = cluster.blocked("pod/default/web")
    assert stage == "bound"
    assert message.startswith("no chassis has claimed port web.default: the runtime of node n1 has not called the CNI plugin yet")
    cluster.plug("web")
    assert cluster.blocked("pod/default/web")[0] == "ready"
    cluster.ready("web")
    text = cluster.command("explain", "pod/default/web", *cluster.remotes(), code=0)
    assert text.startswith("pod/default/web: its network is ready\n"), text
    for words in ("scheduled   done", "address     done", "bound       done", "in OVN as desired  Logical_Switch_Port/web.default"):
        assert words in text, text
    found = json.loads(cluster.command("explain", "pod/default/web", *cluster.remotes(), "-o", "json", code=0))
    assert [stage["state"] for stage in found["stages"]] == ["done"] * 7
    assert found["healthy"] is True
    assert {row["plugin"] for row in found["rows"]} == {"subnet"}


def test_a_full_subnet(cluster: Cluster) -> None:
    cluster.subnet("full", "10.40.0.0/30", excludeIps=["10.40.0.2"])
    cluster.pod("late", notes={NOTE + "logical_switch": "full"})
    stage, message = cluster.blocked("pod/default/late")
    assert stage == "address"
    assert message == "pod default/late is not served: subnet full has no free IPv4 address; make it larger or use another"
    assert ("core", "1 wait for an address of it: pods/default/late") in cluster.explain("subnet/full").facts


def test_a_second_interface(cluster: Cluster) -> None:
    config = json.dumps({"cniVersion": "1.0.0", "type": "kube-ovn", "provider": "blue.default.ovn"})
    meta = {"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": {"name": "blue"}}
    cluster.apply("/apis/k8s.cni.cncf.io/v1/namespaces/default/network-attachment-definitions", {**meta, "spec": {"config": config}})
    cluster.subnet("blue", "10.91.0.0/24", provider="blue.default.ovn")
    cluster.pod("two", notes={"k8s.v1.cni.cncf.io/networks": "blue"})
    cluster.compiled("two")
    cluster.plug("two")
    cluster.ready("two")
    stage, message = cluster.blocked("pod/default/two")
    assert stage == "bound" and message.startswith("interface net1 of pod default/two is not there, although the pod runs: Multus"), message
    cluster.plug("two", provider="blue.default.ovn")
    text = cluster.command("explain", "pod/default/two", *cluster.remotes(), code=0)
    assert "\ninterface net1, in network blue.default.ovn\n  address     done" in text, text


def test_an_unknown_subnet(cluster: Cluster) -> None:
    cluster.pod("lost", notes={NOTE + "logical_switch": "nowhere"})
    assert "there is no Subnet 'nowhere'; name an existing one" in cluster.blocked("pod/default/lost")[1]


def test_a_security_group_that_does_not_exist(cluster: Cluster) -> None:
    """The pod runs, and nobody reaches it."""
    cluster.pod("shut", notes={NOTE + "security_groups": "late"})
    cluster.published("shut")
    cluster.plug("shut")
    cluster.ready("shut")
    stage, message = cluster.blocked("pod/default/shut")
    assert stage == "northbound"
    assert "there is no SecurityGroup 'late', so it lets nothing through to or from pod default/shut; create it" in message


def test_a_namespace_whose_subnet_is_not_valid(cluster: Cluster) -> None:
    cluster.api.namespace("bound")
    cluster.subnet("overlaps", "10.16.3.0/24", namespaces=["bound"])
    cluster.pod("p", "bound")
    stage, message = cluster.blocked("pod/bound/p")
    assert stage == "address"
    assert message.startswith(
        "pod bound/p gets no address: Subnet overlaps is not valid: spec.cidrBlock: 10.16.3.0/24 overlaps 10.16.0.0/16"
    )
    stage, message = cluster.blocked("subnet/overlaps")
    assert stage == "valid" and message.startswith("Subnet overlaps is not valid, nothing of it is applied: spec.cidrBlock")


def test_addresses_that_cannot_be_had(cluster: Cluster) -> None:
    cluster.pod("first", notes={NOTE + "ip_address": "10.16.0.100"})
    cluster.published("first")
    asked = {
        "second": ("10.16.0.100", "10.16.0.100 of subnet ovn-default is held by pods/default/first; choose another address"),
        "outside": ("10.99.0.1", "10.99.0.1 is not an address of subnet ovn-default (10.16.0.0/16); choose one inside it"),
        "garbled": ("ten", "annotation ovn.kubernetes.io/ip_address: 'ten' is not an address"),
    }
    for name, (address, words) in asked.items():
        cluster.pod(name, notes={NOTE + "ip_address": address})
        stage, message = cluster.blocked(f"pod/default/{name}")
        assert (stage, words in message) == ("address", True), message
    notes = cluster.get("/api/v1/namespaces/default/pods/first")["metadata"]["annotations"]
    cluster.pod("pretender", notes=notes)  # of another pod, as if it had been served
    stage, message = cluster.blocked("pod/default/pretender")
    assert (stage, "10.16.0.100 of subnet ovn-default is held by pods/default/first" in message) == ("address", True), message


@pytest.mark.on_demand
def test_a_plugin_that_fails(cluster: Cluster) -> None:
    cluster.pod("unlucky", labels={"break": "yes"})
    cluster.published("unlucky")  # it is not a critical one
    cluster.plug("unlucky")
    cluster.ready("unlucky")
    report = cluster.explain("pod/default/unlucky")
    assert any("plugin broken failed: TypeError: no such thing; the log of kube-ovn-controller" in message for message in report.also)
    with without_controller(cluster):
        cluster.pod("unluckier", labels={"break": "yes"})
        assert any("plugin broken failed" in message for message in cluster.explain("pod/default/unluckier").also)


@pytest.mark.on_demand
def test_the_whole_installation(cluster: Cluster) -> None:
    """Whatever other tests have left behind is among the problems, so they are looked for one by one."""

    def problems() -> list[str]:
        found = json.loads(cluster.command("status", *cluster.remotes(), "-o", "json", code=1))
        assert found["healthy"] is False and "subnet" in found["plugins"] and found["versions"]["Kubernetes"].startswith("v1.")
        assert found["tenants"] == "strict"
        return list(found["problems"])

    cluster.pod("unhappy", labels={"break": "yes"})
    assert any("plugin broken failed" in problem for problem in problems())
    with unready(cluster, "ovn-central-x", "CrashLoopBackOff", "exit 1"):
        assert any(problem.startswith("pod kube-system/ovn-central-x is not ready: CrashLoopBackOff") for problem in problems())
    with without_server(cluster, "nb"):
        assert problems()[0].startswith("the northbound database does not answer")


@pytest.mark.on_demand
def test_nobody_leads(cluster: Cluster) -> None:
    cluster.pod("before")
    cluster.published("before")
    with without_controller(cluster), unready(cluster, "controller-x", "CrashLoopBackOff", "back-off 5m0s"):
        cluster.pod("after")
        stage, message = cluster.blocked("pod/default/after")
        assert stage == "address"
        assert "no kube-ovn-controller leads: Lease kube-system/kube-ovn-controller has no holder" in message
        assert "pod kube-system/controller-x is not ready: CrashLoopBackOff (back-off 5m0s)" in message
        cluster.ovn.nbctl("lsp-set-addresses", "before.default", "unknown")
        assert "/before.default of plugin subnet is different in OVN (addresses), for pod" in cluster.blocked("pod/default/before")[1]
        cluster.ovn.nbctl("lsp-del", "before.default")
        stage, message = cluster.blocked("pod/default/before")
        assert stage == "northbound"
        assert message.startswith(
            "Logical_Switch_Port/before.default of plugin subnet is missing in OVN, for pod default/before: no kube-ovn"
        )


def test_somebody_elses_port(cluster: Cluster) -> None:
    cluster.ovn.nbctl("lsp-add", "ovn-default", "taken.default")
    cluster.pod("taken")
    assert "exists and belongs to somebody else; remove it or choose another name" in cluster.blocked("pod/default/taken")[1]
    cluster.ovn.nbctl("lsp-del", "taken.default")


@pytest.mark.on_demand
def test_the_databases_do_not_answer(cluster: Cluster) -> None:
    cluster.pod("steady")
    cluster.published("steady")
    cluster.plug("steady")
    cluster.ready("steady")
    with without_server(cluster, "nb"), unready(cluster, "ovn-central-x", "Error", "exit code 1"):
        cluster.pod("fresh")
        stage, message = cluster.blocked("pod/default/fresh")
        assert stage == "northbound"
        assert message.startswith("the northbound database does not answer (")
        assert message.endswith("pod kube-system/ovn-central-x is not ready: Error (exit code 1)")
        report = cluster.explain("pod/default/steady")
        assert report.blocked is None
        assert any(words.startswith("the northbound database does not answer") for words in report.also)
    with without_server(cluster, "sb"):
        cluster.published("fresh")
        stage, message = cluster.blocked("pod/default/fresh")
        assert stage == "bound"
        assert message.startswith("the southbound database does not answer (")
        assert "see the logs of pods app=ovn-central in kube-system" in message


@pytest.mark.on_demand
def test_northd_stands_still(cluster: Cluster) -> None:
    cluster.ovn.end("northd")
    cluster.patch(f"/api/v1/namespaces/{SYSTEM}/pods/ovn-central-x", {"metadata": {"labels": {"ovn-northd-leader": "false"}}})
    try:
        cluster.pod("uncompiled")
        cluster.published("uncompiled")
        stage, message = cluster.blocked("pod/default/uncompiled")
        assert stage == "bound"
        assert message.startswith(
            "port uncompiled.default is in the northbound database and not in the southbound one: no ovn-northd is active"
        )
    finally:
        cluster.patch(f"/api/v1/namespaces/{SYSTEM}/pods/ovn-central-x", {"metadata": {"labels": {"ovn-northd-leader": "true"}}})
        cluster.ovn.northd()


@pytest.mark.on_demand
def test_ovn_controller_hangs_then_loses_its_chassis(cluster: Cluster) -> None:
    cluster.ovn.nbctl("--wait=hv", "sync")
    cluster.ovn.end("ovn-controller", signal.SIGKILL)
    try:
        cluster.ovn.nbctl("--wait=sb", "sync")
        cluster.pod("unclaimed")
        cluster.published("unclaimed")
        cluster.until(lambda: "has installed generation" in cluster.blocked("pod/default/unclaimed")[1], "the generation is late")
        assert cluster.blocked("pod/default/unclaimed")[1].startswith(
            "pod default/unclaimed is not attached on node n1: ovn-controller on node n1 has installed generation "
        )
        assert cluster.blocked("node/n1")[0] == "flows"
        with unready(cluster, "ovs-ovn-x", "CrashLoopBackOff", "no openvswitch module"):
            assert (
                "pod kube-system/ovs-ovn-x on node n1 is not ready: CrashLoopBackOff (no openvswitch module)"
                in (cluster.blocked("pod/default/unclaimed")[1])
            )
        cluster.ovn.sbctl("chassis-del", "c1")
        assert "node n1 has no Chassis in the southbound database" in cluster.blocked("pod/default/unclaimed")[1]
    finally:
        cluster.start_ovn_controller()


def test_tunnels_that_end_elsewhere(cluster: Cluster) -> None:
    cluster.vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-encap-ip=192.0.2.9")
    cluster.until(lambda: "192.0.2.9" in cluster.ovn.sbctl("list", "Encap"), "the tunnel's end moves")
    try:
        stage, message = cluster.blocked("node/n1")
        assert stage == "tunnel"
        assert message.startswith("the tunnels of node n1 end at 192.0.2.9, which is none of its addresses (127.0.0.1)")
    finally:
        cluster.vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-encap-ip=127.0.0.1")
        cluster.until(lambda: "192.0.2.9" not in cluster.ovn.sbctl("list", "Encap"), "the tunnel's end moves back")


def test_the_agent_is_down(cluster: Cluster) -> None:
    cluster.pod("alone")
    cluster.compiled("alone")
    with unready(cluster, "kube-ovn-cni-x", "ImagePullBackOff", "no such image"):
        assert (
            "pod kube-system/kube-ovn-cni-x on node n1 is not ready: ImagePullBackOff (no such image)"
            in cluster.blocked("pod/default/alone")[1]
        )
        assert cluster.blocked("node/n1")[0] == "agent"


def test_what_cannot_be_explained(cluster: Cluster) -> None:
    for words, message in {
        "pod/default/nobody": "there is no Pod of that name",
        "pod/nobody": "a Pod is named as KIND/NAMESPACE/NAME",
        "pdo/default/a": "unknown kind; did you mean pod?",
        "pod": "write KIND/NAMESPACE/NAME",
    }.items():
        assert message in cluster.command("explain", words, *cluster.remotes(), code=78)


@pytest.mark.on_demand
def test_audit(cluster: Cluster) -> None:
    """By the executable, over the API server and the database as they are."""
    cluster.pod("holder", notes={NOTE + "ip_address": "10.16.0.150"})
    cluster.published("holder")
    nb, _, kubeconfig = cluster.remotes()
    ask = ("ipam", "audit", nb, kubeconfig, "--subnet=ovn-default")
    ips = "/apis/kubeovn.io/v1/ips"
    cluster.until(lambda: "holder.default" in [one["metadata"]["name"] for one in cluster.get(ips)["items"]], "its IP object")
    shown = cluster.command("ipam", "show", "10.16.0.150", nb, kubeconfig, code=0)
    assert "pods/default/holder" in shown
    assert cluster.get(f"{ips}/holder.default")["metadata"]["creationTimestamp"] in shown
    assert "10.16.200.200 of Subnet ovn-default is free" in cluster.command("ipam", "show", "10.16.200.200", nb, kubeconfig, code=0)
    port = ["create", "Logical_Switch_Port", "name=thief", 'addresses="02:00:00:00:00:01 10.16.0.150"']
    cluster.ovn.nbctl("--id=@p", *port, "--", "add", "Logical_Switch", "ovn-default", "ports", "@p")
    assert "duplicate: 10.16.0.150 of Subnet ovn-default is held twice" in cluster.command(*ask, code=1)
    cluster.ovn.nbctl("lsp-del", "thief")
    with without_controller(cluster):
        cluster.delete("/api/v1/namespaces/default/pods/holder")
        found = json.loads(cluster.command(*ask, "-o", "json", code=1))
        messages = [finding["message"] for finding in found["findings"] if finding["kind"] == "leak"]
        assert any("IP object holder.default (10.16.0.150) has no owner any more: there is no pod default/holder" in s for s in messages)
        assert any("port holder.default of switch ovn-default has 10.16.0.150" in s for s in messages)
