"""``ovnloom speaker``: the program of the DaemonSet ``kube-ovn-speaker``."""

from __future__ import annotations

import asyncio
import gc
import json
import os
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack, nullcontext
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import structlog
from prometheus_client import REGISTRY

from ovnloom.plugins.speaker import bird
from ovnloom.plugins.speaker.announcer import Announcer, SpeakerLocation
from ovnloom.plugins.speaker.engine import Engine, needs_method
from ovnloom.plugins.speaker.learning import LearnedRoutes
from ovnloom.plugins.speaker.metrics import SessionHistory, SpeakerMetrics
from ovnloom.plugins.speaker.neighbors import free_port, router_id, usual_source
from ovnloom.plugins.speaker.sessions import Sessions
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.kubernetes import NODES, Cache, Callers, Client, Key, Kind, Node, Object, Reflector
from ovnloom.sdk.programs import ConfigError, serving

if TYPE_CHECKING:
    from ovnloom.plugins.speaker.settings import SpeakerConfig

log = structlog.get_logger()

BGP_PORT = 179


@dataclass(frozen=True, slots=True)
class Options:
    """*own*: addresses of this pod, which are its node's.

    *folder* is BIRD's, *secret* has a file for each key of the Secret. *port* 0: neither metrics nor probes.
    *within*: a command that starts BIRD somewhere else; *source* finds the address from which it speaks to a neighbour.
    *interface*: it announces the addresses of this interface and nothing else, and needs no API server.
    """

    location: SpeakerLocation
    own: tuple[str, ...] = ()
    folder: Path = Path("/run/bird")
    secret: Path = Path("/etc/ovnloom-speaker")
    port: int = 10667
    addresses: tuple[str, ...] = ()
    secure: bool = False
    kubeconfig: str = ""
    within: tuple[str, ...] = ()
    source: Callable[[str], str] = usual_source
    interface: str = ""


class Speaker:
    """All parts, put together. Belongs to one event loop. Raises ``ConfigError``."""

    def __init__(self, config: SpeakerConfig, client: Client | None, options: Options) -> None:
        if config.nat_gw_mode and not options.location.gateway:
            raise ConfigError(["plugins.speaker.natGwMode: which gateway is this? Set GATEWAY_NAME, or leave natGwMode out"])
        self._config, self._client, self._options = config, client, options
        port = BGP_PORT if config.passivemode else free_port()
        own_id = router_id(config, options.own, options.location.node)
        self._bird_options = bird.BirdOptions(own_id, port, needs_method(options.within), options.interface)
        self._synced = False
        self._left_out: dict[int, bool] = {}  # by IP version: whether there are more routes than may be told
        self.history = SessionHistory(lambda: self.engine.changed())  # a neighbour that is gone may be reached another way now
        self.sessions = Sessions(config, options, self._bird_options, self.history, lambda: self.engine.changed())
        self.node: Cache[Node] = Cache(replace(NODES, field_selector=f"metadata.name={options.location.node}"), self._node_changed)
        self.engine = Engine(
            options.folder,
            self._configuration,
            self.sessions.addresses,
            self._record_line,
            graceful=config.graceful_restart,
            within=options.within,
        )
        self.announcer = Announcer(config, options.location, self.engine.changed)
        self.learned: LearnedRoutes | None = None
        if client and config.learn_routes and not config.nat_gw_mode:
            self.learned = LearnedRoutes(options.location.node, self.engine.socket, client, config.graceful_restart_deferral_time)

    def _record_line(self, line: bird.Line) -> None:
        self.history.record_line(line)
        if self.learned:
            self.learned.record_line(line)

    def unready(self) -> list[str]:
        """A neighbour that does not answer is none of these: no other pod would do better. Metrics tell."""
        if not self._synced:
            return ["the API server has not told yet what is to be announced"]
        return [self.engine.problem] if self.engine.problem else []

    def _configuration(self) -> str:
        routes = self.announcer.routes
        for version in (4, 6):
            self._tell_left_out(version, routes.left_out(version))
        return bird.configuration(self._config, self._bird_options, self.sessions.current(), {v: routes.family(v) for v in (4, 6)})

    def _tell_left_out(self, version: int, number: int) -> None:
        if bool(number) == self._left_out.get(version, False):
            return
        self._left_out[version] = bool(number)
        if number:
            reason = f"plugins.speaker.maxRoutes is {self._config.max_routes}: raise it, and the limits of your routers, or announce less"
            log.error("routes.left_out", family=f"ipv{version}", number=number, reason=reason, effect="the routes that were there stay")
        else:
            log.info("routes.complete", family=f"ipv{version}")

    def _node_changed(self, _kind: Kind[Any], _key: Key, _old: Object | None, new: Object | None) -> None:
        if new is not None and self._synced:
            self.sessions.follow(new.metadata.labels)

    async def run(self) -> None:
        """Serves until cancelled. Raises ``ConfigError`` if no neighbour can be spoken to as the configuration wants it."""
        options, client = self._options, self._client
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            callers = Callers(client) if options.secure and client else None
            if self._config.enable_metrics:
                REGISTRY.register(self.metrics())
            await stack.enter_async_context(serving(options.port, self.unready, options.addresses, callers))
            caches = self.announcer.caches
            if any(neighbor.node_selector for neighbor in self._config.neighbors):  # else it need not know its Node
                caches.append(self.node)
            if self.learned:
                caches.append(self.learned.cache)
            reflectors = [Reflector(client, cache) for cache in caches] if client else []
            for reflector in reflectors:
                tasks.create_task(reflector.run())
            # Neighbours that kept our routes take the first ones for all there are.
            await asyncio.gather(*(reflector.synced() for reflector in reflectors))
            await self.speak()

    async def speak(self) -> None:
        """What is to be announced is known: tells the neighbours, until cancelled. Raises ``ConfigError`` as ``run``."""
        node = self.node.get("", self._options.location.node)
        self.sessions.choose(node.metadata.labels if node else {})
        self._synced = True
        self.announcer.settle()
        gc.collect()
        gc.freeze()
        log.info(
            "speaker.ready",
            routes=sum(len(self.announcer.routes.family(version)) for version in (4, 6)),
            router_id=self._bird_options.router_id,
        )
        reporting = asyncio.create_task(self.learned.run()) if self.learned else None
        try:
            await self.engine.run()
        finally:
            if reporting:
                reporting.cancel()
            self.sessions.stop()

    def metrics(self) -> SpeakerMetrics:
        return SpeakerMetrics(
            self._options.location.node,
            self.engine.socket,
            self.history,
            neighbors=lambda: self.sessions.as_numbers,
            routes=lambda: {version: len(self.announcer.routes.family(version)) for version in (4, 6)},
            left_out=lambda: {version: self.announcer.routes.left_out(version) for version in (4, 6)},
            starts=lambda: self.engine.starts,
            bfd=self._config.enable_bfd,
        )


def settings(text: str) -> SpeakerConfig:
    """What ``SpeakerConfig.to_json`` wrote, with texts for addresses: pydantic, which checked it, takes 10 MB and is not loaded again."""
    decoded = json.loads(text)
    return cast(
        "SpeakerConfig", SimpleNamespace(**decoded | {"neighbors": [SimpleNamespace(**neighbor) for neighbor in decoded["neighbors"]]})
    )


async def serve(config: SpeakerConfig, options: Options) -> None:
    """Until cancelled. Raises ``ConfigError``."""
    async with nullcontext() if options.interface else Client.load(options.kubeconfig) as client:
        try:
            await Speaker(config, client, options).run()
        except* ConfigError as group:
            raise ConfigError([str(error) for error in group.exceptions]) from None


def main(text: str) -> None:
    """*text*: the fields of ``Options``, ``settings`` and ``log_level``, as JSON. Ends with a message if the configuration cannot work."""
    given = json.loads(text)
    configure_log(given.pop("log_level"))
    config, location, own = settings(given.pop("settings")), SpeakerLocation(**given.pop("location")), tuple(given.pop("own"))
    folder, secret, addresses = Path(given.pop("folder")), Path(given.pop("secret")), tuple(given.pop("addresses"))
    try:
        run_until_signal(serve(config, Options(location, own, folder, secret, addresses=addresses, **given)))
    except ConfigError as error:
        for problem in error.problems:
            print(f"ovnloom: {problem}", file=sys.stderr)
        raise SystemExit(os.EX_CONFIG) from None


if __name__ == "__main__":
    main(sys.argv[1])
