"""The values that plugins return from ``desired_state``: everything that should exist because an object exists.

For OVN: ``Row`` (I own this row), ``MapEntries`` (keys in a map column of another row), ``SetElement`` (an element of its set).
For Kubernetes: ``Annotations``, ``Labels``, ``SpecDefault``, ``Finalizer`` and ``ManagedObject``.
For addressing: ``SubnetAddresses`` (a range of addresses that core hands out from), ``AddressPool`` (a part of one for those who name it).
A pod has a dozen of these, so they are structs: to create a frozen dataclass takes six times as long.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

import msgspec

from ovnloom.core.base.net import link_local
from ovnloom.core.kube.names import DEFAULT_PROVIDER, in_ovn
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import Atom, ParentColumn, RowKey, Value
from ovnloom.core.ovn.schema import natural_key


class Row(msgspec.Struct, frozen=True):
    """A row in the northbound database that the plugin owns: ``Row("Port_Group", {"name": "web"})``.

    A column that you leave out has its default. A value is text, a number, a ``bool``, a ``RowKey``, a tuple or ``frozenset`` of these, or
    a mapping of text to text.

    *parent* is for tables whose rows live in other rows: ``parent=RowKey("Logical_Switch", "ovn-default").column("qos_rules")``. The row is
    written when its parent exists.

    *pods_only* is for a port group or address set in which every member is the port or the address of a pod. Members of pods that were
    deleted while no controller ran then go at the next start. Without it they stay until no object has errors.

    If two plugins return the same row, the first one keeps it, and the other one's object gets an Event ``RowConflict`` and is not
    ``Ready``. Objects of one plugin may share a row if they want the same of it: it goes with the last of them. So may two
    plugins, if the row has a *parent*. Their rows of ``Chassis_Template_Var`` are merged.
    """

    table: str
    columns: Mapping[str, Value]
    parent: ParentColumn | None = None
    pods_only: bool = False

    @property
    def key(self) -> RowKey:
        """By which other rows refer to this one, and ``view.row_uuid`` finds it."""
        return RowKey(self.table, natural_key(self.table, self.columns, self.parent.row if self.parent else None))


class MapEntries(msgspec.Struct, frozen=True):
    """Entries in a map column of a row that another plugin may own:
    ``MapEntries(RowKey("Logical_Switch", "ovn-default"), "external_ids", {"example": "yes"})``. The column's other entries stay.
    """

    target: RowKey
    column: str
    entries: Mapping[str, str]


class SetElement(msgspec.Struct, frozen=True):
    """One element in a set column of a row that another plugin may own:
    ``SetElement(RowKey("Port_Group", "web"), "ports", RowKey("Logical_Switch_Port", port))``. The column's other elements stay.

    A column with room for one element, such as ``ha_chassis_group`` of a router port, has what the row's owner wants, else the first one
    that was contributed.
    """

    target: RowKey
    column: str
    element: Atom


class Tombstone(msgspec.Struct, frozen=True):
    """What exists for *seconds* after the plugin has stopped returning it, for packets that are still under way then.

    Nothing is written while it is returned. When some of its *elements* are no longer returned with the same *of*, these
    elements and the *rows* are written, in the transaction that has the rest of the change. *of* names what they outlive.

    One without *elements* keeps *rows* that other tombstones refer to. It ends early when it is returned again.

    A controller that starts deletes the rows of earlier tombstones; ``verify`` ignores them.
    In tests, ``cluster.elapse`` lets their time pass.
    """

    of: str
    seconds: float
    rows: tuple[Row, ...]
    elements: tuple[SetElement, ...]


class Annotations(msgspec.Struct, frozen=True):
    """Annotations of the object *target*: ``Annotations(key_of(PODS, pod), {"example.com/mbit": "10"})``. They are written after the rows.
    One whose value is ``None`` is removed.

    The controller may write only domains that the chart's value ``annotationDomains`` lists, and ``ovn.kubernetes.io``.
    """

    target: Key
    entries: Mapping[str, str | None]


class Labels(msgspec.Struct, frozen=True):
    """Labels of *target*, an object of a kind of yours: ``Labels(key_of(SITES, site), {"example.com/region": "north"})``. They are written
    as ``Annotations`` are, and one whose value is ``None`` is removed.
    """

    target: Key
    entries: Mapping[str, str | None]


class SpecDefault(msgspec.Struct, frozen=True):
    """The value of a field of ``spec`` of *target* that its author left out. Return it only while the field is missing."""

    target: Key
    field: str
    value: object


class Finalizer(msgspec.Struct, frozen=True):
    """Keeps *target* from being deleted as long as it is returned."""

    target: Key
    name: str = "kubeovn.io/kube-ovn-controller"


class ManagedObject(msgspec.Struct, frozen=True):
    """An object of Kubernetes that exists as long as it is returned. *manifest* is the whole object without ``status``.

    Without ``spec`` in *manifest*, users own the ``spec`` (since API 1.5).

    *create_only*: core creates it if it is missing, then leaves it to the users and never changes or deletes it.

    *apply*: core changes it by server-side apply, so a field that *manifest* no longer has is removed at any depth. For workloads.
    """

    key: Key
    manifest: Mapping[str, object]
    create_only: bool = False
    apply: bool = False


class SubnetAddresses(msgspec.Struct, frozen=True):
    """Addresses that core can hand out. The plugin ``subnet`` returns one for each Subnet; few others need it.

    *cidr* and *gateway* are ``v4``, ``v6`` or ``v4,v6``. *exclude* has addresses and ranges ``a..b``. *most* is the number of ports that
    OVN has room for; 0: as many as there are addresses. Two of them may have the same addresses only if each names another *vpc*. Otherwise
    the second one's object gets an Event ``PoolOverlap``.

    An object may ask for an address in *exclude*. Nobody gets one in *reserved*, which says what it is: ``{"10.0.0.9": "the address of node
    n1"}``. A message for who asks for it has these words.

    *retiring* lists former blocks as ``gateway/prefix``, with commas between. Ports keep their addresses there, and others get one only if
    they name it.
    """

    name: str
    cidr: str
    gateway: str
    exclude: tuple[str, ...] = ()
    vpc: str = ""
    most: int = 0
    reserved: Mapping[str, str] = {}
    retiring: str = ""


class AddressPool(msgspec.Struct, frozen=True):
    """A part of a Subnet's addresses, kept for those who name it: ``AddressPool("office", "ovn-default", ("10.16.9.1..10.16.9.20",))``.

    An object gets an address of it if one of the ``subnets`` of its ``AddressRequest`` is ``"ovn-default/office"``, or if
    ``address_candidates`` returns that. Nobody else gets one, unless they ask for a certain address.

    *only_for*: the Namespaces whose pods may have these addresses, and no others of the Subnet. Plugins that let pods ask for an address
    find that with ``view.reserved_as``. If it is empty, nobody gets one, not even who asks.

    Choose a *name* that authors know, such as that of the object: messages for them have it ("shares addresses with pool office").

    *addresses* has addresses, ranges ``a..b`` and blocks. The pool may grow and shrink: who has an address keeps it. Two pools of a Subnet
    have no address in common: the second one's object gets an Event ``PoolOverlap``. ``view.usage("ovn-default/office")`` counts.

    ```python
    from ovnloom.sdk import NAMESPACES, PODS, AddressPool, Namespace, Plugin, Pod, hookimpl
    from ovnloom.sdk.testing import cluster_with, pod


    class Offices(Plugin):
        @hookimpl
        def resource_kinds(self):
            return [NAMESPACES, PODS]

        @hookimpl
        def desired_state(self, obj):
            if isinstance(obj, Namespace) and (addresses := obj.metadata.annotations.get("example.com/addresses")):
                yield AddressPool(obj.metadata.name, "ovn-default", (addresses,))

        @hookimpl
        def address_candidates(self, obj, view):
            if isinstance(obj, Pod) and view.usage(f"ovn-default/{obj.metadata.namespace}"):
                return [f"ovn-default/{obj.metadata.namespace}"]


    cluster = cluster_with(Offices)
    cluster.apply(
        "{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: {example.com/addresses: 10.16.9.0/28}}}", pod("web", "shop")
    )
    assert cluster.get(PODS, "web", "shop").metadata.annotations["ovn.kubernetes.io/ip_address"] == "10.16.9.0"
    ```
    """

    name: str
    subnet: str
    addresses: tuple[str, ...]
    only_for: tuple[str, ...] | None = None

    @property
    def full_name(self) -> str:
        """``SUBNET/POOL``: how it is named where a Subnet could be."""
        return f"{self.subnet}/{self.name}"

    @property
    def source(self) -> str:
        """The older name of ``full_name``."""
        return self.full_name


Contribution: TypeAlias = (
    Row
    | MapEntries
    | SetElement
    | Tombstone
    | Annotations
    | Labels
    | SpecDefault
    | Finalizer
    | ManagedObject
    | SubnetAddresses
    | AddressPool
)


class AddressRequest(msgspec.Struct, frozen=True):
    """The addresses that an object wants: ``AddressRequest("floating-web", subnets=("ovn-default",))`` asks for any free one.

    | parameter | meaning |
    |---|---|
    | ``port`` | the name of the port that the addresses are for; ``view.lease(port)`` finds them |
    | ``subnets`` | Subnets to take them from, or pools in them as ``SUBNET/POOL``; the first one with a free address counts |
    | ``addresses``, ``mac`` | exactly these: at most one address of each family |
    | ``field`` | where the author asked for these, for the message that refuses them |
    | ``recorded`` | ``True``: the object has these addresses already. After a restart they are taken before new ones are handed out |
    | ``sticky`` | ``True``: an object that is deleted and made again under this name gets the same addresses |
    | ``families`` | ``(4,)`` or ``(6,)``: only this one of a Subnet that has both. If ``recorded``: what is missing is added |
    | ``kept_in`` | the Namespace whose pod had the addresses and is gone; ``view.kept_ports`` counts them |
    | ``lends`` | ``True``: one pod may have the same addresses at the same time, if ``address_candidates`` returns the lease for it |
    | ``borrowed_from`` | core sets it: the port that lends, and keeps them |
    | ``provider`` | of a pod: the network that they are for, as a Subnet has it in ``spec.provider``; ``ovn`` is the default one |
    | ``optional`` | ``True``: if it cannot have them, the object goes on without, and its author gets an Event |
    | ``node`` | the port's node: it gets no address of another port whose request names this node, as long as there are others |
    """

    port: str
    subnets: tuple[str, ...]
    addresses: tuple[str, ...] = ()
    mac: str = ""
    field: str = ""
    recorded: bool = False
    sticky: bool = False
    families: tuple[int, ...] = ()
    lends: bool = False
    borrowed_from: str = ""
    kept_in: str = ""
    provider: str = DEFAULT_PROVIDER
    optional: bool = False
    node: str = ""


class AddressLease(msgspec.Struct, frozen=True):
    """The addresses that a port has. *subnet* is the name of the Subnet and of its logical switch; *owner* is the
    object, and *uid* its uid or that of the virtual machine that it runs.

    ``v4`` or ``v6`` is empty if it has none of that family, *uid* if no object needs the addresses now. It does not expire:
    it is no Lease of Kubernetes. *provider* is the network that it is for: a pod has a lease for each of its networks.
    """

    port: str
    subnet: str
    v4: str
    v6: str
    mac: str
    owner: Key
    uid: str
    provider: str = DEFAULT_PROVIDER

    @property
    def addresses(self) -> tuple[str, ...]:
        """The addresses, IPv4 first."""
        return tuple(filter(None, (self.v4, self.v6)))

    @property
    def text(self) -> str:
        """``v4``, ``v6`` or ``v4,v6``."""
        return ",".join(self.addresses)

    @property
    def link_local(self) -> str:
        """The IPv6 address that an interface makes of its MAC: port security lets it through beside ``v6``. Empty without ``v6``."""
        return link_local(self.mac) if self.v6 and self.mac else ""

    @property
    def in_ovn(self) -> bool:
        """Whether OVN has the port. It has none for a pod's interface that another CNI plugin makes, such as macvlan."""
        return in_ovn(self.provider)

    @property
    def switch(self) -> RowKey:
        """The logical switch that the port is on."""
        return RowKey("Logical_Switch", self.subnet)

    @property
    def pool(self) -> str:
        """The older name of ``subnet``."""
        return self.subnet
