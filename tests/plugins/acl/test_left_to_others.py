"""``networkPolicies: false``, for a Cilium that is chained behind ovnloom."""

from __future__ import annotations

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.testing import pod
from tests.copies import default_cluster

OBJECTS = """
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny, namespace: default}
spec: {podSelector: {}, policyTypes: [Ingress]}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: shut}
spec: {cidrBlock: 10.21.0.0/24, private: true}
"""


def test_network_policies_lose_their_rows_and_other_rules_stay() -> None:
    cluster = default_cluster()
    cluster.apply(pod("web"), OBJECTS)
    assert any("@deny.default" in row["match"] for row in cluster.rows("ACL").values())
    without = AclPlugin(AclConfig(network_policies=False), ClusterConfig())
    cluster = cluster.restarted(*(without if plugin.name == "acl" else plugin for plugin in cluster.plugins.plugins))
    parents = {row["external_ids"]["parent"] for row in cluster.rows("ACL").values()}
    assert "shut" in parents and "deny.default" not in parents and "deny.default" not in cluster.rows("Port_Group")
    assert not cluster.failures
