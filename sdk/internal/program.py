"""What the programs of ovnloom and of its plugins share: command line options, addresses to listen on, and how they end."""

from __future__ import annotations

import asyncio
import gc
import json
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Annotated, Any, NoReturn

import typer

from ovnloom.core.base.errors import ConfigError

Kubeconfig = Annotated[str, typer.Option(help="A kubeconfig; without it, the pod's service account.")]
LogLevel = Annotated[str, typer.Option(envvar="OVNLOOM_LOG_LEVEL", help="debug, info, warning or error.")]
# the names are those of Kube-OVN's variable and flag
BindLocalIp = Annotated[
    bool, typer.Option("--bind-local-ip", envvar="ENABLE_BIND_LOCAL_IP", help="Listen on the addresses in POD_IPS only.")
]
SecureServing = Annotated[bool, typer.Option("--secure-serving", help="Serve --port by HTTPS, to clients that the API server authorizes.")]


def own_addresses(bind_local_ip: bool) -> tuple[str, ...]:
    """Where to listen; none: everywhere. Raises ``ConfigError``."""
    if not bind_local_ip:
        return ()
    addresses = tuple(address for address in os.environ.get("POD_IPS", "").split(",") if address)
    if not addresses:
        raise ConfigError(["--bind-local-ip: POD_IPS is empty; set it to the addresses of this pod (status.podIPs)"])
    return addresses


def run_until_signal(job: Coroutine[Any, Any, None]) -> None:
    """Runs *job* until it ends, or cancels it at SIGTERM and SIGINT and lets it clean up. Then the process ends."""

    async def supervised() -> None:
        task = asyncio.ensure_future(job)
        loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, task.cancel)
        try:
            await task
        except asyncio.CancelledError:
            return

    gc.freeze()
    gc.set_threshold(20_000, 20, 20)  # thousands of objects are made at once that are no garbage
    gc.enable()
    asyncio.run(supervised())
    sys.stderr.flush()
    # threads of the database client may wait for a server that is gone; nothing of theirs is worth waiting for
    os._exit(0)


_LEAN = "import sys; sys.modules['rich'] = None; from {module} import main; main(sys.argv[1])"  # structlog would load rich


def go_on_as(module: str, options: Mapping[str, Any]) -> NoReturn:
    """Replaces this process by ``main`` of *module*, which gets *options* as JSON. That frees the memory that was needed to read
    options and configuration: a third.
    """
    os.execv(sys.executable, [sys.executable, "-c", _LEAN.format(module=module), json.dumps(options)])


def commands_of(name: str, about: str, functions: Iterable[Callable[..., None]] | Mapping[str, Callable[..., None]]) -> typer.Typer:
    """The commands of a plugin as ``ovnloom NAME``. One function is that command itself; several, or named ones, are its subcommands."""
    group = typer.Typer(name=name, help=about, no_args_is_help=True, add_completion=False, pretty_exceptions_enable=False)
    if isinstance(functions, Mapping):
        group.callback()(lambda: None)  # with a callback, Typer keeps a single command below the group
        for command, function in functions.items():
            group.command(command)(function)
    else:
        for function in functions:
            group.command()(function)
    return group
