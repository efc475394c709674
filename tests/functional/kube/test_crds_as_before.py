"""A real API server stores and refuses the same with the definitions that follow from the kinds as with those written by hand before."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest
import yaml

from ovnloom.sandbox.ready import until
from tests.functional.apiserver import ApiServer, crds, running
from tests.functional.kube.test_refusals import CRDS

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

BEFORE = "before.example.com"  # their group, so that both can be there
NOT_CHECKED = "<nil>"  # the field of a remark that rules were left out, for another error
RULE = {"ipVersion": "ipv4", "protocol": "all", "remoteType": "address", "policy": "deny"}
SPECS: dict[str, list[dict[str, Any]]] = {
    "subnets": [
        {"cidrBlock": "10.1.0.0/24", "mtu": 2**40, "unknown": 1, "namespaceSelectors": [{"matchLabels": {"a": "b"}, "other": 1}]},
        {"protocol": "ipv4"},
        {"natOutgoingPolicyRules": [{"action": "drop", "match": {"srcIPs": "x"}}]},
        {"gatewayNodeSelectors": [{"matchExpressions": [{"key": "a"}]}]},
        {"mtu": "1500"},
    ],
    "vpcs": [
        {"policyRoutes": [{"action": "allow", "priority": 0}], "vpcPeerings": [{"remoteVpc": "a", "localConnectIP": "b", "c": "d"}]},
        {"policyRoutes": [{"priority": 32768}]},
        {"staticRoutes": [{"policy": "up"}]},
        {"bfdPort": {"nodeSelector": {"matchLabels": {"a": "b"}}}},
    ],
    "ippools": [
        {},
        {"subnet": "a"},
        {"subnet": "a", "ips": ["x"]},
        {"subnet": "a", "ips": ["x"], "ipCount": 1},
        {"subnet": "a", "ipCount": 0},
        {"subnet": "a", "ipCount": 33},
    ],
    "vips": [{}, {"type": "x"}, {"type": "switch_lb_vip", "v4ip": "x"}, {"namespace": "n" * 64}],
    "switch-lb-rules": [
        {},
        {"sessionAffinity": "x"},
        {"ports": [{"port": 0, "targetPort": "http"}]},
        {"ports": [{"protocol": "x", "nodePort": 1}]},
    ],
    "security-groups": [
        {"tier": 2},
        {"ingressRules": [RULE]},
        {"egressRules": [{**RULE, "priority": 0}]},
        {"egressRules": [{**RULE, "policy": "x"}]},
    ],
    "dnsnameresolvers": [{}, {"name": "example.com."}, {"name": "example.com"}],
    "provider-networks": [
        {},
        {"defaultInterface": "eth 1"},
        {"defaultInterface": "eth1", "customInterfaces": [{"interface": "a" * 16}]},
        {"defaultInterface": "eth1", "customInterfaces": [{"nodes": ["n1"], "other": 1}], "nodeSelector": {"matchLabels": {"a": "b"}}},
        {"defaultInterface": "eth1", "nodeSelector": {"matchExpressions": [{"key": "a"}]}},
    ],
    "vlans": [{"id": 5}, {"provider": "a", "id": 4095}, {"provider": "a", "id": 4096}, {"provider": "a", "vlanId": -1}],
    "ips": [{"podType": "x", "attachIps": None}],
}


@pytest.fixture(scope="module")
def api() -> Iterator[ApiServer]:
    for server in running():
        for crd in crds(*SPECS):
            server.request("POST", CRDS, crd)
        for path in sorted((Path(__file__).parents[2] / "compat/crds").glob("*.yaml")):
            crd = yaml.safe_load(path.read_text())
            crd["metadata"]["name"], crd["spec"]["group"] = f"{crd['spec']['names']['plural']}.{BEFORE}", BEFORE
            server.request("POST", CRDS, crd)
        yield server


def answer(api: ApiServer, group: str, plural: str, kind: str, spec: dict[str, Any]) -> tuple[bool, Any]:
    """Whether the object is stored, and its ``spec`` or the fields that are wrong."""
    body = {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec}
    try:
        return True, json.loads(api.request("POST", f"/apis/{group}/v1/{plural}?dryRun=All", body)).get("spec")
    except HTTPError as error:
        causes = json.loads(error.read())["details"].get("causes", ())
        return False, sorted({cause["field"] for cause in causes} - {NOT_CHECKED})


def served(api: ApiServer, path: str) -> bool:
    try:
        api.request("GET", path)
    except HTTPError:
        return False
    return True


@pytest.mark.parametrize("plural", SPECS)
def test_the_same_is_stored(api: ApiServer, plural: str) -> None:
    [kind] = {crd["spec"]["names"]["kind"] for crd in crds(plural)}
    for group in ("kubeovn.io", BEFORE):
        until(lambda group=group: served(api, f"/apis/{group}/v1/{plural}"), f"{plural}.{group}", 60)
    answers = [[answer(api, group, plural, kind, spec) for spec in SPECS[plural]] for group in (BEFORE, "kubeovn.io")]
    assert answers[0] == answers[1]
    assert plural == "ips" or {stored for stored, _ in answers[0]} == {True, False}
