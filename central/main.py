"""`ovnloom central`: what ovnloom does beside OVN's servers in each Pod of ovn-central. Only the signer is a program of its own."""

from __future__ import annotations

import asyncio

from ovnloom.central import bfd_restarts, late_requests, leader, port_groups, row_owners
from ovnloom.central.local_database import socket_path
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import Client


async def serve(
    nb: str, sb: str, northd: str, *, namespace: str, pod: str, roles: bool = False, resizes: bool = False, kubeconfig: str = ""
) -> None:
    """*roles*: nodes may change only their own rows. *resizes*: our Pods start without their requests.

    Never returns. Raises ``ConfigError`` if a server or the Pod is not known.
    """
    if not (namespace and pod):
        raise ConfigError(["POD_NAME and POD_NAMESPACE must name the Pod that is labelled"])
    northbound, southbound, northd_socket = map(socket_path, (nb, sb, northd))
    async with Client.load(kubeconfig) as client, asyncio.TaskGroup() as group:
        group.create_task(leader.keep(client, nb, sb, northd, namespace=namespace, pod=pod))
        group.create_task(port_groups.keep(northbound, southbound, northd_socket))
        if resizes:
            group.create_task(late_requests.keep(client, namespace))
        if roles:
            group.create_task(row_owners.keep(southbound))
            group.create_task(bfd_restarts.keep(southbound))
