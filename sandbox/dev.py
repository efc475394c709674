"""The inner loop: changed Python reaches every pod of the product within seconds."""

from __future__ import annotations

import math
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from ovnloom.sandbox import build, install, product, store, teardown
from ovnloom.sandbox.cluster import kubectl
from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.plan import Plan, load_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.ready import until

# The pods that run Python of ours. The others (OVN, OVS) keep the traffic going and are not touched.
SELECTORS = ("app=kube-ovn-controller", "app=kube-ovn-cni", "ovnloom.io/plugin")
NAMESPACE = "kube-system"


def import_image(plan: Plan) -> None:
    """Into every node that has an older one. One that was destroyed gets the image when it boots."""
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(store.load_newer, teardown.running_nodes(plan)))


def replace_pods(plan: Plan) -> list[str]:
    """Imports the present image into every node and deletes the pods of ours; returns the names of the deleted ones."""
    unfinished(plan).touch()
    import_image(plan)
    gone: list[str] = []
    for selector in SELECTORS:
        gone += kubectl(plan, "-n", NAMESPACE, "delete", "pod", "-l", selector, "--grace-period=1", "--wait=false", "-o", "name").split()
    unfinished(plan).unlink()
    return gone


def unfinished(plan: Plan) -> Path:
    """A file that is there while pods may be older than the image of their node."""
    return plan.folder / "pods-are-older"


def bring(plan: Plan, board: Board) -> bool:
    """Builds the image when the code changed, and replaces the pods. Returns False when nothing changed."""
    if product.fresh(plan.cache) and not stale(plan):
        return False
    with plan.cache.lock("build"):  # of another cluster, maybe with other code
        made = build.build_image(plan.cache, board)
    if saved := load_plan(plan.cache, plan.name):  # or `up` would take the former code for the one that runs
        plan.save(saved[1] | {"code": made.key})
    with board.step("pods replaced"):
        replace_pods(plan)
        install.wait_rollout(plan)
    return True


def stale(plan: Plan) -> bool:
    """Whether any node has an image of other code, or pods that are older than it."""
    made = product.current(plan.cache)
    if made is None or unfinished(plan).exists():
        return True
    memos = [machine.folder / store.PRODUCT for machine in teardown.running_nodes(plan)]
    return any(not memo.exists() or memo.read_text() != store.stamp(made) for memo in memos)


def differs(known: str) -> bool:
    """Whether the code is no longer that of the key *known*."""
    return product.context_key() != known


def watch(plan: Plan, board: Board) -> None:
    """Brings every change until interrupted. A build that fails is said, and the next change tried."""
    while True:
        until(partial(differs, product.context_key()), "a change", math.inf)
        try:
            bring(plan, board)
        except CommandFailed as error:
            board.say(str(error))
