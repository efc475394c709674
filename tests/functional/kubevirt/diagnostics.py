"""Diagnostics for a failed test with two nodes, collected before their processes and logs are removed."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from tests.agent.node import Node
from tests.functional.ovn_server import Ovn

SWITCH_COMMANDS = ("tnl/neigh/show", "dpctl/dump-conntrack", "coverage/show")
NODE_LOGS = ("agent", "ovn-controller", "ovs-vswitchd")
LOG_LINES, LINE_LENGTH = 30, 1000


def describe_failure(ovn: Ovn, nodes: Mapping[str, Node]) -> str:
    """Returns OVN's topology and latest transactions, and each node's counters, used flows and logs."""
    sources: dict[str, Callable[[], str]] = {
        "ovn-nbctl show": partial(ovn.nbctl, "--timeout=10", "show"),
        "ovn-sbctl show": partial(ovn.sbctl, "--timeout=10", "show"),
        "northbound transactions": partial(_tail, ovn.home / "nb.db"),
        "ovn-northd": partial(_tail, ovn.home / "northd.log"),
    }
    for name, node in nodes.items():
        for command in SWITCH_COMMANDS:
            sources[f"{name}: {command}"] = partial(node.appctl, command)
        sources[f"{name}: flows that matched packets"] = partial(_used_flows, node)
        for program in NODE_LOGS:
            sources[f"{name}: {program}"] = partial(_tail, node.home / f"{program}.log")
    return "\n".join(f"== {title}\n{_read(source)}" for title, source in sources.items())


def _read(source: Callable[[], str]) -> str:
    """Returns the error if *source* fails: the test may have stopped its program."""
    try:
        return source()
    except (AssertionError, OSError) as error:
        return str(error)


def _tail(file: Path) -> str:
    lines = file.read_text(errors="replace").splitlines()
    return "\n".join(line[:LINE_LENGTH] for line in lines[-LOG_LINES:])


def _used_flows(node: Node) -> str:
    flows = node.appctl("bridge/dump-flows", "br-int").splitlines()
    return "\n".join(flow for flow in flows if "n_packets=0," not in flow)
