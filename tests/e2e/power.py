"""A node loses a cable or its power, and gets it back. Without power its disk stays; its memory, processes and network devices do not."""

from __future__ import annotations

from ovnloom.sandbox import cluster as sandbox
from ovnloom.sandbox import container, datacentre, machines, network, store
from ovnloom.sandbox.command import run, succeeds
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.teardown import our_cgroups, our_mounts


def freeze(plan: Plan, node: str) -> None:
    """Its processes stand still. The kernel of a container goes on."""
    guest = Machine(plan, node).guest
    run(["kill", "-STOP", str(guest.pid)] if guest else ["runc", "pause", plan.space(node)])


def thaw(plan: Plan, node: str) -> None:
    guest = Machine(plan, node).guest
    run(["kill", "-CONT", str(guest.pid)] if guest else ["runc", "resume", plan.space(node)])


def set_cable(plan: Plan, node: str, *, plugged: bool) -> None:
    """Between the node's eth2 and the switch of the data centre."""
    run(datacentre.on_host(plan, "switch", "ip", "link", "set", node, "up" if plugged else "down"), timeout=60)
    if guest := Machine(plan, node).guest:
        guest.set_carrier(len(network.NIC), up=plugged)


def power_off(plan: Plan, node: str) -> None:
    if node in plan.machines:
        machines.power_off(plan, node)
        return
    succeeds(["runc", "delete", "-f", plan.space(node)])
    network.remove_nics(plan, node)
    datacentre.unplug(plan, node)


def power_on(plan: Plan, node: str) -> None:
    if node in plan.machines:
        machines.power_on(plan, node)
        return
    start_runtime(plan, node)
    sandbox.start_kubernetes(plan, node)


def start_runtime(plan: Plan, node: str) -> None:
    """Boots a node that is a container, up to containerd."""
    machine = Machine(plan, node)
    for point in our_mounts(plan):  # what the kubelet had mounted for pods
        if point.startswith(f"{machine.folder}/") and point != str(machine.root):
            succeeds(["umount", "-l", point])
    for group in our_cgroups(plan):
        succeeds(["find", str(group / node), "-depth", "-type", "d", "-exec", "rmdir", "{}", "+"])
    network.make_nics(plan, node)
    container.boot(machine, machine.folder / "containerd", store.of_bed(plan))
    sandbox.start_containerd(machine)
