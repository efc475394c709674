"""Which Vpcs are connected: a port of one's router and a port of the other's name each other as ``peer``. Their pods reach each other."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.core.base.multimap import Multimap

NO_PEER = "", ""


class ConnectedVpcs:
    """A group of connected Vpcs is called after *default_vpc*, if that is in it, else after the first by name."""

    def __init__(self, default_vpc: str) -> None:
        self._default_vpc = default_vpc
        self._ports: dict[str, tuple[str, str]] = {}  # the router of each port with a peer, and that peer
        self._ports_of: Multimap[str, str] = Multimap()  # by router
        self._groups: dict[str, str] = {}  # of Vpcs that are in one with another name

    def group(self, vpc: str) -> str:
        """The name of the group of *vpc*: its own, if it is alone."""
        return self._groups.get(vpc, vpc)

    def set_peer(self, port: str, router: str, peer: str) -> list[str]:
        """The router port *port* of *router* has this *peer* now; empty: none. Returns the Vpcs that are in another group since then."""
        before, now = self._ports.get(port, NO_PEER), (router, peer) if router and peer else NO_PEER
        if before == now:
            return []
        ends = {before[0], now[0], *(self._ports.get(other, NO_PEER)[0] for _, other in (before, now))} - {""}
        near = {vpc for end in ends for vpc in self._reached(end)}
        self._ports_of.discard(before[0], port)
        self._ports.pop(port, None)
        if now != NO_PEER:
            self._ports[port] = now
            self._ports_of.add(router, port)
        changed: list[str] = []
        while near:
            members = self._reached(next(iter(near)))
            name = self._default_vpc if self._default_vpc in members else min(members)
            for vpc in members:
                if self.group(vpc) != name:
                    changed.append(vpc)
                self._groups.pop(vpc, None)
                if vpc != name:
                    self._groups[vpc] = name
            near -= members
        return changed

    def _reached(self, vpc: str) -> set[str]:
        members, to_visit = {vpc}, [vpc]
        while to_visit:
            new = set(self._neighbours(to_visit.pop())) - members
            members |= new
            to_visit += new
        return members

    def _neighbours(self, vpc: str) -> Iterator[str]:
        for port in self._ports_of.of(vpc):
            router, back = self._ports.get(self._ports[port][1], NO_PEER)
            if back == port:
                yield router
