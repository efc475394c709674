"""Authenticates and authorizes HTTP requests to this process by the API server (TokenReview, SubjectAccessReview), as the kubelet does."""

from __future__ import annotations

import time
from hashlib import sha256
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.kube.client import ApiError, Client

VALID_FOR = 60.0  # seconds that a positive answer counts
KNOWN_FOR = 3600.0  # seconds after that in which a known caller is reviewed although ``MAX_REVIEWS`` others are
MAX_REVIEWS = 4  # at the same time: requests with invented tokens must not keep the API server busy
TIMEOUT = 5.0  # seconds


class Refusal(NamedTuple):
    """The HTTP status of a refused request, and the reason."""

    status: int
    message: str


class _User(msgspec.Struct):
    username: str = ""
    uid: str = ""
    groups: list[str] = []
    extra: dict[str, list[str]] = {}


class _Status(msgspec.Struct):
    authenticated: bool = False
    allowed: bool = False
    user: _User = msgspec.field(default_factory=_User)


class _Review(msgspec.Struct):
    status: _Status = msgspec.field(default_factory=_Status)


class Callers:
    """Lets those read what this program serves who may ``get`` the path by the API server's rules (``nonResourceURLs``).

    With *open_probes* anybody may ask ``/healthz`` and ``/readyz``: a Pod outside the host's network cannot tell the kubelet from others.
    """

    def __init__(self, client: Client, *, open_probes: bool = False) -> None:
        self._client, self.open_probes = client, open_probes
        self._allowed_until: dict[bytes, float] = {}  # digest of path and token -> until when, of time.monotonic()
        self._reviews = 0

    async def refusal(self, authorization: str, path: str) -> Refusal | None:
        """Why a request for *path* with the header *authorization* is refused; ``None``: it is allowed."""
        scheme, _, token = authorization.partition(" ")
        if scheme.lower() != "bearer" or not token or not token.isascii():
            return Refusal(401, "say who you are: Authorization: Bearer TOKEN, with a token of this cluster")
        digest, now = sha256(f"{path} {token}".encode()).digest(), time.monotonic()
        if self._allowed_until.get(digest, 0.0) > now:
            return None
        if self._reviews >= MAX_REVIEWS and digest not in self._allowed_until:
            return Refusal(503, "others are being asked about; try again")
        self._reviews += 1
        try:
            refusal = await self._check(token, path)
        except ApiError as error:
            return Refusal(503, error.refusal)
        finally:
            self._reviews -= 1
        if refusal is None:
            recent = {known: until for known, until in self._allowed_until.items() if until + KNOWN_FOR > now}
            self._allowed_until = recent | {digest: now + VALID_FOR}
        return refusal

    async def _check(self, token: str, path: str) -> Refusal | None:
        who = await self._review("authentication.k8s.io", "tokenreviews", {"token": token})
        if not who.authenticated:
            return Refusal(401, "the API server does not know this token, or it has expired")
        user = who.user
        spec = {"user": user.username, "uid": user.uid, "groups": user.groups, "extra": user.extra}
        asked = await self._review(
            "authorization.k8s.io", "subjectaccessreviews", {**spec, "nonResourceAttributes": {"path": path, "verb": "get"}}
        )
        if asked.allowed:
            return None
        return Refusal(403, f"{user.username} may not get {path}: a ClusterRole with nonResourceURLs: [{path}] allows it")

    async def _review(self, group: str, resource: str, spec: dict[str, Any]) -> _Status:
        body = msgspec.json.encode({"spec": spec})
        answer = await self._client.request("POST", f"/apis/{group}/v1/{resource}", body=body, within=TIMEOUT)
        return msgspec.json.decode(answer, type=_Review).status
