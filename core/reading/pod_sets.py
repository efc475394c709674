"""The part of ``View`` that names sets of pods. Core makes the sets that were asked for, and keeps their members current."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal

from ovnloom.core.base.renamed import older_name
from ovnloom.core.kube import names
from ovnloom.core.kube.kinds import NODES
from ovnloom.core.reading.objects import ObjectReads
from ovnloom.core.selectors.selector_set import EACH_OVERLAPPING, WITHOUT_OVERLAP, other_address_set, selector_set, set_name

if TYPE_CHECKING:
    from ovnloom.core.base.net import Network
    from ovnloom.core.kube.kinds import Pod
    from ovnloom.core.kube.resource import Key
    from ovnloom.core.selectors.selector_set import SelectorSet
    from ovnloom.core.selectors.selector_sets import SelectorSets


class PodSets(ObjectReads):
    """*requested_sets* has the sets that were asked for."""

    _sets: SelectorSets | None
    _reader: Key | None
    _comparisons: int | None
    _pods_by_port: Mapping[str, Sequence[Pod]] | None
    _members: tuple[int, Mapping[str, Iterable[Pod]]] | None
    requested_sets: dict[SelectorSet, None]
    all_members: bool

    def address_set(
        self,
        *,
        namespace: str = "",
        namespaces: Mapping[str, Any] | None = None,
        pods: Mapping[str, Any] | None = None,
        vpc: str | None = None,
        networks: Sequence[str] = (),
    ) -> str:
        """The name of an address set with the addresses of some pods. Write ``$<name>_v4`` and ``$<name>_v6`` in a match.

        *namespaces* and *pods* are label selectors as in a NetworkPolicy: ``pods={"matchLabels": {"app": "web"}}``. Without *namespaces*
        the pods are those of *namespace*, without *pods* all of them. Core makes the set and keeps its members current; the hook is not
        called again for them.

        *vpc*: only the pods that those in the port group of that key can reach, see ``port_group_by_vpc``.

        *networks*: only the pods' addresses in these, ``ovn`` or ``NAME.NAMESPACE`` of a NetworkAttachmentDefinition; else those in all.
        """
        wanted = selector_set("Address_Set", namespace, namespaces, pods, vpc=self._vpc_for_set(vpc), networks=networks)
        return self._request(wanted)

    def other_address_set(
        self,
        *,
        namespace: str = "",
        namespaces: Mapping[str, Any] | None = None,
        pods: Mapping[str, Any] | None = None,
        vpc: str | None = None,
        blocks: Iterable[Network] = (),
    ) -> str:
        """The name of an address set with the addresses that some pods may send with besides their own, chosen as for ``address_set``:
        link-local ones, and those that they share with other pods. Write ``$<name>_v4`` and ``$<name>_v6`` in a match.

        A rule that keeps pods out has to mean these, too. A rule that lets pods in must not: another pod may have the same one. Give it a
        match of its own, because OVN updates the flows of one set more cheaply than those of several.

        Without any selector and *blocks* the link-local addresses are left out: name their block, ``fe80::/10``.

        *blocks*: of one family; only pods with an address in one of them are meant.
        """
        chosen = selector_set("Address_Set", namespace, namespaces, pods, vpc=self._vpc_for_set(vpc))
        return self._request(other_address_set(chosen, blocks))

    def port_group(
        self,
        *,
        namespace: str = "",
        namespaces: Mapping[str, Any] | None = None,
        pods: Mapping[str, Any] | None = None,
        name: str = "",
    ) -> str:
        """The name of a port group with the ports of some pods, chosen as for ``address_set``. Write ``@<name>`` in a match.

        *name* is the name that the group must have. Nobody else can then use it: ``Invalid`` is raised if another object has it already.
        """
        self._require_own_group(name)
        return self._request(selector_set("Port_Group", namespace, namespaces, pods, name=name))

    def _require_own_group(self, name: str) -> None:
        if name and self._sets and self._reader:
            self.reads["group", name] = None
            self._sets.require_own(name, self._reader)

    def port_group_by_vpc(
        self,
        *,
        namespace: str = "",
        namespaces: Mapping[str, Any] | None = None,
        pods: Mapping[str, Any] | None = None,
        name: str,
        networks: Sequence[str] = (),
    ) -> Mapping[str, str]:
        """As ``port_group``, for matches that name other pods by their addresses: pods of two Vpcs may have the same one.

        Under ``""`` there is the group *name*. Pods of another Vpc whose addresses are also those of a third one have a group of their own,
        under the name of their Vpc; those of connected Vpcs, which reach each other, are together. Write rules for each of these groups,
        with ``address_set(…, vpc=KEY)``. The hook is called again when a group comes or goes. *networks* is as of ``address_set``.
        """
        all_pods = selector_set("Port_Group", namespace, namespaces, pods, name=name, networks=networks)
        self._require_own_group(name)
        without_overlap = self._vpc_for_set("")
        groups = {"": self._request(all_pods._replace(vpc=without_overlap))}
        if without_overlap and self._sets is not None:
            by_vpc = all_pods._replace(vpc=EACH_OVERLAPPING)
            self._request(by_vpc)
            self.reads["parts", name] = None
            groups |= {vpc: set_name(by_vpc, vpc) for vpc in self._sets.vpcs_in(by_vpc)}
        return groups

    def overlapping_vpc(self, subnet: str) -> str:
        """The Vpc of *subnet*, if pods of other Vpcs may have the addresses of its pods; else empty, as for the default Vpc. Connected Vpcs
        are one, with the name of the first.

        ``address_set`` and ``port_group_by_vpc`` know it by themselves. Ask if you put pods into sets of your own: those of such a Vpc need
        a set of their own.
        """
        self.reads["overlapping vpc", subnet] = None
        return self._sets.overlapping_vpc(subnet) if self._sets else ""

    def _vpc_for_set(self, vpc: str | None) -> str:
        """``SelectorSet.vpc``. While no Vpc has addresses of another one, it makes no difference."""
        if vpc is None or self._sets is None:
            return ""
        self.reads["overlapping vpcs",] = None
        return vpc or (WITHOUT_OVERLAP if self._sets.has_overlapping_vpcs else "")

    def named_port_sets(
        self,
        table: Literal["Address_Set", "Port_Group"],
        port: tuple[str, str],
        *,
        namespace: str = "",
        namespaces: Mapping[str, Any] | None = None,
        pods: Mapping[str, Any] | None = None,
        vpc: str | None = None,
        networks: Sequence[str] = (),
        others: bool = False,
    ) -> Mapping[int, str]:
        """As ``address_set`` and ``port_group``, for pods that name a port: the set for each number that the port has.

        *port* is its name and protocol: ``("http", "TCP")``. The hook is called again when a number comes or goes. *vpc* and *networks*
        are as of ``address_set``. *others*: with the addresses of ``other_address_set``.
        """
        wanted = selector_set(table, namespace, namespaces, pods, port, vpc=self._vpc_for_set(vpc), networks=networks)
        wanted = wanted._replace(others=others)
        self.reads["numbers", self._request(wanted)] = None
        if self._sets is None:
            return {}
        if self._pods_by_port is None and not self._sets.in_use(wanted):
            self._pods_by_port = self._sets.membership.pods_by_port()
        return {number: set_name(wanted, number) for number in self._sets.port_numbers(wanted, self._pods_by_port or {})}

    def members(self, name: str) -> Iterable[Pod]:
        """The pods in an address set or port group that this *view* was asked for. Only for ``explain`` and ``admission_warnings``.

        It looks at all pods. In ``admission_warnings`` it stops after a number of them; ``all_members`` is then false.
        """
        if self._sets is None:
            return []
        if self._members is None or self._members[0] != len(self.requested_sets):
            members, self.all_members = self._sets.membership.members(self.requested_sets, self._comparisons)
            self._members = len(self.requested_sets), {set_name(pod_set, part): pods for (pod_set, part), pods in members.items()}
        return self._members[1].get(name, ())

    def _request(self, pod_set: SelectorSet) -> str:
        """Has core make *pod_set*. Returns its name."""
        self.requested_sets[pod_set] = None
        return pod_set.base

    def node_group(self, node: str) -> str:
        """The name of the port group with the pods on *node*. In matches, the address sets ``$NAME_v4`` and ``$NAME_v6`` have their
        addresses. Prefer these: the group exists only while a row uses it, and then makes new pods on *node* expensive for OVN.

        OVN allows no ``-`` in it, so nodes ``a-b`` and ``a.b`` would have the same name without this function.
        """
        others: list[str] = []
        if "." in node and self.watches(NODES):  # one without dots has its group in any case
            others = [other.metadata.name for other in self.select(NODES, "group", names.node_group(node))]
        return names.node_group(node, others)

    numbered_sets = older_name("numbered_sets", named_port_sets)
