"""The flows that ovn-controller installs for a policy are those that were estimated."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.resource import Object
from ovnloom.core.reading.view import View
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.sdk.testing import pod
from tests.functional.acl.chassis import Chassis
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.acl.test_vectors import empty
from tests.plugins.acl.words import admin_policy, network_policy, node, security_group

pytestmark = pytest.mark.ovn

CLOSE = 0.05  # of the flows there are, and never more than
FEW = 2
WEB = {"podSelector": {"matchLabels": {"app": "web"}}}
FRONT = {"podSelector": {"matchLabels": {"app": "front"}}}
PORTS = [{"port": 80}, {"port": 443}, {"port": 53, "protocol": "UDP"}, {"port": 8000, "endPort": 8999}]
BLOCK = {"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.1.0.0/16", "10.200.0.0/16", "10.77.128.0/17"]}}
PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16"]
INTERNET = {"ipBlock": {"cidr": "0.0.0.0/0", "except": PRIVATE}}
INTERNET6 = {"ipBlock": {"cidr": "::/0", "except": ["fd00::/8", "fe80::/10", "2001:db8::/32"]}}
LAX = {"ovn.kubernetes.io/network_policy_enforcement": "lax"}
RANGE = {"ipVersion": "ipv4", "protocol": "tcp", "priority": 1, "policy": "allow", "portRangeMin": 80, "portRangeMax": 90}
POLICIES: list[dict[str, Any]] = [
    network_policy("isolated", **WEB),
    network_policy("peers", **WEB, ingress=[{"from": [FRONT]}]),
    network_policy("one", podSelector={"matchLabels": {"one": "yes"}}, ingress=[{"from": [FRONT], "ports": PORTS[:2]}]),
    network_policy("mixed", **WEB, ingress=[{"from": [FRONT], "ports": PORTS}]),
    network_policy("ports", **WEB, ingress=[{"ports": PORTS}]),
    network_policy("block", **WEB, egress=[{"to": [BLOCK], "ports": PORTS[:2]}]),
    network_policy("internet", podSelector={"matchLabels": {"one": "yes"}}, egress=[{"to": [INTERNET]}]),
    network_policy("both", **WEB, egress=[{"to": [INTERNET, INTERNET6, FRONT], "ports": PORTS[:3]}]),
    network_policy("lax", **WEB, annotations=LAX, egress=[{}]),
    network_policy("named", **WEB, ingress=[{"from": [FRONT], "ports": [{"port": "http"}, {"port": 9}]}]),
    admin_policy(
        subject={"pods": {"namespaceSelector": {}, **WEB}},
        ingress=[{"action": "Pass", "from": [{"namespaces": {}}]}],
        egress=[{"action": "Deny", "to": [{"networks": ["192.0.2.0/24", "198.51.100.0/24", "2001:db8::/32"]}]}],
    ),
    security_group("web", allowSameGroupTraffic=True, ingressRules=[{**RANGE, "remoteType": "address", "remoteAddress": "192.0.2.0/24"}]),
]


async def test_estimated_are_the_flows_there_are(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(empty())
    world = recorder.world
    ports = [{"ports": [{"name": "http", "containerPort": 8080, "protocol": "TCP"}]}]
    group = {"ovn.kubernetes.io/security_groups": "web"}
    for n in range(12):
        labels = {"app": "web" if n < 4 else "front", **({"one": "yes"} if n == 0 else {})}
        one = pod(f"p{n}", labels=labels, annotations=group if n < 3 else {})
        world.put({**one, "spec": {"nodeName": "n1" if n < 6 else "n2", "containers": ports if n < 2 else [{}]}})
    # another policy keeps the node's own lists and connection tracking in place
    world.apply(
        node("n1", "192.168.0.2"), node("n2", "192.168.0.3"), pod("x", "other", node="n2"), network_policy("kept", "other", ingress=[{}])
    )
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    chassis = Chassis(ovn)
    chassis.plug(*(f"p{n}.default" for n in range(6)))
    before = chassis.flows()
    plugin = next(one for one in world.plugins.plugins if isinstance(one, AclPlugin))
    has_fewer_flows_for_exceptions = "25.03.0" not in ovn.run("ovn-controller", "--version")
    wrong = {}
    for document in POLICIES:
        world.apply(document)
        await recorder.write(session)
        kind = next(k for k in world.kinds.values() if k.kind == document["kind"])
        name, namespace = document["metadata"]["name"], document["metadata"].get("namespace", "")
        obj: Object = world.get(kind, name, namespace)
        where, _, estimated = plugin._summary(obj, View(world.caches, sets=world.engine.sets)).worst()
        assert where == "n1"
        seen = chassis.flows() - before
        may_be_less = has_fewer_flows_for_exceptions and "except" in str(document)
        if abs(seen - estimated) > max(FEW, CLOSE * seen) and not (may_be_less and seen < estimated):
            wrong[name] = (seen, estimated)
        world.delete(kind, name, namespace)
        await recorder.write(session)
    assert not wrong
    assert chassis.flows() == before
