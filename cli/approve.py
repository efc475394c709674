"""`ovnloom approve`: says that rows which the controller would not delete unasked may go. The Lease carries the question and the answer."""

from __future__ import annotations

import msgspec

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.leader import LEASES, Lease
from ovnloom.core.kube.names import APPROVED, CONTROLLER, HELD_DELETIONS


async def approve(digest: str, *, namespace: str, kubeconfig: str = "") -> str:
    """Answers what happens now. Raises ``ConfigError`` if nothing waits under *digest*, or the API server refuses."""
    path = LEASES.path(namespace, CONTROLLER)
    async with Client.load(kubeconfig) as client:
        try:
            lease = msgspec.json.decode(await client.request("GET", path), type=Lease)
            held = lease.metadata.annotations.get(HELD_DELETIONS, "")
            if digest != held:
                waits = f"what waits is {held}" if held else "nothing waits for an approval"
                raise ConfigError([f"approve {digest}: no deletions are held under this name; {waits}"])
            note = msgspec.json.encode({"metadata": {"annotations": {APPROVED: digest}}})
            await client.request("PATCH", path, body=note, content_type=MERGE_PATCH)
        except ApiError as error:
            raise ConfigError([f"approve {digest}: Lease {namespace}/{CONTROLLER}: {error.refusal}"]) from error
    return f"approved: the controller deletes what it held under {digest}"
