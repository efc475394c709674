"""A rate for the log of a policy is a meter, whose bands OVN's server wants to be there from the beginning."""

from __future__ import annotations

import pytest

from ovnloom.sdk.testing import pod
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.acl.test_vectors import empty
from tests.plugins.acl.words import network_policy, node

pytestmark = pytest.mark.ovn


@pytest.mark.parametrize("name", ["web", "a" * 253])
async def test_the_server_takes_a_policy_with_a_limited_log(ovn: Ovn, connect: Open, name: str) -> None:
    recorder = Recorder(empty())
    notes = {"ovn.kubernetes.io/enable_log": "true", "ovn.kubernetes.io/acl_log_meter_rate": "9"}
    session = await connect(ovn.remote("nb"))
    recorder.world.apply(node("n1"), pod("p"), network_policy(name, annotations=notes))
    await recorder.write(session)
    assert set(ovn.nbctl("--bare", "--columns=rate", "list", "Meter_Band").split()) == {"100", "9"}
    recorder.world.apply(network_policy(name, annotations={**notes, "ovn.kubernetes.io/acl_log_meter_rate": "7"}))
    await recorder.write(session)
    assert set(ovn.nbctl("--bare", "--columns=rate", "list", "Meter_Band").split()) == {"100", "7"}
    recorder.world.apply(network_policy(name, annotations={**notes, "ovn.kubernetes.io/enable_log": "false"}))
    await recorder.write(session)
    assert ovn.nbctl("--bare", "--columns=name", "list", "Meter").split() == ["acl-log"]
