"""What `plan` says of seen connections to domains, and of audited policies."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.plan import audits
from ovnloom.cli.plan.connections import Seen, SeenConnection
from ovnloom.cli.plan.manifests import Manifest
from ovnloom.cli.plan.plan import apply
from ovnloom.cli.verify.cluster import SOMEBODY, Cluster
from ovnloom.core.config import Config
from ovnloom.sdk.names import AUDIT, EGRESS_DOMAINS
from tests.plugins.acl.words import admin_policy, network_policy

SEEN = Seen(
    [
        SeenConnection("api", f"pod/shop/{SOMEBODY} 198.51.100.1:443 tcp 4", "api.example.com"),
        SeenConnection("other", f"pod/shop/{SOMEBODY} 198.51.100.2:443 tcp 4", "example.org"),
        SeenConnection("unnamed", f"pod/shop/{SOMEBODY} 198.51.100.1:443 tcp 4"),
        SeenConnection("other port", f"pod/shop/{SOMEBODY} 198.51.100.1:80 tcp 4"),
        SeenConnection("inside", f"pod/shop/{SOMEBODY} pod/bank/{SOMEBODY}:443 tcp 4"),
    ]
)
ALL_BUT_API = {"other", "unnamed", "other port", "inside"}
BY_NAME = network_policy("out", "shop", {AUDIT: "true", EGRESS_DOMAINS: "*.example.com:443"}, policyTypes=["Egress"])


def cut(*steps: dict[str, Any] | Manifest, fqdn: bool = True) -> dict[str, str]:
    """Applies *steps*, and returns the connections that the last one cuts, with the reasons."""
    acl = {"acl": {"fqdn": {"enabled": fqdn, "resolvers": ["192.0.2.53"]}}}
    config = Config(plugins=tuple(acl if plugin == "acl" else plugin for plugin in Config().plugins))
    dry_run = Cluster([], config, namespaces=["shop", "bank"]).dry_run
    outcomes = [SEEN.outcomes(dry_run, config)]
    for step in steps:
        apply(dry_run, [step if isinstance(step, Manifest) else Manifest("", step)])
        dry_run.settle()
        outcomes.append(SEEN.outcomes(dry_run, config))
    effects = SEEN.effects(*outcomes[-2:])
    assert effects.checked == len(SEEN.connections)
    return {changed.name: changed.reason for changed in effects.changed if changed.cut}


def test_an_audited_policy_cuts_nothing_until_it_is_enforced() -> None:
    assert not cut(BY_NAME)
    reasons = cut(BY_NAME, *audits.enforced([Manifest("", BY_NAME)]))
    assert reasons.keys() == ALL_BUT_API
    assert [name for name, reason in reasons.items() if "unless the Pod has looked up the address" in reason] == ["unnamed"]


@pytest.mark.parametrize("fqdn", [False, True])
def test_the_domain_names_of_administrators_count(fqdn: bool) -> None:
    rules = [{"action": "Allow", "to": [{"domainNames": ["API.example.com."]}]}, {"action": "Deny", "to": [{"networks": ["0.0.0.0/0"]}]}]
    assert cut(admin_policy(egress=rules), fqdn=fqdn).keys() == ALL_BUT_API
