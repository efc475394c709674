"""``ovnloom.core.ovn.priorities`` of older versions. Today it is ``ovnloom.sdk.reserve_priority``."""

from __future__ import annotations

from dataclasses import dataclass

from ovnloom.core.base.renamed import deprecated
from ovnloom.sdk.internal.ovn.reserved import PriorityTaken as BandClash
from ovnloom.sdk.internal.ovn.reserved import reserve_priority


@dataclass(frozen=True, slots=True)
class Band:
    """*owner* (a plugin) uses *priority* in *table* for what *name* says."""

    table: str
    name: str
    priority: int
    owner: str


class Bands:
    """The priorities that were reserved under the older name."""

    def __init__(self) -> None:
        self._bands: dict[Band, None] = {}

    def register(self, band: Band) -> Band:
        """*band* itself. Raises ``BandClash``."""
        reserve_priority(band.table, band.priority, f"{band.name} ({band.owner})")
        self._bands[band] = None
        return band

    def all(self) -> list[Band]:
        """Ordered by table and falling priority."""
        return sorted(self._bands, key=lambda band: (band.table, -band.priority))


BANDS = Bands()
register = BANDS.register

__all__ = ["BANDS", "Band", "BandClash", "Bands", "register"]

deprecated("ovnloom.core.ovn.priorities", "ovnloom.sdk.reserve_priority")
