"""What is kept small says the same as before."""

from __future__ import annotations

from types import MappingProxyType

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ovnloom.core.base.multimap import Multimap
from ovnloom.core.desired.packed import Unpacker, pack
from ovnloom.core.desired.values import (
    Annotations,
    Contribution,
    Finalizer,
    ManagedObject,
    MapEntries,
    Row,
    SetElement,
    SpecDefault,
    SubnetAddresses,
)
from ovnloom.core.kube.compact import CompressedObjects, Interner
from ovnloom.core.kube.kinds import IPS, PODS, Ip, IpSpec, Pod, PodSpec
from ovnloom.core.kube.resource import Key, Metadata
from ovnloom.core.ovn.keys import ParentColumn, RowKey

POD = Key("pods", "default", "web")
SWITCH = RowKey("Logical_Switch", "s")
SAID: list[Contribution] = [
    Row(
        "QoS",
        {"priority": 1, "match": "ip", "bandwidth": {"rate": "5"}, "set": frozenset({SWITCH}), "both": (1, 2)},
        ParentColumn(SWITCH, "qos_rules"),
    ),
    MapEntries(SWITCH, "external_ids", {"a": "b"}),
    SetElement(SWITCH, "ports", RowKey("Logical_Switch_Port", "web.default")),
    Annotations(POD, {"a": "b"}),
    SpecDefault(POD, "mtu", [1400]),
    Finalizer(POD),
    ManagedObject(POD, {"metadata": {"name": "web"}, "spec": {"list": [1, None, True]}}, create_only=True),
    SubnetAddresses("s", "10.0.0.0/8", "10.0.0.1", ("10.0.0.2",)),
]


@given(st.lists(st.sampled_from(SAID), max_size=6))
def test_words_say_what_was_packed(said: list[Contribution]) -> None:
    for word, group in pack(said).items():
        assert [(type(one), one) for one in Unpacker().unpack(word)] == [(type(one), one) for one in group]


def test_a_view_on_a_map_is_packed_as_the_map() -> None:
    [word] = pack([Row("ACL", MappingProxyType({"match": "ip4"}))])
    [row] = Unpacker().unpack(word)
    assert row == Row("ACL", {"match": "ip4"})


def test_objects_share_what_they_have_in_common_and_nothing_else() -> None:
    interner = Interner()
    pods = [
        msgspec.json.decode(msgspec.json.encode(Pod(Metadata(name=n, labels={"app": "web"}), PodSpec(node_name="n1"))), type=PODS.struct)
        for n in "ab"
    ]
    for one in pods:
        before = msgspec.json.encode(one)
        interner.intern(one)
        assert msgspec.json.encode(one) == before
    first, second = pods
    assert first.metadata.labels is second.metadata.labels and first.spec is second.spec
    assert first.metadata.annotations is not second.metadata.annotations and (first.metadata.name, second.metadata.name) == ("a", "b")


def test_packed_objects_come_out_as_they_went_in() -> None:
    shelf = CompressedObjects(IPS.struct)
    objects = {Key("ips", "", f"p{i}"): Ip(Metadata(name=f"p{i}", uid=str(i)), IpSpec(ip_address=f"10.0.0.{i}")) for i in range(20)}
    shelf.update(objects)
    assert dict(shelf) == objects and len(shelf) == 20
    del shelf[Key("ips", "", "p3")]
    assert Key("ips", "", "p3") not in shelf and shelf.get(Key("ips", "", "p3")) is None
    with pytest.raises(KeyError):
        shelf[Key("ips", "", "p3")]


@given(st.lists(st.tuples(st.booleans(), st.integers(0, 2), st.integers(0, 3))))
def test_a_multimap_is_a_dict_of_ordered_sets(changes: list[tuple[bool, int, int]]) -> None:
    ours: Multimap[int, int] = Multimap()
    plain: dict[int, dict[int, None]] = {}
    for add, key, value in changes:
        if add:
            ours.add(key, value)
            plain.setdefault(key, {})[value] = None
        else:
            ours.discard(key, value)
            plain.get(key, {}).pop(value, None)
    assert {key: list(ours.of(key)) for key in range(3)} == {key: list(plain.get(key, {})) for key in range(3)}
    assert [key in ours for key in range(3)] == [bool(plain.get(key)) for key in range(3)]
