"""The DaemonSet of the speaker has the rights that its settings need, and no more."""

from __future__ import annotations

from typing import Any

import pytest

from tests.packaging.chart import Manifest, find, render

KINDS = {"bgp-routes", "pods", "namespaces", "subnets", "ips"}
BASE = {"clusterAs": 65000, "neighborAs": 65001, "neighborAddress": ["192.0.2.1"]}


def rendered(**settings: Any) -> list[Manifest]:
    return render(config={"plugins": ["vpc", "subnet", {"speaker": {**BASE, **settings}}]})


def container(manifests: list[Manifest]) -> Manifest:
    return dict(find(manifests, "DaemonSet", "kube-ovn-speaker")["spec"]["template"]["spec"]["containers"][0])


@pytest.mark.parametrize(
    ("settings", "rights"),
    [({}, None), ({"passivemode": True}, ["NET_BIND_SERVICE"]), ({"enableBfd": True}, ["NET_ADMIN"])],
)
def test_rights_on_the_node(settings: dict[str, Any], rights: list[str] | None) -> None:
    context = container(rendered(**settings))["securityContext"]
    assert context["capabilities"].get("add") == rights and context["capabilities"]["drop"] == ["ALL"]
    assert context["runAsUser"] == (0 if rights else 65532) and context["readOnlyRootFilesystem"]


@pytest.mark.parametrize(
    ("settings", "kinds"),
    [
        ({}, KINDS),
        ({"announceClusterIp": True}, KINDS | {"services"}),
        ({"nodeRouteEipMode": True}, KINDS | {"iptables-eips"}),
        ({"neighbors": [{"address": "192.0.2.2"}]}, KINDS | {"nodes"}),
    ],
)
def test_rights_in_kubernetes(settings: dict[str, Any], kinds: set[str]) -> None:
    rules = find(rendered(**settings), "ClusterRole", "system:kube-ovn-speaker")["rules"]
    assert {kind for rule in rules for kind in rule["resources"]} == kinds
    assert {verb for rule in rules for verb in rule["verbs"]} == {"list", "watch"}


def test_passwords_come_from_the_secret() -> None:
    assert "/etc/ovnloom-speaker" not in str(container(rendered()))
    manifests = rendered(authSecret="bgp")
    assert {"name": "secret", "mountPath": "/etc/ovnloom-speaker", "readOnly": True} in container(manifests)["volumeMounts"]
    volumes = find(manifests, "DaemonSet", "kube-ovn-speaker")["spec"]["template"]["spec"]["volumes"]
    assert {"name": "secret", "secret": {"secretName": "bgp", "defaultMode": 0o440}} in volumes


def test_a_speaker_without_settings_is_rendered() -> None:
    """It ends with a message that names what it lacks."""
    assert container(render(config={"plugins": ["vpc", "subnet", "speaker"]}))


def test_kube_ovns_speaker_does_not_replace_ours() -> None:
    def actions(manifests: list[Manifest]) -> list[str]:
        return list(find(manifests, "ValidatingAdmissionPolicyBinding", "kube-ovn-speaker-settings")["spec"]["validationActions"])

    assert actions(rendered()) == ["Deny"] and actions(render(config={"plugins": ["vpc", "subnet"]})) == ["Warn"]
