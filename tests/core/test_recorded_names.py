"""Names of ports and devices against recorded ones of Kube-OVN (``tests/vectors/names.jsonl.gz``)."""

from __future__ import annotations

import gzip
import json
from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path

from ovnloom.agent.pods.veth import host_end
from ovnloom.core.kube.names import node_port, pod_port, router_port, switch_port

VECTORS = Path(__file__).parents[1] / "vectors/names.jsonl.gz"
HASHED = 7  # characters: longer names of devices leave too little of the container's id there, and are hashed here
FUNCTIONS: Mapping[str, Callable[[Mapping[str, str]], str]] = {
    "pod_port": lambda given: pod_port(given["namespace"], given["pod"]),
    "node_port": lambda given: node_port(given["node"]),
    "router_port": lambda given: router_port(given["router"], given["switch"]),
    "switch_router_port": lambda given: switch_port(given["switch"], given["router"]),
    "host_interface_names": lambda given: host_end(given["container"], given["interface"]),
}


def test_names_are_those_of_kube_ovn() -> None:
    compared: Counter[str] = Counter()
    for line in gzip.open(VECTORS, "rt"):  # noqa: SIM115
        vector = json.loads(line)
        given, function = vector["in"], vector["fn"]
        if given.get("provider") == "" or len(given.get("interface", "")) > HASHED:
            continue
        wanted = vector["out"][0] if function == "host_interface_names" else vector["out"]
        assert FUNCTIONS[function](given) == wanted, vector
        compared[function] += 1
    assert compared.keys() == FUNCTIONS.keys() and min(compared.values()) > 20
