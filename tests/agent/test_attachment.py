"""What an agent believes of a running pod's annotations."""

from __future__ import annotations

import pytest

from ovnloom.agent.pods.attachment import PublishedAttachment, attachment_of
from ovnloom.core.kube.kinds import Ip, Pod
from ovnloom.core.kube.names import IP_ADDRESS, NETWORKS, OWNER_UID
from ovnloom.core.kube.resource import Metadata, OwnerReference
from ovnloom.sdk.names import MACHINE_PODS


def test_the_addresses_of_a_running_pod_are_those_that_it_started_with() -> None:
    written = PublishedAttachment(Pod(metadata=Metadata(name="web", annotations={IP_ADDRESS: "192.0.2.1", "a": "b"})))
    believed = written.with_addresses("10.16.0.5").pod.metadata.annotations
    assert believed == {IP_ADDRESS: "10.16.0.5", "a": "b"}
    assert written.with_addresses("") is written, "a port of an earlier version says nothing"


@pytest.mark.parametrize("provider", ["blue.d.ovn", "blue.d"])
def test_a_second_interface_never_gets_the_addresses_of_the_first(provider: str) -> None:
    """It waits for its own."""
    annotations = {NETWORKS: "blue@net1,blue@net2", f"{provider}.kubernetes.io/allocated": "true"}
    pod = Pod(metadata=Metadata(name="web", namespace="d", annotations=annotations))
    assert [attachment_of(pod, provider, name).provider for name in ("net1", "net2")] == [provider, f"{provider}.net2"]


@pytest.mark.parametrize(("pods", "confirmed"), [("source,target", True), ("source", None), ("", None), (None, True)])
def test_a_pod_of_a_virtual_machine_has_its_port_only_if_the_ip_object_names_it(pods: str | None, confirmed: bool | None) -> None:
    """An older controller names no pods."""
    owner = OwnerReference("VirtualMachineInstance", "db", "run", controller=True)
    target = Pod(metadata=Metadata(name="launcher", uid="target", owner_references=[owner]))
    ip = Ip(metadata=Metadata(annotations={OWNER_UID: "run", **({} if pods is None else {MACHINE_PODS: pods})}))
    assert PublishedAttachment(target).confirmed_by(ip) is confirmed
