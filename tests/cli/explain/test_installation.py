"""What `ovnloom status` concludes of a cluster's facts. Real ones are in tests/functional/explain and tests/e2e."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import timedelta
from typing import Any

import msgspec

from ovnloom.cli.explain.cluster_state import ClusterState, LiveDeployment, LiveObject, Server
from ovnloom.cli.explain.installation import Installation, installation, with_unready_objects
from ovnloom.cli.status import as_json, as_text
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.leader import Lease, LeaseSpec
from ovnloom.core.kube.resource import Key
from ovnloom.sdk.simulation.dry_run import messages_by_object
from tests.cli.explain.test_pod import CLUSTER, NOW, RUNS, conditions, container, seen
from tests.copies import default_cluster
from tests.plugins.vpc.objects import manifest, physical

LEADS = {"ovn-nb-leader": "true", "ovn-sb-leader": "true", "ovn-northd-leader": "true"}


def pod(app: str, name: str = "", image: str = "ovnloom:1", status: Any = RUNS, **labels: str) -> LiveObject:
    metadata = {"name": name or f"{app}-1", "namespace": "kube-system", "labels": {"app": app, "component": "network", **labels}}
    return seen({"metadata": metadata, "spec": {"nodeName": "n1", "containers": [{"image": image}]}, "status": status})


PODS = (pod("ovn-central", **LEADS), pod("kube-ovn-controller"), pod("kube-ovn-cni"), pod("ovs"))
DNS = seen({"metadata": {"name": "coredns-1", "namespace": "kube-system", "labels": {"app": "coredns"}}})
LEASE = Lease(spec=LeaseSpec("kube-ovn-controller-1", 15, NOW.isoformat()))
HEALTHY = replace(CLUSTER, ours=(*PODS, DNS), lease=LEASE)


def status(cluster: ClusterState = HEALTHY, errors: dict[Key, list[str]] | None = None, tenants: str = "strict") -> Installation:
    return installation(cluster, {"ovnloom": "1"}, ["subnet", "vpc"], errors or {}, tenants)


def test_a_healthy_installation() -> None:
    assert (
        as_text(status())
        == """\
versions
  ovnloom  1

leaders
  northbound database  ovn-central-1 on n1
  southbound database  ovn-central-1 on n1
  ovn-northd           ovn-central-1 on n1
  kube-ovn-controller  kube-ovn-controller-1 on n1

pods
  kube-ovn-cni         1 of 1 ready  ovnloom:1
  kube-ovn-controller  1 of 1 ready  ovnloom:1
  ovn-central          1 of 1 ready  ovnloom:1
  ovs-ovn              1 of 1 ready  ovnloom:1

nodes    1 of 1 can give pods a network
plugins  subnet, vpc
tenants  strict: a pod sends with its own addresses only, and joins Subnets that admit its Namespace

Nothing is wrong."""
    )


def test_a_cluster_whose_users_are_trusted_says_so() -> None:
    """As one that was taken over from Kube-OVN."""
    found = status(tenants="trusting")
    assert found.healthy and json.loads(as_json(found))["tenants"] == "trusting"
    assert "tenants  trusting: a pod may send with any address" in as_text(found) and "`tenants: strict`" in as_text(found)


def test_an_object_is_named_although_its_message_has_a_namesake() -> None:
    problems = status(errors={Key("services", "shop", "wire"): ["Pods in Subnet wire see a node's address"]}).problems
    assert problems == ["services/shop/wire: Pods in Subnet wire see a node's address"]


def test_programs_can_read_it() -> None:
    found = json.loads(as_json(status()))
    assert found["healthy"] is True
    assert found["components"][0] == {"name": "kube-ovn-cni", "ready": 1, "pods": 1, "images": {"ovnloom:1": 1}}


def test_each_problem_is_said_once_with_a_way_out() -> None:
    abandoned = seen({"metadata": {"name": "n2", "annotations": {"ovn.kubernetes.io/chassis": "c2"}}})
    away = replace(HEALTHY, southbound="refused", nodes={**CLUSTER.nodes, "n2": abandoned})
    problems = status(away).problems
    assert len([problem for problem in problems if "southbound database does not answer" in problem]) == 1
    assert any("node n2 has no pod of DaemonSet kube-system/kube-ovn-cni" in problem for problem in problems)
    assert (status(away).nodes, status(away).healthy_nodes) == (2, 0)


def test_who_led_on_a_dead_node_does_not_lead() -> None:
    dead = pod("ovn-central", "ovn-central-0", status={"conditions": conditions(Ready="False")}, **LEADS)
    assert status(replace(HEALTHY, ours=(dead, *PODS, DNS))).leaders["northbound database"] == "ovn-central-1 on n1"


def test_a_node_that_has_just_died() -> None:
    """Its pods count as ready until the API server gives it up."""
    dead = pod("ovn-central", "ovn-central-0", **LEADS)
    problems = status(replace(HEALTHY, ours=(dead, *PODS, DNS))).problems
    assert problems[0].startswith("the northbound database has several leaders, ovn-central-0 on n1, ovn-central-1 on n1: unless")
    assert len(problems) == len(LEADS)


def test_nobody_leads() -> None:
    found = status(replace(HEALTHY, ours=(pod("ovn-central"), *PODS[1:]), lease=None))
    assert found.leaders == dict.fromkeys(found.leaders, "")
    assert len(found.problems) == 4
    assert "no kube-ovn-controller leads" in found.problems[0]
    assert "northbound database  nobody" in as_text(found)


def test_a_pod_that_does_not_serve() -> None:
    """Of a component that is on no node in particular; others are a problem of their node."""
    broken = pod("kube-ovn-monitor", status=container("CrashLoopBackOff", "exit 1"))
    [problem] = status(replace(HEALTHY, ours=(*PODS, broken))).problems
    assert problem.startswith("pod kube-system/kube-ovn-monitor-1 is not ready: CrashLoopBackOff (exit 1); see kubectl")


def test_objects_with_faults_are_named() -> None:
    subnet = Key("subnets.kubeovn.io", "", "web")
    found = status(errors={subnet: ["spec.cidrBlock: not a network"], CLUSTER_KEY: ["plugin acl is not asked"]})
    assert found.problems == ["plugin acl is not asked", "subnets/web: spec.cidrBlock: not a network"]


def test_objects_that_are_not_ready_are_listed_once() -> None:
    cluster = default_cluster()
    assert not with_unready_objects({}, cluster.caches.values())
    cluster.apply(*physical(), manifest("Vpc", "lime", enableExternal=True), manifest("Subnet", "broken", cidrBlock="nowhere"))
    cluster.apply(manifest("OvnEip", "web"), manifest("OvnFip", "web", ovnEip="web", ipName="web.shop"))
    cluster.delete(cluster.kind_of(manifest("Vlan", "vlan204")), "vlan204")
    errors = with_unready_objects(messages_by_object(cluster.restarted().failures), cluster.caches.values())
    problems = status(errors=errors).problems
    for start in (
        "Vpc lime is not Ready: spec.enableExternal: no traffic can leave through Subnet external: no Node has the label",
        "OvnFip web is not Ready: spec.ipName: there is no IP object 'web.shop'",
        "ProviderNetwork net1 is not Ready on node n1: ",
        "Vlan vlan204 is not Ready: ",
        "subnets/broken: spec.cidrBlock",
    ):
        assert len([problem for problem in problems if problem.startswith(start)]) == 1, (start, problems)
    assert len([problem for problem in problems if "broken" in problem]) == 1


def test_an_update_that_is_under_way() -> None:
    text = as_text(status(replace(HEALTHY, ours=(*PODS, pod("kube-ovn-controller", "new", "ovnloom:2")))))
    assert "2 of 2 ready  an update is under way: 1 have ovnloom:1, 1 have ovnloom:2" in text


def test_a_screen_is_not_flooded() -> None:
    errors = {Key("pods", "shop", f"p{number:02}"): ["no address"] for number in range(40)}
    assert "… and 25 more; -o json has all of them" in as_text(status(errors=errors))


def test_an_excluded_node_is_no_problem_unless_it_had_this_network() -> None:
    found = status(replace(HEALTHY, nodes={**HEALTHY.nodes, "virtual": seen({"metadata": {"name": "virtual"}})}))
    assert found.healthy and "1 of 1 can give pods a network\n         1 more without this network: virtual\n" in as_text(found)
    former = seen({"metadata": {"name": "n2", "annotations": {"ovn.kubernetes.io/chassis": "c2"}}})
    found = status(replace(HEALTHY, nodes={**HEALTHY.nodes, "n2": former}))
    assert "kubectl annotate node n2 ovn.kubernetes.io/chassis-" in as_text(found)


def test_without_our_pods_anywhere_no_node_counts_as_excluded() -> None:
    found = status(replace(HEALTHY, ours=PODS[:2], nodes={"n2": seen({"metadata": {"name": "n2"}})}))
    assert (found.nodes, found.healthy_nodes) == (1, 0)


def test_what_an_agent_says_of_its_host_is_a_problem() -> None:
    agent = pod("kube-ovn-cni", status={**RUNS, "containerStatuses": [{"name": "cni-server", "state": {"running": {}}}]})
    for state, reason in (("True", "JoinSubnetGatewayUnreachable"), ("False", "FirewallDropsTraffic"), ("False", "UnsupportedOvnVersion")):
        said = [
            {"type": "Ready", "status": "True"},
            {"type": "NetworkUnavailable", "status": state, "reason": reason, "message": "do this"},
        ]
        node = replace_status(HEALTHY.nodes["n1"], said)
        assert status(replace(HEALTHY, ours=(*PODS[:2], agent, PODS[3]), nodes={"n1": node})).problems == ["node n1: do this"]


def replace_status(node: LiveObject, said: list[dict[str, str]]) -> LiveObject:
    made = seen({"status": {"conditions": said}})
    made.metadata, made.status.addresses = node.metadata, node.status.addresses
    return made


def page_server(replicas: int = 1, api: Any = None, **status: Any) -> Server:
    spec = {"replicas": replicas, "template": {"metadata": {"labels": {"app": "kube-ovn-page"}}}}
    deployment = msgspec.convert({"metadata": {"name": "kube-ovn-page"}, "spec": spec, "status": status}, LiveDeployment)
    return Server(deployment, "v1.page.ovnloom.io", seen({"status": {"conditions": [{"type": "Available", **api}]}}) if api else None)


def test_a_deployment_that_is_scaled_to_zero() -> None:
    found = status(replace(HEALTHY, servers=[page_server(replicas=0)]))
    scaled, withdrawn = found.problems
    assert scaled.startswith("Deployment kube-system/kube-ovn-page is scaled to 0; start it with kubectl")
    assert withdrawn.startswith("APIService v1.page.ovnloom.io is withdrawn until the API server reaches kube-ovn-page")
    assert "kube-ovn-page        0 of 0 ready" in as_text(found) and "an update" not in as_text(found)


def test_a_deployment_whose_pods_are_refused() -> None:
    refused = page_server(conditions=[{"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}])
    assert "kube-ovn-page has no pods: exceeded quota; see kubectl" in status(replace(HEALTHY, servers=[refused])).problems[0]


def test_an_api_that_is_not_reached_although_its_pod_is_ready() -> None:
    running = replace(HEALTHY, ours=(*PODS, pod("kube-ovn-page")))
    assert status(replace(running, servers=[page_server(api={"status": "True"})])).healthy
    [problem] = status(replace(running, servers=[page_server(api={"status": "False", "message": "no route to host"})])).problems
    assert problem.startswith("APIService v1.page.ovnloom.io is unavailable, and no Namespace") and "no route to host" in problem


def test_a_pod_that_does_not_get_its_requests() -> None:
    def problems(cpu: str, minutes: int) -> Any:
        metadata = {"name": "p", "labels": {"app": "kube-ovn-page", "component": "network"}, "annotations": {"ovnloom.io/requests": "{}"}}
        spec = {"nodeName": "n1", "containers": [{"resources": {"requests": {"cpu": cpu, "memory": "0"}}}]}
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": (NOW - timedelta(minutes=minutes)).isoformat()}
        page = seen({"metadata": metadata, "spec": spec, "status": {"conditions": [ready]}})
        return status(replace(HEALTHY, ours=(*PODS, page))).problems

    assert not problems("10m", minutes=3) and not problems("0", minutes=1)
    assert "runs without its requests of CPU and memory; make room for them on node n1" in problems("0", minutes=3)[0]
