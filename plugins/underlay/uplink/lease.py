"""Keeps the DHCP lease of a NIC whose client was stopped by the takeover."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial

import structlog

from ovnloom.plugins.underlay.uplink import dhcp
from ovnloom.plugins.underlay.uplink.note import TakeoverNote
from ovnloom.sdk.kernel import in_thread

log = structlog.get_logger()

SHORTEST_PAUSE, LONGEST_RETRY = 5.0, 60.0  # seconds between requests
TOLERATED_SILENCE = 2  # requests without an answer before the user is warned


async def keep(note: TakeoverNote, warn: Callable[[str], None]) -> None:
    """Renews at once, then after half of each lease. *warn* gets what is wrong, or an empty text. Never returns; cancel it."""
    address, failures = note.configuration.leases[0], 0
    renew = partial(dhcp.renew, note.bridge, note.mac, address.packed, bytes.fromhex(note.dhcp_options))
    fix = "the node keeps the address, but another host may get it too: reserve it at the server"
    while True:
        seconds = 0
        try:
            seconds, failures = await in_thread(renew), 0
            log.info("uplink.lease_renewed", address=str(address), seconds=seconds)
            warn("")
        except dhcp.LeaseRefused:
            failures += 1
            warn(f"the DHCP server refuses to renew {address} of {note.nic}; {fix}")
        except OSError:
            failures += 1
            if failures > TOLERATED_SILENCE:
                warn(f"no DHCP server answers for {address} of {note.nic}; {fix}")
        await asyncio.sleep(max(SHORTEST_PAUSE, seconds / 2, min(SHORTEST_PAUSE * failures, LONGEST_RETRY)))
