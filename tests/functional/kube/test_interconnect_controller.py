"""The program of ovn-ic-controller, started as the chart starts it. ``tests/functional/interconnect`` has clusters that it joins."""

from __future__ import annotations

import json
import os
import select
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from ovnloom.sandbox.ready import until
from tests.functional.apiserver import ApiServer
from tests.thorough import on_demand

pytestmark = [pytest.mark.kube, on_demand]


def test_with_vxlan_it_does_not_connect_to_the_shared_databases(apiserver: ApiServer, namespace: str, tmp_path: Path) -> None:
    config_maps, config = f"/api/v1/namespaces/{namespace}/configmaps", tmp_path / "ovnloom.yaml"
    plugins = ["vpc", "subnet", "node", {"interconnect": {"tls": False}}]
    config.write_text(json.dumps({"cluster": {"namespace": namespace, "tunnelType": "vxlan"}, "plugins": plugins}))
    with socket.create_server(("127.0.0.1", 0)) as databases:
        port = str(databases.getsockname()[1])
        data = {"enable-ic": "true", "az-name": "az1", "gw-nodes": "n1", "ic-db-host": "127.0.0.1", "ic-nb-port": port, "ic-sb-port": port}
        apiserver.request("POST", config_maps, {"metadata": {"name": "ovn-ic-config"}, "data": data})
        apiserver.request("POST", config_maps, {"metadata": {"name": "ovn-ic-status"}, "data": {"status": '{"problems": ["earlier"]}'}})

        def has_connected() -> bool:
            return bool(select.select([databases], [], [], 0)[0])

        def has_cleared_its_status() -> bool:
            return not json.loads(apiserver.request("GET", f"{config_maps}/ovn-ic-status")).get("data")

        options = [f"--nb=unix:{tmp_path}/nb", f"--sb=unix:{tmp_path}/sb", f"--run={tmp_path}", f"--kubeconfig={apiserver.kubeconfig}"]
        argv = [sys.executable, "-c", "from ovnloom.cli.main import main; main()", "interconnect", "controller", *options]
        with subprocess.Popen(argv, env={**os.environ, "OVNLOOM_CONFIG": str(config)}) as program:
            try:
                until(lambda: has_connected() or has_cleared_its_status(), "it does not read its ConfigMaps", 60)
            finally:
                program.kill()
        assert not has_connected()
