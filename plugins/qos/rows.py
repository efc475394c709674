"""Rates that OVN keeps: a packet above them is dropped, whatever the node's datapath."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ovnloom.plugins.qos.model import NETEM_SETTINGS, burst, number, policing_burst
from ovnloom.sdk import AddressLease, Row, reserve_priority

RATE_PRIORITY = reserve_priority("QoS", 1750, "rates of pods and nodes")


EXIT_PORT = "exit@nodes"  # of the plugin ``gateway``: every node has it, and Subnets with several gateways send to it


def of_pod(annotations: Mapping[str, str], lease: AddressLease) -> Iterator[Row]:
    """Limits what the pod sends. What it receives is limited by a queue on its node (``agent.py``) or, with netem, here."""
    yield from _limit(annotations, "egress", lease, "from-lport", f'inport == "{lease.port}"')
    if any(annotations.get(key) for key in NETEM_SETTINGS):
        yield from _limit(annotations, "ingress", lease, "to-lport", f'outport == "{lease.port}"')


def of_node(annotations: Mapping[str, str], lease: AddressLease) -> Iterator[Row]:
    """Limits what pods send out through the node, and what they receive through it."""
    # one row, so that both egress paths share the rate
    ways_out = f'outport == "{lease.port}" || (outport == "{EXIT_PORT}" && is_chassis_resident("{lease.port}"))'
    yield from _limit(annotations, "egress", lease, "to-lport", ways_out)
    yield from _limit(annotations, "ingress", lease, "from-lport", f'inport == "{lease.port}"')


def _limit(annotations: Mapping[str, str], way: str, lease: AddressLease, direction: str, match: str) -> Iterator[Row]:
    if rate := number(annotations, f"{way}_rate") * 1000:
        columns: dict[str, Any] = {
            "direction": direction,
            "priority": RATE_PRIORITY,
            "match": match,
            "bandwidth": {"rate": rate, "burst": min(policing_burst(rate, burst(annotations, way)), 2**32 - 1)},
        }
        yield Row("QoS", columns, parent=lease.switch.column("qos_rules"))
