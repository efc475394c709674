"""Takes the Lease from the leading controller for a short time, and gives it back.

The controller notices it at once and stops. Afterwards it takes part in the election again and starts with a full pass.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from typing import Any

import msgspec

from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.leader import LEASES, Lease
from ovnloom.core.kube.wire import decode

SECONDS = 60  # after which others may take the Lease if nobody gives it back


@asynccontextmanager
async def leading(client: Client, namespace: str, name: str, identity: str) -> AsyncIterator[None]:
    """Holds the Lease *namespace*/*name*, if it exists. Raises ``ApiError``."""
    path = LEASES.path(namespace, name)
    try:
        held: Lease = decode(LEASES, await client.request("GET", path))
    except ApiError as error:
        if not error.not_found:
            raise
        yield
        return
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    times = {"leaseDurationSeconds": SECONDS, "renewTime": now, "acquireTime": now}
    await _write(client, path, {"holderIdentity": identity, "leaseTransitions": (held.spec.lease_transitions or 0) + 1, **times})
    try:
        yield
    finally:
        mine: Lease = decode(LEASES, await client.request("GET", path))
        if mine.spec.holder_identity == identity:
            await _write(client, path, {"holderIdentity": None, "leaseDurationSeconds": 1}, mine.metadata.resource_version)


async def _write(client: Client, path: str, spec: dict[str, Any], version: str = "") -> None:
    body = {"metadata": {"resourceVersion": version} if version else {}, "spec": spec}
    await client.request("PATCH", path, body=msgspec.json.encode(body), content_type=MERGE_PATCH)
