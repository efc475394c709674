"""What the controller tells the nodes about rules by DNS name, and the connection labels that both use."""

from __future__ import annotations

from typing import Annotated

from ovnloom.sdk import Crd, Field, Fields, Kind, LabelSelector, Object

# The ACL label of a query to one of the cluster's resolvers. Load balancers may change the lower half before OVN commits it.
QUERY_LABEL, QUERY_LABEL_MASK = 0x7D53_0000, 0xFFFF_0000


class PortRange(Fields):
    protocol: Annotated[str, Field("TCP, UDP or SCTP.")] = "TCP"
    first: Annotated[int, Field("The first destination port; 0 for all.")] = 0
    last: Annotated[int, Field("The last destination port; 0 for all.")] = 0


class DomainRule(Fields):
    domain: Annotated[str, Field("A DNS name in lower case without the final dot, or a wildcard.")] = ""
    id: Annotated[int, Field("The number by which the rule's ACL recognizes its packets.")] = 0
    tier: Annotated[int, Field("The tier of that ACL.")] = 0
    priority: Annotated[int, Field("The priority of that ACL.")] = 0
    ports: Annotated[tuple[PortRange, ...], Field("The rule's ports; none for all traffic.")] = ()


class RuleSetSpec(Fields):
    policy: Annotated[str, Field("The kind and name of the policy that has these rules.")] = ""
    namespace: Annotated[str, Field("The Namespace of the Pods; empty if namespaceSelector chooses them.")] = ""
    namespace_selector: Annotated[LabelSelector, Field("The Namespaces of the Pods.")] = {}
    pod_selector: Annotated[LabelSelector, Field("The Pods that the rules apply to.")] = {}
    networks: Annotated[tuple[str, ...], Field("The networks in which the rules apply; none for all.")] = ()
    audit: Annotated[bool, Field("Whether the policy is in audit mode.")] = False
    rules: Annotated[tuple[DomainRule, ...], Field("One for each domain of each egress rule.")] = ()


class FqdnRuleSet(Object):
    """The rules by DNS name of one policy, as they are in effect. The controller writes it for the nodes."""

    spec: RuleSetSpec = RuleSetSpec()


RULE_SETS: Kind[FqdnRuleSet] = Kind(
    "ovnloom.io",
    "v1",
    "fqdn-rule-sets",
    "FqdnRuleSet",
    FqdnRuleSet,
    namespaced=False,
    optional=True,
    render_if=lambda _: False,
    crd=Crd(columns={"Policy": ".spec.policy", "Audit": ".spec.audit"}, verbs=("create", "patch", "delete")),
)
