"""What plugins tell a trace about the part of a packet's way that OVN does not know: inside a pod or node that routes or translates."""

from __future__ import annotations

from dataclasses import dataclass

from ovnloom.core.base.net import Address


@dataclass(frozen=True, slots=True)
class Arrival:
    """The first packet of a connection, at the logical switch port *port_name*. Without one it is in a physical network, for an
    address that no port has, or of a Vpc that the nodes are not in. *protocol* is ``tcp``, ``udp``, ``sctp`` or ``icmp``; *port* is
    that of the destination.

    With *node* it is in the kernel of that node, which has received it or sends it, and has not routed it yet. *ttl* counts only in
    ``Hop.sent``.
    """

    source: Address
    destination: Address
    protocol: str
    port: int = 0
    port_name: str = ""
    node: str = ""
    ttl: int = 64


@dataclass(frozen=True, slots=True)
class Hop:
    """What a pod or node does with a packet, as a *message* for the user. *sent*: the trace follows this packet from its port, or through
    the physical network if it names none. The reply is translated back if it returns to the same pod or node.

    *answered*: the pod itself replies. *masqueraded*: the node gives *sent* the address of the device that it leaves by. *received_at*: the
    port by which the pod gets a packet from a physical network, if OVN has one.
    """

    message: str
    dropped: bool = False
    sent: Arrival | None = None
    answered: bool = False
    masqueraded: bool = False
    received_at: str = ""
