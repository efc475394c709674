"""What ``kubectl ko migrate`` computes, on the recorded cluster. ``tests/upgrade/test_from_kube_ovn.py`` runs the commands."""

from __future__ import annotations

from copy import deepcopy
from functools import cache
from uuid import uuid4

from ovnloom.cli.migrate import check
from ovnloom.cli.migrate.gateway_labels import GATEWAY_LABEL
from ovnloom.cli.migrate.northbound import PORTS, ROUTES, for_kube_ovn, rows, vendor_marks
from ovnloom.core.ovn.ops import Insert, Mutate, Ref
from ovnloom.sdk.testing import Database
from tests.takeover.recording import Json, cluster_of, northbound, objects
from tests.takeover.test_rows import as_recorded, contents, named, taken_over
from tests.thorough import on_demand

DNAT_RULES = {obj["metadata"]["name"] for obj in objects() if obj["kind"] == "OvnDnatRule"}


def report_on(manifests: list[Json], database: Database | None = None) -> check.Report:
    report = check.Report("1.17.0", "a recording", {})
    check.rehearse(cluster_of(manifests, database or northbound()), report)
    return report


@cache
def usual_report() -> check.Report:
    return report_on(objects())


def addresses(database: Database) -> dict[str, object]:
    pods = (row for row in database.replica.table(PORTS).values() if "pod" in row["external_ids"])
    routers = database.replica.table("Logical_Router_Port").values()
    return {row.uuid: row["addresses"] for row in pods} | {row.uuid: (row["mac"], row["networks"]) for row in routers}


def test_the_check_finds_nothing_to_fix() -> None:
    report = usual_report()
    assert not report.blockers and report.rows["left"] == 0 and min(report.rows["adopted"], report.rows["replaced"]) > 100
    assert report.kept["Pod"] == sum(obj["kind"] == "Pod" for obj in objects())
    assert check.as_json(report)["ready"] and [*check.as_text(report)][-1].startswith("The cluster can be taken over")


def test_an_ovn_fip_stays_on_the_node_of_its_pod() -> None:
    """While nodes hear of a move at different moments, the gateway would give a reply the address of the SNAT rule."""
    cluster = cluster_of([obj for obj in objects() if obj["kind"] != "OvnDnatRule"], northbound())
    report = check.Report("1.17.0", "a recording", {})
    check.rehearse(cluster, report)
    [row] = [row for row in cluster.database.replica.table("NAT").values() if "jobs-6f5b-bbbbb.prod-a" in (row["logical_port"] or ())]
    assert row["external_mac"]
    assert "OvnFip fip-1" in {finding.subject for finding in report.differences}


def test_the_check_names_an_object_whose_rows_would_stay() -> None:
    manifests = objects()
    named(manifests, "Subnet", "shop-net")["spec"]["gateway"] = "192.0.2.1"
    report = report_on(manifests)
    assert "Subnet shop-net" in {finding.subject for finding in report.blockers} and report.rows["left"]
    assert "To fix first" in check.as_text(report)


@on_demand
def test_gateway_nodes_get_back_the_label_that_a_restart_of_kube_ovn_has_cleared() -> None:
    manifests = objects()
    gateways = [obj["metadata"] for obj in manifests if obj["kind"] == "Node" and obj["metadata"]["labels"].get(GATEWAY_LABEL) == "true"]
    for node in gateways:
        node["labels"][GATEWAY_LABEL] = "false"
    report, usual = report_on(manifests), usual_report()
    assert {finding.subject for finding in {*report.differences} - {*usual.differences}} == {f"Node {node['name']}" for node in gateways}
    assert gateways and report.rows == usual.rows


@on_demand
def test_rows_without_a_vendor_are_recognized_and_those_of_others_are_not() -> None:
    """Before 1.15, Kube-OVN wrote none into these tables."""
    database = northbound()
    old = [row for row in rows(database.replica) if row.table in ("ACL", "Address_Set", "Port_Group", "Load_Balancer") and row.is_inherited]
    old = [row for row in old if "isU2OOverlayCIDRs" not in row["external_ids"]]  # these came later
    theirs = Insert("ACL", str(uuid4()), {"direction": "to-lport", "priority": 7, "match": "udp.dst == 9", "action": "drop"})
    switch = next(iter(database.replica.table("Logical_Switch")))
    database.commit([Mutate(row.table, row.uuid, "external_ids", delete=("vendor",)) for row in old])
    database.commit([theirs, Mutate("Logical_Switch", switch, "acls", insert=(Ref(theirs.uuid),))])
    database.commit(vendor_marks(database.replica, DNAT_RULES, ()))
    after = taken_over(database=database).database.replica
    assert after.get("ACL", theirs.uuid)
    assert [row for row in contents(after) if row[1].get("match") != "udp.dst == 9" and "Logical_Switch/" not in row[0]] == [
        row for row in contents(as_recorded().database.replica) if "Logical_Switch/" not in row[0]
    ]


@on_demand
def test_static_routes_without_a_vendor_do_not_block_the_takeover() -> None:
    """Kube-OVN 1.12 gives them no ``external_ids``."""
    database = northbound()
    routes = [row for row in database.replica.table(ROUTES).values() if dict(row["external_ids"]) == {"vendor": "kube-ovn"}]
    database.commit([Mutate(ROUTES, row.uuid, "external_ids", delete=("vendor",)) for row in routes])
    assert routes and report_on(objects(), database) == usual_report()


def test_a_rollback_leaves_nothing_of_ours_and_can_be_taken_over_again() -> None:
    database = as_recorded().database
    ours, before = deepcopy((contents(database.replica), addresses(database)))
    database.commit(list(for_kube_ovn(database.replica, DNAT_RULES)))
    left = list(rows(database.replica))
    assert not [row.key for row in left if row.has_owner_tag or row.columns.get("chain")]
    assert not [row.key for row in left if row.table == PORTS and "requested-chassis" in row["options"]]
    assert addresses(database) == before
    assert contents(taken_over(database=database).database.replica) == ours
