"""A Pod with several interfaces: what a dry run finds, and the stages of each interface."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from ovnloom.cli.explain.answer import _pod_report, find_object
from ovnloom.cli.explain.cluster_state import LiveObject
from ovnloom.cli.explain.command import as_json, as_text
from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.cli.explain.interfaces import by_interface
from ovnloom.cli.explain.stages import Report, State
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import NETWORKS
from ovnloom.core.kube.resource import Key
from ovnloom.sdk.internal.ovn.southbound import Binding
from ovnloom.sdk.testing import FakeCluster, pod
from tests.cli.explain.test_pod import CLUSTER, RUNS, SB
from tests.copies import built_once, default_cluster
from tests.plugins.acl.words import network_policy, security_group
from tests.plugins.subnet.test_attachments import network, subnet

WEB = Key("pods", "default", "web")
GROUPS = "blue.default.ovn.kubernetes.io/security_groups"
ETH0, INTERFACE = "web.default", "web.default.blue.default.ovn"


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    """With the networks ``blue``, which has one address, and ``lan`` of macvlan."""
    made = default_cluster()
    lan = {"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.default"}}
    made.apply(network("blue"), subnet("blue", "10.91.0.0/30"), network("lan", lan), subnet("lan", "172.20.0.0/24", "lan.default"))
    return made


def explained(cluster: FakeCluster, *bound: str, networks: str = "blue,lan", security_groups: str = "") -> Report:
    """The Pod ``web`` runs, and the node has plugged the ports *bound*. *security_groups* are those of its interface in ``blue``."""
    cluster.apply(pod("web", annotations={NETWORKS: networks, GROUPS: security_groups}))
    result = DryRunResult(cluster, known=True)
    findings = result.of(WEB, ETH0)
    found = cluster.get(PODS, "web", "default")
    live = msgspec.json.decode(msgspec.json.encode({"metadata": found.metadata, "spec": found.spec, "status": RUNS}), type=LiveObject)
    ports = {port: Binding(port, "c1" if port in bound else "", up=port in bound) for port in (ETH0, INTERFACE)}
    state = replace(CLUSTER, southbound=replace(SB, bindings=ports))
    return _pod_report(live, findings, by_interface(found, findings, cluster.engine.ipam), result, state, ())


def test_each_interface_has_its_stages(cluster: FakeCluster) -> None:
    report = explained(cluster, ETH0, INTERFACE)
    assert report.healthy and report.verdict == "its network is ready"
    blue, lan = report.interfaces
    assert [(stage.name, stage.state) for stage in lan.stages] == [("address", State.DONE), ("published", State.DONE)]
    assert {stage.name: stage.detail for stage in blue.stages} == {
        "address": "10.91.0.2 of Subnet blue",
        "northbound": "2 rows and entries, all of them there",
        "published": "",
        "bound": f"port {INTERFACE} to node n1, chassis c1",
        "flows": "up; generation 7 of 7",
    }
    assert "\ninterface net1, in network blue.default.ovn\n  address     done" in as_text(report)
    assert [interface["name"] for interface in msgspec.json.decode(as_json(report))["interfaces"]] == ["net1", "net2"]


def test_a_subnet_that_is_full(cluster: FakeCluster) -> None:
    cluster.apply(pod("first", annotations={NETWORKS: "blue"}))
    report = explained(cluster, networks="blue@data")
    assert report.blocked and report.blocked.name == "address"  # that eth0 is not plugged follows from it
    why = "interface data of pod default/web is not served: network blue.default.ovn: subnet blue has no free IPv4 address"
    assert report.verdict.startswith(f"blocked at address of data: {why}")
    assert report.stages[2].state is State.DONE


def test_a_network_that_does_not_exist(cluster: FakeCluster) -> None:
    report = explained(cluster, ETH0, INTERFACE, networks="blue,green")
    why = "interface net2 of pod default/web is not served: there is no NetworkAttachmentDefinition default/green"
    assert report.verdict.startswith(f"blocked at address of net2: {why}")
    assert not any(stage.state is State.BLOCKED for stage in (*report.stages, *report.interfaces[0].stages))


def test_a_wrong_annotation_of_an_interface(cluster: FakeCluster) -> None:
    report = explained(cluster, ETH0, INTERFACE, security_groups="none")
    assert report.verdict.startswith(f"blocked at northbound of net1: annotation {GROUPS}: there is no SecurityGroup")


def test_an_interface_that_nobody_asked_the_node_for(cluster: FakeCluster) -> None:
    report = explained(cluster, ETH0)
    assert report.verdict.startswith(
        "blocked at bound of net1: interface net1 of pod default/web is not there, although the pod runs: Multus"
    )


@pytest.mark.parametrize("named", ["sg/office", "netpol/default/shut", "po/default/web", "subnet/blue", "no/n1", "policy/default/shut"])
def test_kinds_have_the_names_that_kubectl_takes(cluster: FakeCluster, named: str) -> None:
    cluster.apply(security_group("office"), network_policy("shut"), pod("web"))
    result = DryRunResult(cluster, known=True)
    assert find_object(named, result)[1].name == named.rpartition("/")[2]
    with pytest.raises(ConfigError, match="unknown kind"):
        find_object("xx/office", result)
