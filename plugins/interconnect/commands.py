"""``ovnloom interconnect``: the program of ovn-ic-controller, and two commands for the Pods of ovn-ic-server."""

from __future__ import annotations

import asyncio
import base64
import json
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from typer import Argument, Option

from ovnloom.plugins.interconnect.leaving import forget_zone
from ovnloom.plugins.interconnect.model import SECRET_LABELS, SECRET_NAME, ZONE_NAME
from ovnloom.plugins.interconnect.settings import InterconnectConfig
from ovnloom.sdk import ClusterConfig, ConfigError, shown
from ovnloom.sdk.commands import Kubeconfig, LogLevel, go_on_as

Zone = Annotated[str, Argument(help="The az-name of a cluster.")]


@dataclass(frozen=True, slots=True)
class Commands:
    config: InterconnectConfig
    cluster: ClusterConfig

    def controller(
        self,
        nb: Annotated[str, Option(envvar="OVNLOOM_NB", help="This cluster's northbound database.")],
        sb: Annotated[str, Option(envvar="OVNLOOM_SB", help="This cluster's southbound database.")],
        tls: Annotated[str, Option(envvar="OVNLOOM_TLS", help="The folder with key, cert and cacert for them.")] = "",
        run: Annotated[Path, Option(help="A private folder for sockets and keys.")] = Path("/run/ovn"),
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
    ) -> None:
        """ovn-ic-controller: joins the clusters that the ConfigMap ovn-ic-config names, and runs ovn-ic."""
        options = {"nb": nb, "sb": sb, "tls_folder": tls, "run": str(run), "kubeconfig": kubeconfig, "log_level": log_level}
        settings = {"namespace": self.cluster.namespace, "tunnel_type": self.cluster.tunnel_type, "use_tls": self.config.tls}
        go_on_as("ovnloom.plugins.interconnect.controller", {**options, **settings})

    def certificate(
        self,
        zone: Zone,
        days: Annotated[int, Option(min=1, max=3650, help="How long it is valid.")] = 3650,
        authority: Annotated[Path, Option(help="The folder with ca.crt and ca.key.")] = Path("/var/run/ic-tls"),
    ) -> None:
        """Prints the Secret ovn-ic-tls with a new certificate, with which a cluster reaches the shared databases."""
        from ovnloom.sdk import pki  # here: the controller imports this module

        if not ZONE_NAME.fullmatch(zone):
            raise ConfigError([f"{shown(zone)} is not a valid az-name; use up to 63 letters, digits, - and _"])
        if not all((authority / name).is_file() for name in ("ca.crt", "ca.key")):
            raise ConfigError([f"{authority} lacks ca.crt or ca.key; run this in a Pod of ovn-ic-server, which has them if it uses TLS"])
        try:
            issuer, key = pki.Authority.read(authority), pki.new_key()
            certificate = issuer.issue(pki.new_request(key, zone), days)  # for clients only, so that no cluster can pose as the databases
        except ValueError as error:
            raise ConfigError([f"the authority in {authority} cannot sign: {error}"]) from error
        pems = {"ca.crt": issuer.certificate, "tls.crt": certificate, "tls.key": key}
        files = {name: base64.b64encode(pem).decode() for name, pem in pems.items()}
        metadata = {"name": SECRET_NAME, "labels": SECRET_LABELS}
        print(json.dumps({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": files}, indent=2))

    def forget(
        self,
        zone: Zone,
        database: Annotated[str, Option(help="The shared southbound database.")] = "unix:/run/ovn/ovn_ic_sb_db.sock",
    ) -> None:
        """Removes a cluster that could not leave by itself from the shared databases. A cluster that is still running joins again."""
        try:
            found = asyncio.run(forget_zone(database, zone, None))
        except (ConnectionError, ValueError) as error:
            raise ConfigError([f"the shared database does not answer ({error}); run this in a Pod of ovn-ic-server"]) from None
        if not found:
            raise ConfigError([f"there is no cluster {shown(zone)}; `kubectl ko icsbctl show` lists them"])
        print(f"removed {zone}")
