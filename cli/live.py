"""What the commands about a live cluster share: the options that say where it is, and a dry run over copies of it.

In the pod of kube-ovn-controller the environment answers every option, so there a command needs none.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal, Optional, TypeVar

import typer

from ovnloom.core.base.errors import ConfigError

if TYPE_CHECKING:
    from ovnloom.core.config import Config
    from ovnloom.core.ovn.remote import Tls
    from ovnloom.sdk.simulation.dry_run import DryRun
    from ovnloom.sdk.simulation.memory import Database

T = TypeVar("T")
_REMOTE = "unix:PATH, tcp:HOST:PORT or ssl:HOST:PORT, with commas between"

Nb = Annotated[str, typer.Option(envvar="OVNLOOM_NB", help=f"The northbound database: {_REMOTE}.")]
Sb = Annotated[str, typer.Option(envvar="OVNLOOM_SB", help=f"The southbound database: {_REMOTE}.")]
# Optional, because typer reads it at run time on 3.11
ConfigFile = Annotated[Optional[Path], typer.Option("--config", envvar="OVNLOOM_CONFIG", help="The configuration file; else the defaults.")]  # noqa: UP045
TlsDir = Annotated[str, typer.Option(envvar="OVNLOOM_TLS", help="A folder with cacert, cert and key, for ssl: remotes.")]
Output = Annotated[Literal["text", "json"], typer.Option("--output", "-o", help="How the answer is written.")]

ANSWER, LISTS = 20.0, 120.0  # seconds that a server may take to answer, and the API server to list everything


def certificates(folder: str) -> Tls | None:
    from ovnloom.core.ovn.remote import Tls

    return Tls(*(f"{folder}/{name}" for name in ("key", "cert", "cacert"))) if folder else None


@dataclass(frozen=True, slots=True)
class Live:
    """Where a cluster's API server and databases are; the fields are the options of the same names."""

    nb: str
    sb: str = ""
    kubeconfig: str = ""
    tls: str = ""
    config: Path | None = None

    def certificates(self) -> Tls | None:
        return certificates(self.tls)

    def settings(self) -> Config:
        """Raises ``ConfigError``."""
        from ovnloom.core import config
        from ovnloom.core.process import log

        log.configure("warning")
        return config.load(self.config)

    async def northbound(self) -> Database:
        """A copy. Raises ``ConfigError`` if there is none to be had."""
        from ovnloom.sdk.simulation.dry_run import load_database

        remote(self.nb, "--nb")
        async with _within(ANSWER, f"the northbound database at {self.nb} does not answer"):
            return await load_database(self.nb, self.certificates())

    async def dry_run(self, settings: Config, database: Database | None = None) -> DryRun:
        """Over the cluster as it is now (with *database*, if given); nothing is rendered yet.

        Raises ``ConfigError`` for what is wrong or does not answer.
        """
        from ovnloom.core.kube import crds
        from ovnloom.core.kube.client import Client
        from ovnloom.core.plugin_host import loading, plugins
        from ovnloom.sdk.simulation.dry_run import DryRun

        enabled = loading.load(plugins.CONTROLLER, settings)
        kinds = enabled.kinds
        async with Client.load(self.kubeconfig) as client:
            async with _within(ANSWER, "the API server does not answer"):
                await asked(lambda: crds.check(client, kinds))
            # the database first: what comes meanwhile is then a row to make, not one to delete
            dry_run = DryRun(enabled, kinds, database or await self.northbound())
            async with _within(LISTS, "the API server did not list all objects; is each kind readable to this account?"):
                await asked(lambda: dry_run.load(client))
        return dry_run


async def asked(ask: Callable[[], Awaitable[T]]) -> T:
    """What *ask* answers; it is asked again when the API server names a time for that. Raises ``ConfigError`` if it refuses."""
    from ovnloom.core.kube.client import ApiError

    while True:
        try:
            return await ask()
        except ApiError as error:
            if not error.retry_after:  # else the client waits by itself
                raise ConfigError([error.refusal]) from error


def remote(text: str, option: str) -> str:
    """Raises ``ConfigError`` for what is no list of remotes."""
    from ovnloom.core.ovn.remote import endpoints

    try:
        endpoints(text)
    except ValueError as error:
        raise ConfigError([f"{option}: {error}; write {_REMOTE}"]) from error
    return text


@asynccontextmanager
async def _within(seconds: float, message: str) -> AsyncIterator[None]:
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError as error:
        raise ConfigError([f"{message} (after {seconds:.0f} s)"]) from error
