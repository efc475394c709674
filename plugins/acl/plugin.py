"""Access control lists: of policies, the administrator's too, of security groups and of Subnets."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from itertools import chain, islice
from typing import Annotated, Any

from msgspec.structs import replace
from typer import Option

from ovnloom.plugins.acl import admin_rows, audit, gateways, node_services, own_node, rows, security_group, switch_rows
from ovnloom.plugins.acl.admin import ANPS, BANPS, CNPS, KINDS, RESOLVERS, AdminPolicy, DNSNameResolver
from ovnloom.plugins.acl.domains import DomainLookups
from ovnloom.plugins.acl.explain import PolicySummary
from ovnloom.plugins.acl.fields import FIELDS
from ovnloom.plugins.acl.fqdn import rows as fqdn_rows
from ovnloom.plugins.acl.fqdn.model import RULE_SETS
from ovnloom.plugins.acl.model import FOR, NETWORK_POLICIES, NetworkPolicy, words
from ovnloom.plugins.acl.safe_part import safe_part
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION, SECURITY_GROUPS, SecurityGroup
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.plugins.acl.size import isolation, too_large
from ovnloom.plugins.acl.validate import admin_problems, policy_problems
from ovnloom.sdk import (
    IN_PART,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    NODES,
    PODS,
    SUBNETS,
    Cluster,
    Contribution,
    Kind,
    ManagedObject,
    Node,
    Object,
    Plugin,
    Pod,
    Subnet,
    View,
    Warn,
    Worker,
    Wrong,
    condition,
    hookimpl,
    key_of,
    shown,
    tenants,
)
from ovnloom.sdk.commands import Kubeconfig, LogLevel, SecureServing, go_on_as
from ovnloom.sdk.names import CONFIGURED_BY, DEFAULT_NETWORK, NETWORKS, PROVIDER, in_ovn

# only pods with such an annotation can name SecurityGroups
_NAMES_GROUPS = frozenset((GROUPS_ANNOTATION, NETWORKS, DEFAULT_NETWORK, CONFIGURED_BY))
# objects with rules for the pods that they select
POLICY_KINDS: tuple[Kind[Any], ...] = (NETWORK_POLICIES, ANPS, BANPS, CNPS, SECURITY_GROUPS)
POLICY_CLASSES = (NetworkPolicy, AdminPolicy, SecurityGroup)
WITHOUT_BALANCING = (
    "spec.enableLb: kube-proxy serves its Pods, so their egress policies must allow ClusterIPs, that of DNS too, "
    "a Deny for the endpoints does not stop them, and the policies of endpoints see a node as the client; set it to true"
)
MAX_DOMAINS_NAMED = 5  # in a condition


class AclPlugin(Plugin):
    name = "acl"
    requires = ("subnet", "node")
    critical = True
    config_class = AclConfig
    if_unsupported = FIELDS
    cluster_object = True
    supported_fields = (
        *("Subnet.spec.acls", "Subnet.spec.private", "Subnet.spec.allowSubnets", "Subnet.spec.allowEWTraffic"),
        *(f"Pod.{security_group.GROUPS_ANNOTATION}", f"Pod.{PROVIDER}security_groups"),
    )

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [
            NAMESPACES,
            *node_services.kinds(),
            PODS,
            NODES,
            NETWORK_ATTACHMENT_DEFINITIONS,
            *audit.kinds(),
            RESOLVERS,
            RULE_SETS,
            SECURITY_GROUPS,
        ]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case NetworkPolicy() if self.config.network_policies:
                if (large := list(too_large(obj))) and view.has_good_state(key_of(NETWORK_POLICIES, obj)):
                    request_sets(self._policy_rows(isolation(obj), view))  # its port group still gets new pods
                    yield from large
            case AdminPolicy():
                large = list(too_large(obj))
                errors = large or list(admin_problems(obj))
                if errors and view.has_good_state(key_of(KINDS[type(obj)], obj)):
                    policy = replace(obj, spec=replace(obj.spec, ingress=[], egress=[])) if large else obj
                    if not any(too_large(policy)):
                        # those of its last good state
                        request_sets(admin_rows.policy_rows(safe_part(policy), view, self.cluster.node_switch))
                    yield from errors
                else:
                    yield from large
            case SecurityGroup():
                if view.has_good_state(key_of(SECURITY_GROUPS, obj)) or security_group.was_good(obj):
                    yield from security_group.problems(obj)
                yield from map(Warn, security_group.ignored_ports(obj))
            case Subnet():
                yield from switch_rows.problems(obj)
                yield from map(Warn, switch_rows.warnings(obj))
            case Pod() if not _NAMES_GROUPS.isdisjoint(obj.metadata.annotations):
                yield from security_group.pod_problems(obj)

    @hookimpl
    def validate_change(self, obj: Object, old: Object | None) -> Iterable[str]:
        """A SecurityGroup that was never valid is applied without its rules, so ``validate`` lets it pass."""
        if isinstance(obj, SecurityGroup):
            known = set(security_group.problems(old)) if isinstance(old, SecurityGroup) else set[str]()
            yield from (message for message in security_group.problems(obj) if message not in known)

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case NetworkPolicy() if self.config.network_policies:
                if large := list(too_large(obj)):
                    view.warn(f"{large[0]}; until then its pods are isolated, and nobody is let through", "TooLarge", in_part=True)
                    yield from self._policy_rows(isolation(obj), view)
                    return
                for message in (*policy_problems(obj), *obj.misspelt(self.config.log_rate)):
                    view.warn(Wrong(message))
                for message in _unknown_networks(obj, view):
                    view.warn(message, "NetworkNotFound")
                yield from self._policy_rows(obj, view)
            case AdminPolicy():
                errors = list(admin_problems(obj))
                for message in errors:
                    view.warn(message, in_part=True)
                yield from self._admin_rows(safe_part(obj) if errors else obj, view)
            case Node():
                yield from audit.beside_policies(lambda kinds: own_node.node_rows(obj, view) if kinds else (), self._enforced_kinds, view)
            case Subnet():
                yield from audit.beside_policies(partial(self._subnet_rows, obj, view), self._enforced_kinds, view)
            case SecurityGroup():
                errors = list(security_group.problems(obj))
                for message in errors:
                    view.warn(message, in_part=True)
                yield from security_group.group_rows(security_group.without_rules(obj) if errors else obj, view, self.cluster.node_switch)
            case DNSNameResolver():
                yield from admin_rows.resolver_rows(obj)
            case Pod() if not _NAMES_GROUPS.isdisjoint(obj.metadata.annotations) or view.exists(SECURITY_GROUPS):
                yield from security_group.pod_rows(obj, view, self.cluster.router)
                if CONFIGURED_BY in obj.metadata.annotations:
                    yield from gateways.notes(obj, view, network_policies=self.config.network_policies)
            case Cluster():
                yield from security_group.deny_all()
                yield from rows.log_meter(self.config.log_rate)
                if self.config.fqdn.enabled:
                    yield from fqdn_rows.resolver_rows(self.config.fqdn, view, self.cluster)
                yield from audit.beside_policies(lambda kinds: self._exemptions(view) if kinds else (), self._enforced_kinds, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        match obj:
            case SecurityGroup():
                key = key_of(SECURITY_GROUPS, obj)
                return security_group.status(obj, (*view.errors_of(key), *view.warnings_of(key)))
            case AdminPolicy():
                key = key_of(KINDS[type(obj)], obj)
                if errors := [*view.errors_of(key)]:
                    reason = f"Validate{obj.kind}Failed"
                else:
                    unenforced = () if self.config.fqdn.enabled else admin_rows.unenforced_domains(obj, view)
                    errors = [*view.warnings_of(key), *islice(unenforced, MAX_DOMAINS_NAMED)]
                    reason = IN_PART if errors else "ReconcileSucceeded"
                    if not errors and (notes := audit.notes(obj, self.all_supported_fields)):
                        return {"conditions": [condition("Ready", True, "Audited", f"The policy {notes[0]}")]}
                return {"conditions": [condition("Ready", not errors, reason, "; ".join(errors))]}
        return None

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if self._left_to_others(obj):
            yield "is not enforced by ovnloom, because func.ENABLE_NP (networkPolicies of the plugin acl) is false"
        elif isinstance(obj, POLICY_CLASSES):
            yield from audit.notes(obj, self.all_supported_fields)
            yield from self._summary(obj, view).messages()
        elif isinstance(obj, Pod):
            selecting = ", ".join(self._selecting(obj, view))
            yield f"is selected by {selecting}" if selecting else "is not selected by any policy"

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Pod):
            yield from security_group.unknown(obj, view)
        if isinstance(obj, SecurityGroup) and tenants.strict(self.cluster, view):
            yield from security_group.open_to_all(obj)
        if not isinstance(obj, POLICY_CLASSES) or self._left_to_others(obj):
            return
        summary = self._summary(obj, view)
        yield from view.warnings
        yield from audit.notes(obj, self.all_supported_fields)
        if not (most := self.config.warn_flows):
            return
        node, pods, cost = summary.worst()
        where = f"on node {node}, which has {pods} of its pods"
        if not summary.all_counted:
            yield f"costs more flows than can be counted, at least {cost} {where}: name fewer exceptions of its blocks"
        elif cost > most:
            yield f"costs {'about' if view.all_members else 'at least'} {cost} flows {where} (limit {most}): name fewer peers or ports"

    @hookimpl
    def workers(self) -> Iterable[Worker]:
        return [DomainLookups([str(server) for server in self.config.dns_servers]).look_up] if self.config.dns else []

    @hookimpl
    def commands(self) -> Mapping[str, Callable[..., None]]:
        return {"fqdn": self.enforce_fqdn}

    def enforce_fqdn(
        self,
        node: Annotated[str, Option(envvar="NODE_NAME", help="The name of this node.")],
        port: Annotated[int, Option(help="Port for /metrics, /healthz and /readyz. 0 turns it off.")] = 10678,
        secure_serving: SecureServing = False,
        kubeconfig: Kubeconfig = "",
        log_level: LogLevel = "info",
    ) -> None:
        """kube-ovn-fqdn: allows the addresses in the DNS responses to this node's Pods, for rules by DNS name."""
        limits = {"min_ttl": self.config.fqdn.min_ttl, "max_addresses": self.config.fqdn.max_addresses}
        options = {"node": node, "port": port, "secure": secure_serving, "kubeconfig": kubeconfig, "log_level": log_level, "limits": limits}
        go_on_as("ovnloom.plugins.acl.fqdn.commands", options)

    @property
    def _enforced_kinds(self) -> Sequence[Kind[Any]]:
        return [kind for kind in POLICY_KINDS if self.config.network_policies or kind is not NETWORK_POLICIES]

    def _left_to_others(self, obj: Object) -> bool:
        return isinstance(obj, NetworkPolicy) and not self.config.network_policies

    def _exemptions(self, view: View) -> Iterable[Contribution]:
        """They are not the Subnets' own rows, because one that is invalid when the first policy comes needs them too."""
        for name in (subnet.metadata.name for subnet in view.list(SUBNETS)):
            subnet = view.applied_subnet(name) if name != self.cluster.node_switch else None
            if subnet and subnet.spec.vpc == self.cluster.router and view.applied_rows(key_of(SUBNETS, subnet), "Logical_Switch"):
                yield switch_rows.hairpin_acl(name)
                yield from own_node.subnet_acls(subnet, view)

    def _subnet_rows(self, obj: Subnet, view: View, enforced: Sequence[Kind[Any]]) -> Iterable[Contribution]:
        name = obj.metadata.name
        has_own_acls = obj.spec.private or obj.spec.acls
        if has_own_acls:
            yield from self._own_acls(obj, enforced, view)
        if enforced and self._is_in_custom_vpc(obj) and view.applied_subnet(name):
            yield switch_rows.hairpin_acl(name)
        policies_apply = bool(enforced) and self._is_for_pods(obj)
        if policies_apply and self._is_served_by_kube_proxy(obj):
            view.warn(WITHOUT_BALANCING, "ServedInPart")
        if (has_own_acls or policies_apply) and view.applied_subnet(name):
            yield from switch_rows.keep_blocked(obj, _last_tier(enforced))
        if obj.spec.enable_multicast_snoop and in_ovn(obj.spec.provider) and view.applied_subnet(name):
            yield from switch_rows.snooping_acls(name)

    def _own_acls(self, obj: Subnet, enforced: Collection[Kind[Any]], view: View) -> Iterable[Contribution]:
        """Yields the rows for ``spec.private`` and ``spec.acls``. Policies of the *enforced* kinds exist."""
        subnet = view.applied_subnet(obj.metadata.name)
        if subnet is None:
            return
        join = view.applied_subnet(self.cluster.node_switch) if obj.spec.private else None
        _, switch_port = view.subnet_ports(subnet)
        join_blocks = join.blocks if join else ()
        has_baseline = BANPS in enforced or CNPS in enforced
        yield from switch_rows.switch_rows(
            subnet,
            switch_port,
            join_blocks,
            view,
            policies=bool(enforced),
            baseline=has_baseline,
            private_egress=self.config.private_egress,
        )

    def _is_in_custom_vpc(self, subnet: Subnet) -> bool:
        return subnet.spec.vpc not in ("", self.cluster.router) and in_ovn(subnet.spec.provider)

    def _is_for_pods(self, subnet: Subnet) -> bool:
        return in_ovn(subnet.spec.provider) and subnet.metadata.name != self.cluster.node_switch

    def _is_served_by_kube_proxy(self, subnet: Subnet) -> bool:
        return subnet.spec.enable_lb is False and subnet.on_router and not self._is_in_custom_vpc(subnet)

    def _policy_rows(self, policy: NetworkPolicy, view: View) -> Iterable[Contribution]:
        lax = policy.lax(self.config.enforcement == "lax")
        rate = min(policy.log_rate, self.config.log_rate)
        by_address = rows.policy_rows(policy, view, rate, self.cluster.node_switch, lax=lax)
        by_name = fqdn_rows.network_policy_rows(policy, view, self.config.fqdn)
        return audit.of_policy(policy, chain(by_address, by_name), view)

    def _admin_rows(self, policy: AdminPolicy, view: View) -> Iterable[Contribution]:
        by_address = admin_rows.policy_rows(policy, view, self.cluster.node_switch)
        by_name = fqdn_rows.admin_policy_rows(policy, view, self.config.fqdn)
        return audit.of_policy(policy, chain(by_address, by_name), view)

    def _selecting(self, pod: Pod, view: View) -> Iterable[str]:
        for kind in self._enforced_kinds:
            for policy in view.list(kind):
                name, namespace = policy.metadata.name, policy.metadata.namespace
                if namespace in ("", pod.metadata.namespace) and any(
                    selected.metadata.uid == pod.metadata.uid for selected in self._summary(policy, view).selected
                ):
                    mode = " (audited)" if audit.is_audited(policy) else ""
                    yield f"{kind.kind} {namespace}/{name}{mode}" if namespace else f"{kind.kind} {name}{mode}"

    def _summary(self, obj: Object, view: View) -> PolicySummary:
        @cache
        def in_groups() -> Mapping[str, Sequence[Pod]]:
            return security_group.members(view, self.cluster.router)

        def members(name: str) -> Collection[Pod]:
            if isinstance(obj, SecurityGroup) and not name.startswith("others."):  # those are core's
                return in_groups().get(name.removesuffix(".associated").removesuffix(".others"), ())
            return list(view.members(name))

        contributions = list(self.desired_state(obj, view))
        for contribution in list(contributions):
            if isinstance(contribution, ManagedObject) and (resolver := view.get(RESOLVERS, contribution.key.name)):
                contributions += admin_rows.resolver_rows(resolver)
        return PolicySummary(contributions, members)


def _unknown_networks(policy: NetworkPolicy, view: View) -> Iterator[str]:
    """Yields a message for each network that *policy* is limited to and that does not exist."""
    for name in words(policy.metadata.annotations[FOR]) if policy.networks else ():
        namespace, _, attachment = name.partition("/")
        if attachment and view.get(NETWORK_ATTACHMENT_DEFINITIONS, attachment, namespace) is None:
            yield f"annotation {FOR}: there is no NetworkAttachmentDefinition {shown(name)}, so it isolates nobody there; name another"


def _last_tier(enforced: Iterable[Kind[Any]]) -> int:
    """Returns the last tier in which policies of the *enforced* kinds have ACLs."""
    has_baseline = any(kind in (BANPS, CNPS, SECURITY_GROUPS) for kind in enforced)
    return admin_rows.BASELINE_TIER if has_baseline else switch_rows.TIER


def request_sets(contributions: Iterable[Contribution]) -> None:
    """Has core keep the members of the selector sets that these *contributions* use. The contributions themselves are not needed."""
    for _ in contributions:
        pass
