"""Whatever comes and goes, in any order: a controller that starts anew would change nothing, and no address has two holders."""

from __future__ import annotations

from collections import Counter
from typing import Any

from hypothesis import given, seed
from hypothesis import strategies as st

from ovnloom.plugins.vip.model import AAPS, VIP, VIPS
from ovnloom.sdk import IPS, PODS
from ovnloom.sdk.names import IP_ADDRESS, IP_POOL
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.generated import examples

ADDRESSES = st.sampled_from([f"10.16.0.{last}" for last in range(2, 9)])
NOTES = st.sampled_from([{}, {}, {IP_POOL: "p"}, {AAPS: "v"}, {VIP: "v"}, {VIP: "w"}, {IP_ADDRESS: "10.16.0.4"}])
NAMES = st.sampled_from("abcd")


def made(kind: str, name: str, **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": {"subnet": "ovn-default", **spec}}


STEPS = st.one_of(
    st.builds(lambda name, notes: pod(name, annotations=notes), NAMES, NOTES),
    st.builds(lambda first, last: made("IPPool", "p", ips=sorted({first, last}), enableAddressSet=True), ADDRESSES, ADDRESSES),
    st.builds(lambda name, address: made("Vip", name, namespace="default", v4ip=address), st.sampled_from("vw"), ADDRESSES),
    st.builds(lambda name, address: made("IP", f"{name}.default", v4IpAddress=address), NAMES, ADDRESSES),
    st.tuples(st.sampled_from([PODS, VIPS, IPS]), NAMES | st.sampled_from("vw")),
)


def play(cluster: FakeCluster, step: Any) -> None:
    if isinstance(step, tuple):
        kind, name = step
        name = f"{name}.default" if kind is IPS else name
        namespace = "default" if kind is PODS else ""
        if cluster.get(kind, name, namespace):
            cluster.delete(kind, name, namespace)
    elif step["kind"] not in ("Pod", "IP") or not cluster.get(
        PODS if step["kind"] == "Pod" else IPS, step["metadata"]["name"], step["metadata"].get("namespace", "")
    ):
        cluster.apply(step)


@seed(1)
@examples(10, full=40)
@given(st.lists(STEPS, max_size=14))
def test_a_new_controller_changes_nothing(steps: list[Any]) -> None:
    cluster = default_cluster()
    for step in steps:
        play(cluster, step)
    assert not [failure for failure in cluster.failures if failure.reason == "PluginFailed"]
    ports = cluster.rows("Logical_Switch_Port").items()
    holders = Counter(part for _, port in ports if not port["type"] for entry in port["addresses"] for part in str(entry).split()[1:])
    assert not [address for address, number in holders.items() if number > 1]
    again = cluster.restarted()
    assert not again.units
    assert not [write for write in again.writes if write.verb != "status"]
