"""No component may do what it never does: the rights of its service account, against the API server's log of all tests before this one."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from ovnloom.sandbox.settings import ACCOUNTS
from tests.e2e.cluster import SYSTEM, Cluster
from tests.e2e.conftest import CHANGING_NODES, LONG, SIDE_BY_SIDE

HERE = Path(__file__).parent


class Right(NamedTuple):
    """*resource* as in ``subnets.kubeovn.io/status``."""

    account: str
    verb: str
    resource: str


POLICIES = [
    f"{kind}.policy.networking.k8s.io" for kind in ("adminnetworkpolicies", "baselineadminnetworkpolicies", "clusternetworkpolicies")
]
MACHINES = "virtualmachines.kubevirt.io"
# What is granted for situations that these tests do not bring about, or not always.
SELDOM = {
    Right("kube-ovn-cni", "get", "pods"): "the runtime asks for the network of a pod that is gone already",
    **{
        Right("ovn-central", verb, "signers.certificates.k8s.io"): "looked up when it answers a request of a node"
        for verb in ("approve", "sign")
    },
    Right("kube-ovn-cni", "delete", "apiservices.apiregistration.k8s.io"): "kube-ovn-flows or kube-ovn-page is down",
    Right("kube-ovn-cni", "watch", "ips.kubeovn.io"): "a pod's IP object comes later than its annotations",
    **{
        Right("ovn", "delete", kind): "unless the API server's garbage collector was quicker, for their owner had gone"
        for kind in ("dnsnameresolvers.kubeovn.io", "services", "statefulsets.apps")
    },
    **{Right(account, "patch", "events"): "the same happens again, more than a minute later" for account in ("kube-ovn-cni", "ovn")},
    **{Right("ovn", "create", f"{kind}.kubeovn.io"): "the default Subnet is on a VLAN" for kind in ("provider-networks", "vlans")},
    **{
        Right("ovn", "delete", f"{kind}.kubeovn.io"): "Kube-OVN's ConfigMap for addresses outside made them, and goes"
        for kind in ("subnets", "provider-networks", "vlans")
    },
    Right("ovn", "delete", "vpcs.kubeovn.io"): "a router of another program has gone, or the plugin externalvpc is disabled",
    Right("ovn", "patch", "ips.kubeovn.io"): "a StatefulSet's pod comes back to its address",
    Right("ovn", "patch", "dnsnameresolvers.kubeovn.io"): "somebody changed one of ours",
    Right("ovn", "patch", "bgp-routes.ovnloom.io"): "an announced address moves to another Vpc",
    Right("ovn", "patch", "bgp-speakers.ovnloom.io"): "a Node registers again while no controller runs",
    Right("ovn", "patch", "vips.kubeovn.io"): "one that Kube-OVN made has its finalizer",
    **{
        Right("ovn", "update", f"{kind}/finalizers"): "to own a DNSNameResolver, with OwnerReferencesPermissionEnforcement"
        for kind in POLICIES
    },
    **{
        Right("ovn", verb, kind): "an optional kind that the sandbox lacks"
        for kind in (*POLICIES[1:], MACHINES)
        for verb in ("list", "watch")
    },
    **{Right("ovn", "patch", f"{kind}/status"): "an optional kind that the sandbox lacks" for kind in POLICIES[1:]},
}


def asked(folder: Path) -> Iterator[Right]:
    """What the log says that the accounts did."""
    for file in folder.glob("audit*.log"):
        for line in file.read_text().splitlines():
            event = json.loads(line)
            target = event.get("objectRef", {})
            if event.get("responseStatus", {}).get("code") != 403 and "resource" in target:
                account = event["user"]["username"].rpartition(":")[2]
                yield Right(
                    account, event["verb"], _resource(target.get("apiGroup", ""), target["resource"], target.get("subresource", ""))
                )


def _resource(group: str, resource: str, subresource: str = "") -> str:
    name = f"{resource}.{group}" if group else resource
    return f"{name}/{subresource}" if subresource else name


def granted(cluster: Cluster) -> Iterator[Right]:
    roles = {(r["kind"], r["metadata"]["name"]): r for kind in ("roles", "clusterroles") for r in cluster.all(kind, SYSTEM)}
    for kind in ("rolebindings", "clusterrolebindings"):
        for binding in cluster.all(kind, SYSTEM):
            for subject in binding.get("subjects", ()):
                if subject["kind"] == "ServiceAccount" and subject["name"] in ACCOUNTS:
                    role = roles[binding["roleRef"]["kind"], binding["roleRef"]["name"]]
                    yield from (right for rule in role["rules"] for right in _rights(subject["name"], rule))


def _rights(account: str, rule: dict[str, Any]) -> Iterator[Right]:
    for group in rule["apiGroups"]:
        for name in rule["resources"]:
            resource, _, subresource = name.partition("/")
            yield from (Right(account, verb, _resource(group, resource, subresource)) for verb in rule["verbs"])


@pytest.fixture
def whole_run(request: pytest.FixtureRequest) -> None:
    before = {HERE / name for name in SIDE_BY_SIDE | CHANGING_NODES} if request.config.getoption("others_ran") else set()
    apart = {HERE / name for name in LONG}
    if set(HERE.glob("test_*.py")) - apart - before - {item.path for item in request.session.items}:
        pytest.skip("needs all tests of this folder to have run before it")


@pytest.fixture
def seldom(whole_run: None, cluster: Cluster, namespace: str) -> None:
    """What no other test needs: a SwitchLBRule, a SecurityGroup and a physical network without nodes come and go."""
    ports = [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]
    specs = {
        "switch-lb-rule": {"vip": "10.96.250.250", "namespace": namespace, "endpoints": ["10.16.0.250"], "ports": ports},
        "security-group": {},
        "provider-network": {"defaultInterface": "eth9", "nodeSelector": {"matchLabels": {"in": "no-network"}}},
        "vlan": {"id": 7, "provider": "no-nodes"},
        "subnet": {"protocol": "IPv4", "cidrBlock": "10.250.0.0/24", "gateway": "10.250.0.1", "vlan": namespace},
    }
    kinds = {
        "switch-lb-rule": "SwitchLBRule",
        "security-group": "SecurityGroup",
        "provider-network": "ProviderNetwork",
        "vlan": "Vlan",
        "subnet": "Subnet",
    }
    names = {"provider-network": "no-nodes"}  # part of the name of a network device
    for kind, spec in specs.items():
        metadata = {"name": names.get(kind, namespace)}
        cluster.create({"apiVersion": "kubeovn.io/v1", "kind": kinds[kind], "metadata": metadata, "spec": spec})
    for kind in reversed(kinds):
        name = names.get(kind, namespace)
        cluster.eventually(lambda kind=kind, name=name: bool(cluster.get(kind, name).get("status")), f"the status of a {kind}")
        cluster.delete(kind, name)
    cluster.eventually(lambda: not cluster.all("service", namespace), "the end of the rule's Service")


@pytest.mark.on_demand  # it needs the other tests with this mark
def test_every_right_is_used(cluster: Cluster, seldom: None) -> None:
    allowed, used = set(granted(cluster)), set(asked(cluster.plan.logs))
    assert used, "the API server's log is empty"
    used |= {right for right in allowed if right[:2] == ("ovn", "get")}  # `ovnloom explain` reads whatever it is asked about
    unused = sorted(allowed - used - SELDOM.keys())
    assert not unused, "\n".join(map(" ".join, unused))
    assert sorted(SELDOM.keys() - allowed) == [], "no longer granted"
