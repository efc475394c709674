"""What a node of the cluster can do with all that is on it, and how its certificate is renewed."""

from __future__ import annotations

from tests.e2e.cluster import SYSTEM, Cluster, Json
from tests.thorough import on_demand

KEYS = ("-p", "/etc/openvswitch/node.pem", "-c", "/etc/openvswitch/node.pem", "-C", "/etc/openvswitch/ca.pem")
RUNNING = "cat /run/ovn/ovn-controller.pid; ovn-appctl -t /run/ovn/ovn-controller.$(cat /run/ovn/ovn-controller.pid).ctl connection-status"


def switch(cluster: Cluster, pod: Json, command: str) -> str:
    """What *command* says in the pod of ovs-ovn, good or bad."""
    return cluster.kubectl("-n", SYSTEM, "exec", pod["metadata"]["name"], "--", "bash", "-c", f"{command} 2>&1 || true").strip()


def worker(cluster: Cluster) -> Json:
    """The pod of ovs-ovn of a node without databases."""
    masters = {pod["spec"]["nodeName"] for pod in cluster.all("pod", SYSTEM, "-l", "app=ovn-central")}
    return next(pod for pod in cluster.all("pod", SYSTEM, "-l", "app=ovs") if pod["spec"]["nodeName"] not in masters)


def test_a_node_changes_its_own_chassis_only(cluster: Cluster) -> None:
    pod = worker(cluster)
    southbound = switch(cluster, pod, "ovs-vsctl get Open_vSwitch . external_ids:ovn-remote").strip('"')
    own = switch(cluster, pod, "cat /etc/openvswitch/system-id.conf")
    sbctl = " ".join(("ovn-sbctl", "--no-leader-only", "-t", "60", *KEYS, f"--db={southbound}"))
    chassis = switch(cluster, pod, f"{sbctl} --bare --columns=name list Chassis").split()
    assert own in chassis and len(chassis) == len(cluster.plan.nodes)
    other = next(name for name in chassis if name != own)
    assert "permission error" in switch(cluster, pod, f"{sbctl} set Chassis {other} external_ids:a=b")
    for port in (6641, 6642, 6643, 6644):
        remote = southbound.replace(":6649", f":{port}").split(",")[0]
        assert "OVN" not in switch(cluster, pod, f"ovsdb-client -t 3 {' '.join(KEYS)} list-dbs {remote}")
    assert switch(cluster, pod, "ls /var/run/former-tls") == ""


@on_demand
def test_a_certificate_is_renewed_without_a_restart(cluster: Cluster) -> None:
    pod = worker(cluster)
    cluster.eventually(lambda: switch(cluster, pod, RUNNING).endswith("\nconnected"), "a connection")
    process = switch(cluster, pod, RUNNING).split()[0]
    before = switch(cluster, pod, "openssl x509 -in /etc/openvswitch/node.pem -noout -serial")
    switch(cluster, pod, "ovnloom certificate /etc/openvswitch --chassis $(cat /etc/openvswitch/system-id.conf) --renew")
    assert switch(cluster, pod, "openssl x509 -in /etc/openvswitch/node.pem -noout -serial") != before
    # the databases end each connection: ovn-controller makes a new one, with the new certificate
    for central in cluster.all("pod", SYSTEM, "-l", "app=ovn-central"):
        words = "ovs-appctl -t /run/ovn/nodes.ctl ovsdb-server/reconnect"
        cluster.kubectl("-n", SYSTEM, "exec", central["metadata"]["name"], "--", *words.split())
    cluster.eventually(lambda: switch(cluster, pod, RUNNING).split() == [process, "connected"], "a connection with the new certificate")
