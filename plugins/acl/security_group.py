"""SecurityGroup (kubeovn.io/v1): the object, its rows, and what it means for the pods that name it in an annotation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Annotated

import msgspec
from msgspec.structs import replace

from ovnloom.plugins.acl.join import nodes_named_by
from ovnloom.plugins.acl.matches import DIRECTIONS, FAMILIES, Direction, others_within
from ovnloom.plugins.acl.model import words
from ovnloom.plugins.acl.rows import HAIRPINNED, INGRESS, acl, digested
from ovnloom.plugins.acl.switch_rows import keep_blocked
from ovnloom.sdk import (
    PODS,
    SUBNETS,
    AddressLease,
    Contribution,
    Crd,
    Field,
    Fields,
    Kind,
    MapEntries,
    Object,
    Pod,
    Row,
    RowKey,
    SetElement,
    View,
    field_errors,
    net,
    register_limit,
    reserve_priority,
    shown,
)
from ovnloom.sdk.attachments import pod_in_network, recorded_providers
from ovnloom.sdk.names import ALLOWED_NAMESPACES, ANNOTATION, DEFAULT_PROVIDER, LOGICAL_SWITCH, annotation_for, group
from ovnloom.sdk.tenants import NOT_ALLOWED

GROUPS_ANNOTATION = ANNOTATION + "security_groups"  # on pods: names with commas between
ANNOTATION_END = GROUPS_ANNOTATION.removeprefix(DEFAULT_PROVIDER)  # ends the annotations for all attachments
DEFAULT = "default-securitygroup"  # of every pod in a Vpc that is not the default one
DENY_ALL = "kubeovn_deny_all"
NOT_ENFORCED = "NotEnforced"  # the reason of Events

FIRST_TIER = 2  # OVN's, of ``spec.tier`` 0
FIRST_RULE_PRIORITY = reserve_priority("ACL", 18484, "rules of security groups, this and what is below")  # of a rule of priority 0
BASE_PRIORITY = reserve_priority("ACL", 2005, "what every pod of a security group needs")
SAME_GROUP_PRIORITY = reserve_priority("ACL", 2004, "traffic within a security group")
DENIED_PRIORITY = reserve_priority("ACL", 2003, "what no rule of a security group allows")
LAST_PRIORITY, LAST_PORT = 16384, 65535
RULES = register_limit("SecurityGroup", "spec.ingressRules and spec.egressRules", "rules", 1_000)
GROUPS_OF_POD = register_limit("Pod", f"annotation {GROUPS_ANNOTATION}", "groups", 100)

NEIGHBOURS = "icmp6.type == {{{types}}} && icmp6.code == 0 && ip.ttl == 255"
VRRP = "ip.proto == 112"
ALWAYS = {
    "ingress": (
        "arp",
        NEIGHBOURS.format(types="130, 134, 135, 136"),
        "udp.src == 67 && udp.dst == 68 && ip4",
        "udp.src == 547 && udp.dst == 546 && ip6",
        VRRP,
    ),
    "egress": (
        "arp",
        NEIGHBOURS.format(types="130, 133, 135, 136"),
        "udp.src == 68 && udp.dst == 67 && ip4",
        "udp.src == 546 && udp.dst == 547 && ip6",
        VRRP,
    ),
}


class Rule(msgspec.Struct, rename="camel"):
    ip_version: Annotated[str, Field("ipv4 or ipv6.", allowed=("ipv4", "ipv6"))] = ""
    protocol: Annotated[str, Field("all, icmp, tcp or udp.", allowed=("all", "icmp", "tcp", "udp"))] = ""
    priority: Annotated[int, Field("1 to 16384. The rule with the lowest number wins.", minimum=1, maximum=LAST_PRIORITY)] = 0
    remote_type: Annotated[str, Field("address or securityGroup.", allowed=("address", "securityGroup"))] = ""
    remote_address: Annotated[str, Field("An address or CIDR block.")] = ""
    remote_security_group: Annotated[str, Field("The SecurityGroup of the peers, with remoteType securityGroup.")] = ""
    local_address: Annotated[str, Field("An address or CIDR block of the pod's side; empty means each.")] = ""
    port_range_min: Annotated[int, Field("The first destination port. Required for tcp and udp.")] = 0
    port_range_max: Annotated[int, Field("The last destination port. Required for tcp and udp.")] = 0
    source_port_range_min: Annotated[int, Field("The first source port, for tcp and udp; all ports when empty.")] = 0
    source_port_range_max: Annotated[int, Field("The last source port.")] = 0
    policy: Annotated[
        str, Field("allow, drop (or deny, which is the same) or (in tier 0) pass.", allowed=("allow", "drop", "deny", "pass"))
    ] = ""

    @property
    def action(self) -> str:
        """``policy``, for which Kube-OVN's manual also has the word ``deny``."""
        return "drop" if self.policy == "deny" else self.policy


class Spec(msgspec.Struct, rename="camel"):
    tier: Annotated[int, Field("0, or 1 for what holds where no policy of tier 0 says anything.", allowed=(0, 1))] = 0
    allow_same_group_traffic: Annotated[bool, Field("Whether Pods of this group may talk to each other.")] = False
    ingress_rules: Annotated[list[Rule], Field("Rules for traffic to the group's Pods.")] = []
    egress_rules: Annotated[list[Rule], Field("Rules for traffic from the group's Pods.")] = []

    @property
    def directions(self) -> tuple[tuple[str, list[Rule]], ...]:
        return ("ingress", self.ingress_rules), ("egress", self.egress_rules)


class GroupStatus(Fields):
    port_group: Annotated[str, Field("The name of its port group in OVN.")] = ""
    allow_same_group_traffic: Annotated[bool, Field("The value of spec.allowSameGroupTraffic that is in effect.")] = False
    ingress_md5: Annotated[str, Field("Changes when the rules do.")] = ""
    egress_md5: Annotated[str, Field("Changes when the egress rules do.")] = ""
    ingress_last_sync_success: Annotated[bool, Field("The group has no errors or warnings.")] = False
    egress_last_sync_success: Annotated[bool, Field("The same as ingressLastSyncSuccess.")] = False


class SecurityGroup(Object):
    """Firewall rules for the Pods that name it in their annotation ``security_groups``."""

    spec: Spec = msgspec.field(default_factory=Spec)
    status: msgspec.Raw = msgspec.Raw(b"{}")


SECURITY_GROUPS: Kind[SecurityGroup] = Kind(
    "kubeovn.io",
    "v1",
    "security-groups",
    "SecurityGroup",
    SecurityGroup,
    namespaced=False,
    optional=True,
    crd=Crd(short_names=("sg",), status=GroupStatus, verbs=()),
)


def group_name(name: str) -> str:
    """``ovn.sg.<name>`` with dots for dashes. Where the name has dots itself, or would be that of the group for all, a digest follows, and
    ``_`` says that it is none of a longer name.
    """
    plain = f"ovn.sg.{name}"
    return f"ovn.sg_{digested(name, name)}" if "." in name or group(plain) == DENY_ALL_GROUP else group(plain)


DENY_ALL_GROUP = "ovn.sg.kubeovn.deny.all"
OF_VPC = "vpc_"  # begins the keys in ``external_ids`` of a group that name its parts, by Vpc


def part_name(group: str, vpc: str) -> str:
    """The port group with those members of *group* that are in *vpc*, if that is an overlapping one (``view.overlapping_vpc``)."""
    return f"{group}_{sha256(vpc.encode()).hexdigest()[:8]}" if vpc else group


def parts(group: str, view: View) -> dict[str, str]:
    """The port groups of *group* by Vpc: itself under ``""``, and one for each overlapping Vpc with members, which write its name into the
    ``external_ids`` of *group*.
    """
    entries = view.map_entries(RowKey("Port_Group", group), "external_ids")
    return {"": group, **{key.removeprefix(OF_VPC): name for key, name in sorted(entries.items()) if key.startswith(OF_VPC)}}


def problems(found: SecurityGroup) -> Iterator[str]:
    """All errors of *found*."""
    large = list(RULES.exceeded_by(sum(len(rules) for _, rules in found.spec.directions)))
    return iter(large) if large else field_errors(SECURITY_GROUPS, found, _errors_of_rules(found.spec))


def _errors_of_rules(spec: Spec) -> Iterator[str]:
    """Errors that show only when several fields are looked at."""
    for which, rules in spec.directions:
        for index, rule in enumerate(rules):
            yield from _errors(f"spec.{which}Rules[{index}]", rule, spec.tier)


def ignored_ports(found: SecurityGroup) -> Iterator[str]:
    """Yields a message for each rule that allows all ports, although it names some."""
    for which, rules in found.spec.directions:
        for index, rule in enumerate(rules[: RULES.most]):
            names_some = rule.port_range_min > 1 or 0 < rule.port_range_max < LAST_PORT
            if rule.protocol == "all" and rule.action != "drop" and names_some:
                yield f"spec.{which}Rules[{index}].portRangeMin: with protocol all the rule is for all ports; choose tcp or udp"


def was_good(found: SecurityGroup) -> bool:
    """Whether its rules have ever been applied: ``status`` then names its port group."""
    return b'"portGroup"' in bytes(found.status)


def without_rules(found: SecurityGroup) -> SecurityGroup:
    """What holds of a group that has never been without errors: its members are shut off, and have their network."""
    return replace(found, spec=Spec())


def _errors(field: str, rule: Rule, tier: int) -> Iterator[str]:
    if not rule.priority:
        yield f"{field}.priority: is missing; choose 1 to {LAST_PRIORITY}"
    if rule.policy == "pass" and tier:
        yield f"{field}.policy: 'pass' is for tier 0 only; choose allow or drop"
    version = 6 if rule.ip_version == "ipv6" else 4
    for name, text in (("remoteAddress", rule.remote_address), ("localAddress", rule.local_address)):
        if text or (name == "remoteAddress" and rule.remote_type == "address"):
            block = _block(text)
            if block is None or block.version != version:
                right = "" if block else net.rather(text)
                yield f"{field}.{name}: {shown(text)} is no address or CIDR block of {shown(rule.ip_version)}{right}"
    if rule.remote_type == "securityGroup" and not rule.remote_security_group:
        yield f"{field}.remoteSecurityGroup: is missing; name a SecurityGroup"
    spans = [
        ("portRange", rule.port_range_min, rule.port_range_max),
        ("sourcePortRange", rule.source_port_range_min, rule.source_port_range_max),
    ]
    for name, low, high in spans if rule.protocol in ("tcp", "udp") else ():
        if not 1 <= low <= high <= LAST_PORT and (name == "portRange" or (low, high) != (0, 0)):
            yield f"{field}.{name}Min: {low} to {high} is no range of ports; give 1 to {LAST_PORT}, the smaller one as Min"


def _block(text: str) -> net.Network | None:
    try:
        return net.network(text if "/" in text else f"{text}/{128 if ':' in text else 32}")
    except ValueError:
        return None


def group_rows(found: SecurityGroup, view: View, join: str) -> Iterator[Row]:
    """Pods of two Vpcs may have the same address, and a rule for a group means its members in the Vpc of the pod."""
    for vpc, name in parts(group_name(found.metadata.name), view).items():
        yield from _part_rows(found, name, vpc, view, join)


def _part_rows(found: SecurityGroup, name: str, vpc: str, view: View, join: str) -> Iterator[Row]:
    title, tier = found.metadata.name, FIRST_TIER + found.spec.tier
    yield Row("Port_Group", {"name": name, "external_ids": {"type": "security_group", "sg": title}}, pods_only=True)
    for addresses in (set_of(name, suffix) for set_of in (_associated, _others) for _, suffix, _ in FAMILIES):
        yield Row("Address_Set", {"name": addresses, "external_ids": {"sg": title}}, pods_only=True)
    for which, rules in found.spec.directions:
        direction = DIRECTIONS[which]
        side = f"{direction.side} == @{name}"
        for match in ALWAYS[which]:
            yield _acl(name, direction, tier, BASE_PRIORITY, f"{side} && {match}", "allow-related")
        for family, suffix, _ in FAMILIES if found.spec.allow_same_group_traffic else ():
            match = f"{side} && {family} && {direction.field(family)} == ${_associated(name, suffix)}"
            yield _acl(name, direction, tier, SAME_GROUP_PRIORITY, match, "allow-related")
        for index, rule in enumerate(rules):
            if rule.remote_type == "securityGroup" and view.get(SECURITY_GROUPS, rule.remote_security_group) is None:
                field = f"spec.{which}Rules[{index}].remoteSecurityGroup"
                there = f"there is no SecurityGroup {shown(rule.remote_security_group)}, so the rule means nobody"
                view.warn(f"{field}: {there}; create it, or name another one", reason="SecurityGroupNotFound")
                continue
            remote = parts(group_name(rule.remote_security_group), view).get(vpc) if rule.remote_type == "securityGroup" else ""
            if remote is None:  # it has no members there
                continue
            action = "allow-related" if rule.action == "allow" else rule.action
            matches = list(_matches(direction, rule, remote, vpc, view if action == "drop" else None))
            if direction is INGRESS and not remote and not vpc:
                matches += _from_nodes(rule, join, view)
            for match in matches:
                yield _acl(
                    name,
                    direction,
                    tier,
                    FIRST_RULE_PRIORITY - rule.priority,
                    f"{side} && {match}",
                    action,
                    f"sg/{title}/{which}Rules/{index}",
                )


def _matches(direction: Direction, rule: Rule, remote_group: str, vpc: str, view: View | None) -> Iterator[str]:
    """*remote_group* is the port group of the other side, if the rule names one.

    With *view*, pods are also meant by the addresses that they may have besides their own, with a match for each set of these.
    """
    suffix = "_v6" if rule.ip_version == "ipv6" else "_v4"
    if remote_group:
        remotes = [f"${_associated(remote_group, suffix)}", *([f"${_others(remote_group, suffix)}"] if view else [])]
    else:
        remotes = _addresses(rule.remote_address, vpc, view)
    for remote in remotes:
        for local in _addresses(rule.local_address, vpc, view) if rule.local_address else [""]:
            yield _match(direction, rule, remote, local)


def _from_nodes(rule: Rule, join: str, view: View) -> Iterator[str]:
    """Yields a match for the nodes that an ingress *rule* names by their addresses in the Subnet *join*."""
    block = _block(rule.remote_address)
    nodes = nodes_named_by(block, (), join, view) if block else []
    if nodes:
        local = _addresses(rule.local_address, "", None)[0] if rule.local_address else ""
        yield _match(INGRESS, rule, f"{{{', '.join(nodes)}}}", local)


def _match(direction: Direction, rule: Rule, remote: str, local: str) -> str:
    """*remote* and *local* are an address, a block or a set of the two sides; empty: any."""
    family, own = "ip6" if rule.ip_version == "ipv6" else "ip4", "dst" if direction.peer == "src" else "src"
    parts = [family, f"{direction.field(family)} == {remote}"]
    if local:
        parts.append(f"{family}.{own} == {local}")
    if rule.protocol == "icmp":
        parts.append("icmp6" if family == "ip6" else "icmp4")
    elif rule.protocol in ("tcp", "udp"):
        parts.append(f"{rule.port_range_min} <= {rule.protocol}.dst <= {rule.port_range_max}")
        if rule.source_port_range_min:
            parts.append(f"{rule.source_port_range_min} <= {rule.protocol}.src <= {rule.source_port_range_max}")
    return " && ".join(parts)


def deny_all() -> Iterator[Row]:
    """Whoever is in any group is shut off, but for what its groups allow."""
    yield Row("Port_Group", {"name": DENY_ALL_GROUP, "external_ids": {"type": "security_group", "sg": DENY_ALL}}, pods_only=True)
    for tier in (FIRST_TIER, FIRST_TIER + 1):
        for direction in DIRECTIONS.values():
            yield _acl(DENY_ALL_GROUP, direction, tier, DENIED_PRIORITY, f"{direction.side} == @{DENY_ALL_GROUP} && ip", "drop")
    to_itself = f"{INGRESS.side} == @{DENY_ALL_GROUP} && {HAIRPINNED}"
    yield _acl(DENY_ALL_GROUP, INGRESS, FIRST_TIER, SAME_GROUP_PRIORITY, to_itself, "allow-related")


def pod_rows(pod: Pod, view: View, default_vpc: str) -> Iterator[Contribution]:
    """A pod that names groups is shut off but for what they allow. Each attachment has its own groups."""
    if pod.spec.host_network and _asked(pod.metadata.annotations):
        view.warn(f"annotation {GROUPS_ANNOTATION}: is not enforced for a Pod with hostNetwork; use the node's firewall", NOT_ENFORCED)
    for lease in view.leases(pod):
        attached = pod_in_network(pod, lease.provider)
        if lease.in_ovn:
            yield from _attachment_rows(attached, lease, view, default_vpc)
        elif _asked(attached.metadata.annotations):
            annotation = annotation_for(lease.provider, GROUPS_ANNOTATION)
            view.warn(
                f"annotation {annotation}: is not enforced, because that network is outside OVN; use a Subnet on a Vlan", NOT_ENFORCED
            )


def _attachment_rows(pod: Pod, lease: AddressLease, view: View, default_vpc: str) -> Iterator[Contribution]:
    """Yields the rows of one attachment, that with *lease*. *pod* is as ``pod_in_network`` returns it."""
    asked = _asked(pod.metadata.annotations)
    joined = _groups(asked, pod.metadata.namespace, lease.subnet, view, default_vpc)
    if not joined and not asked:
        return
    not_joined = [name for name in asked if name not in joined]
    _warn_of_groups_not_joined(pod, lease.provider, not_joined, view)
    effective = _effective(asked, joined, view)
    if len(effective) < len(joined) and not not_joined:
        view.warn(f"SecurityGroup {effective[0]} is not valid, so it lets nothing through, whatever other groups allow; correct it")
    joined = effective
    port = RowKey("Logical_Switch_Port", lease.port)
    if joined:
        associated = {f"associated_sg_{name}": "true" for name in joined}
        yield MapEntries(port, "external_ids", {"security_groups": "/".join(joined), **associated})
    yield SetElement(RowKey("Port_Group", DENY_ALL_GROUP), "ports", port)
    if not view.exists(SECURITY_GROUPS):  # otherwise the Subnet has these rows
        subnet = view.applied_subnet(lease.subnet)
        if subnet:
            yield from keep_blocked(subnet, FIRST_TIER + 1)
    vpc = view.overlapping_vpc(lease.subnet) if joined else ""
    for name in joined:
        yield from _membership_rows(pod, lease, name, vpc, view)


def _warn_of_groups_not_joined(pod: Pod, provider: str, names: Sequence[str], view: View) -> None:
    """Tells the author of *pod* why it is in none of the groups *names*: each is for other Namespaces, or does not exist."""
    meta = pod.metadata
    annotation = annotation_for(provider, GROUPS_ANNOTATION)
    forbidden = [name for name in names if view.get(SECURITY_GROUPS, name)]
    for name in forbidden:
        view.warn(
            f"annotation {annotation}: SecurityGroup {name} is for other Namespaces, so it lets nothing through to or from pod "
            f"{meta.namespace}/{meta.name}; its owner can add {meta.namespace} to its annotation {ALLOWED_NAMESPACES}, or name another one",
            reason=NOT_ALLOWED,
        )
    missing = [name for name in names if name not in forbidden]
    if missing and view.exists(SECURITY_GROUPS):
        view.require_fresh(SECURITY_GROUPS, pod)  # a group that was created just before the pod may not be known yet
    for name in missing:
        view.warn(
            f"annotation {annotation}: there is no SecurityGroup {shown(name)}, so it lets nothing through to or from pod "
            f"{meta.namespace}/{meta.name}; create it, or name another one",
            reason="SecurityGroupNotFound",
        )


def _membership_rows(pod: Pod, lease: AddressLease, name: str, vpc: str, view: View) -> Iterator[Contribution]:
    """Yields what puts the port and the addresses of *lease* into the SecurityGroup *name*. *vpc* is empty unless it overlaps another."""
    whole_group = group_name(name)
    port_group = part_name(whole_group, vpc)
    if vpc:
        yield MapEntries(RowKey("Port_Group", whole_group), "external_ids", {OF_VPC + vpc: port_group})
        is_new = not view.row_uuid(RowKey("Port_Group", port_group))
        problem = _first_problem(name, view) if is_new else ""
        if problem:  # the group keeps its last good state, in which it has no members in this Vpc
            first = f"pod {pod.metadata.namespace}/{pod.metadata.name}, the first that names it in Vpc {vpc}"
            view.warn(f"SecurityGroup {name} is not valid, so it lets nothing through to or from {first}: {problem}")
            return
    yield SetElement(RowKey("Port_Group", port_group), "ports", RowKey("Logical_Switch_Port", lease.port))
    for suffix, address in (("_v4", lease.v4), ("_v6", lease.v6)):
        if address:
            yield SetElement(RowKey("Address_Set", _associated(port_group, suffix)), "addresses", address)
    for address in view.other_addresses(lease):
        suffix = "_v6" if ":" in address else "_v4"
        yield SetElement(RowKey("Address_Set", _others(port_group, suffix)), "addresses", address)


def _first_problem(name: str, view: View) -> str:
    """What is wrong with the SecurityGroup *name*; empty: nothing."""
    found = view.get(SECURITY_GROUPS, name)
    return next(problems(found), "") if found else ""


def members(view: View, default_vpc: str) -> Mapping[str, Sequence[Pod]]:
    """Pods by the port groups that their annotations make them members of. The reader would be rendered with every pod."""
    found: dict[str, list[Pod]] = defaultdict(list)
    for pod in view.list(PODS):
        for provider in recorded_providers(pod.metadata.annotations):
            annotations = pod_in_network(pod, provider).metadata.annotations
            if subnet := annotations.get(LOGICAL_SWITCH):
                asked = _asked(annotations)
                for name in _effective(asked, _groups(asked, pod.metadata.namespace, subnet, view, default_vpc), view):
                    found[part_name(group_name(name), view.overlapping_vpc(subnet))].append(pod)
    return found


def pod_problems(pod: Pod) -> Iterator[str]:
    """With some of its groups left out a pod might be open to what these shut off."""
    return GROUPS_OF_POD.exceeded_by(max((len(_names(text)) for text in _groups_annotations(pod).values()), default=0))


def unknown(pod: Pod, view: View) -> Iterator[str]:
    """For who is about to make *pod*: groups that it names and that do not exist."""
    for key, name in ((key, name) for key, text in _groups_annotations(pod).items() for name in _names(text)):
        if view.get(SECURITY_GROUPS, name) is None:
            yield f"annotation {key}: there is no SecurityGroup {shown(name)}; until there is one the pod is shut off"


def open_to_all(found: SecurityGroup) -> Iterator[str]:
    """For who is about to make *found* in a cluster whose users distrust each other."""
    if ALLOWED_NAMESPACES not in found.metadata.annotations and found.metadata.name != DEFAULT:
        yield (
            f"pods of all Namespaces may be members, and get what it lets members do; name those that may in the annotation "
            f"{ALLOWED_NAMESPACES}, with commas between"
        )


def _asked(annotations: Mapping[str, str]) -> list[str]:
    return _names(annotations.get(GROUPS_ANNOTATION, ""))


def _names(text: str) -> list[str]:
    return list(dict.fromkeys(words(text)))


def _groups_annotations(pod: Pod) -> Mapping[str, str]:
    """The annotations that name groups, one for each attachment."""
    return {key: text for key, text in pod.metadata.annotations.items() if key.endswith(ANNOTATION_END)}


def _groups(asked: Iterable[str], namespace: str, subnet_name: str, view: View, default_vpc: str) -> Sequence[str]:
    """Names of the groups that a pod of *namespace* is in, each once: those that it names and may use, and that of its Vpc."""
    subnet = view.get(SUBNETS, subnet_name)
    default = [DEFAULT] if subnet and subnet.spec.vpc != default_vpc else []
    found = {name: group for name in (*asked, *default) if (group := view.get(SECURITY_GROUPS, name))}
    return [name for name, group in found.items() if name in default or _admits(group, namespace)]


def _effective(asked: Iterable[str], joined: Sequence[str], view: View) -> Sequence[str]:
    """Returns those of the groups *joined* that count. None may allow anything while the drops of another are not in effect."""
    if not set(asked) <= set(joined):
        return []
    faulty = [name for name in joined if _lacks_its_drops(view.get(SECURITY_GROUPS, name))] if len(joined) > 1 else []
    return faulty or joined


def _lacks_its_drops(found: SecurityGroup | None) -> bool:
    """Returns whether *found* is applied without its rules, of which some restrict."""
    if found is None or was_good(found):
        return False
    rules = (*found.spec.ingress_rules, *found.spec.egress_rules)
    return any(rule.policy != "allow" for rule in rules) and any(problems(found))


def _admits(found: SecurityGroup, namespace: str) -> bool:
    admitted = found.metadata.annotations.get(ALLOWED_NAMESPACES)
    return admitted is None or namespace in words(admitted)


def status(found: SecurityGroup, errors: Iterable[str]) -> Mapping[str, object]:
    done = not list(errors)
    digests = [sha256(msgspec.json.encode(rules)).hexdigest()[:32] for _, rules in found.spec.directions]
    wanted: dict[str, object] = {"ingressLastSyncSuccess": done, "egressLastSyncSuccess": done}
    if not any(problems(found)):  # what else may be wrong is a rule for a group that does not exist
        wanted |= {
            "portGroup": group_name(found.metadata.name),
            "allowSameGroupTraffic": found.spec.allow_same_group_traffic,
            "ingressMd5": digests[0],
            "egressMd5": digests[1],
        }
    return wanted


def _associated(group: str, suffix: str) -> str:
    return f"{group}.associated.{suffix[1:]}"


def _others(group: str, suffix: str) -> str:
    """The set of the addresses that members may send with besides their own."""
    return f"{group}.others.{suffix[1:]}"


def _addresses(text: str, vpc: str, view: View | None) -> list[str]:
    """An address or block as numbers: nothing else of *text* is left. With *view*, also the set of other addresses of the pods in it."""
    block = _block(text)
    assert block is not None  # validated
    others = others_within(view, [block], vpc) if view else ()
    return [str(block) if "/" in text else str(net.address(text)), *(name for _, name in others)]


def _acl(group: str, direction: Direction, tier: int, priority: int, match: str, action: str, name: str = "") -> Row:
    """Rules see the address that the pod speaks to, not the endpoint of a Service behind it."""
    row = acl(group, direction, tier, priority, match, action, name)
    return replace(row, columns={column: value for column, value in row.columns.items() if column != "options"})
