"""etcd is restored from a backup while the controller runs: it goes on from what the API server holds now, and the books are right."""

from __future__ import annotations

import json

import pytest

from tests.functional.plan.rig import Json, Rig
from tests.functional.plan.test_plan import obj, subnet

pytestmark = [pytest.mark.ovn, pytest.mark.kube]

ADDRESS, IPS = "ovn.kubernetes.io/ip_address", "/apis/kubeovn.io/v1/ips"


def pod(name: str, address: str = "") -> Json:
    meta = {"annotations": {ADDRESS: address}} if address else {}
    return obj("v1", "Pod", name, "mine", meta=meta, spec={"nodeName": "n1", "containers": [{"name": "c", "image": "none"}]})


def addresses(rig: Rig) -> dict[str, str]:
    """Of each pod that the API server holds; empty, if it has none yet."""
    items = json.loads(rig.api.request("GET", "/api/v1/namespaces/mine/pods"))["items"]
    served = {one["metadata"]["name"]: one["metadata"].get("annotations", {}) for one in items}
    return {name: notes.get(ADDRESS, "") if "ovn.kubernetes.io/routed" in notes else "" for name, notes in served.items()}


def ledger(rig: Rig) -> dict[str, str]:
    items = json.loads(rig.api.request("GET", IPS))["items"]
    return {one["spec"]["podName"]: one["spec"]["ipAddress"] for one in items if one["spec"]["namespace"] == "mine"}


def ports(rig: Rig) -> dict[str, str]:
    rows = [row for table, row in rig.rows().values() if table == "Logical_Switch_Port" and row["name"].endswith(".mine")]
    return {row["name"].removesuffix(".mine"): str(row["addresses"]).partition(" ")[2] for row in rows}


@pytest.mark.on_demand
def test_pods_of_both_stories_are_treated_right(rig: Rig) -> None:
    rig.kubectl("apply", obj("v1", "Namespace", "mine"), subnet("mine", cidrBlock="10.40.0.0/24", namespaces=["mine"]))
    rig.until(lambda: "mine" in str(rig.rows()), lambda: "no switch")
    rig.kubectl("apply", *(pod(f"stays-{n}") for n in range(3)), *(pod(f"back-{n}") for n in range(3)))
    rig.until(lambda: all(addresses(rig).values()), lambda: f"{addresses(rig)}")
    before = addresses(rig)
    rig.api.back_up()
    rig.kubectl("delete", *(pod(f"back-{n}") for n in range(3)))
    rig.until(lambda: len(ports(rig)) == 3, lambda: f"{ports(rig)}")
    rig.kubectl("apply", *(pod(f"lost-{n}", before[f"back-{n}"]) for n in range(3)), *(pod(f"lost-{n}") for n in range(3, 8)))
    rig.until(lambda: all(addresses(rig).values()), lambda: f"{addresses(rig)}")
    rig.api.restore()
    rig.kubectl("apply", *(pod(f"new-{n}") for n in range(4)))

    def settled() -> bool:
        now = addresses(rig)
        return all(now.values()) and ledger(rig) == now == ports(rig)

    rig.until(settled, lambda: f"pods {addresses(rig)}\nledger {ledger(rig)}\nports {ports(rig)}")
    now = addresses(rig)
    assert now.keys() == {*before, *(f"new-{n}" for n in range(4))}
    assert {name: now[name] for name in before} == before
    assert len(set(now.values())) == len(now)
    rig.quiet()
    done = rig.ovnloom("ipam", "audit", "--subnet", "mine")
    assert done.returncode == 0, done.stdout + done.stderr
