"""Which Vpcs have addresses that pods of another Vpc may have, too. Their addresses alone do not say who a pod is."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence

from ovnloom.core.base.net import Blocks, Network

NOBODY, SEVERAL = "", "*"  # no Vpc is called so


class OverlappingVpcs:
    """*default_vpc* never counts as overlapping: all others do, that share addresses with it or with each other. Connected Vpcs are given
    as one, see ``ConnectedVpcs``.

    Many Vpcs may have one and the same block. So blocks are compared, not Subnets, and only when a block gets its first or second Vpc, or
    loses it: others change nothing for those who have it already.
    """

    def __init__(self, default_vpc: str) -> None:
        self._default_vpc = default_vpc
        self._subnets: dict[str, tuple[str, Sequence[Network]]] = {}
        self._of_vpc: dict[str, dict[str, None]] = defaultdict(dict)  # Subnets
        self._blocks = Blocks()  # each under its own text
        self._vpcs: dict[str, Counter[str]] = {}  # by block: how many Subnets of each Vpc have it
        self._near: dict[str, Counter[str]] = {}  # by block: whose the others are that overlap it, as ``_owner`` says
        self._shared: dict[str, set[str]] = defaultdict(set)  # by Vpc: its blocks with addresses of another one

    def set(self, subnet: str, vpc: str, networks: Sequence[Network]) -> set[str]:
        """*subnet* has these addresses now; none: it is gone. Returns the Vpcs that overlap only since then, or no longer."""
        before: dict[str, bool] = {}
        if subnet in self._subnets:
            former, blocks = self._subnets.pop(subnet)
            del self._of_vpc[former][subnet]
            for network in blocks:
                self._count(network, former, -1, before)
        if networks:
            self._subnets[subnet] = vpc, networks
            self._of_vpc[vpc][subnet] = None
            for network in networks:
                self._count(network, vpc, 1, before)
        return {changed for changed, overlapped in before.items() if overlapped != self.overlaps(changed)}

    def overlaps(self, vpc: str) -> bool:
        """Whether a pod of *vpc* may have the address of another Vpc's pod."""
        return vpc != self._default_vpc and vpc in self._shared

    def __bool__(self) -> bool:
        """Whether any two Vpcs overlap."""
        return bool(self._shared)

    def of(self, subnet: str) -> str:
        """The Vpc of *subnet*, if it overlaps; else empty."""
        vpc = self._subnets[subnet][0] if subnet in self._subnets else ""
        return vpc if self.overlaps(vpc) else ""

    def subnets(self, vpc: str) -> list[str]:
        return [*self._of_vpc.get(vpc, ())]

    def _count(self, network: Network, vpc: str, step: int, before: dict[str, bool]) -> None:
        """*vpc* has one more Subnet with the block *network*, or one less. Notes in *before* who overlapped."""
        block = str(network)
        if block not in self._vpcs:
            self._near[block] = Counter(self._owner(other) for other in self._blocks.overlapping([network]))
            self._vpcs[block] = Counter()
            self._blocks.add(block, [network])
        owner, vpcs = self._owner(block), self._vpcs[block]
        vpcs[vpc] += step
        if not vpcs[vpc]:
            del vpcs[vpc]
        if (now := self._owner(block)) != owner:
            for other in self._blocks.overlapping([network]):
                if other != block:
                    _move(self._near[other], owner, now)
                    self._compare(other, before)
            self._compare(block, before)
        self._compare_vpc(block, vpc, before)
        if not vpcs:
            self._blocks.remove(block, [network])
            del self._vpcs[block], self._near[block]

    def _owner(self, block: str) -> str:
        """The Vpc that alone has *block*, else ``SEVERAL`` or ``NOBODY``."""
        vpcs = self._vpcs[block]
        return SEVERAL if len(vpcs) > 1 else next(iter(vpcs), NOBODY)

    def _compare(self, block: str, before: dict[str, bool]) -> None:
        """Something changed near *block*, or its owner. Of three Vpcs that have it each has known of another one before."""
        if len(self._vpcs[block]) < 3:
            for vpc in self._vpcs[block]:
                self._compare_vpc(block, vpc, before)

    def _compare_vpc(self, block: str, vpc: str, before: dict[str, bool]) -> None:
        before.setdefault(vpc, self.overlaps(vpc))
        near = self._near[block]
        if vpc in self._vpcs[block] and (len(self._vpcs[block]) > 1 or len(near) > (vpc in near)):
            self._shared[vpc].add(block)
        elif vpc in self._shared:
            self._shared[vpc].discard(block)
            if not self._shared[vpc]:
                del self._shared[vpc]


def _move(owners: Counter[str], former: str, now: str) -> None:
    """One of the blocks that *owners* counts has another owner."""
    if former != NOBODY:
        owners[former] -= 1
        if not owners[former]:
            del owners[former]
    if now != NOBODY:
        owners[now] += 1
