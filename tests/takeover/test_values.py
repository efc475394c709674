"""The values of our chart, for flags as Kube-OVN's charts write them."""

from __future__ import annotations

import pytest

from ovnloom.cli.migrate.objects import CONTROLLER, MAIN_PARTS, Json
from ovnloom.cli.migrate.values import chart_values, unserved_values


def installation(*flags: str) -> list[Json]:
    def workload(name: str) -> Json:
        pod = {"containers": [{"args": flags if name == CONTROLLER else ()}]}
        return {"kind": "Deployment", "metadata": {"name": name, "namespace": "kube-system"}, "spec": {"template": {"spec": pod}}}

    return [*map(workload, MAIN_PARTS)]


@pytest.mark.parametrize(("written", "in_effect"), [("lax", "lax"), ('"standard"', "standard"), ('"lax"', "standard")])
def test_policies_are_enforced_as_before(written: str, in_effect: str) -> None:
    assert chart_values(installation(f"--np-enforcement={written}"))["func"]["NP_ENFORCEMENT"] == in_effect


def test_only_features_that_somebody_turned_on_block_a_takeover() -> None:
    assert not unserved_values(installation("--enable-external-vpc=true", "--enable-ovn-ipsec=false"))
    assert unserved_values(installation("--enable-ovn-ipsec=true")) == {"func": {"ENABLE_OVN_IPSEC": True}}
