"""A selector set: the pods that a selector matches, as an address set or port group in OVN. Pure values and what follows from them.

``selector_sets.py`` keeps the members of all sets that are in use.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeAlias

import msgspec

from ovnloom.core.base import net
from ovnloom.core.desired.packed import PackedContributions, pack
from ovnloom.core.desired.port_security import other_addresses
from ovnloom.core.desired.values import AddressLease, Row, SetElement
from ovnloom.core.kube.selectors import NAMESPACE_NAME, check
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.selectors.selector_index import ANY, EVERYWHERE, Place, port_label

if TYPE_CHECKING:
    from ovnloom.core.desired.desired_row import DesiredRow

EVERYBODY = "{}"  # a selector
FAMILIES = "_v4", "_v6"  # ends of the names of address sets
WITHOUT_OVERLAP, EACH_OVERLAPPING = "*", "+"  # in place of a Vpc: no Vpc has such a name

Part: TypeAlias = int | str
"""Which of the sets in OVN, where a ``SelectorSet`` has several: the number of the named port, or the Vpc. 0 where it has only one."""


class SelectorSet(NamedTuple):
    """A set that a plugin asks for. Selectors are canonical JSON; *namespaces* empty: only *namespace* itself.

    With *port* (name, protocol) there is a set for each number that its members give the port of that name. With *others* it has the
    addresses that its members may send with besides their own, see ``other_addresses``. *blocks*: blocks of one family with commas between;
    only pods with an address in one of them are members.

    *vpc*: only pods of this Vpc are members, whose addresses overlap those of another one (``OverlappingVpcs``). With ``WITHOUT_OVERLAP``
    the pods of all other Vpcs are. With ``EACH_OVERLAPPING`` there is a set for each overlapping Vpc that has members.

    *networks*: names with commas between; pods are members by their leases in these alone (``attachments.is_in``). Empty: by all.
    """

    table: Literal["Address_Set", "Port_Group"]
    namespace: str
    namespaces: str
    pods: str
    port: tuple[str, str] = ("", "")
    name: str = ""
    others: bool = False
    blocks: str = ""
    vpc: str = ""
    networks: str = ""

    @property
    def has_parts(self) -> bool:
        """Whether there are several sets in OVN for it."""
        return bool(self.port[0]) or self.vpc == EACH_OVERLAPPING

    @property
    def is_for_all(self) -> bool:
        """Whether all pods are members, or all of a Vpc."""
        return (self.namespaces, self.pods, self.blocks, self.port[0]) == (EVERYBODY, EVERYBODY, "", "")

    @property
    def base(self) -> str:
        """The set's name in OVN: letters, digits, dots and underscores only."""
        return self.name or _derived_name(self)


@lru_cache(maxsize=10_000)
def _derived_name(pod_set: SelectorSet) -> str:
    prefix = "pg" if pod_set.table == "Port_Group" else "others" if pod_set.others else "as"
    optional = pod_set.blocks, pod_set.vpc, pod_set.networks and f"in {pod_set.networks}"
    text = "\0".join((pod_set.namespace, pod_set.namespaces, pod_set.pods, *pod_set.port, *filter(None, optional)))
    return f"{prefix}.{sha256(text.encode()).hexdigest()[:20]}"


def selector_set(
    table: Literal["Address_Set", "Port_Group"],
    namespace: str,
    namespaces: Mapping[str, Any] | None,
    pods: Mapping[str, Any] | None,
    port: tuple[str, str] = ("", ""),
    name: str = "",
    vpc: str = "",
    networks: Iterable[str] = (),
) -> SelectorSet:
    """The set that ``view.address_set`` or ``view.port_group`` gives for these selectors."""
    own = "" if namespaces is not None else namespace
    selectors = _canonical(namespaces), _canonical(pods or {})
    return SelectorSet(table, own, *selectors, port, name, vpc=vpc, networks=",".join(sorted(networks)))


def other_address_set(pods: SelectorSet, blocks: Iterable[net.Network] = ()) -> SelectorSet:
    """The set that ``view.other_address_set`` gives for the selectors of *pods*, and these blocks."""
    return pods._replace(others=True, blocks=",".join(map(str, sorted(set(blocks)))))


# its rows in OVN


def set_name(pod_set: SelectorSet, part: Part = 0) -> str:
    """The name to use in a match; an address set's is followed by ``_v4`` or ``_v6``."""
    if pod_set.vpc == EACH_OVERLAPPING:
        return f"{pod_set.base}_{sha256(str(part).encode()).hexdigest()[:8]}"
    return f"{pod_set.base}.{part}" if pod_set.port[0] else pod_set.base


def set_rows(pod_set: SelectorSet, part: Part) -> Iterator[Row]:
    name = set_name(pod_set, part)
    for full_name in [name + family for family in FAMILIES] if pod_set.table == "Address_Set" else [name]:
        yield Row(pod_set.table, {"name": full_name}, pods_only=True)


def memberships(pod_sets: Mapping[SelectorSet, Part], lease: AddressLease, port: DesiredRow | None) -> PackedContributions:
    """What the pod with *lease* adds to *pod_sets*, for each of them apart, so that one can change without the others. *port* is the row of
    its port.
    """
    others = other_addresses(lease, port) if any(pod_set.others for pod_set in pod_sets) else ()
    return {packed: group for pod_set, part in pod_sets.items() for packed, group in pack(_elements(pod_set, part, lease, others)).items()}


def _elements(pod_set: SelectorSet, part: Part, lease: AddressLease, others: Sequence[str]) -> Iterator[SetElement]:
    name = set_name(pod_set, part)
    if pod_set.table == "Port_Group":
        yield SetElement(RowKey("Port_Group", name), "ports", RowKey("Logical_Switch_Port", lease.port))
        return
    for address in others if pod_set.others else lease.addresses:
        if not (pod_set.is_for_all and address == lease.link_local):  # those who want all of these name their block
            yield SetElement(RowKey("Address_Set", name + FAMILIES[":" in address]), "addresses", address)


# where a ``SelectorIndex`` has it


def index_places(pod_set: SelectorSet) -> Iterable[Place]:
    """The index entries under which pods find *pod_set* by their labels."""
    if pod_set.blocks:
        return []
    scopes = _required_labels(decoded(pod_set.namespaces), EVERYWHERE) if pod_set.namespaces else [pod_set.namespace]
    labels = [port_label(pod_set.port)] if pod_set.port[0] else _required_labels(decoded(pod_set.pods), ANY)
    return [(scope, label) for scope in scopes for label in labels]


def index_blocks(pod_set: SelectorSet) -> list[net.Network]:
    """The blocks by which pods find *pod_set* by their addresses."""
    return [net.network(block) for block in pod_set.blocks.split(",")] if pod_set.blocks else []


def overlap(asked: Iterable[SelectorSet], weight: Callable[[SelectorSet], int] = lambda pod_set: 1) -> int:
    """How many of *asked* one pod may be in, at most: selectors that need different values of one label never match the same pod.

    With *weight*, how much all those weigh.
    """
    groups: dict[Place, dict[Place, int]] = defaultdict(lambda: defaultdict(int))
    for pod_set in dict.fromkeys(asked):
        for scope, label in dict.fromkeys(index_places(pod_set)):
            key, equals, _ = scope.partition("=")
            group = key if equals or scope == EVERYWHERE else "", label.partition("=")[0]
            groups[group][scope, label] += weight(pod_set)
    return sum(max(weights.values()) for weights in groups.values())


def comparison_cost(pod_set: SelectorSet) -> int:
    """What it costs to compare a pod with *pod_set*: ten labels as much as a selector without any."""
    return 1 + (len(pod_set.pods) + len(pod_set.namespaces)) // 100


def _required_labels(selector: Mapping[str, Any], otherwise: str) -> list[str]:
    """Labels, ``key=value``, of which every selected object has one; *otherwise*, if the selector names none."""
    if labels := selector.get("matchLabels"):
        label = NAMESPACE_NAME if NAMESPACE_NAME in labels else min(labels)
        return [f"{label}={labels[label]}"]
    for expression in selector.get("matchExpressions") or ():
        if expression.get("operator") == "In":
            return [f"{expression['key']}={value}" for value in dict.fromkeys(expression.get("values") or ())]
    return [otherwise]


# selectors as text

_DECODED: dict[str, Mapping[str, Any]] = {}


def decoded(selector: str) -> Mapping[str, Any]:
    """The label selector that ``SelectorSet`` keeps as text."""
    if (known := _DECODED.get(selector)) is None:
        if len(_DECODED) > 10_000:
            _DECODED.clear()
        known = _DECODED[selector] = msgspec.json.decode(selector)
    return known


def _canonical(selector: Mapping[str, Any] | None) -> str:
    """Equal selectors become equal text: the order of expressions and values means nothing. Raises ``Invalid`` as ``check`` does."""
    if selector is None:
        return ""
    check(selector)
    labels = selector.get("matchLabels") or {}
    expressions = [{**e, "values": sorted(e.get("values") or ())} for e in selector.get("matchExpressions") or ()]
    expressions.sort(key=lambda e: msgspec.json.encode(e, order="sorted"))
    plain = {**({"matchLabels": labels} if labels else {}), **({"matchExpressions": expressions} if expressions else {})}
    return msgspec.json.encode(plain, order="sorted").decode()
