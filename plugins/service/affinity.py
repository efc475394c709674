"""Session affinity for a client that no node remembers (``memory.py``): its address decides who answers it.

So its first connections agree, although the switch learns only from them, and so do all nodes. The switch hashes the address to a
place in the list of a VIP's backends. If each backend had one place, all behind one that goes would move up, and their clients lose
their sessions. Therefore there are more places than backends, and each place draws lots among those that are there.
"""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import shake_128

# Of IPv4 and IPv6, as ovn-nb(5) and ovs-ofctl(8) call them; the one that a packet does not have is passed over. Not the address that the
# client asked: with kube-proxy, too, a client meets the same endpoint at all addresses of a Service.
CLIENT = frozenset(("ip_src", "ipv6_src"))
FEWEST, MOST = 64, 256  # places; a group of OpenFlow has to fit into one message of 64 KiB
FOR_EACH = 8  # places for each backend at least: a backend may draw few, but not none


def places(backends: Sequence[str]) -> Sequence[str]:
    """Who has which place. When a backend goes, only its own places change hands; one that comes takes its share of all others.

    A lot depends on the backend's address alone, so that a client meets the same Pod at each port of a Service, as passive FTP needs.
    """
    count = FEWEST
    while count < FOR_EACH * len(backends):
        count *= 2
    if len(backends) < 2 or count > MOST:
        return backends
    lots = {backend: shake_128(backend.rsplit(":", 1)[0].encode()).digest(2 * count) for backend in backends}
    return [max(lots, key=lambda backend: lots[backend][place : place + 2]) for place in range(0, 2 * count, 2)]
