"""What a user may list, as the API server decides it."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

import msgspec

from ovnloom.core.kube.client import Client

VALID_FOR = 30.0  # seconds
MAX_USERS = 200  # whose rights are remembered
REVIEWS_AT_ONCE = 8


class User(NamedTuple):
    """A caller whom the API server has authenticated. *extra* has pairs of key and value."""

    name: str
    groups: tuple[str, ...] = ()
    extra: tuple[tuple[str, str], ...] = ()


class Rights(NamedTuple):
    """*granted* has pairs of resource and Namespace, with an empty one for the whole cluster. *everything*: nothing was denied."""

    granted: frozenset[tuple[str, str]]
    everything: bool = False

    def may_list(self, resource: str, namespace: str = "") -> bool:
        """*resource* has its group: ``subnets.kubeovn.io``."""
        return self.everything or (resource, "") in self.granted or (resource, namespace) in self.granted

    def sees(self, namespace: str) -> bool:
        """Whether the user may list the Pods of *namespace*."""
        return self.may_list("pods", namespace)


class Reviews:
    """Asks which resources a user may list: Pods, the *namespaced* ones where Pods may be listed, and the *cluster_scoped* ones."""

    def __init__(
        self, client: Client, namespaces: Callable[[], Iterable[str]], namespaced: Collection[str], cluster_scoped: Collection[str]
    ) -> None:
        self._client, self._namespaces, self._namespaced = client, namespaces, namespaced
        self._resources = {"pods", *namespaced, *cluster_scoped}
        self._known: dict[User, tuple[float, asyncio.Task[Rights]]] = {}
        self._places = asyncio.Semaphore(REVIEWS_AT_ONCE)

    async def rights_of(self, user: User) -> Rights:
        """At most 30 s old. Raises ``ApiError``."""
        until, review = self._known.pop(user, (0.0, None))
        if review is None or (review.done() and (until < time.monotonic() or review.exception())):
            until, review = time.monotonic() + VALID_FOR, asyncio.create_task(self._review(user))
        self._known[user] = until, review
        if len(self._known) > MAX_USERS:
            del self._known[next(iter(self._known))]
        return await asyncio.shield(review)

    async def _review(self, user: User) -> Rights:
        everywhere = await self._granted(user, [(resource, "") for resource in self._resources])
        pods = [("pods", name) for name in self._namespaces()]
        if ("pods", "") not in everywhere:
            pods = await self._granted(user, pods)
        others = [(resource, name) for resource in self._namespaced if (resource, "") not in everywhere for _, name in pods]
        return Rights(frozenset([*everywhere, *pods, *await self._granted(user, others)]), len(everywhere) == len(self._resources))

    async def _granted(self, user: User, asked: list[tuple[str, str]]) -> list[tuple[str, str]]:
        granted: list[tuple[str, str]] = []
        for start in range(0, len(asked), REVIEWS_AT_ONCE):  # other users get their turns in between
            some = asked[start : start + REVIEWS_AT_ONCE]
            answers = await asyncio.gather(*(self._allowed(user, *pair) for pair in some))
            granted += [pair for pair, allowed in zip(some, answers, strict=True) if allowed]
        return granted

    async def _allowed(self, user: User, resource: str, namespace: str) -> bool:
        plural, _, group = resource.partition(".")
        extra = {key: [value for other, value in user.extra if other == key] for key, _ in user.extra}
        attributes = {"verb": "list", "group": group, "resource": plural, "namespace": namespace}
        body = msgspec.json.encode({"spec": {"user": user.name, "groups": user.groups, "extra": extra, "resourceAttributes": attributes}})
        async with self._places:
            answer = await self._client.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", body=body)
        return bool(msgspec.json.decode(answer)["status"]["allowed"])
