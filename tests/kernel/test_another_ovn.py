"""The upgrade from OVN 25.03 and the way back, while a Pod pings every 10 ms and holds a TCP connection through a Service and a policy."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from ovnloom.sandbox.roots import ovn_packages
from tests.packaging.box import wait_for
from tests.packaging.conftest import product_root
from tests.packaging.switches import Masters, SwitchNode, connects, small_cluster, traffic

pytestmark = [pytest.mark.kernel, pytest.mark.on_demand]
EARLIER = "25.03"


def northd_version(masters: Masters) -> str:
    return masters.shell("ovn-sbctl -t 60 get SB_Global . options:northd_internal_version").strip('"')


def schemas(masters: Masters) -> str:
    return masters.shell("ovsdb-client -t 60 get-schema-version tcp:192.0.2.1:6641 OVN_Northbound")


def check_that_changes_arrive(masters: Masters, client: SwitchNode) -> None:
    masters.shell("ovn-nbctl -t 100 --wait=hv acl-add net to-lport 1002 'tcp.flags == 0x002' drop")
    wait_for(lambda: not connects(client))
    masters.shell("ovn-nbctl -t 100 --wait=hv acl-del net to-lport 1002 'tcp.flags == 0x002'")
    wait_for(lambda: connects(client))


@pytest.mark.parametrize("members", [1, 3])
def test_pods_lose_nothing(tmp_path: Path, members: int) -> None:
    assert ovn_packages().stem != EARLIER, "OVNLOOM_OVN has to name newer packages"
    has_newer_northd = not ovn_packages().stem.startswith(EARLIER)
    subprocess.run(["modprobe", "-a", "openvswitch", "geneve"], check=True)
    with small_cluster(product_root(), "system", tmp_path, members, earlier=True) as (masters, server, client):
        earlier_schemas = schemas(masters)

        with traffic(client) as lost:
            masters.replace_all(earlier=False)
            wait_for(lambda: northd_version(masters).startswith(EARLIER) != has_newer_northd)
            for node in (client, server):
                old = node.owner
                node.start().wait_started()
                old.end()
        assert lost.pings == 0
        assert (schemas(masters) != earlier_schemas) == has_newer_northd
        check_that_changes_arrive(masters, client)

        with traffic(client) as lost:
            newer = client.owner
            too_early = client.start(earlier=True)  # Helm replaces all parts at once
            newer.wait_logged("it gets the switch when ovn-northd is no newer")
            if has_newer_northd:
                assert newer.runs_all()
            masters.replace_all(earlier=True)
            too_early.wait_started()
            assert northd_version(masters).startswith(EARLIER)
            newer.end()
            newer = server.owner
            server.start(earlier=True).wait_started()
            newer.end()
        assert lost.pings == 0 and schemas(masters) == earlier_schemas
        check_that_changes_arrive(masters, client)
