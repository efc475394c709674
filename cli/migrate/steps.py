"""What a takeover and a rollback both do. Each step looks at what is there, so it can be repeated after an interruption."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.migrate import objects, state
from ovnloom.cli.migrate.adjustments import DNAT_RULES
from ovnloom.cli.migrate.objects import CENTRAL, CONTROLLER, CRD, Json, is_kube_ovn

ELECTION = 7  # seconds after which a member without a leader has started an election, with the default timer
RAFT_TERMS = """for db in nb:OVN_Northbound sb:OVN_Southbound; do
  ovs-appctl -t /var/run/ovn/ovn${db%:*}_db.ctl cluster/status ${db#*:} 2>&1 | grep -E '^(Term|Leader):'
done; true"""  # nothing, if there is a single member
# Kube-OVN's Open vSwitch has another default for the election timer, which the founder of a cluster stores only in its next snapshot.
# With our default that member would call elections for ever. Compaction fails if the last snapshot is current.
STORE_ELECTION_TIMER = "for db in nb sb; do ovs-appctl -t /var/run/ovn/ovn${db}_db.ctl ovsdb-server/compact; done; true"
# Prints nothing if the node has Pods, and none of them has flows.
CONNECTED_PODS = """ip -o link | grep -q '_h@' || echo none
ovs-vsctl -t 10 --bare --columns=name find Interface external_ids:ovn-installed=true 'ofport>0' | grep '_h$'; true"""


@dataclass
class Steps:
    """*target* has the objects of the installation that is to run. *timeout*: seconds for each part to become ready."""

    cluster: Cluster
    target: Sequence[Json]
    to_kube_ovn: bool
    timeout: int
    say: Callable[[str], None]

    def manifest(self, kind: str, name: str) -> Json:
        if (found := objects.named(self.target, kind, name)) is None:
            raise CommandError(f"there is no manifest of the {kind} {name}")
        return found

    def is_target(self, obj: Json) -> bool:
        return is_kube_ovn(obj) == self.to_kube_ovn

    def has_target(self, kind: str, name: str) -> bool:
        return any(map(self.is_target, objects.get(self.cluster, kind, name)))

    def replace(self, kind: str, name: str) -> None:
        if not self.has_target(kind, name):
            objects.replace_workload(self.cluster, self.manifest(kind, name))

    def await_rollout(self, name: str) -> None:
        objects.await_rollout(self.cluster, self.manifest("Deployment", name), self.timeout)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        objects.await_true(condition, what, self.timeout)

    def others(self, node: str, *apps: str) -> list[Pod]:
        """The Pods on *node* that are to go."""
        return [pod for pod in state.pods(self.cluster, *apps, node=node) if not self.is_target(pod.object)]

    def park_switch(self, node: str) -> None:
        """Takes the old Pod of ovs-ovn out of its DaemonSet, which starts the new one beside it."""
        for pod in self.others(node, state.SWITCH_APP):
            self.cluster.kubectl("label", "pod", pod.name, "-n", pod.namespace, "--overwrite", f"app={state.PARKED_APP}")

    def parked(self, node: str) -> list[Json]:
        """Returns the parked Pods, also one that an interrupted run in the other direction has left."""
        return [pod.object for pod in state.pods(self.cluster, state.PARKED_APP, node=node)]

    def replace_pod(self, node: str, app: str) -> None:
        objects.delete(self.cluster, [pod.object for pod in self.others(node, app)])
        whose = state.THEIRS if self.to_kube_ovn else state.OURS
        self.wait(lambda: state.owner(state.pods(self.cluster, app, node=node)) == whose, f"the new Pod with the label app={app} on {node}")

    def await_ports(self, node: str) -> None:
        """A switch that has lost its database is Ready. Other nodes must not follow it."""

        def connected() -> bool:
            pods = (pod for pod in state.pods(self.cluster, state.SWITCH_APP, node=node) if pod.ready)
            return any(self.cluster.exec(pod, "sh", "-c", CONNECTED_PODS).strip() for pod in pods)

        self.wait(connected, f"the switch on {node} to connect its Pods (see the log of its ovs-ovn before you go on)")

    def replace_databases(self) -> None:
        """Returns when the elections are over: until then new Pods wait, and so would the traffic of a gateway that is replaced."""
        if not self.to_kube_ovn:
            self._store_election_timers()
        self.replace("Deployment", CENTRAL)
        self.await_rollout(CENTRAL)
        self.wait(self._leaders_stay, f"{CENTRAL} to elect its leaders")

    def _store_election_timers(self) -> None:
        for pod in self.cluster.pods(f"app={CENTRAL}"):
            if pod.ready and is_kube_ovn(pod.object):
                self.cluster.exec(pod, "sh", "-c", STORE_ELECTION_TIMER)

    def await_switches(self) -> None:
        """A gateway's new Pod cannot start on a node that has lost the southbound database, although its ovs-ovn is Ready."""
        for pod in state.pods(self.cluster, state.SWITCH_APP):
            if pod.ready and not is_kube_ovn(pod.object):
                self.wait(partial(self._is_connected, pod), f"ovn-controller on {pod.node} to connect to the southbound database")

    def _is_connected(self, pod: Pod) -> bool:
        return self.cluster.exec(pod, "sh", "-c", "ovn-appctl -t ovn-controller connection-status || true").strip() == "connected"

    def _leaders_stay(self) -> bool:
        def terms() -> list[str]:
            return self.cluster.exec(self.cluster.pods_of(CENTRAL)[0], "sh", "-c", RAFT_TERMS).splitlines()

        before = terms()
        time.sleep(ELECTION)
        return terms() == before and "Leader: unknown" not in before

    def stop_controller(self) -> None:
        """The two controllers would undo each other's work, and neither works with the CRDs of the other."""
        objects.delete(self.cluster, [self.manifest("Deployment", CONTROLLER)], "--cascade=foreground")
        self.wait(lambda: not state.pods(self.cluster, CONTROLLER), f"the Pods of {CONTROLLER} to end")
        self.cluster.kubectl("delete", objects.WEBHOOK, "kube-ovn-webhook", "--ignore-not-found")
        objects.apply(self.cluster, objects.of_kinds(self.target, CRD))

    def dnat_rules(self) -> set[str]:
        return {rule["metadata"]["name"] for rule in self.cluster.objects(DNAT_RULES)}
