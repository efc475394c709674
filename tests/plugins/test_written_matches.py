"""Matches that users write, and that OVN does not apply as written."""

from __future__ import annotations

import pytest

from tests.copies import default_cluster
from tests.plugins.vpc.objects import manifest


@pytest.mark.parametrize("kind", ["Subnet", "Vpc"])
@pytest.mark.parametrize(
    ("match", "action", "words"),
    [
        ("ip4 && ip.dscp == 46", "drop", "OVN ignores ip.dscp"),
        ("ip4 && !tcp", "allow", "has no effect"),
        ('ip4 && inport != "p"', "drop", "drops whatever inport is"),
    ],
)
def test_kubectl_and_an_event_warn(kind: str, match: str, action: str, words: str) -> None:
    rule = {"priority": 100, "match": match, "action": action}
    written = {
        "Subnet": manifest("Subnet", "web", cidrBlock="10.20.0.0/24", acls=[{**rule, "direction": "to-lport"}]),
        "Vpc": manifest("Vpc", "lime", policyRoutes=[rule]),
    }[kind]
    cluster = default_cluster()
    assert words in str(cluster.review(written).warnings) and not cluster.refused(written)
    cluster.apply(written)
    assert any(words in failure.message for failure in cluster.failures)
