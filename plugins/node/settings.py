"""The section ``node`` of the configuration file, as the controller and the agent both read it."""

from __future__ import annotations

from ipaddress import ip_address

from pydantic import Field, field_validator

from ovnloom.sdk import Settings, net

# Linux uses no source port from 61440 on by itself. A connection from another node to a NodePort here keeps that node's address and gets
# such a source port. So the pod's replies, which must come back through this node, can be told from other traffic to that node.
FIRST_RETURN_PORT = 0xF000
FEW = 4096  # as many as there are from FIRST_RETURN_PORT on


class NodeConfig(Settings):
    """*cidr* and *gateway* are used when the join Subnet is created, at the first start. *node_ports* is the API server's range.

    *local_dns* are the addresses of a DNS cache that runs on every node. *some_excluded*: not all nodes run an agent.
    *port_groups*: each node has its port group, even if no row of ours uses it.
    *outside_blocks* are within the ranges of Services, but belong to hosts outside the cluster.
    """

    cidr: str = "100.64.0.0/16"
    gateway: str = ""
    node_ports: str = Field(default="30000-32767", pattern=r"^\d{1,5}-\d{1,5}$")
    local_dns: tuple[str, ...] = ()
    some_excluded: bool = False
    port_groups: bool = False
    outside_blocks: tuple[str, ...] = ()

    @field_validator("outside_blocks")
    @classmethod
    def _are_blocks(cls, texts: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(str(net.network(text)) for text in texts)

    @field_validator("local_dns")
    @classmethod
    def _can_be_routed(cls, texts: tuple[str, ...]) -> tuple[str, ...]:
        addresses = [ip_address(text) for text in texts]
        for address in addresses:
            on_link_only = address.version == 6 and (address.is_link_local or "%" in str(address))
            if on_link_only or address.is_loopback or address.is_multicast or address.is_unspecified:
                raise ValueError(f"pods cannot reach their node at {address}; give the cache an address like 169.254.20.10 or fd00::a")
        return tuple(dict.fromkeys(map(str, addresses)))

    @field_validator("node_ports")
    @classmethod
    def _leaves_room(cls, text: str) -> str:
        first, last = map(int, text.split("-"))
        if not 1 <= first <= last < FIRST_RETURN_PORT:
            raise ValueError(f"{text} is no range of ports below {FIRST_RETURN_PORT}; give the API server's --service-node-port-range")
        if len(ordinary_ports(text)) < FEW:
            raise ValueError(f"{text} leaves nodes hardly a port to ask pods from; give the API server a smaller --service-node-port-range")
        return text


def ordinary_ports(node_ports: str) -> range:
    """Source ports without a special meaning: the longer of the two ranges below and above *node_ports*."""
    first, last = map(int, node_ports.split("-"))
    return max(range(1024, first), range(last + 1, FIRST_RETURN_PORT), key=len)
