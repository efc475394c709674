"""A gateway says when policies drop what its Pods forward."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.natgateway.model import GATEWAYS
from tests.plugins.egressgateway import objects as egress
from tests.plugins.natgateway import objects as nat
from tests.plugins.underlay.objects import manifest


@pytest.mark.parametrize("kind", ["egress", "nat"])
def test_ready_names_what_filters(kind: str) -> None:
    if kind == "egress":
        cluster, namespace, subnet = egress.prepared(egress.gateway()), egress.TEAM, "inside"
        egress.start(cluster, "a", "n1")
    else:
        cluster, namespace, subnet = nat.serving(), nat.SYSTEM, "web"

    def message_with(obj: dict[str, Any]) -> str:
        cluster.apply(obj)
        return egress.message(cluster) if kind == "egress" else str(cluster.get(GATEWAYS, "gw").status.conditions[0]["message"])

    def policy(name: str, **spec: Any) -> dict[str, Any]:
        identity = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name, "namespace": namespace}}
        return {**identity, "spec": {"podSelector": {}, "policyTypes": ["Ingress", "Egress"], **spec}}

    assert "NetworkPolicy" not in message_with(policy("others", podSelector={"matchLabels": {"app": "other"}}))
    assert f"NetworkPolicy {namespace}/deny selects" in message_with(policy("deny"))
    assert f"NetworkPolicy {namespace}/deny selects" in message_with(policy("open", ingress=[{}]))
    assert "NetworkPolicy" not in message_with(policy("open", ingress=[{}], egress=[{}]))
    assert f"Subnet {subnet} is private" in message_with(manifest("Subnet", subnet, private=True))
