"""The time from a commit in the northbound database until each node has installed its flows.

A probe increments ``NB_Global.nb_cfg``. It queues behind all earlier changes, and each ovn-controller reports when it has reached it.
"""

from __future__ import annotations

import time

from ovnloom.plugins.monitor.member import NORTHBOUND, SOUTHBOUND, Sockets
from ovnloom.sdk.ovn import rows, select

KEPT_PROBES = 60
INCREMENT = {"op": "mutate", "table": "NB_Global", "where": [], "mutations": [["nb_cfg", "+=", 1]]}


class FlowDelay:
    """Sends a probe at most every *interval* seconds: each costs every node a transaction."""

    def __init__(self, sockets: Sockets, interval: float) -> None:
        self._sockets, self._interval = sockets, interval
        self._sent: dict[int, float] = {}  # by nb_cfg, in seconds since the epoch
        self._due = 0.0

    async def measure(self) -> dict[str, float]:
        """Seconds, by the name of the chassis; nothing before the first probe. Raises ``ConnectionError``."""
        [answer] = await self._sockets.query(SOUTHBOUND, [select("Chassis_Private", ["name", "nb_cfg", "nb_cfg_timestamp"])])
        delays = {row["name"]: self._delay(row["nb_cfg"], row["nb_cfg_timestamp"] / 1000) for row in rows(answer) if self._sent}
        if time.monotonic() >= self._due:
            await self._probe()
        return delays

    def _delay(self, reached: int, at: float) -> float:
        """That of the last probe that arrived, or the age of the oldest one that has not, whichever is more. *at* is the node's time."""
        now = time.time()
        arrived = min(at, now) - self._sent[reached] if reached in self._sent else 0.0
        return max(0.0, arrived, *(now - sent for probe, sent in self._sent.items() if probe > reached))

    async def _probe(self) -> None:
        sent, self._due = time.time(), time.monotonic() + self._interval
        _, answer = await self._sockets.query(NORTHBOUND, [INCREMENT, select("NB_Global", ["nb_cfg"])])
        for row in rows(answer):
            earlier = [(probe, at) for probe, at in self._sent.items() if probe < row["nb_cfg"]]  # a rebuilt database counts from 0
            self._sent = dict([*earlier, (row["nb_cfg"], sent)][-KEPT_PROBES:])
