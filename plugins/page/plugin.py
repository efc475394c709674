"""A read-only web page. It renders nothing; it is a command, whose program is in ``commands.py``."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Annotated

from typer import Option

from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.commands import BindLocalIp, Kubeconfig, LogLevel, go_on_as, own_addresses


class PagePlugin(Plugin):
    name = "page"

    @hookimpl
    def commands(self) -> Iterable[Callable[..., None]]:
        return [self.page]

    def page(
        self,
        api_port: Annotated[int, Option(help="Port for the API server's requests.")] = 10674,
        bind_local_ip: BindLocalIp = False,
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
        probe_port: Annotated[int, Option(help="Port of 127.0.0.1 for /healthz. 0 turns it off.")] = 0,
    ) -> None:
        """kube-ovn-page: serves the page that `kubectl ko page` opens."""
        options = {"api_port": api_port, "addresses": own_addresses(bind_local_ip), "kubeconfig": kubeconfig, "log_level": log_level}
        go_on_as("ovnloom.plugins.page.commands", options | {"probe_port": probe_port})
