"""The section ``acl`` of the configuration file."""

from __future__ import annotations

from typing import Literal

from pydantic import IPvAnyAddress, NonNegativeInt, PositiveInt

from ovnloom.sdk import Settings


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
    private_egress: bool = True
    log_rate: PositiveInt = 100
    warn_flows: NonNegativeInt = 10_000
