"""Reports the routes that BIRD has learned in the BgpSpeaker of this node, from which Vpcs take theirs."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path

import structlog

from ovnloom.plugins.speaker import bird
from ovnloom.plugins.speaker.engine import ask
from ovnloom.sdk.bgp import BGP_SPEAKERS, BgpSpeaker
from ovnloom.sdk.kubernetes import ApiError, Cache, Client

log = structlog.get_logger()

_BATCHING = 0.2  # seconds; routes come in bursts, and each report makes the controller look at all Vpcs that learn
_RETRY_AFTER = 5.0  # seconds


class LearnedRoutes:
    """*socket* is BIRD's. After a start of BIRD, routes that were reported stay for *grace* seconds, while the sessions come back."""

    def __init__(self, node: str, socket: Path, client: Client, grace: float) -> None:
        self._node, self._socket, self._client, self._grace = node, socket, client, grace
        self._changed = asyncio.Event()
        self._keep_until = 0.0
        kind = replace(BGP_SPEAKERS, field_selector=f"metadata.name={node}")
        self.cache: Cache[BgpSpeaker] = Cache(kind, lambda *_: self._changed.set())

    def record_line(self, line: bird.Line) -> None:
        if line.text == "Started":
            loop = asyncio.get_running_loop()
            self._keep_until = loop.time() + self._grace
            loop.call_later(self._grace, self._changed.set)
        elif line.text.startswith(bird.LEARNED):
            self._changed.set()

    async def run(self) -> None:
        """Runs until cancelled."""
        while True:
            await self._changed.wait()
            await asyncio.sleep(_BATCHING)
            self._changed.clear()
            try:
                await self._report()
            except (OSError, ApiError) as error:
                log.warning("routes.not_reported", reason=str(error), again_in=_RETRY_AFTER)
                asyncio.get_running_loop().call_later(_RETRY_AFTER, self._changed.set)

    async def _report(self) -> None:
        speaker = self.cache.get("", self._node)
        if speaker is None or not self._keep_until:
            return
        reported = set(speaker.status.learned_routes)
        routes = await asyncio.to_thread(self.read)
        if asyncio.get_running_loop().time() < self._keep_until - _BATCHING:
            routes |= reported
        if routes == reported:
            return
        path = f"/apis/{BGP_SPEAKERS.api_version}/{BGP_SPEAKERS.plural}/{self._node}/status"
        body = json.dumps({"status": {"learnedRoutes": sorted(routes)}}).encode()
        await self._client.request("PATCH", path, body=body, content_type="application/merge-patch+json")
        log.info("routes.learned", added=len(routes - reported), removed=len(reported - routes))

    def read(self) -> set[str]:
        """Returns what BIRD has now, each route as ``PREFIX via NEXT-HOP``."""
        routes = set[str]()
        for version in (4, 6):
            answer = ask(self._socket, f"show route table {bird.LEARNED}{version} all")
            if answer.failed:
                raise OSError(f"BIRD answers: {answer.lines[-1]}")
            routes |= bird.parse_learned(answer.lines)
        return routes
