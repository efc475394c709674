"""Rows of ``DHCP_Options``: one for all pods of a Subnet, one for each pod with options of its own; and which row a port uses."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.dhcp import model
from ovnloom.sdk import AddressLease, Row, RowKey, SetElement, Subnet, Value, reserve_priority

# OVN answers behind its two stages of lists for what a pod sends: before load balancing, and after it. Both ask the first tier, that of
# administrators' policies.
FIRST_TIER = 1
BEFORE_BALANCING_PRIORITY = reserve_priority("ACL", 32001, "DHCP that OVN answers, before load balancing")
AFTER_BALANCING_PRIORITY = reserve_priority("ACL", 32000, "DHCP that OVN answers, after load balancing")


class Block(NamedTuple):
    """The block of one address family of a Subnet."""

    subnet: str
    cidr: str
    gateway: str
    mtu: int

    @property
    def is_v6(self) -> bool:
        return ":" in self.cidr

    def options(self, text: str) -> dict[str, str]:
        """The options in *text*, and what clients need beside them."""
        mac = model.server_mac(self.subnet)
        return model.dhcpv6_options(text, mac) if self.is_v6 else model.dhcpv4_options(text, self.gateway, mac, self.mtu)

    def key(self, port: str = "") -> RowKey:
        return RowKey("DHCP_Options", f"{self.subnet}|{port}|{self.cidr}")

    def row(self, text: str, port: str = "") -> Row:
        """The options of all pods of the Subnet, or, with *port*, of that port alone."""
        ids = {"ls": self.subnet, "protocol": "IPv6" if self.is_v6 else "IPv4"} | ({"port": port} if port else {})
        return Row("DHCP_Options", {"cidr": self.cidr, "options": self.options(text), "external_ids": ids})

    def passing(self, text: str, port: str = "") -> Iterator[Row]:
        """Lists that let requests pass which OVN answers with these options, whatever policies say; of *port* alone, if it is given.

        Without them a client that may not speak to anybody would lose its address when the lease ends. OVN lets its answers pass by itself.
        """
        server = self.options(text)["server_id"]
        to_ovn = (
            "ip6.dst == ff02::1:2 && udp.src == 546 && udp.dst == 547"
            if self.is_v6
            else f"ip4.dst == {{255.255.255.255, {server}}} && udp.src == 68 && udp.dst == 67"
        )
        for priority, options in ((BEFORE_BALANCING_PRIORITY, {}), (AFTER_BALANCING_PRIORITY, {"apply-after-lb": "true"})):
            columns: dict[str, Value] = {
                "direction": "from-lport",
                "tier": FIRST_TIER,
                "priority": priority,
                "match": f'inport == "{port}" && {to_ovn}' if port else to_ovn,
                "action": "allow-stateless",
                "options": options,
                "external_ids": {"parent": self.subnet},
            }
            yield Row("ACL", columns, RowKey("Logical_Switch", self.subnet).column("acls"))

    def used_by(self, lease: AddressLease, port: str = "") -> SetElement:
        """Makes the port of *lease* use the row that ``row`` returns for the same *port*."""
        column = "dhcpv6_options" if self.is_v6 else "dhcpv4_options"
        return SetElement(RowKey("Logical_Switch_Port", lease.port), column, self.key(port))


def blocks(subnet: Subnet, mtu: int, default_gateways: str) -> Iterator[Block]:
    """The families of *subnet*, whose pods have this *mtu*. *default_gateways*: the gateways of their default routes."""
    cidrs = filter(None, subnet.spec.cidr_block.split(","))  # a Subnet without addresses has none
    for cidr, gateway in zip(cidrs, default_gateways.split(","), strict=False):
        yield Block(subnet.metadata.name, cidr, gateway, mtu)


def retiring_blocks(subnet: Subnet, mtu: int) -> Iterator[Block]:
    """Yields the blocks that *subnet* is leaving."""
    for block, gateway in subnet.retiring_blocks.items():
        yield Block(subnet.metadata.name, str(block), gateway, mtu)
