"""What happens to a tenant and to a node over the months. After each step, the objects are as they were at the start."""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from random import Random

from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.plan import number_of
from ovnloom.sdk.laws.edits import edits_of
from ovnloom.sdk.laws.manifests import exported
from tests.conventions.test_plugins import installed
from tests.e2e.cluster import RENAMED, SYSTEM, Cluster, Json, yaml_stream
from tests.e2e.power import power_off, power_on
from tests.e2e.test_recovery import northbound
from tests.functional.plan.rig import contents
from tests.soak import nodes
from tests.soak.tenant import GATEWAY_LABEL, NAME, Tenant

WAYS_TO_APPLY = (("apply",), ("apply", "--server-side"), ("replace",))
OTHER_HOST = 33  # the last number of a free address in both networks of the nodes
PATIENCE = 300.0  # seconds for a node to come back


@dataclass(frozen=True, slots=True)
class Steps:
    """Changes *tenant* and *node*."""

    cluster: Cluster
    tenant: Tenant
    node: str
    random: Random
    say: Callable[[str], None]

    def of_objects(self) -> list[Callable[[], None]]:
        return [self.apply_again, self.edit, self.edit, self.delete_one, self.restore, self.restart_agent]

    def of_nodes(self) -> list[Callable[[], None]]:
        return [self.register_again, self.reboot, self.rename, self.readdress]

    def apply(self, *objects: Json, how: tuple[str, ...] = ("apply",)) -> None:
        self.cluster.kubectl(*how, "-f", "-", stdin=yaml_stream(objects))

    def apply_again(self) -> None:
        """No way of applying conflicts or changes a row."""
        before = contents(northbound(self.cluster))
        for how in WAYS_TO_APPLY:
            self.apply(*self.tenant.objects(), how=how)
            self.tenant.demand()
            self.cluster.settle(NAME)
            assert contents(northbound(self.cluster)) == before, how
        self.apply(*self.tenant.objects())  # replace has dropped kubectl's record of it

    def edit(self) -> None:
        """Applies some of the edits that the laws derive from the kinds. The webhook may refuse them."""
        kinds = installed("nat").scenario().kinds
        edits = []
        for manifest in self.tenant.objects():
            if manifest["apiVersion"] == "kubeovn.io/v1":
                edits += edits_of(manifest, kinds[manifest["kind"]])
        for edit in self.random.sample(edits, 3):
            self.say(edit.description)
            with suppress(CommandFailed):
                self.apply(dict(edit.manifest))
            self._sometimes_restart_controller()
            self.cluster.settle()
        self._apply_in_any_order(self.tenant.objects())

    def delete_one(self) -> None:
        """Deletes an object that no other one needs, and applies it again."""
        unneeded = [manifest for manifest in self.tenant.objects() if manifest["kind"] in ("OvnFip", "OvnSnatRule", "NetworkPolicy")]
        manifest = self.random.choice(unneeded)
        self.say(manifest["kind"])
        self._delete(manifest)
        self._sometimes_restart_controller()
        self.apply(manifest)

    def restore(self) -> None:
        """Exports the tenant's objects, deletes them and the Pods, and creates them again."""
        listed = self.cluster.kubectl("get", "-o", "json", "-f", "-", stdin=yaml_stream(self.tenant.objects()))
        backup = [exported(stored) for stored in json.loads(listed)["items"]]
        self.cluster.delete("pod", "--all", namespace=NAME)
        for manifest in reversed(self.tenant.objects()):
            self._delete(manifest)
        self._sometimes_restart_controller()
        self._apply_in_any_order(backup, how=("create",))
        self.tenant.start_pods(self.node)

    def restart_agent(self) -> None:
        self._delete_system_pods("--selector=app=kube-ovn-cni", f"--field-selector=spec.nodeName={self.node}")

    def register_again(self) -> None:
        """Deletes the Node while its Pods run."""
        self.cluster.delete("node", self.node)
        nodes.restart_kubelet(self.cluster.plan, self.node)
        self._take_into_service(self.node)

    def reboot(self) -> None:
        power_off(self.cluster.plan, self.node)
        self._power_on()

    def rename(self) -> None:
        name = self.node + RENAMED
        self._retire(self.node)
        nodes.boot_as(self.cluster.plan, self.node, name, number_of(self.node))
        self._take_into_service(name)
        self._retire(name)
        self._power_on()

    def readdress(self) -> None:
        """Changes the InternalIP and the tunnel's address."""
        power_off(self.cluster.plan, self.node)
        nodes.boot_as(self.cluster.plan, self.node, self.node, OTHER_HOST)
        self._wait_for_new_pods(self.node)
        self.tenant.demand(after_first_answer=True)
        self.reboot()

    def _power_on(self) -> None:
        power_on(self.cluster.plan, self.node)
        self._take_into_service(self.node)

    def _retire(self, name: str) -> None:
        """Drains the node, turns it off, and deletes its Node. Its daemons' Pods would otherwise be collected a minute later."""
        self.tenant.delete_pods_on(name)
        power_off(self.cluster.plan, self.node)
        self.cluster.delete("node", name)
        self.cluster.kubectl("-n", SYSTEM, "delete", "pod", f"--field-selector=spec.nodeName={name}", "--force")

    def _take_into_service(self, name: str) -> None:
        label = ("label", "--overwrite", "node", name, f"{GATEWAY_LABEL}=true")
        self.cluster.eventually(lambda: bool(self.cluster.kubectl(*label)), f"Node {name}")
        self.cluster.kubectl("cordon", name)  # so that the cluster's own Deployments stay on the other nodes
        self.tenant.start_pods(name)
        self._wait_for_new_pods(name)
        self.tenant.demand(after_first_answer=True)

    def _wait_for_new_pods(self, name: str) -> None:
        """The statuses from before a boot still say Ready, so each Pod has to run a command."""

        def all_run() -> bool:
            for pod in self.cluster.all("pod", NAME, f"--field-selector=spec.nodeName={name}"):
                self.cluster.in_container(pod, "true")
            return True

        self.cluster.eventually(all_run, f"the Pods on {name}", PATIENCE)

    def _apply_in_any_order(self, objects: list[Json], how: tuple[str, ...] = ("apply",)) -> None:
        """Repeats what is refused, as a GitOps tool does. A refusal in every order is a failure."""
        pending = self.random.sample(objects, len(objects))

        def all_are_stored() -> bool:
            pending.append(pending.pop(0))
            self.apply(pending[-1], how=how)
            pending.pop()
            return not pending

        self.cluster.eventually(all_are_stored, "the tenant's objects")

    def _delete(self, manifest: Json) -> None:
        """The webhook refuses while it still sees a user of the object."""
        delete = ("delete", "--ignore-not-found", "-f", "-")
        self.cluster.eventually(lambda: self.cluster.kubectl(*delete, stdin=yaml_stream([manifest])) is not None, "a deletion")

    def _sometimes_restart_controller(self) -> None:
        if self.random.random() < 0.25:
            self.say("the controller restarts")
            self._delete_system_pods("--selector=app=kube-ovn-controller")

    def _delete_system_pods(self, *selectors: str) -> None:
        self.cluster.kubectl("-n", SYSTEM, "delete", "pod", *selectors)
        self.cluster.steady()
