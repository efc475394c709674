"""Policies apply to what a gateway's Pod forwards, too. A note at its port lets the gateway say so."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ovnloom.plugins.acl.audit import is_audited
from ovnloom.plugins.acl.model import NETWORK_POLICIES, NetworkPolicy, unreadable
from ovnloom.sdk import Contribution, Pod, View, config_of, selectors
from ovnloom.sdk.workloads import filter_note


def notes(pod: Pod, view: View, *, network_policies: bool) -> Iterator[Contribution]:
    config, lease = config_of(pod, view), view.address_of(pod)
    if not (config and config.spec.forwards and lease and lease.in_ovn):
        return
    policies = view.select(NETWORK_POLICIES, "namespace", pod.metadata.namespace) if network_policies else ()
    selecting = [
        one for one in policies if unreadable(one.spec.pod_selector) or selectors.matches(one.spec.pod_selector, pod.metadata.labels)
    ]
    if name := min(_filtering(one for one in selecting if not is_audited(one)), default=""):
        yield filter_note(
            lease,
            f"NetworkPolicy {pod.metadata.namespace}/{name} selects the gateway's Pods, so they forward only what policies allow them to "
            "receive and to send; add one that allows both",
        )
    elif (subnet := view.applied_subnet(lease.subnet)) and subnet.spec.private:
        yield filter_note(lease, f"Subnet {lease.subnet} is private; add other Subnets that use the gateway to its spec.allowSubnets")


def _filtering(policies: Iterable[NetworkPolicy]) -> Iterator[str]:
    """The names of those that isolate in a direction in which none allows everything."""
    sides = [(policy.metadata.name, direction, rules) for policy in policies for direction, rules in policy.directions()]
    unfiltered = {direction for _, direction, rules in sides if any(not rule.peers and not rule.ports for rule in rules)}
    return (name for name, direction, _ in sides if direction not in unfiltered)
