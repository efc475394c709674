"""Subnets with an ``mtu`` of their own: who sends larger packets than the next pods take is told by ICMP, instead of losing them.

The router does that at ports with ``gateway_mtu`` (ovn-nb(5), "Logical_Router_Port"), whether they are a gateway's or not.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ovnloom.sdk import NODES, SUBNETS, Contribution, Row, RowKey, SetElement, Subnet, View
from ovnloom.sdk.names import POD_MTU, USERSPACE_DATAPATH, group

INDEX = "own mtu"


def subnets_with_mtu(subnet: Subnet) -> Iterable[str]:
    """For the index ``INDEX``."""
    return ["true"] if subnet.spec.mtu else ()


def usual_mtu(view: View) -> int:
    """The MTU of pods whose Subnet has none, as the agents publish it; where nodes differ, the smallest; 0: not known yet."""
    texts = (node.metadata.annotations.get(POD_MTU, "") for node in view.list(NODES))
    return min((int(text) for text in texts if text.isdecimal() and len(text) < 6), default=0)


def lost_datagrams(subnet: Subnet, view: View) -> Iterator[str]:
    """The userspace datapath damages the MTU in an ICMPv6 error that it translates."""
    own = subnet.spec.mtu
    if own and own < usual_mtu(view) and any(node.metadata.annotations.get(USERSPACE_DATAPATH) == "true" for node in view.list(NODES)):
        yield (
            f"spec.mtu: on the userspace datapath, Pods of other Subnets may lose UDP packets above {own} bytes that they send by IPv6 "
            "to a Service of these Pods, or to any external address of this Vpc; keep such packets below that size, or leave out spec.mtu"
        )


def router_port_options(subnet: Subnet, view: View) -> Mapping[str, str]:
    """Options of the router's port to *subnet*."""
    own = subnet.spec.mtu
    if not own or own == (others := usual_mtu(view)):
        return {}
    if not others or own < others:
        # With TCP the two ends tell each other what they take.
        return {"gateway_mtu": str(own), "gateway_mtu_bypass": "tcp"}
    # These pods send what others cannot take. TCP is no exception: somebody outside may take more than the way there.
    alike = (f"(ip{family}.src == ${_blocks(own, family)} && ip{family}.dst == ${_blocks(own, family)})" for family in "46")
    return {"gateway_mtu": str(others), "gateway_mtu_bypass": " || ".join(alike)}


def address_set_members(subnet: Subnet, view: View) -> Iterator[SetElement]:
    """Puts the blocks of *subnet* into the address sets of Subnets with the same, larger MTU."""
    if subnet.spec.mtu and 0 < usual_mtu(view) < subnet.spec.mtu:
        for block in map(str, subnet.blocks):
            yield SetElement(RowKey("Address_Set", _blocks(subnet.spec.mtu, "6" if ":" in block else "4")), "addresses", block)


def address_sets(view: View) -> Iterator[Contribution]:
    """For each MTU that is larger than the usual one: the blocks of Subnets that have it."""
    if sizes := {subnet.spec.mtu for subnet in view.select(SUBNETS, INDEX, "true")}:
        others = usual_mtu(view)
        for size in sorted(size for size in sizes if 0 < others < size):
            yield from (Row("Address_Set", {"name": _blocks(size, family)}) for family in "46")


def _blocks(size: int, family: str) -> str:
    return group("mtu", str(size), f"ip{family}")
