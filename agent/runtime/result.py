"""The answers to ADD, in the version that was asked for (CNI specification, "Success")."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from ovnloom.agent.pods.veth import PodInterface
from ovnloom.core.desired.host import Route


def added(pod_interface: PodInterface, sandbox: str, version: str) -> bytes:
    """The result of ADD of *pod_interface* into the network namespace at *sandbox*.

    Versions before 1.0.0 say the family of each address, 1.1.0 says the MTU. Plugins behind ours, like ``bandwidth``, need the node's end.
    """
    pod_end: dict[str, object] = {"name": pod_interface.name, "mac": pod_interface.mac, "sandbox": sandbox}
    interfaces: list[dict[str, object]] = [pod_end, {"name": pod_interface.host}]
    if version >= "1.1.0":
        for interface in interfaces:
            interface["mtu"] = pod_interface.mtu
    ips = [{**ip, "interface": 0} for ip in _ips(pod_interface.addresses, pod_interface.gateways, version)]
    return _encoded(version, {"interfaces": interfaces, "ips": ips}, pod_interface.all_routes)


def addressed(addresses: Iterable[str], gateways: Iterable[str], routes: Iterable[Route], version: str) -> bytes:
    """The result for another plugin, which makes the interface itself (CNI specification, "Delegated Plugins (IPAM)")."""
    return _encoded(version, {"ips": _ips(addresses, gateways, version)}, routes)


def _ips(addresses: Iterable[str], gateways: Iterable[str], version: str) -> list[dict[str, object]]:
    by_family = {_family(gateway): gateway for gateway in gateways}
    ips = []
    for address in addresses:
        family = _family(address)
        ip: dict[str, object] = {"address": address}
        if gateway := by_family.get(family):
            ip["gateway"] = gateway
        if version < "1.0.0":
            ip["version"] = str(family)
        ips.append(ip)
    return ips


def _encoded(version: str, answer: dict[str, object], routes: Iterable[Route]) -> bytes:
    said = [{"dst": route.destination} | ({"gw": route.gateway} if route.gateway else {}) for route in routes]
    return msgspec.json.encode({"cniVersion": version, **answer, "routes": said, "dns": {}})


def _family(address: str) -> int:
    return 6 if ":" in address else 4
