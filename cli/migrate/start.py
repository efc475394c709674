"""``migrate start``: nodes one by one, then the controller, the databases and the gateways. Helm gets the release at the end.

Our node Pods work with Kube-OVN's controller, but not the other way round. That is why the nodes come first.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from ovnloom.cli.kubectl_ko import database
from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate import adjustments, gateway_labels, northbound, objects, state
from ovnloom.cli.migrate.chart import RELEASE_NAME, RELEASE_NAMESPACE, Chart
from ovnloom.cli.migrate.gateways import replace_gateways
from ovnloom.cli.migrate.objects import AGENT, CONTROLLER, CRD, SWITCH, Json
from ovnloom.cli.migrate.requests import give_requests
from ovnloom.cli.migrate.state import SWITCH_APP, Saved
from ovnloom.cli.migrate.steps import Steps
from ovnloom.core.kube.kinds import VPCS

NODES, DATABASES, GATEWAYS = "nodes", "databases", "gateways"
STOPS = (NODES, "controller", DATABASES, GATEWAYS)
DATABASE_SERVICES = ("ovn-nb", "ovn-sb", "ovn-northd")
HIDDEN = "ovnloom-migration"  # the label owner of Kube-OVN's Helm release, in place of helm
SWITCH_TAKEN = "test -e /run/openvswitch/turns/restored"
CLEAR_POLICERS = """
for port in $(ovs-vsctl --bare --columns=name find Interface ingress_policing_rate!=0 external_ids:iface-id!='""'); do
  ovs-vsctl set Interface "$port" ingress_policing_rate=0 ingress_policing_burst=0
done"""


def back_up(cluster: Cluster, saved: Saved, folder: Path) -> None:
    """Both databases, the custom resources and Kube-OVN's installation. A rollback does not need these files."""
    resources = [crd["metadata"]["name"] for crd in objects.of_kinds(saved.installation, CRD)]
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for name, items in (("installation", saved.installation), ("resources", cluster.objects(",".join(resources), "-A"))):
            (folder / f"{name}.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        with contextlib.chdir(folder):
            for each in (database.NB, database.SB):
                database.backup(cluster, each)
    except OSError as error:
        raise CommandError(f"--backup {folder}: {error.strerror}") from None


def set_release_owner(cluster: Cluster, saved: Saved, before: str, after: str) -> None:
    """Hides Kube-OVN's release from Helm, or shows it again. ``helm uninstall`` of it would take the network down."""
    annotations = (objects.named(saved.installation, "Deployment", CONTROLLER) or {})["metadata"]["annotations"]
    if name := annotations.get(RELEASE_NAME):
        selector = f"owner={before},name={name}"
        cluster.kubectl("label", "secrets", "-n", annotations[RELEASE_NAMESPACE], "-l", selector, "--overwrite", f"owner={after}")


def take_over(steps: Steps, saved: Saved, chart: Chart) -> Iterator[str]:
    """Yields the name of each node and each of ``STOPS`` when it is done. The cluster can stay like that."""
    if not steps.has_target("Deployment", CONTROLLER):
        _prepare(steps, saved)
    steps.replace("DaemonSet", SWITCH)
    steps.replace("DaemonSet", AGENT)
    nodes = state.nodes(steps.cluster)
    for number, (node, whose) in enumerate(nodes.items(), 1):
        if whose != state.OURS:
            steps.say(f"node {node} ({number} of {len(nodes)})")
            _take_switch(steps, node)
            steps.replace_pod(node, AGENT)
            steps.await_ports(node)
            yield node
    yield NODES
    steps.say("controller")
    _replace_controller(steps)
    yield "controller"
    steps.say(DATABASES)
    steps.replace_databases()
    yield DATABASES
    replace_gateways(steps)
    yield GATEWAYS
    steps.say("Helm release")
    _finish(steps, saved, chart)


def _prepare(steps: Steps, saved: Saved) -> None:
    """Adds what our Pods need, and takes nothing away."""
    steps.say("accounts, configuration and new CRDs")
    set_release_owner(steps.cluster, saved, "helm", HIDDEN)
    shared = objects.with_rules_of(objects.of_kinds(steps.target, *objects.RBAC, "ConfigMap", "Secret"), saved.installation)
    new_crds = [crd for crd in objects.of_kinds(steps.target, CRD) if not objects.named(saved.installation, *objects.identity(crd))]
    objects.apply(steps.cluster, [*shared, *new_crds, *(steps.manifest("Service", name) for name in DATABASE_SERVICES)])


def _take_switch(steps: Steps, node: str) -> None:
    """Our Pod starts beside the old one, and takes over its flows. The old one goes before its probes would restart it."""
    cluster = steps.cluster
    objects.delete(cluster, [pod for pod in steps.parked(node) if steps.is_target(pod)])
    steps.park_switch(node)
    if parked := steps.parked(node):
        new_pods = partial(cluster.pods, f"app={SWITCH_APP}", node)
        steps.wait(new_pods, f"{SWITCH} to start on {node}")
        give_requests(steps, node)
        steps.wait(lambda: any(_has_switch(cluster, pod) for pod in new_pods()), f"{SWITCH} to take over the switch of {node}")
        objects.delete(cluster, parked)
    steps.replace_pod(node, SWITCH_APP)
    give_requests(steps, node)  # on a full node they fit only now


def _has_switch(cluster: Cluster, pod: Pod) -> bool:
    try:
        cluster.exec(pod, "sh", "-c", SWITCH_TAKEN)
    except CommandError:
        return False
    return True


def _replace_controller(steps: Steps) -> None:
    cluster = steps.cluster
    if not steps.has_target("Deployment", CONTROLLER):
        steps.stop_controller()
        for resource in adjustments.PATCHED:
            for obj in cluster.objects(resource):
                if patch := adjustments.patch(resource, obj):
                    cluster.kubectl("patch", resource, obj["metadata"]["name"], "--type=merge", "-p", json.dumps(patch))
        copy = northbound.read(cluster)
        northbound.write(cluster, copy, northbound.vendor_marks(copy.replica, steps.dnat_rules(), cluster.objects(VPCS.resource)))
        if gateways := gateway_labels.unlabelled_gateways(cluster.objects("nodes"), northbound.read(cluster).replica):
            cluster.kubectl("label", "nodes", *gateways, "--overwrite", f"{gateway_labels.GATEWAY_LABEL}=true")
        if not northbound.has_our_schema(cluster):  # our members convert it; their ovn-northd waits for our controller
            steps.replace_databases()
        steps.replace("Deployment", CONTROLLER)
    steps.await_rollout(CONTROLLER)
    steps.wait(lambda: northbound.is_taken_over(cluster), f"{CONTROLLER} to take over the northbound database")


def _finish(steps: Steps, saved: Saved, chart: Chart) -> None:
    cluster = steps.cluster
    for pod in cluster.pods(f"app={SWITCH_APP}"):  # rate limits are rows of OVN now
        cluster.exec(pod, "sh", "-c", CLEAR_POLICERS)
    copy = northbound.read(cluster)
    northbound.write(cluster, copy, northbound.without_patched_options(copy.replica))
    if any(row.is_inherited for row in northbound.rows(copy.replica)):  # a full pass deletes those that the former gateways needed
        objects.delete(cluster, [pod.object for pod in state.pods(cluster, CONTROLLER)])
        steps.await_rollout(CONTROLLER)
    if objects.get(cluster, "configmap", objects.NAT_CONFIG):
        patch = json.dumps({"data": dict.fromkeys(objects.UNUSED_NAT_KEYS)})
        cluster.kubectl("patch", "configmap", objects.NAT_CONFIG, "-n", cluster.namespace, "--type=merge", "-p", patch)
    objects.delete(cluster, _not_needed(saved.installation, steps))
    objects.apply(cluster, steps.target)
    objects.delete(cluster, state.releases(cluster))  # of an installation that was interrupted
    chart.install(saved.values)


def _not_needed(installation: list[Json], steps: Steps) -> list[Json]:
    """Kube-OVN's objects that our release does not have, and those of its other workloads that are still there. CRDs stay."""
    others = [obj for obj in objects.of_kinds(installation, *objects.WORKLOADS) if obj["metadata"]["name"] not in objects.MAIN_PARTS]
    unused = [
        obj for obj in installation if obj["kind"] not in (CRD, "ConfigMap") and not objects.named(steps.target, *objects.identity(obj))
    ]
    return [*others, *(obj for obj in unused if obj not in others)]
