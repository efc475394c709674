"""The section ``acl`` of the configuration file."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from pydantic import AfterValidator, IPvAnyAddress, NonNegativeInt, PositiveInt

from ovnloom.sdk import Settings, net, shown


def _resolver(text: str) -> str:
    if net.is_address(text):
        return str(net.address(text))
    if not re.fullmatch(r"[-a-z0-9]+/[a-z][-a-z0-9]*", text):
        raise ValueError(f"{shown(text)} is neither a Service as namespace/name nor an address")
    return text


class FqdnConfig(Settings):
    """Egress rules by DNS name, from the responses that Pods receive.

    *resolvers* are the servers whose responses count, each a Service as ``namespace/name`` or an address.

    *min_ttl*: an address counts for at least so many seconds after the last response with it.

    *max_domains* is for the NetworkPolicies of a Namespace, and *max_addresses* for its Pods on one node.
    """

    enabled: bool = False
    resolvers: tuple[Annotated[str, AfterValidator(_resolver)], ...] = ("kube-system/kube-dns",)
    min_ttl: PositiveInt = 600
    max_domains: PositiveInt = 200
    max_addresses: PositiveInt = 5000


class AclConfig(Settings):
    """*enforcement* is that of NetworkPolicies without an annotation of their own.

    *network_policies*: false leaves NetworkPolicies to another program, such as Cilium.

    *dns*: whether the domains that policies name are looked up; not needed where a plugin of CoreDNS does it. *dns_servers* are
    addresses, empty: those of the controller's node.

    *private_egress*: false lets the Pods of a private Subnet connect only within it and to its ``allowSubnets``, as Kube-OVN does.

    *log_rate*: the most lines per second that one ACL may log; a policy's annotation may say otherwise for its own.

    *warn_flows*: who creates or changes a policy that would cost one node more OpenFlow flows than this, is warned; 0: nobody is.
    """

    enforcement: Literal["standard", "lax"] = "standard"
    network_policies: bool = True
    dns: bool = True
    dns_servers: tuple[IPvAnyAddress, ...] = ()
    fqdn: FqdnConfig = FqdnConfig()
    private_egress: bool = True
    log_rate: PositiveInt = 100
    warn_flows: NonNegativeInt = 10_000
