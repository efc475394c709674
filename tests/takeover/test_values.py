"""The values of our chart, for flags as Kube-OVN's charts write them."""

from __future__ import annotations

import pytest

from ovnloom.cli.migrate.objects import AGENT, CENTRAL, CONTROLLER, MAIN_PARTS, Json, named, pod_spec
from ovnloom.cli.migrate.values import chart_values, demands_more_of_tls, main_workloads, unserved_values


def installation(*flags: str, of: str = CONTROLLER) -> list[Json]:
    def workload(name: str) -> Json:
        pod = {"containers": [{"args": flags if name == of else ()}]}
        return {"kind": "Deployment", "metadata": {"name": name, "namespace": "kube-system"}, "spec": {"template": {"spec": pod}}}

    return [*map(workload, MAIN_PARTS)]


@pytest.mark.parametrize(("written", "in_effect"), [("lax", "lax"), ('"standard"', "standard"), ('"lax"', "standard")])
def test_policies_are_enforced_as_before(written: str, in_effect: str) -> None:
    assert chart_values(installation(f"--np-enforcement={written}"))["func"]["NP_ENFORCEMENT"] == in_effect


def test_only_features_that_somebody_turned_on_block_a_takeover() -> None:
    assert not unserved_values(installation("--enable-external-vpc=true", "--enable-ovn-ipsec=false"))
    assert unserved_values(installation("--enable-ovn-ipsec=true")) == {"func": {"ENABLE_OVN_IPSEC": True}}


def test_tunnels_without_checksums_block_a_takeover() -> None:
    assert not unserved_values(installation("--encap-checksum=true", of=AGENT))
    assert unserved_values(installation("--encap-checksum=false", of=AGENT)) == {"func": {"ENCAP_CHECKSUM": False}}


def test_a_limit_of_the_mtu_blocks_a_takeover() -> None:
    assert not unserved_values(installation("--max-mtu=0", of=AGENT))
    assert unserved_values(installation("--max-mtu=1400", of=AGENT)) == {"networking": {"maxMtu": 1400}}


@pytest.mark.parametrize(
    ("variables", "differs"),
    [
        ({"ENABLE_SSL": "false", "TLS_MIN_VERSION": "TLS13", "TLS_CURVE_PREFERENCES": "X25519MLKEM768"}, False),
        ({"ENABLE_SSL": "true", "TLS_MIN_VERSION": "TLS13"}, True),
        ({"ENABLE_SSL": "true", "TLS_CURVE_PREFERENCES": "X25519MLKEM768"}, True),
        ({"ENABLE_SSL": "true", "TLS_MIN_VERSION": "TLS12"}, False),
    ],
)
def test_stricter_tls_is_a_difference_if_tls_is_on(variables: dict[str, str], differs: bool) -> None:
    workloads = installation()
    [container] = pod_spec(named(workloads, "Deployment", CENTRAL))["containers"]
    container["env"] = [{"name": name, "value": value} for name, value in variables.items()]
    assert demands_more_of_tls(main_workloads(workloads)) == differs
    assert not unserved_values(workloads)
