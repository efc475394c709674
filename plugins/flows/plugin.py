"""Real connections with their verdicts. It renders nothing: nodes sample (``agent.py``), and ``kube-ovn-flows`` collects."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Annotated

from typer import Option

from ovnloom.plugins.flows.settings import FlowsConfig
from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.commands import BindLocalIp, Kubeconfig, LogLevel, SecureServing, go_on_as, own_addresses
from ovnloom.sdk.names import SHOWS_AUDITS


class FlowsPlugin(Plugin):
    name, config_class = "flows", FlowsConfig
    supported_fields = (SHOWS_AUDITS,)

    @hookimpl
    def commands(self) -> Iterable[Callable[..., None]]:
        return [self.collect]

    def collect(
        self,
        nb: Annotated[str, Option(envvar="OVNLOOM_NB", help="The northbound database.")],
        sb: Annotated[str, Option(envvar="OVNLOOM_SB", help="The southbound database.")],
        tls: Annotated[str, Option(envvar="OVNLOOM_TLS", help="A folder with cacert, cert and key, for ssl: remotes.")] = "",
        api_port: Annotated[int, Option(help="Port for the API server's requests.")] = 10672,
        port: Annotated[int, Option(help="Port for /metrics, /healthz and /readyz. 0 turns it off.")] = 10673,
        names: Annotated[bool, Option(help="Metrics have the names of Namespaces and workloads.")] = True,
        bind_local_ip: BindLocalIp = False,
        secure_serving: SecureServing = False,
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
    ) -> None:
        """kube-ovn-flows: collects the nodes' samples, and answers `kubectl ko flows`."""
        options = {"nb": nb, "sb": sb, "tls": tls, "api_port": api_port, "port": port, "kubeconfig": kubeconfig, "log_level": log_level}
        options |= {"addresses": own_addresses(bind_local_ip), "secure": secure_serving, "ipfix": self.config.ipfix}
        options |= {"max_flows": self.config.max_flows, "max_series": self.config.max_series if names else 0}
        go_on_as("ovnloom.plugins.flows.commands", options)
