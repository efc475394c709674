"""`ovnloom certificate`: sees to it that this node has a certificate of its own for the southbound database."""

from __future__ import annotations

import asyncio
import base64
import time
from dataclasses import replace
from pathlib import Path

import msgspec
import structlog

from ovnloom.central import certificates
from ovnloom.central.certificates import AUTHORITY, PAIR, REQUESTS, SigningRequest
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.names import SIGNER
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.sdk import pki
from ovnloom.sdk.internal.certificate_times import validity

log = structlog.get_logger()

MIN_INTERVAL = 60.0  # seconds until the next look
SILENCE = 60.0  # seconds without an answer, after each of which the log says so
WRONG_CLOCK = "this node's clock is slow, or the clock is fast on the node whose ovn-central signed it; set both by NTP"
UNANSWERED = "nobody has signed it yet, which is ovn-central's work; see whether its pods run, and their log"


async def keep(folder: Path, chassis: str, kubeconfig: str = "", *, renew: bool = False) -> float:
    """Makes or renews what is in *folder*, if it is time or *renew*; the seconds until it will be. Raises ``ConfigError``."""
    held = certificates.read(folder / PAIR)
    if renew or held is None or held.chassis != chassis or held.due <= 0 or not (folder / AUTHORITY).exists():
        try:
            await _replace(folder, chassis, kubeconfig)
        except (ApiError, ValueError) as error:
            raise ConfigError([f"no certificate for chassis {chassis}: {error}"]) from error
        held = certificates.read(folder / PAIR)
    if _not_yet_valid(folder):
        return MIN_INTERVAL
    return max(held.due if held else 0.0, MIN_INTERVAL)


def _not_yet_valid(folder: Path) -> bool:
    """Whether what is in *folder* is valid only in the future. OVN's own message does not say that a clock is wrong."""
    starts = {name: valid.start - time.time() for name in (PAIR, AUTHORITY) if (valid := validity(folder / name))}
    ahead = {name: round(seconds) for name, seconds in starts.items() if seconds > 0}
    for name, seconds in ahead.items():
        log.warning("certificate.not_yet_valid", file=str(folder / name), valid_in=seconds, reason=WRONG_CLOCK)
    return bool(ahead)


async def _replace(folder: Path, chassis: str, kubeconfig: str) -> None:
    key = pki.new_key()
    async with Client.load(kubeconfig) as client:
        chain = await _signed(client, pki.new_request(key, chassis))
    certificate, end, authority = chain.partition(b"-----END CERTIFICATE-----\n")
    _write(folder / AUTHORITY, authority)
    _write(folder / PAIR, key + certificate + end)


def _write(file: Path, content: bytes) -> None:
    """All of it or nothing; nobody else may read it."""
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    new = file.with_name(f"{file.name}.new")
    new.unlink(missing_ok=True)
    new.touch(mode=0o600)
    new.write_bytes(content)
    new.replace(file)


async def _signed(client: Client, request: bytes) -> bytes:
    """The chain that the signer makes of *request*; waits for it, however long. Raises ``ApiError``, and ``ValueError`` if it is denied."""
    spec = {
        "request": base64.b64encode(request).decode(),
        "signerName": SIGNER,
        "usages": ["digital signature", "client auth"],
        "expirationSeconds": certificates.DAYS * 86400,
    }
    body = {"apiVersion": REQUESTS.api_version, "kind": REQUESTS.kind, "metadata": {"generateName": "ovnloom-node-"}, "spec": spec}
    made = msgspec.json.decode(await client.request("POST", REQUESTS.path(), body=msgspec.json.encode(body)), type=SigningRequest)
    answered: asyncio.Future[bytes] = asyncio.get_running_loop().create_future()

    def changed(kind: Kind[Object], key: Key, old: Object | None, new: Object | None) -> None:
        if answered.done():
            return
        refused = new.condition("Denied", "Failed") if isinstance(new, SigningRequest) else None
        if new is None:
            answered.set_exception(ValueError("the request was deleted before it was answered"))
        elif refused:
            answered.set_exception(ValueError(f"the request {made.metadata.name} was refused: {refused.message}"))
        elif isinstance(new, SigningRequest) and new.status.certificate:
            answered.set_result(base64.b64decode(new.status.certificate))

    this = replace(REQUESTS, field_selector=f"metadata.name={made.metadata.name}")
    watching = asyncio.create_task(Reflector(client, Cache(this, changed)).run())
    try:
        while not (await asyncio.wait({answered}, timeout=SILENCE))[0]:
            log.warning("certificate.unanswered", request=made.metadata.name, reason=UNANSWERED)
        return answered.result()
    finally:
        watching.cancel()
