"""``ovnloom rebuild`` on a real API server and a real northbound database: what was lost comes back as it was, what is not ours stays."""

from __future__ import annotations

import signal

import pytest

from ovnloom.core.ovn.schema import OWNER_TAG
from tests.functional.plan.rig import Json, Rig, Rows
from tests.functional.plan.test_plan import obj, policy, service, slice_of, subnet

pytestmark = [pytest.mark.ovn, pytest.mark.kube, pytest.mark.on_demand]

YARD = obj("v1", "Namespace", "yard", meta={"labels": {"team": "front"}})
MALL = subnet("mall", cidrBlock="10.31.0.0/24", namespaces=["yard"])
DONE = "The northbound database is what the Kubernetes API says"


def here(one: Json) -> Json:
    return {**one, "metadata": {**one["metadata"], "namespace": "yard"}}


def pod(name: str, node: str) -> Json:
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "none"}]}
    return obj("v1", "Pod", name, "yard", meta={"labels": {"app": "web"}}, spec=spec)


def ports(rig: Rig) -> set[str]:
    return {row["name"] for table, row in rig.rows().values() if table == "Logical_Switch_Port" and row["name"].endswith(".yard")}


@pytest.fixture(scope="module")
def whole(rig: Rig) -> Rows:
    """A cluster with something of everything; its controller has stopped."""
    rig.kubectl("apply", YARD, MALL, *(pod(f"p{number}", f"n{number % 2 + 1}") for number in range(6)))
    rig.kubectl("apply", here(policy(8080)), here(service("10.96.7.8")), here(slice_of("10.31.0.2", "10.31.0.3")))
    rig.until(lambda: len(ports(rig)) == 6, lambda: f"only {ports(rig)}")
    rig.quiet()
    rig.stop()
    return rig.rows()


def lose(rig: Rig, backup: str = "") -> None:
    rig.ovn.end("nb")
    (rig.ovn.home / "nb.db").unlink()
    if backup:
        (rig.ovn.home / "nb.db").write_text(backup)
    else:
        rig.ovn.create("nb", "nb")
    rig.ovn.serve("nb")


def test_a_lost_database_comes_back_as_it_was(rig: Rig, whole: Rows) -> None:
    lose(rig)
    assert not rig.rows()
    done = rig.ovnloom("rebuild", "--yes")
    assert done.returncode == 0 and DONE in done.stdout, done.stdout + done.stderr
    assert rig.rows() == whole  # UUIDs, addresses and MACs too


def test_what_is_right_is_not_touched(rig: Rig, whole: Rows) -> None:
    size = (rig.ovn.home / "nb.db").stat().st_size
    done = rig.ovnloom("rebuild", "--yes")
    assert done.returncode == 0 and done.stdout.startswith(DONE)
    assert (rig.ovn.home / "nb.db").stat().st_size == size


def test_rows_of_others_survive(rig: Rig, whole: Rows) -> None:
    rig.ovn.nbctl("ls-add", "foreign", "--", "lsp-add", "foreign", "foreign-port", "--", "lsp-add", "mall", "guest")
    foreign = {uuid for uuid in rig.rows() if uuid not in whole}
    rig.ovn.nbctl("ls-del", "ovn-default", "--", "lsp-set-addresses", "p1.yard", "unknown")
    rig.ovn.nbctl("acl-del", next(row["name"] for table, row in whole.values() if table == "Port_Group" and row.get("acls")))
    done = rig.ovnloom("rebuild", "--yes")
    assert done.returncode == 0 and DONE in done.stdout, done.stdout + done.stderr
    now = rig.rows()
    assert foreign and foreign < now.keys()
    [mall] = [uuid for uuid, (table, row) in whole.items() if (table, row.get("name")) == ("Logical_Switch", "mall")]
    [guest] = [uuid for uuid in foreign if now[uuid][1]["name"] == "guest"]
    now[mall][1]["ports"].remove(f"@{guest}")
    assert {uuid: row for uuid, row in now.items() if uuid not in foreign} == whole
    rig.ovn.nbctl("ls-del", "foreign", "--", "lsp-del", "guest")


def test_deletions_that_are_held_are_named(rig: Rig, whole: Rows) -> None:
    """Many rows of ours of which nobody knows why they should go: the brake holds here, too."""
    for number in range(80):
        rig.ovn.nbctl(
            "ls-add", f"stray{number}", "--", "set", "Logical_Switch", f"stray{number}", f"external_ids:{OWNER_TAG}=subnet/gone{number}"
        )
    done = rig.ovnloom("rebuild", "--yes")
    assert DONE in done.stdout and "nothing is left to do" not in done.stdout, done.stdout + done.stderr
    assert "80 of our " in done.stdout and "If they are to go: ovnloom approve " in done.stdout
    assert sum(row["name"].startswith("stray") for table, row in rig.rows().values() if table == "Logical_Switch") == 80
    rig.ovn.nbctl(*" -- ".join(f"ls-del stray{number}" for number in range(80)).split())
    assert rig.rows() == whole


def test_it_asks_first(rig: Rig, whole: Rows) -> None:
    rig.ovn.nbctl("lsp-set-addresses", "p1.yard", "unknown")
    before = rig.rows()
    done = rig.ovnloom("rebuild", stdin="n\n")
    assert done.returncode == 1 and "~ Logical_Switch_Port p1.yard  (pods/yard/p1)" in done.stdout
    assert rig.rows() == before
    assert rig.ovnloom("rebuild", stdin="y\n").returncode == 0
    assert rig.rows() == whole


def test_a_backup_is_brought_up_to_date(rig: Rig, whole: Rows) -> None:
    """A day old: pods have come and gone since."""
    backup = rig.ovn.run("ovsdb-client", "backup", rig.ovn.remote("nb"), "OVN_Northbound")
    rig.start()
    rig.kubectl("delete", pod("p0", "n1"))
    rig.kubectl("apply", pod("late", "n1"))
    rig.until(lambda: "late.yard" in ports(rig), lambda: "no port")
    rig.quiet()
    rig.stop()
    now = rig.rows()
    lose(rig, backup)
    assert "p0.yard" in ports(rig) and "late.yard" not in ports(rig)
    done = rig.ovnloom("rebuild", "--yes")
    assert done.returncode == 0 and DONE in done.stdout, done.stdout + done.stderr
    assert rig.rows() == now


def test_a_leader_that_hangs_is_deposed_and_comes_back(rig: Rig, whole: Rows) -> None:
    rig.start()
    rig.quiet()
    rig.signal(signal.SIGSTOP)
    rig.ovn.nbctl("lsp-set-addresses", "p1.yard", "unknown")
    before = rig.rows()
    done = rig.ovnloom("rebuild", "--yes", "--kubeconfig", rig.reader())
    assert done.returncode == 78 and "the Lease kube-ovn-controller cannot be taken" in done.stderr
    assert rig.rows() == before
    done = rig.ovnloom("rebuild", "--yes")
    assert done.returncode == 0 and DONE in done.stdout, done.stdout + done.stderr
    rig.signal(signal.SIGCONT)
    rig.kubectl("apply", pod("last", "n1"))
    rig.until(lambda: "last.yard" in ports(rig), lambda: "the controller does not work any more")
    rig.quiet()
