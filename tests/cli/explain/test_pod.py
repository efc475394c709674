"""Facts in, the stage that blocks and its message out: a line for each that a real cluster cannot be brought to quickly."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import msgspec
import pytest

from ovnloom.cli.explain import pod
from ovnloom.cli.explain.cluster_state import ClusterState, ContainerSpec, EnvironmentVariable, Event, LiveObject, why_not_ready
from ovnloom.cli.explain.desired import Findings
from ovnloom.cli.explain.stages import MISSING, Contributed, Stage, State
from ovnloom.core.desired.values import AddressLease as Address
from ovnloom.core.kube.leader import Lease, LeaseSpec
from ovnloom.core.kube.resource import Key
from ovnloom.sdk.internal.ovn.southbound import Binding, Chassis, Encap, Southbound

NOW = datetime(2026, 1, 1, 12, 0, 0, tzinfo=UTC)
NOTES = {"allocated": "true", "routed": "true", "ip_address": "10.16.0.9", "logical_switch": "ovn-default"}
ADDRESS = Address("web.shop", "ovn-default", "10.16.0.9", "", "02:00:00:00:00:01", Key("pods", "shop", "web"), "u")


def seen(document: Mapping[str, Any]) -> LiveObject:
    return msgspec.json.decode(msgspec.json.encode(document), type=LiveObject)


def made(name: str, *, app: str = "", node: str = "n1", notes: Mapping[str, str] | None = None, **status: Any) -> LiveObject:
    metadata = {
        "name": name,
        "namespace": "kube-system" if app else "shop",
        "labels": {"app": app, "ovn-northd-leader": "true"},
        "annotations": {f"ovn.kubernetes.io/{key}": value for key, value in (notes or {}).items()},
        "creationTimestamp": "2026-01-01T11:59:00Z",
    }
    return seen({"metadata": metadata, "spec": {"nodeName": node}, "status": status})


def conditions(**met: str) -> list[dict[str, str]]:
    return [{"type": kind, "status": status} for kind, status in met.items()]


RUNS = {"conditions": conditions(Ready="True")}
NODE = seen({"metadata": {"name": "n1"}, "status": {**RUNS, "addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}})
OURS = tuple(made(f"{app}-1", app=app, **RUNS) for app in ("kube-ovn-cni", "ovs", "ovn-central", "kube-ovn-controller"))
CHASSIS = Chassis("c1", "n1", (Encap("geneve", "192.0.2.1"),), nb_cfg=7, at=int(NOW.timestamp() * 1000))
SB = Southbound(7, (CHASSIS,), {"web.shop": Binding("web.shop", "c1", up=True)})
LEASE = Lease(spec=LeaseSpec("controller-1", 15, (NOW - timedelta(seconds=2)).isoformat()))
CLUSTER = ClusterState(NOW, "kube-system", OURS, LEASE, {"n1": NODE}, "tcp:nb", "tcp:sb", 7, SB)
FINDINGS = Findings(None, lease=ADDRESS, rows=(Contributed("subnet", "Logical_Switch_Port/web.shop", "in OVN as desired"),))
FRESH = made("web")
ROUTED = made("web", notes=NOTES)
READY = made("web", notes=NOTES, phase="Running", conditions=conditions(PodReadyToStartContainers="True", Ready="True"))


def container(reason: str, message: str = "") -> dict[str, Any]:
    return {"containerStatuses": [{"name": "c", "state": {"waiting": {"reason": reason, "message": message}}}]}


def without(app: str) -> ClusterState:
    return replace(CLUSTER, ours=[one for one in OURS if one.metadata.labels["app"] != app])


def node(**status: Any) -> ClusterState:
    addresses = [{"type": "InternalIP", "address": "192.0.2.1"}]
    return replace(CLUSTER, nodes={"n1": seen({"metadata": {"name": "n1"}, "status": {"addresses": addresses, **status}})})


def southbound(**changed: Any) -> ClusterState:
    return replace(CLUSTER, southbound=replace(SB, **changed))


def refused_by_multus(cause: str) -> pod.Facts:
    """As its daemon says it."""
    request, config = f'ContainerID:"{"a" * 64}" IfName:"eth0"', '{"cniVersion":"0.3.1","type":"multus-shim"}' * 12
    message = f"CNI request failed with status 400: '{request} ERRORED: error adding container: {cause}\n': StdinData: {config}"
    return pod.Facts(ROUTED, FINDINGS, southbound(**UNBOUND), [Event(reason="FailedCreatePodSandBox", message=message)])


def lease(**changed: Any) -> ClusterState:
    return replace(CLUSTER, lease=Lease(spec=msgspec.structs.replace(LEASE.spec, **changed)))


def blocked(facts: pod.Facts) -> Stage:
    found = next((stage for stage in pod.stages(facts) if stage.state is State.BLOCKED), None)
    assert found
    return found


UNBOUND: dict[str, Any] = {"bindings": {"web.shop": Binding("web.shop", "", up=False)}}
NOT_READY = {
    "type": "Ready",
    "status": "False",
    "message": "container runtime network not ready: NetworkPluginNotReady: cni plugin not initialized",
}
OTHER = Chassis("c2", "n2", (Encap("geneve", "192.0.2.1"),))
PULL = made("web", notes=NOTES, conditions=conditions(PodReadyToStartContainers="True"), **container("ErrImagePull", "not found"))
LOOP = made("web", notes=NOTES, conditions=conditions(PodReadyToStartContainers="True"), **container("CrashLoopBackOff", "back-off"))
PROBED = made("web", notes=NOTES, containerStatuses=[{"name": "c", "ready": False, "state": {"running": {}}}])
UNSCHEDULED = made(
    "web", node="", conditions=[{"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available: 1 too many pods"}]
)

CASES: dict[str, tuple[pod.Facts, str, str]] = {
    "not scheduled": (
        pod.Facts(UNSCHEDULED, FINDINGS, CLUSTER),
        "scheduled",
        "pod shop/web has no node, and without one it gets no network; the scheduler says: 0/1 nodes are available: 1 too many pods",
    ),
    "no scheduler": (pod.Facts(made("web", node=""), FINDINGS, CLUSTER), "scheduled", "is kube-scheduler running?"),
    "subnet missing": (
        pod.Facts(FRESH, Findings(None, waits=("blue",)), CLUSTER, subnets={"blue": "there is no Subnet blue; create it"}),
        "address",
        "pod shop/web gets no address: there is no Subnet blue; create it",
    ),
    "its new address is taken": (
        pod.Facts(FRESH, replace(FINDINGS, errors=("10.16.0.15 of subnet ovn-default is held by another",), address_refused=True), CLUSTER),
        "address",
        "is held by another",
    ),
    "nobody serves pods": (
        pod.Facts(FRESH, Findings(None), CLUSTER),
        "address",
        "is the plugin that serves pods listed in the configuration?",
    ),
    "lease without holder": (
        pod.Facts(FRESH, FINDINGS, lease(holder_identity=None)),
        "address",
        "no kube-ovn-controller leads: Lease kube-system/kube-ovn-controller has no holder; see the pods app=kube-ovn-contr",
    ),
    "leader silent": (
        pod.Facts(FRESH, FINDINGS, lease(renew_time=(NOW - timedelta(seconds=90)).isoformat())),
        "address",
        "was last renewed 90 s ago by controller-1",
    ),
    "no controller": (
        pod.Facts(FRESH, FINDINGS, replace(without("kube-ovn-controller"), lease=None)),
        "address",
        "has no holder; there is no pod of kube-ovn-controller",
    ),
    "critical plugin fails": (
        pod.Facts(FRESH, replace(FINDINGS, errors=("plugin acl failed: KeyError: 'x'",), rows=()), CLUSTER),
        "northbound",
        "pod shop/web is not served: plugin acl failed: KeyError: 'x'; the log of kube-ovn-controller has the traceback",
    ),
    "row missing": (
        pod.Facts(FRESH, replace(FINDINGS, rows=(Contributed("subnet", "Logical_Switch_Port/web.shop", MISSING),)), CLUSTER),
        "northbound",
        "Logical_Switch_Port/web.shop of plugin subnet is missing in OVN, for pod shop/web: kube-ovn-controller (controller-1 leads) has ",
    ),
    "nb away": (
        pod.Facts(FRESH, FINDINGS, replace(CLUSTER, nb_cfg="refused")),
        "northbound",
        "the northbound database does not answer (refused): see",
    ),
    "no central": (
        pod.Facts(FRESH, FINDINGS, replace(without("ovn-central"), nb_cfg="refused")),
        "northbound",
        "the northbound database does not answer (refused): there is no pod ovn-central",
    ),
    "unpublished": (
        pod.Facts(FRESH, FINDINGS, CLUSTER),
        "published",
        "the annotations of pod shop/web are not written: kube-ovn-controller (contr",
    ),
    "sb away": (
        pod.Facts(ROUTED, FINDINGS, replace(CLUSTER, southbound="refused")),
        "bound",
        "the southbound database does not answer (refused)",
    ),
    "northd behind": (
        pod.Facts(ROUTED, FINDINGS, southbound(bindings={})),
        "bound",
        "ovn-northd is behind; see its log in pod kube-system/ovn-cen",
    ),
    "no agent": (
        pod.Facts(ROUTED, FINDINGS, replace(without("kube-ovn-cni"), southbound=replace(SB, **UNBOUND))),
        "bound",
        "pod shop/web is not attached on node n1: node n1 has no pod of DaemonSet kube-system/kube-ovn-cni: look at the DaemonSet's Events",
    ),
    "no switch": (
        pod.Facts(ROUTED, FINDINGS, replace(without("ovs"), southbound=replace(SB, **UNBOUND))),
        "bound",
        "node n1 has no pod of DaemonSet kube-system/ovs-ovn",
    ),
    "no chassis": (
        pod.Facts(ROUTED, FINDINGS, southbound(chassis=(), **UNBOUND)),
        "bound",
        "node n1 has no Chassis in the southbound database",
    ),
    "shared tunnel address": (
        pod.Facts(ROUTED, FINDINGS, southbound(chassis=(CHASSIS, OTHER), **UNBOUND)),
        "bound",
        "Chassis c1 of node n1 and Chassis c2 (n2) share the tunnel address 192.0.2.1",
    ),
    "no tunnel end": (
        pod.Facts(ROUTED, FINDINGS, southbound(chassis=(replace(CHASSIS, encaps=()),), **UNBOUND)),
        "bound",
        "Chassis c1 of node n1 has no tunnel end (Encap)",
    ),
    "no configuration": (
        pod.Facts(ROUTED, FINDINGS, replace(node(conditions=[NOT_READY]), southbound=replace(SB, **UNBOUND))),
        "bound",
        "node n1 has no CNI configuration (the kubelet: container runtime network not ready",
    ),
    "no node": (pod.Facts(ROUTED, FINDINGS, replace(CLUSTER, nodes={}, southbound=replace(SB, **UNBOUND))), "bound", "there is no Node n1"),
    "refused by the plugin": (
        pod.Facts(ROUTED, FINDINGS, southbound(**UNBOUND), [Event(reason="FailedCreatePodSandBox", message="plugin type=x: gave up")]),
        "bound",
        "pod shop/web is not attached on node n1: the kubelet says: plugin type=x: gave up",
    ),
    "plugin missing": (
        pod.Facts(
            ROUTED, FINDINGS, southbound(**UNBOUND), [Event(reason="FailedCreatePodSandBox", message='failed to find plugin "kube-ovn"')]
        ),
        "bound",
        "the CNI configuration or the plugin is missing there",
    ),
    "program of another network missing": (
        refused_by_multus('failed to find plugin "sriov" in path [/opt/cni/bin]'),
        "bound",
        "the CNI program sriov is not in /opt/cni/bin; install it there",
    ),
    "refused behind Multus": (refused_by_multus("Link not found"), "bound", "the kubelet says: error adding container: Link not found"),
    "bound elsewhere": (
        pod.Facts(ROUTED, FINDINGS, southbound(chassis=(CHASSIS, OTHER), bindings={"web.shop": Binding("web.shop", "c2", up=True)})),
        "bound",
        "port web.shop is bound to node n2, but pod shop/web is on n1: an interface with its iface-id is left there; remove it with",
    ),
    "flows late": (
        pod.Facts(
            ROUTED,
            FINDINGS,
            southbound(
                nb_cfg=9, chassis=(replace(CHASSIS, at=CHASSIS.at - 60_000),), bindings={"web.shop": Binding("web.shop", "c1", up=False)}
            ),
        ),
        "flows",
        "ovn-controller on node n1 has installed generation 7 of 9, the last one 60 s ago",
    ),
    "kubelet late": (pod.Facts(ROUTED, FINDINGS, CLUSTER), "ready", "the kubelet of node n1 does not know yet that the network is ready"),
    "image": (
        pod.Facts(PULL, FINDINGS, CLUSTER),
        "ready",
        "the network of pod shop/web is ready; container c cannot pull its image (not found)",
    ),
    "crash": (
        pod.Facts(LOOP, FINDINGS, CLUSTER),
        "ready",
        "the network of pod shop/web is ready; container c is in CrashLoopBackOff: back-off",
    ),
    "probe": (
        pod.Facts(PROBED, FINDINGS, CLUSTER, [Event(reason="Unhealthy", message="Readiness probe failed: connection refused")]),
        "ready",
        "the network of pod shop/web is ready; its probe fails: Readiness probe failed: connection refused",
    ),
}


@pytest.mark.parametrize("name", CASES)
def test_the_message(name: str) -> None:
    facts, stage, words = CASES[name]
    found = blocked(facts)
    assert found.name == stage
    assert words in found.message
    assert found.ours == (stage not in ("scheduled", "ready") or name == "kubelet late")


def test_nothing_blocks_and_nothing_is_wrong() -> None:
    facts = pod.Facts(READY, FINDINGS, CLUSTER)
    assert [stage.state for stage in pod.stages(facts)] == [State.DONE] * 7
    assert pod.other_problems(facts) == []


def test_an_interface_that_gets_its_address_outside_of_the_cluster() -> None:
    notes = {**NOTES, "ip_address": "", "mac_address": "02:00:00:00:00:01"}
    [address] = [stage for stage in pod.stages(pod.Facts(made("web", notes=notes), FINDINGS, CLUSTER)) if stage.name == "address"]
    assert address.detail == "02:00:00:00:00:01 alone: somebody outside gives addresses in Subnet ovn-default"


def test_a_pod_that_runs_with_less_than_it_asks_for_is_not_in_order() -> None:
    """A plugin warned of it: whatever fails afterwards, this is to be mended first."""
    for runs in (READY, PROBED, ROUTED):
        facts = pod.Facts(runs, replace(FINDINGS, warnings=("annotation x: there is no y; create it",)), CLUSTER)
        found = blocked(facts)
        assert (found.name, found.message, found.ours) == ("northbound", "annotation x: there is no y; create it", True)
        assert pod.other_problems(facts) == []


def test_what_blocks_nothing_is_said_as_well() -> None:
    """A pod that runs goes on running: it says so, and what is wrong around it."""
    away = replace(without("kube-ovn-cni"), nb_cfg="refused", southbound="refused", lease=None)
    facts = pod.Facts(READY, replace(FINDINGS, errors=("annotation x: wrong",)), away)
    assert [stage.state for stage in pod.stages(facts)].count(State.UNKNOWN) == 3
    assert not any(stage.state is State.BLOCKED for stage in pod.stages(facts))
    findings = "\n".join(pod.other_problems(facts))
    for words in (
        "northbound database",
        "southbound database",
        "kube-ovn-cni",
        "leads",
        "pod shop/web keeps its last good state: annotation x",
    ):
        assert words in findings


@pytest.mark.parametrize(("generation", "asked_ago", "hangs"), [(8, 1, False), (8, 30, True), (9, 1, True)])
def test_a_node_gets_time_for_a_new_generation(generation: int, asked_ago: int, hangs: bool) -> None:
    bindings = {"web.shop": Binding("web.shop", "c1", up=False)}
    cluster = southbound(nb_cfg=generation, chassis=(replace(CHASSIS, at=CHASSIS.at - 60_000),), bindings=bindings)
    stages = pod.stages(pod.Facts(ROUTED, FINDINGS, replace(cluster, asked_at=CHASSIS.at - 1000 * asked_ago)))
    assert any("it hangs" in stage.message for stage in stages) == hangs


def test_only_the_first_stage_blocks() -> None:
    stages = pod.stages(pod.Facts(FRESH, Findings(None, errors=("x",)), replace(CLUSTER, nb_cfg="refused", southbound="refused")))
    assert [stage.state for stage in stages] == [State.DONE, State.BLOCKED, *[State.WAITING] * 5]


def test_tunnels_that_end_elsewhere() -> None:
    """Only with ``networking.IFACE`` may they end at what is no address of the Node."""
    cluster = southbound(chassis=(replace(CHASSIS, encaps=(Encap("geneve", "10.1.0.1"),)),))
    assert (
        "the tunnels of node n1 end at 10.1.0.1, which is none of its addresses (192.0.2.1)"
        in pod.other_problems(pod.Facts(READY, FINDINGS, cluster))[0]
    )
    switch = seen({"metadata": {"name": "s", "labels": {"app": "ovs"}}, "spec": {"nodeName": "n1"}, "status": RUNS})
    switch.spec.containers = [ContainerSpec([EnvironmentVariable("IFACE", "eth1")])]
    assert pod.other_problems(pod.Facts(READY, FINDINGS, replace(cluster, ours=[*without("ovs").ours, switch]))) == []


def test_why_a_pod_of_ours_does_not_serve() -> None:
    assert why_not_ready(made("x", app="ovs", **RUNS)) == ""
    assert why_not_ready(made("x", app="ovs", **container("CrashLoopBackOff", "back-off"))) == "is not ready: CrashLoopBackOff (back-off)"
    assert why_not_ready(made("x", app="ovs", phase="Pending")) == "is not ready: Pending"
    going = made("x", app="ovs", **RUNS)
    going.metadata.deletion_timestamp = "2026-01-01T11:00:00Z"
    assert why_not_ready(going) == "is being deleted"
