"""The IP object: what the controller gave a pod. Annotations of pods may be written by others (ADR 5)."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import aclosing
from typing import TypeVar

from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.kinds import IPS, Ip
from ovnloom.core.kube.wire import decode, decode_event

T = TypeVar("T")

FROM_WATCH_CACHE = {"resourceVersion": "0"}  # from the API server's memory


class IpObjects:
    def __init__(self, client: Client) -> None:
        self._client = client

    async def wait_for(self, port: str, accept: Callable[[Ip], T | None]) -> T:
        """Calls *accept* with the IP object of *port*, until it returns something. What it raises is raised here, and ``ApiError``.

        Usually one request is enough, because the object is written together with the pod's annotations. Otherwise it is watched.
        """
        try:
            ip = decode(IPS, await self._client.request("GET", IPS.path(name=port), params=FROM_WATCH_CACHE))
        except ApiError as error:
            if not error.not_found:
                raise
        else:
            if (answer := accept(ip)) is not None:
                return answer
        while True:  # until the caller's timeout; the server ends a watch now and then
            async with aclosing(self._client.watch(IPS.path(), {"fieldSelector": f"metadata.name={port}", **FROM_WATCH_CACHE})) as lines:
                async for line in lines:
                    event = decode_event(IPS, line)
                    written = event.object if event.type in ("ADDED", "MODIFIED") else None
                    if isinstance(written, Ip) and (answer := accept(written)) is not None:
                        return answer
