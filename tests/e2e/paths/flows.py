"""Compares what ``kubectl ko flows`` shows with what became of the real packet of each case."""

from __future__ import annotations

import json
import time
from collections import defaultdict
from collections.abc import Sequence

from ovnloom.plugins.flows.history import PATIENCE
from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from tests.e2e.cluster import Json
from tests.e2e.paths import verdicts
from tests.e2e.paths.case import Case, Peer
from tests.e2e.paths.model import HAIRPIN
from tests.e2e.paths.network import NAMESPACE
from tests.e2e.paths.probes import Outcome
from tests.e2e.paths.site import Site

ROUNDS = 3  # without progress. Samples beyond the rate are lost, so the cases that are missing are sent again


def disagreements(site: Site, results: Sequence[tuple[Case, Outcome]], began: float) -> list[tuple[Case, str]]:
    pods = {pod["metadata"]["name"] for pod in site.cluster.all("pod", NAMESPACE)}
    wrong: list[tuple[Case, str]] = []
    in_vain = 0
    while in_vain < ROUNDS:
        if wrong:
            cases = [case for case, _ in wrong]
            outcomes = verdicts.ask_in_batches(site, cases, range(len(cases)))
            results = [(cases[index], outcome) for index, outcome in outcomes.items()]
            if faults := [(case, text) for case, outcome in results if (text := case.fault(outcome))]:
                return faults
        time.sleep(PATIENCE + 1)  # the collector holds a sample for so long
        by_pod = shown(site, began)
        if not (wrong := [(case, text) for case, outcome in results if (text := fault(case, outcome, by_pod, case.receiver in pods))]):
            break
        in_vain += len(wrong) == len(results)
    return wrong


def shown(site: Site, began: float) -> dict[str, list[Json]]:
    words = ("flows", "-n", NAMESPACE, "--probes", "--limit=20000", f"--since={int(time.time() - began) + 9}s", "-o", "json")
    by_pod = defaultdict(list)
    for flow in map(json.loads, run(ko_argv(site.cluster.plan, *words), timeout=300).splitlines()):
        for end in ("source", "destination") if flow["time"] > began else ():
            by_pod[flow[end].get("name")].append(flow)
    return by_pod


def fault(case: Case, outcome: Outcome, by_pod: dict[str, list[Json]], to_pod: bool) -> str:
    request = case.request
    at_egress = case.peer == Peer.ITSELF and not case.sources  # the Pod's own rules drop it
    pod, side = (case.receiver, "destination") if to_pod and not at_egress else (request.client.name, "source")
    flows = [flow for flow in by_pod[pod] if flow[side].get("name") == pod and flow["protocol"] == request.protocol]
    flows = [flow for flow in flows if (":" in flow["source"]["address"]) == (request.family == "6")]
    if side == "source":
        flows = [flow for flow in flows if (flow["destination"]["address"], flow["port"]) == (request.address, request.port)]
    elif case.sources:
        source = outcome.seen.get(pod)
        flows = [flow for flow in flows if flow["source"]["address"] == (flow[side]["address"] if source in HAIRPIN else source)]
    else:
        flows = [flow for flow in flows if flow["port"] == request.port]
    seen = {flow["verdict"] for flow in flows}
    if case.sources:
        return "" if "allowed" in seen else f"no flow shows it as allowed ({seen})"
    named = any(rule["action"] == "drop" for flow in flows for rule in flow.get("rules", ()))
    return "" if named and "allowed" not in seen else f"no flow shows the rule that drops it ({seen})"
