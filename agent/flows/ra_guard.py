"""Drops what only routers and DHCP servers say, when pods say it (RFC 6105, "RA Guard").

A pod that advertises itself as IPv6 router takes the traffic of all who listen in its Subnet: virtual machines, and pods where the
Subnet has ``enableIPv6RA``. OVN cannot drop that: its switches let neighbour discovery pass before any ACL (ovn-northd(8),
``ls_in_acl_eval``). So these flows of ours stand before its own. What OVN's routers and DHCP servers say never comes through table 0.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

import structlog

from ovnloom.agent.pods.attachment import PublishedAttachment
from ovnloom.agent.pods.ip_object import IpObjects
from ovnloom.core.kube import backoff
from ovnloom.core.kube.attachments import pod_in_network
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import Ip, Pod
from ovnloom.core.kube.names import DEFAULT_PROVIDER, port_of
from ovnloom.sdk import openflow, tenants
from ovnloom.sdk.names import MAY_ROUTE
from ovnloom.sdk.openflow import Flow
from ovnloom.sdk.switch import ovs
from ovnloom.sdk.switch.flow_keeper import FlowKeeper
from ovnloom.sdk.switch.ovs import Switch

log = structlog.get_logger()

ROUTER = "ovnloom-router"  # in external_ids of an interface, "true": the pod may say all that
_DROPPED, _LET_PASS = 0x6F766E6C6F6F6D01, 0x6F766E6C6F6F6D02  # cookies
_PRIORITY = 40000  # more than that of any flow of OVN there
_IPV4, _IPV6, _ICMP, _UDP, _ICMPV6 = {"eth_type": 0x0800}, {"eth_type": 0x86DD}, {"ip_proto": 1}, {"ip_proto": 17}, {"ip_proto": 58}
_OF_ROUTERS = (
    _IPV6 | _ICMPV6 | {"icmpv6_type": 134},  # a router advertises itself
    _IPV6 | _ICMPV6 | {"icmpv6_type": 137},  # a router names a better one
    _IPV4 | _ICMP | {"icmpv4_type": 5},
    _IPV4 | _UDP | {"udp_src": 67, "udp_dst": 68},  # a DHCP server answers
    _IPV6 | _UDP | {"udp_src": 547, "udp_dst": 546},
)
# Not those from a tunnel: the sender's node has looked at them. Not those with metadata: see _exception.
GUARD = tuple(Flow(_DROPPED, _PRIORITY, {**packets, "tunnel_id": 0, "metadata": 0}, watched=True) for packets in _OF_ROUTERS)


def router_id(attachment: PublishedAttachment, ip: Ip) -> Mapping[str, str]:
    """The ``external_ids`` that say whether the pod routes for others there: its author wants it, and the controller has allowed it.

    Empty if an older controller wrote the IP object, which says nothing of it: see ``mark_older_ports``.
    """
    unsaid = "" if attachment.provider == DEFAULT_PROVIDER else "false"
    asks = tenants.asks_to_route(pod_in_network(attachment.pod, attachment.provider))
    allowed = ip.metadata.annotations.get(MAY_ROUTE, unsaid) if asks else "false"
    return {ROUTER: allowed} if allowed else {}


async def mark_older_ports(switch: Switch, pods: Cache[Pod], ip_objects: IpObjects) -> None:
    """Marks the ports of routers that run since before an upgrade, as ``router_id`` says: else nobody would hear them any more."""
    await switch.changes.wait_for(lambda: switch.connected or None)
    async with asyncio.TaskGroup() as tasks:
        for port in switch.interfaces.values():
            ids = port.external_ids
            pod = pods.get(ids.get("pod_namespace", ""), ids["pod_name"]) if "pod_name" in ids and ROUTER not in ids else None
            if pod and tenants.asks_to_route(pod):
                tasks.create_task(_mark(port.name, pod, switch, ip_objects))


async def _mark(port: str, pod: Pod, switch: Switch, ip_objects: IpObjects) -> None:
    failures = 0
    while port in switch.interfaces:
        try:
            ids = await ip_objects.wait_for(port_of(pod.metadata), lambda ip: router_id(PublishedAttachment(pod), ip) or None)
            await switch.commit([ovs.set_keys("Interface", [["name", "==", port]], "external_ids", ids)])
            return
        except Exception as error:  # the agent goes on without this
            failures += 1
            log.warning("port.not_marked", port=port, pod=f"{pod.metadata.namespace}/{pod.metadata.name}", reason=str(error))
            await asyncio.sleep(backoff.delay(failures, first=1.0, most=60.0))


def _exception(port: int) -> Flow:
    """What comes from *port* passes the flows above. OVN's own flow for the port then sets other metadata."""
    return Flow(_LET_PASS, _PRIORITY + 1, {"in_port": port, "metadata": 0}, openflow.set_field("metadata", 1) + openflow.resubmit(0))


class RaGuard:
    """Keeps the flows in the bridge."""

    def __init__(self, switch: Switch) -> None:
        self._switch = switch
        self._keeper = FlowKeeper(switch, "ra_guard", self._messages)
        self._routers: frozenset[int] = frozenset()
        switch.changes.listen(self._ports_changed)

    async def run(self) -> None:
        """Runs until cancelled."""
        await self._keeper.run()

    def _ports_changed(self) -> None:
        if self._allowed() != self._routers:
            self._keeper.write()

    def _allowed(self) -> frozenset[int]:
        """The numbers of ports that may say all that: those of pods that route for others, and those to networks outside."""
        ports = self._switch.interfaces.values()
        return frozenset(
            port.number for port in ports if port.number > 0 and (port.type == "patch" or port.external_ids.get(ROUTER) == "true")
        )

    def _messages(self) -> bytes:
        self._routers = self._allowed()
        exceptions = map(openflow.add, map(_exception, sorted(self._routers)))
        return b"".join([*map(openflow.add, GUARD), openflow.delete(_LET_PASS), *exceptions])
