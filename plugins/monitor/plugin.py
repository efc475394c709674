"""``kube-ovn-monitor``: metrics of OVN's databases. It renders nothing; it is a command, whose program is in ``commands.py``."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Annotated

from typer import Option

from ovnloom.plugins.monitor.settings import MonitorConfig
from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.commands import BindLocalIp, Kubeconfig, LogLevel, SecureServing, go_on_as, own_addresses


class MonitorPlugin(Plugin):
    name, config_class = "monitor", MonitorConfig

    @hookimpl
    def commands(self) -> Iterable[Callable[..., None]]:
        return [self.monitor]

    def monitor(
        self,
        node: Annotated[str, Option(envvar="NODE_NAME", help="This node's name, the label hostname of the metrics.")],
        run: Annotated[Path, Option(help="The folder with the sockets of ovn-central.")] = Path("/run/ovn"),
        data: Annotated[Path, Option(help="The folder with the files of its databases.")] = Path("/etc/ovn"),
        logs: Annotated[Path, Option(help="The folder with its logs.")] = Path("/var/log/ovn"),
        names: Annotated[bool, Option(help="Metrics of ports have the names and addresses of pods.")] = True,
        port: Annotated[int, Option(help="Of /metrics, /healthz and /readyz.")] = 10661,
        bind_local_ip: BindLocalIp = False,
        secure_serving: SecureServing = False,
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
    ) -> None:
        """kube-ovn-monitor: metrics of OVN's databases and of ovn-northd on this node."""
        options = {"node": node, "run": str(run), "data": str(data), "ports": self.config.ports, "port": port, "kubeconfig": kubeconfig}
        options |= {"logs": str(logs), "names": names, "probe_interval": self.config.probe_interval}
        options |= {"addresses": own_addresses(bind_local_ip), "secure": secure_serving, "log_level": log_level}
        go_on_as("ovnloom.plugins.monitor.commands", options)
