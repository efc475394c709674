"""The chart's parts of the plugin interconnect, and with ``OVNLOOM_TESTS=full`` three members of ovn-ic-server."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
import yaml

from ovnloom.central.certificates import chassis_of_node
from tests.packaging.box import SCRIPTS, Box, wait_for
from tests.packaging.chart import container, find, render
from tests.thorough import FULL


def test_enable_ic_brings_the_controller_and_no_server() -> None:
    manifests = render(func={"ENABLE_IC": True})
    assert {"interconnect": {}} in yaml.safe_load(find(manifests, "ConfigMap", "ovnloom-config")["data"]["ovnloom.yaml"])["plugins"]
    assert container(manifests, "Deployment", "ovn-ic-controller")["securityContext"]["runAsNonRoot"]
    assert all(rule["resourceNames"] for rule in find(manifests, "Role", "system:ovn-ic-controller")["rules"])
    assert "ovn-ic-server" not in {manifest["metadata"]["name"] for manifest in manifests}
    assert not [manifest for manifest in render() if manifest["metadata"]["name"].startswith("ovn-ic-")]


def test_the_server_has_tls_and_no_key_of_its_cluster() -> None:
    plugin = {"interconnect": {"server": True, "transitSwitches": 3}}
    manifests = render(config={"morePlugins": plugin}, networking={"CLUSTER_NAME": "east"})
    variables = {one["name"]: one.get("value") for one in container(manifests, "Deployment", "ovn-ic-server")["env"]}
    assert (variables["ENABLE_SSL"], variables["TS_NUM"]) == ("true", "3")
    pod = find(manifests, "Deployment", "ovn-ic-server")["spec"]["template"]["spec"]
    assert [volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume] == ["ovn-ic-server-tls"]
    assert pod["automountServiceAccountToken"] is False
    for kind, name in (("Deployment", "ovn-central"), ("DaemonSet", "ovs-ovn")):
        assert {"name": "CLUSTER_NAME", "value": "east"} in container(manifests, kind, name)["env"]


@pytest.mark.parametrize("cluster", ["", "east"])
def test_a_node_and_the_signer_derive_the_same_chassis(tmp_path: Path, cluster: str) -> None:
    line = next(line for line in (SCRIPTS / "start-ovs.sh").read_text().splitlines() if "uuid5" in line)
    subprocess.run(["bash", "-c", f"C={tmp_path} NODE_NAME=n1 CLUSTER_NAME={cluster}\n{line}"], check=True)
    assert (tmp_path / "system-id.conf").read_text().strip() == chassis_of_node("n1", cluster) != chassis_of_node("n1", "west")


if FULL:

    @pytest.mark.ovn
    @pytest.mark.node
    def test_three_members_outlive_one(box: Box, tmp_path: Path) -> None:
        def environment(number: int) -> dict[str, str]:
            own = {"RUN_DIR": f"/tmp/run{number}", "DB_DIR": f"/tmp/db{number}", "POD_IP": f"127.0.0.{number}"}
            return {**own, "NODE_IPS": "127.0.0.1,127.0.0.2,127.0.0.3", "TS_NUM": "2", "ELECTION_TIMER": "1000"}

        members = {number: box.start("start-ic-db.sh", tmp_path / "log", environment(number)) for number in (1, 2, 3)}
        for number in members:
            wait_for(lambda number=number: box.succeeds("bash", "/mnt/start-ic-db.sh", "ready", **environment(number)))
        assert box.end(members[1]) == 0
        box.run("ovn-ic-sbctl", "-t", "60", "--db=tcp:127.0.0.2:6646,tcp:127.0.0.3:6646", "create", "Availability_Zone", "name=az1")
        switches = box.run("ovn-ic-nbctl", "-t", "60", "--db=tcp:127.0.0.2:6645,tcp:127.0.0.3:6645", "list", "Transit_Switch")
        assert "169.254.100.0/24,fe80:a9fe:64::/112" in switches and "169.254.101.0/24,fe80:a9fe:65::/112" in switches
