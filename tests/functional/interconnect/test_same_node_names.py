"""ovn-northd binds the port of a machine that migrates, while gateways of another cluster have the names of both nodes."""

from __future__ import annotations

import pytest

from ovnloom.plugins.interconnect.plugin import InterconnectPlugin
from ovnloom.sdk.names import CHASSIS
from ovnloom.sdk.testing import cluster_with, node
from tests.functional.ovn_server import Ovn, ovn
from tests.plugins.interconnect.test_interconnect import config, status
from tests.plugins.subnet.test_live_migration import PORT, Machine

__all__ = ["ovn"]
pytestmark = pytest.mark.ovn


def test_a_migration_stays_in_its_cluster(ovn: Ovn) -> None:
    cluster = cluster_with(InterconnectPlugin)
    cluster.apply(*(node(f"n{number}", f"192.0.2.{number}", annotations={CHASSIS: f"c{number}"}) for number in (2, 3)), config(), status())
    commands = list[str]()
    for number in (2, 3):
        commands += f"-- chassis-add c{number} geneve 192.0.2.{number} -- set Chassis c{number} hostname=n{number}".split()
        # As ovn-ic writes it. Of two chassis with one host name, ovn-northd finds that with the lower UUID.
        commands += f"-- --id=@end{number} create Encap type=geneve ip=198.51.100.{number} chassis_name=far{number}".split()
        commands += f"-- --id=00000000-0000-4000-8000-00000000000{number} create Chassis name=far{number} hostname=n{number}".split()
        commands += [f"encaps=@end{number}", "other_config:is-remote=true"]
    ovn.sbctl(*commands)
    ovn.northd()
    ovn.nbctl("ls-add", "lab", "--", "lsp-add", "lab", PORT)
    source, target = ovn.sbctl("get", "Chassis", "c2", "_uuid", "--", "get", "Chassis", "c3", "_uuid").split()

    def compiled(*columns: str) -> list[str]:
        options = cluster.rows("Logical_Switch_Port")[PORT]["options"]
        assert isinstance(options, dict)
        ovn.nbctl("--wait=sb", "lsp-set-options", PORT, *(f"{key}={value}" for key, value in options.items()))
        return ovn.sbctl("--bare", f"--columns={','.join(columns)}", "list", "Port_Binding", PORT).split()

    machine = Machine(cluster)
    machine.start("n2")
    assert not compiled("chassis"), "a port with one node is left to the ovn-controller of that name"
    ovn.sbctl("lsp-bind", PORT, "c2")
    machine.schedule("n3")
    assert compiled("chassis", "requested_chassis", "requested_additional_chassis") == [source, source, target]
    ovn.sbctl("set", "Port_Binding", PORT, f"chassis={target}")
    machine.hand_over()
    machine.complete()
    assert compiled("chassis") == [target]
