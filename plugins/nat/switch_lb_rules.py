"""The fields of SwitchLBRules that this plugin reads."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from ovnloom.plugins.nat.rules import RULES, BalancedPort
from ovnloom.sdk import Fields, Kind, Object, View, net
from ovnloom.sdk.names import ANNOTATION, LOGICAL_ROUTER
from ovnloom.sdk.services import SERVICES

VPC_OF_SERVICE = ANNOTATION + "vpc"  # written by the plugin service


class SwitchLbRuleSpec(Fields):
    vip: str = ""
    namespace: str = ""
    selector: tuple[str, ...] = ()
    endpoints: tuple[str, ...] = ()
    session_affinity: str = ""
    ports: tuple[BalancedPort, ...] = ()


class SwitchLbRule(Object):
    spec: SwitchLbRuleSpec = SwitchLbRuleSpec()


def _read(obj: Object) -> SwitchLbRule:
    """The kind keeps the class of the plugin service. One merged with ours would drop defaults, and differ from what plugins generate."""
    return msgspec.json.decode(msgspec.json.encode(obj), type=SwitchLbRule)


def _addresses(obj: Object) -> list[str]:
    return [str(net.address(text)) for text in map(str.strip, _read(obj).spec.vip.split(",")) if net.is_address(text)]


def _backends_on_router(obj: Object) -> Iterable[str]:
    """If this plugin has created it: its endpoints, or the Namespace of its Pods."""
    if not any(owner.kind == kind.kind for owner in obj.metadata.owner_references for kind in RULES):
        return ()
    spec = _read(obj).spec
    return spec.endpoints or [spec.namespace or "default"]


_INDEXES = {"address": _addresses, "on a router, for": _backends_on_router}
SWITCH_LB_RULES = Kind("kubeovn.io", "v1", "switch-lb-rules", "SwitchLBRule", Object, namespaced=False, optional=True, indexes=_INDEXES)


def on_router(backend: str, view: View) -> Iterator[SwitchLbRule]:
    """The rules that this plugin has created for *backend*, which is an address or the Namespace of selected Pods."""
    return map(_read, view.select(SWITCH_LB_RULES, "on a router, for", backend))


def serving(addresses: Iterable[str], vpc: str, view: View) -> Iterator[SwitchLbRule]:
    """The rules that balance one of *addresses* in *vpc*, ordered by name. Other Vpcs may have the same addresses."""
    rules = {rule.metadata.name: _read(rule) for address in addresses for rule in view.select(SWITCH_LB_RULES, "address", address)}
    for name, rule in sorted(rules.items()):
        service = view.get(SERVICES, f"slr-{name}", rule.spec.namespace or "default")
        found_in = service.metadata.annotations.get(VPC_OF_SERVICE) if service else None
        if (rule.metadata.annotations.get(LOGICAL_ROUTER) or found_in or vpc) == vpc:
            yield rule
