"""What a plan says of rows, reasons and writes."""

from __future__ import annotations

from typing import Any

import yaml

from ovnloom.cli.differences import as_json, as_text, summary
from ovnloom.cli.plan.command import Answer
from ovnloom.cli.plan.manifests import Manifest
from ovnloom.cli.plan.plan import Change, Plan, Reason, apply, delete, plan_changes, without_rows
from ovnloom.core.kube.kinds import SUBNETS
from ovnloom.core.kube.resource import Key
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster


def world() -> FakeCluster:
    made = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    made.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}, node("n1"))
    return made


def node(name: str) -> dict[str, Any]:
    status = {"addresses": [{"type": "InternalIP", "address": "192.168.0.2"}]}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}


def subnet(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "blue"}, "spec": {"cidrBlock": "10.30.0.0/24", **spec}}


def manifests(*bodies: dict[str, Any]) -> list[Manifest]:
    return [Manifest(f"f, document {number}", body) for number, body in enumerate(bodies, 1)]


def planned(made: FakeCluster, *bodies: dict[str, Any]) -> Plan:
    apply(made, manifests(*bodies))
    return plan_changes(made)


def change_of(plan: Plan, table: str, key: str) -> Change:
    [found] = [change for change in plan.rows if (change.row.table, change.row.key) == (table, key)]
    return found


def test_nothing_twice() -> None:
    made = world()
    assert planned(made, subnet()).rows
    again = planned(made, subnet())
    assert again.empty and not again.problems and list(as_text(again)) == []


def test_a_new_row_has_its_columns_and_its_reason() -> None:
    switch = change_of(planned(world(), subnet()), "Logical_Switch", "blue")
    assert (switch.verb, switch.reasons) == ("create", (Reason("subnet", "subnets.kubeovn.io/blue"),))
    assert switch.columns["name"] == "blue" and "blue-ovn-cluster" in switch.columns["ports"]


def test_of_a_changed_row_only_what_changes_is_said() -> None:
    made = world()
    made.apply(subnet())
    plan = planned(made, pod("web"))
    group = change_of(plan, "Address_Set", "node.n1_v4")
    assert group.columns == {"addresses": {"added": ["10.16.0.2"], "removed": []}}
    assert group.reasons == (Reason("subnet", "pods/default/web"),) and not group.housekeeping
    assert change_of(plan, "Logical_Switch", "ovn-default").housekeeping
    assert ("create", "ips.kubeovn.io/web.default") in {(write.verb, str(write.key)) for write in plan.writes}


def test_a_deleted_row_says_why_it_was_there() -> None:
    made = world()
    made.apply(pod("web"))
    assert delete(made, manifests(pod("web"), pod("gone"))).notes == [
        "f, document 2: Pod default/gone does not exist: there is nothing to delete"
    ]
    port = change_of(plan_changes(made), "Logical_Switch_Port", "web.default")
    assert (port.verb, port.reasons) == ("delete", (Reason("subnet", "pods/default/web"),))


def test_a_row_that_lives_in_another_keeps_its_name_when_it_goes() -> None:
    made = world()
    made.apply(subnet())
    delete(made, manifests(subnet()))
    change = change_of(plan_changes(made), "Logical_Router_Policy", "ovn-cluster|31000|ip4.dst == 10.30.0.0/24")
    assert (change.verb, change.reasons) == ("delete", (Reason("subnet", "subnets.kubeovn.io/blue"),))


def test_a_namespace_takes_what_is_in_it() -> None:
    made = world()
    made.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}, pod("web", "shop"))
    delete(made, manifests({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}))
    assert change_of(plan_changes(made), "Logical_Switch_Port", "web.shop").verb == "delete"


def test_an_owner_takes_what_it_owns() -> None:
    made = world()
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "web", "uid": "u"}, "spec": {"replicas": 1}}
    made.apply(owner, pod("web-0", ownerReferences=[{"kind": "StatefulSet", "name": "web", "uid": "u", "controller": True}]))
    delete(made, manifests(owner))
    assert change_of(plan_changes(made), "Logical_Switch_Port", "web-0.default").verb == "delete"


def test_what_would_not_work_is_a_message() -> None:
    plan = planned(world(), subnet(cidrBlock="10.30.0.0/33"))
    [(key, [message])] = (plan.problems or {}).items()
    assert key.name == "blue" and "10.30.0.0/33" in message
    assert any(line.startswith("  ! subnets.kubeovn.io/blue: ") for line in as_text(plan))


def test_a_kind_that_is_read_in_one_namespace_means_nothing_in_another() -> None:
    found = apply(default_cluster(), manifests({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "d"}}))
    assert "no plugin reads this kind" in found.notes[0] and not found.created


def test_objects_from_which_nothing_follows() -> None:
    made = world()
    waiting = pod("web")
    waiting["spec"] = {"containers": [{}]}
    found = apply(made, manifests({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}}, waiting))
    assert found.notes == ["f, document 1: Deployment d (apps/v1): no plugin reads this kind; nothing in OVN follows from it"]
    plan_changes(made)
    [note] = without_rows(made, found.created)
    assert note.startswith("f, document 2: Pod default/web: no row follows from it as it stands")


def test_what_is_asked_for_is_shown() -> None:
    made = world()
    blue, key = subnet(cidrBlock="10.30.0.0/24"), Key(SUBNETS.resource, "", "blue")
    assert apply(made, manifests(blue)).requested == {key: "create"}
    made.settle()
    assert apply(made, manifests(blue)).requested == {key: None}
    changed = apply(made, manifests(subnet(cidrBlock="10.30.0.0/24", excludeIps=["10.30.0.9"])))
    text = "\n".join(Answer(Plan(), plan_changes(made), requested=changed.requested).text())
    assert changed.requested == {key: "change"} and text.startswith("asked for:\n  ~ subnets.kubeovn.io/blue\n")
    assert delete(made, manifests(blue)).requested == {key: "delete"}


def test_an_object_without_any_effect_in_this_version() -> None:
    made = default_cluster()
    meta = {"name": "ovn-ic-config", "namespace": "kube-system"}
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta}
    found = apply(made, manifests(config))
    plan = plan_changes(made)
    [note] = found.notes + without_rows(made, found.created)
    assert note.endswith("and ignored; joining clusters needs the plugin interconnect: set func.ENABLE_IC in the chart")
    text = list(Answer(Plan(), plan, found.notes, found.requested).text())
    assert text == ["asked for:", "  + configmaps/kube-system/ovn-ic-config", f"note: {note}", "Nothing else changes."]
    meta["namespace"] = "default"
    assert "has an effect in Namespace kube-system only" in apply(made, manifests(config)).notes[0]


def test_new_objects_are_the_youngest() -> None:
    made = world()
    made.apply(subnet())
    other = {**subnet(), "metadata": {"name": "a-later"}}
    assert any(key.name == "a-later" for key in planned(made, other).problems or {})
    assert made.get(SUBNETS, "blue") and "blue" in made.rows("Logical_Switch") and "a-later" not in made.rows("Logical_Switch")


def test_five_hundred_rows_are_readable() -> None:
    made = world()
    made.apply(subnet(cidrBlock="10.30.0.0/16", namespaces=["default"]))
    for number in range(500):
        made.put(pod(f"p{number}"))
    plan = plan_changes(made)
    lines = list(as_text(plan))
    assert len(plan.rows) > 500 and len(lines) < 60, "\n".join(lines)
    assert "  + Logical_Switch_Port: 500 rows" in lines
    assert "      … and 490 more (-o json names them all)" in lines
    assert summary(plan).startswith("500 rows created, ")
    assert len(as_json(plan)["rows"]) == len(plan.rows)
    assert max(map(len, lines)) < 400


def test_one_row_is_said_with_all_its_columns() -> None:
    made = world()
    made.apply(pod("web"))
    row = made.rows("Logical_Switch_Port")["web.default"]
    made.database.commit([_disabled(row.uuid)])
    made.engine.mark_all()
    text = "\n".join(as_text(plan_changes(made)))
    assert text == "subnet:\n  ~ Logical_Switch_Port web.default  (pods/default/web)\n      enabled: false -> -"


def _disabled(uuid: str) -> Any:
    from ovnloom.core.ovn.ops import Update

    return Update("Logical_Switch_Port", uuid, {"enabled": frozenset({False})})


def test_json_is_json() -> None:
    made = world()
    made.apply(subnet())
    assert yaml.safe_load(yaml.safe_dump(as_json(planned(made, subnet(private=False), pod("web")))))["rows"]
