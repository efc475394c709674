"""Applies the pools that plugins contribute inside of Subnets.

Two pools of a Subnet have no address in common. The one that has them keeps them; when a process begins it is the one that had them before,
if the status of its object says so, then that of the older object.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING

from ovnloom.core.kube.resource import Object
from ovnloom.core.kube.status import held_ready

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import Contributor
    from ovnloom.core.desired.values import AddressPool
    from ovnloom.core.ipam.address_claims import AddressClaims
    from ovnloom.core.kube.resource import Key


class Pools:
    """*wanted* are the contributions by ``SUBNET/POOL``, kept current. *refused* is called for one that is refused."""

    def __init__(
        self,
        wanted: Mapping[str, Mapping[Contributor, AddressPool]],
        address_claims: AddressClaims,
        find: Callable[[Key], Object | None],
        refused: Callable[[Contributor, str, str], None],
    ) -> None:
        self._wanted, self._address_claims, self._find, self._report = wanted, address_claims, find, refused
        self._of_subnet: dict[str, dict[str, None]] = {}  # all that are wanted, by Subnet

    def changed(self, full_names: Iterable[str], *, starting: bool) -> None:
        """Contributions to these changed. *starting*: the first full pass is under way, so they come in any order."""
        for full_name in full_names:
            subnet = full_name.partition("/")[0]
            if full_name in self._wanted:
                self._of_subnet.setdefault(subnet, {})[full_name] = None
                self._apply(full_name, starting=starting)
            else:
                self._of_subnet.get(subnet, {}).pop(full_name, None)
                self._address_claims.refused.pop(full_name, None)
                self._address_claims.set_pool(full_name, None)
            self._retry_refused(subnet, full_name)

    def subnet_changed(self, subnet: str) -> None:
        """*subnet* has addresses now, or other ones, or none any more."""
        if self._address_claims.ipam.has(subnet):
            for full_name in self._of_subnet.get(subnet, ()):
                if not self._address_claims.ipam.has(full_name):
                    self._apply(full_name, starting=True)

    def _retry_refused(self, subnet: str, changed: str) -> None:
        """*changed* may have given up addresses that refused pools of *subnet* want."""
        refused = self._address_claims.refused
        for full_name in [other for other in refused if other != changed and other in self._of_subnet.get(subnet, ())] if refused else ():
            self._apply(full_name, starting=False)

    def _apply(self, full_name: str, *, starting: bool) -> None:
        contributor, pool = next(iter(self._wanted[full_name].items()))
        ipam, refused = self._address_claims.ipam, self._address_claims.refused
        if not ipam.has(pool.subnet):  # it is applied when its Subnet is
            return
        refusal = self._address_claims.set_pool(full_name, pool)
        if refusal and starting and refusal.reason == "PoolOverlap":
            rivals = [other for other in self._of_subnet[pool.subnet] if other != full_name and ipam.overlap(pool, other)]
            if all(self._rank(full_name) < self._rank(other) for other in rivals):
                for other in rivals:
                    self._address_claims.set_pool(other, None)
                refusal = self._address_claims.set_pool(full_name, pool)
                for other in rivals:
                    self._apply(other, starting=False)
        if refusal is None:
            refused.pop(full_name, None)
        elif refused.get(full_name) != str(refusal):
            refused[full_name] = str(refusal)
            self._report(contributor, refusal.reason, str(refusal))

    def _rank(self, full_name: str) -> tuple[bool, str, str]:
        key = next(iter(self._wanted[full_name])).object
        obj = self._find(key)
        return not (obj and held_ready(obj)), (obj.metadata.creation_timestamp or "") if obj else "", str(key)
