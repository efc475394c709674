"""A cluster's life: up, down, status."""

from __future__ import annotations

import json
from dataclasses import dataclass

from ovnloom.sandbox import build, cluster, install, product, teardown
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.guest_disk import GuestDisk, build_disk
from ovnloom.sandbox.plan import NAME, BadPlan, Options, Plan, load_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.supply import Origin


@dataclass(frozen=True, slots=True)
class Node:
    """A node as the API server and the kernel show it."""

    name: str
    ready: bool
    addresses: tuple[str, ...]
    version: str
    running: bool


def nodes(plan: Plan) -> list[Node]:
    """Raises ``CommandFailed`` when the API server does not answer."""
    running = {node.name for node in teardown.running_nodes(plan)}
    listing = json.loads(cluster.kubectl(plan, "get", "nodes", "-o", "json", "--request-timeout=5s", timeout=10))
    found = []
    for item in listing["items"]:
        name, status = item["metadata"]["name"], item["status"]
        ready = any(entry["type"] == "Ready" and entry["status"] == "True" for entry in status["conditions"])
        addresses = tuple(entry["address"] for entry in status["addresses"] if entry["type"] == "InternalIP")
        found.append(Node(name, ready, addresses, status["nodeInfo"]["kubeletVersion"], name in running))
    return found


def healthy(plan: Plan, *, bare: bool) -> bool:
    """Whether every node runs and, unless *bare*, is Ready."""
    try:
        present = nodes(plan)
    except CommandFailed:
        return False
    return {node.name for node in present} == set(plan.nodes) and all(node.running and (bare or node.ready) for node in present)


def up(plan: Plan, board: Board, *, install_packages: bool, bare: bool, origin: Origin = "packages") -> bool:
    """Brings the cluster up with the present code. Returns False when it was up already. *origin*: see ``build_all``.

    Raises ``BadPlan`` when a healthy bed of that name has other options.
    """
    plan.cache.beds.mkdir(parents=True, exist_ok=True)
    with plan.cache.lock(f"bed-{plan.name}"):
        saved = load_plan(plan.cache, plan.name)
        if saved and healthy(saved[0], bare=bare or saved[1].get("bare") == "yes"):
            return refresh(plan, *saved, board, install_packages=install_packages, bare=bare, origin=origin)
        check_neighbour(plan)
        left = teardown.down(plan)
        if left:
            raise CommandFailed(["down"], 1, f"the old bed does not go away: {left}")
        build.build_all(plan, board, install=install_packages, with_product=not bare or bool(plan.machines), origin=origin)
        if plan.machines:
            build_disk(GuestDisk(plan.cache, plan.options.kernel), board, install=install_packages)
        cluster.boot_bare(plan, board)
        facts = {"bare": "yes" if bare else "no"}
        plan.save(facts)
        if not bare:
            plan.save(facts | install.install(plan, board))
        elif plan.machines:  # as after kubeadm init, CoreDNS waits for a network
            cluster.kubectl(plan, "apply", "-f", "-", stdin=install.coredns(plan))
        return True


def check_neighbour(plan: Plan) -> None:
    """Raises ``BadPlan`` unless the cluster that *plan* is to be beside, if any, can have it there."""
    if not (name := plan.options.beside):
        return
    if (saved := load_plan(plan.cache, name)) is None:
        raise BadPlan(f"--beside {name}: there is no such bed; run up --name {name} first")
    if saved[0].options.stack != plan.options.stack:
        raise BadPlan(f"--beside {name}: that bed has --stack {saved[0].options.stack}; give this one the same")
    beds = (load_plan(plan.cache, folder.name) for folder in plan.cache.beds.iterdir() if NAME.fullmatch(folder.name))
    if saved[0].options.beside or any(bed and bed[0].options.beside == name and bed[0].name != plan.name for bed in beds):
        raise BadPlan(f"--beside {name}: that bed is wired to another one already, and there are addresses for two only")


def refresh(plan: Plan, saved: Plan, facts: dict[str, str], board: Board, *, install_packages: bool, bare: bool, origin: Origin) -> bool:
    """A healthy bed: nothing to do, unless the code or the chart changed since."""
    was_bare = facts.get("bare") == "yes"
    if saved.options != plan.options or was_bare != bare:
        raise BadPlan(f"the cluster {plan.name!r} runs with {describe(saved.options, was_bare)}; run down first, or give another --name")
    if bare or (facts.get("code") == product.context_key() and facts.get("chart") == install.chart_key(saved)):
        return False
    build.build_all(plan, board, install=install_packages, origin=origin)
    plan.save(facts | install.upgrade(saved, board))
    return True


def describe(options: Options, bare: bool) -> str:
    more = (f", beside {options.beside}" if options.beside else "") + (", bare" if bare else "")
    more += f", Kubernetes {options.kubernetes}" if options.kubernetes else ""
    machines = f" ({options.machines} machines, kernel {options.kernel})" if options.machines else ""
    nodes = options.nodes + options.machines
    return f"{nodes} nodes{machines}, {options.masters} masters, stack {options.stack}, proxy {options.proxy}{more}"
