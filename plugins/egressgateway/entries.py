"""What the controller tells the node about a replica: the entry of its PodConfig, and the names that both sides use."""

from __future__ import annotations

from ovnloom.sdk import Fields

ENTRY = "forwarding"
INTERNAL, EXTERNAL = "eth0", "net1"  # the interfaces of a replica
BFD_PORT = 3784
MONITOR_BLOCKS = {4: "240.0.0.0/4", 6: "100::/64"}  # blocks that nobody uses (RFC 1112, RFC 6666): the source addresses of BFD monitors


class Forwarding(Fields):
    """*routed*: the sources that keep their addresses; all others get the replica's. *ingress* and *egress* are bit/s; 0: no limit.

    *mtus*: the blocks of the Vpc whose Subnet has an ``mtu``.
    """

    routed: tuple[str, ...] = ()
    ingress: int = 0
    egress: int = 0
    evpn: bool = False
    mtus: tuple[tuple[str, int], ...] = ()
