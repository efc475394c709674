"""Values that older packages make and read under the names of f68783b."""

from __future__ import annotations

from dataclasses import replace

import pytest

from ovnloom.core import names
from ovnloom.core.base.errors import Invalid, Retry
from ovnloom.core.base.renamed import deprecated
from ovnloom.core.desired import values
from ovnloom.core.desired.model import AddressRequest, Child, Lease, Row
from ovnloom.core.desired.values import AddressPool
from ovnloom.core.kube.client import ApiError
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.objects import Key, Kind, Object
from ovnloom.core.ovn.schema import Table
from ovnloom.core.reading.view import View
from ovnloom.sdk.attachments import Attachment
from ovnloom.sdk.node import Uplink

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # these tests use older names
KEY = Key("pods", "default", "web")


def test_fields_are_read_by_their_older_names() -> None:
    parent = values.RowKey("Logical_Switch", "s").column("ports")
    assert Row("QoS", {}, within=parent).within == parent
    assert AddressRequest("web.default", pools=("s",)).pools == ("s",)
    assert Child(KEY, {}, once=True).once
    assert Lease("web.default", "s", "10.0.0.2", "", "", KEY, "1").pool == "s"
    kind = Kind[Object]("", "v1", "pods", "Pod", Object, fault="Wrong", cold=True)
    assert (kind.fault, kind.cold, kind.asked) == ("Wrong", True, None)


def test_an_older_name_matches_todays_values() -> None:
    match values.Row("QoS", {"priority": 1}):
        case Row(table, columns):
            assert (table, columns) == ("QoS", {"priority": 1})
        case _:
            raise AssertionError("Row does not match")


def test_fields_are_replaced_by_their_older_names() -> None:
    kind = replace(PODS, fault="Wrong", cold=True)
    assert (kind.invalid_reason, kind.compressed, kind.struct) == ("Wrong", True, PODS.struct)
    assert replace(kind, invalid_reason="Invalid").fault == "Invalid"  # type: ignore[attr-defined]


def test_a_dry_run_is_found_by_its_older_name() -> None:
    from ovnloom.core.rehearsal import Rehearsal
    from ovnloom.sdk.simulation.dry_run import DryRun

    assert Rehearsal is DryRun


def test_messages_and_errors_have_their_older_names_too() -> None:
    failure = Failure(CLUSTER_KEY, "Invalid", sentence="it is wrong")  # type: ignore[call-arg]  # the older name
    assert failure.sentence == failure.message == "it is wrong"  # type: ignore[attr-defined]
    assert str(Invalid(sentence="no")) == str(Retry(sentence="no", after=2)) == str(Invalid("no"))  # type: ignore[call-arg]
    view = View({}, faults={CLUSTER_KEY: ["x"]})
    view.warn(sentence="odd")  # type: ignore[call-arg]
    assert [*view.warnings] == ["odd"] and view.faults_of(CLUSTER_KEY) == view.errors_of(CLUSTER_KEY) == ["x"]
    assert ApiError(503, "", "").absent and AddressPool("office", "blue", ()).source == "blue/office"
    table = Table(("name",), sticky={"mac": str})  # type: ignore[call-arg]
    assert table.sticky == table.keep_existing == {"mac": str}  # type: ignore[attr-defined]


def test_names_of_nodes_and_attachments_are_known_by_their_older_names() -> None:
    older = Uplink("office", "eth0.10", "br-office", make_vlan=True, every_vlan_device=True)
    assert older == Uplink("office", "eth0.10", "br-office", create_vlan_device=True, move_all_vlan_devices=True)
    assert older.make_vlan and older.every_vlan_device
    attachment = Attachment("blue.default.ovn.net1", subnets="blue.default.ovn")
    assert attachment.subnets == attachment.subnet_provider == tuple(attachment)[1] == "blue.default.ovn"
    assert names.fitting(name="x" * 80, most=63) == names.truncate_with_hash("x" * 80, 63)
    assert View.finds.__wrapped__ is View.has_any


def test_an_older_name_says_once_what_to_use() -> None:
    deprecated.cache_clear()
    with pytest.warns(DeprecationWarning) as caught:
        assert names.fitting is names.fitting is names.truncate_with_hash
    assert [str(one.message) for one in caught] == ["ovnloom.sdk.names.fitting is deprecated; use truncate_with_hash"]
