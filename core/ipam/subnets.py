"""Decides which Subnets have addresses when plugins contribute several of one name, or with the same addresses.

One in use comes first, then that of the older object, then that of the plugin listed first, then the first by name. This does not depend
on the order of rendering, so it is the same after a restart.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import TYPE_CHECKING, TypeAlias

from ovnloom.core.base import net
from ovnloom.core.ipam.address_claims import SubnetConflict
from ovnloom.core.kube.kinds import IPS
from ovnloom.core.kube.resource import Key

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import Contributor
    from ovnloom.core.desired.values import SubnetAddresses
    from ovnloom.core.ipam.address_claims import AddressClaims
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Object

Wanted: TypeAlias = "Mapping[str, Mapping[Contributor, SubnetAddresses]]"


class Subnets:
    """*wanted* are the contributions, kept current. *created* gives an object's creation time, *refused* is called for what is refused."""

    def __init__(
        self,
        wanted: Wanted,
        address_claims: AddressClaims,
        caches: Mapping[str, Cache[Object]],
        created: Callable[[Key], str],
        order: Mapping[str, int],
        refused: Callable[[Contributor, str, str], None],
    ) -> None:
        self._wanted, self._address_claims, self._caches = wanted, address_claims, caches
        self._created, self._order, self._report = created, order, refused
        self._refused = address_claims.refused

    def changed(self, names: Iterable[str]) -> None:
        """Contributions to these changed."""
        pending = dict.fromkeys(sorted(names, key=lambda name: name not in self._wanted))  # the last is first: removed ones make room
        while pending:
            name, _ = pending.popitem()
            pending |= dict.fromkeys(self._apply(name))

    def restore_invalid(self, wanted: SubnetAddresses) -> None:
        """Keeps the addresses of an object that was edited and is invalid now: pods that have addresses of it keep them."""
        refusal = self._address_claims.set_subnet(wanted.name, {None: wanted})
        if isinstance(refusal, SubnetConflict) and not any(any(self._held(other)) for other in refusal.subnets):
            for other in refusal.subnets:
                self._address_claims.set_subnet(other, None)
            self._address_claims.set_subnet(wanted.name, {None: wanted})
            self.changed(refusal.subnets)

    def preferred(self, name: str, *contributors: Contributor) -> Contributor:
        """The contributor whose addresses of that name count."""
        wanted = self._wanted[name]
        return min(contributors, key=lambda contributor: self._rank(contributor, wanted[contributor]))

    def _apply(self, name: str) -> Iterable[str]:
        """Sets or removes the addresses. Returns the names of others to apply again."""
        contributors = self._wanted.get(name)
        waiting = [other for other in self._refused if other != name and "/" not in other]  # pools are refused there, too
        if not contributors:
            self._refused.pop(name, None)
            self._address_claims.set_subnet(name, None)
            return waiting
        contributor = self.preferred(name, *contributors) if len(contributors) > 1 else next(iter(contributors))
        addresses = contributors[contributor]
        refusal = self._address_claims.set_subnet(name, {contributor: addresses})
        if isinstance(refusal, SubnetConflict) and (weaker := self._replaceable(refusal.subnets, self._rank(contributor, addresses))):
            for other in weaker:
                self._address_claims.set_subnet(other, None)
            self._address_claims.set_subnet(name, {contributor: addresses})
            return weaker
        if refusal is None:
            self._refused.pop(name, None)
            return waiting
        if self._refused.get(name) != str(refusal):
            self._refused[name] = str(refusal)
            self._report(contributor, refusal.reason, str(refusal))
        return ()

    def _replaceable(self, rivals: Iterable[str], rank: tuple[bool, str, int, str]) -> list[str]:
        """The *rivals*, if all of them can be removed: they are not in use and have a lower rank."""
        replaceable = [name for name in rivals if not self._address_claims.ipam.count(name) and self._first_rank(name) > rank]
        return replaceable if len(replaceable) == len(list(rivals)) else []

    def _first_rank(self, name: str) -> tuple[bool, str, int, str]:
        if name not in self._wanted:  # it is kept
            return False, "", 0, ""
        return min(self._rank(contributor, addresses) for contributor, addresses in self._wanted[name].items())

    def _rank(self, contributor: Contributor, addresses: SubnetAddresses) -> tuple[bool, str, int, str]:
        return (
            not self._in_use(addresses),
            self._created(contributor.object),
            self._order.get(contributor.plugin, 0),
            str(contributor.object),
        )

    def _in_use(self, addresses: SubnetAddresses) -> bool:
        try:
            blocks = (*net.networks(addresses.cidr), *net.gateways_by_block(addresses.retiring))
        except ValueError:
            return False
        return any(block.contains(net.address(text)) for text in self._held(addresses.name) for block in blocks)

    def _held(self, name: str) -> Iterator[str]:
        """Addresses of the Subnet that are taken, or that an IP object names."""
        yield from chain.from_iterable(lease.addresses for lease in self._address_claims.ipam.leases(name))
        for ip in self._caches[IPS.resource].select("subnet", name) if IPS.resource in self._caches else ():
            spec = getattr(ip, "spec")  # noqa: B009  # the cache is of any kind
            yield from (text for text in (spec.v4_ip_address, spec.v6_ip_address) if net.is_address(text))
