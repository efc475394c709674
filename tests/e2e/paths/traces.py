"""Compares what ``kubectl ko trace`` says about each case with what became of the real packet."""

from __future__ import annotations

import json
import warnings
from collections.abc import Callable, Sequence
from functools import partial

from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import bracketed
from tests.e2e.cluster import Cluster, Json
from tests.e2e.paths.case import Case, Peer
from tests.e2e.paths.network import NAMESPACE
from tests.e2e.paths.probes import DATA_CENTRE, Outcome, Request
from tests.e2e.paths.site import Site
from tests.e2e.settling import sync_controller

MOST_UNDECIDED = 0.01  # of all cases
MOST_TRACES = 3
REQUEST_ONLY = ("reply lost", "reply from another address")


def disagreements(site: Site, results: Sequence[tuple[Case, Outcome]]) -> list[tuple[Case, str]]:
    """The cases whose verdict differs from their real outcome. Those that the trace leaves undecided count only if they are many."""
    questions = [question(case.request) for case, _ in results]
    trace = partial(run, ko_argv(site.cluster.plan, "trace", "--stdin"), stdin="\n".join(dict.fromkeys(questions)), timeout=300)
    lines = while_nodes_are_ready(site.cluster, trace).splitlines()
    answers = {answer["question"]: answer for answer in map(json.loads, lines)}
    wrong, undecided = [], []
    for (case, outcome), asked in zip(results, questions, strict=True):
        answer = answers[asked]
        if "error" in answer:
            wrong.append((case, f"trace refuses the question ({asked}: {answer['error']})"))
        elif answer["verdict"] == "unknown" or (answer["needsRoute"] and case.peer != Peer.ROUTED_HOST):
            undecided.append((case, f"trace cannot tell ({asked}: {answer['reason'] or 'it needs a route to ' + answer['needsRoute']})"))
        elif not any(agrees(said, case, outcome) for said in (answer, *answer["alternatives"])):
            said = f"{answer['reaches']} sees {answer['seenSource']}. {answer['reason']} Alternatives: {answer['alternatives']}"
            wrong.append((case, f"trace says {answer['verdict']} ({asked}: {said}; really {outcome})"))
    return wrong + (undecided if len(undecided) > MOST_UNDECIDED * len(results) else [])


def while_nodes_are_ready(cluster: Cluster, trace: Callable[[], str]) -> str:
    """Returns the output of a *trace* during which all nodes stayed Ready.

    An overloaded machine can become NotReady at any time. A trace then rightly leaves out a gateway that an earlier packet has used.
    """
    for _ in range(MOST_TRACES):
        cluster.wait("condition=Ready", *(f"node/{node}" for node in cluster.plan.nodes))
        before = ready_conditions(cluster)
        sync_controller(cluster)
        output = trace()
        after = ready_conditions(cluster)
        if after == before and all(status == "True" for status, _ in after.values()):
            return output
        warnings.warn(f"a node was NotReady during a trace: {after}", stacklevel=1)
    raise AssertionError(f"the nodes did not stay Ready during any of {MOST_TRACES} traces")


def ready_conditions(cluster: Cluster) -> dict[str, tuple[str, str]]:
    """Returns for each node the status of its condition Ready, and since when it has that."""
    found = {}
    for node in cluster.all("node"):
        [ready] = [condition for condition in node["status"]["conditions"] if condition["type"] == "Ready"]
        found[node["metadata"]["name"]] = (ready["status"], ready["lastTransitionTime"])
    return found


def question(request: Request) -> str:
    client = request.client
    if client.bound or client.machine == DATA_CENTRE:
        source = client.addresses[request.family]
    else:
        source = f"node/{client.name}" if client.name == client.machine else f"{NAMESPACE}/{client.name}"
    target = f"{bracketed(request.address)}:{request.port}" if request.port else request.address
    return f"{source} {target} {request.protocol}"


def agrees(said: Json, case: Case, outcome: Outcome) -> bool:
    if (said["verdict"] == "allowed") == bool(outcome.failure):
        return False
    no_handshake = said["verdict"] in REQUEST_ONLY and case.request.protocol == "tcp"  # then no server hears of the request
    if no_handshake or not said["reaches"]:
        return not outcome.seen
    receiver = case.receiver if said["reaches"] == "host" else said["reaches"].rpartition("/")[2]
    return outcome.seen == {receiver: said["seenSource"]}
