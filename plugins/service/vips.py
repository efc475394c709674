"""Vips whose ``spec.attachSubnets`` lists further Subnets: pods there are served by the balancers of the Vip's Vpc, too."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ovnloom.plugins.service import rows
from ovnloom.plugins.service.model import SwitchLbRule
from ovnloom.sdk import SUBNETS, Fields, Kind, Object, Row, SetElement, Subnet, View, net, register_limit, shown

BALANCED = "switch_lb_vip"
ATTACHED = register_limit("Vip", "spec.attachSubnets", "entries", 100)


class VipSpec(Fields):
    """The fields that matter here."""

    subnet: str = ""
    type: str = ""
    attach_subnets: tuple[str, ...] = ()


class Vip(Object):
    spec: VipSpec = VipSpec()


VIPS: Kind[Vip] = Kind("kubeovn.io", "v1", "vips", "Vip", Vip, namespaced=False, optional=True)


def attached(vip: Vip, view: View, has_balancers: Callable[[Subnet], bool]) -> Iterator[Row | SetElement]:
    """The balancers on the switches of the Subnets that *vip* lists. *has_balancers* tells whether a Subnet has balancers by itself."""
    spec = vip.spec
    own_subnet = view.get(SUBNETS, spec.subnet) if spec.attach_subnets and spec.subnet else None
    if own_subnet is None:  # the plugin vip tells the author
        return
    if spec.type != BALANCED:
        view.warn(f"spec.attachSubnets: has no effect without spec.type: {BALANCED}; set that, or leave the list out")
        return
    if not any(has_balancers(subnet) for subnet in view.select(SUBNETS, "vpc", own_subnet.spec.vpc)):  # then the Vpc has no balancers
        return
    for message in ATTACHED.exceeded_by(len(spec.attach_subnets)):
        view.warn(f"{message}; until then the first ones count", "TooLarge")
    for name in dict.fromkeys(spec.attach_subnets[: ATTACHED.most]):
        if subnet := view.get_referenced(SUBNETS, name, vip):
            yield from rows.on_switch(subnet, own_subnet.spec.vpc, view)
        else:
            view.warn(f"spec.attachSubnets: there is no Subnet {shown(name)}; create it, or take it out of the list")


def unanswered(rule: SwitchLbRule, vpc: str, view: View) -> Iterator[str]:
    """Pods ask for the MAC address of a VIP inside their own Subnet, so something has to hold that address."""
    for address in rule.addresses:
        for subnet in view.overlapping_subnets(vpc, [net.network(f"{address}/{32 if address.version == 4 else 128}")]):
            lease = view.holder(name := subnet.metadata.name, str(address))
            vip = view.get(VIPS, lease.owner.name) if lease and lease.owner.resource == VIPS.resource else None
            problem = f"spec.vip: Pods of Subnet {name} cannot resolve {address}"
            if lease is None:
                yield f"{problem}; create a Vip of the type {BALANCED} with that address"
            elif vip and vip.spec.type != BALANCED:
                yield f"{problem} unless a Pod holds it; recreate Vip {vip.metadata.name} with spec.type: {BALANCED}"
