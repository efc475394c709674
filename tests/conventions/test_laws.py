"""Each law finds the mistake that it is for, and passes the same plugin without that mistake."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property

import msgspec
import pytest

from ovnloom.sdk import (
    IPS,
    PODS,
    SUBNETS,
    AddressRequest,
    Annotations,
    ClusterConfig,
    Contribution,
    Kind,
    Object,
    Plugin,
    Pod,
    Row,
    View,
    address_record,
    hookimpl,
    ip_object,
    key_of,
    laws,
    with_recorded_addresses,
)
from ovnloom.sdk.testing import FakeCluster, node
from tests.conventions.test_plugins import installed


class Site(Object):
    status: msgspec.Raw = msgspec.Raw(b"{}")


SITES = Kind("example.com", "v1", "sites", "Site", Site, namespaced=False)
EXAMPLE = [
    {"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": name, "annotations": {"team": "Blue"}}}
    for name in ("north", "south")
]


class Careful(Plugin):
    """Gives each Site an address and a port group, and each Pod a port group."""

    name = "sites"

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [SITES, SUBNETS, PODS, IPS]

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, Site):
            return None
        return [with_recorded_addresses(AddressRequest(f"site-{obj.metadata.name}", ("ovn-default",)), obj, view)]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Site):
            yield from self.of_site(obj, view)
        if isinstance(obj, Pod):
            yield from self.of_pod(obj, view)

    def of_site(self, site: Site, view: View) -> Iterator[Contribution]:
        yield Row("Port_Group", {"name": site.metadata.name, "external_ids": {"team": self.team_of(site)}})
        if lease := view.lease(f"site-{site.metadata.name}"):
            yield ip_object(lease, pod=site.metadata.name, namespace="", node="", pod_type="Site")
            yield address_record(lease)

    def of_pod(self, pod: Pod, view: View) -> Iterator[Contribution]:
        yield Row("Port_Group", {"name": f"pod.{pod.metadata.namespace}".replace("-", ".")})

    def team_of(self, site: Site) -> str:
        return site.metadata.annotations.get("team", "none")


class CorrectsItsAuthor(Careful):
    def of_site(self, site: Site, view: View) -> Iterator[Contribution]:
        yield from super().of_site(site, view)
        yield Annotations(key_of(SITES, site), {"team": self.team_of(site).lower()})


class RecordsNoAddress(Careful):
    def of_site(self, site: Site, view: View) -> Iterator[Contribution]:
        return (contribution for contribution in super().of_site(site, view) if not isinstance(contribution, Annotations))


class RemembersTheTeam(Careful):
    @cached_property
    def first_teams(self) -> dict[str, str]:
        return {}

    def team_of(self, site: Site) -> str:
        return self.first_teams.setdefault(site.metadata.name, super().team_of(site))


class ReportsTheFirstTeam(RemembersTheTeam):
    def team_of(self, site: Site) -> str:
        return Careful.team_of(self, site)

    @hookimpl
    def status(self, obj: Object, view: View) -> dict[str, object] | None:
        return {"team": super().team_of(obj)} if isinstance(obj, Site) else None


class ForgetsOtherTenants(Careful):
    def of_pod(self, pod: Pod, view: View) -> Iterator[Contribution]:
        if view.get(SITES, "north") is None:
            yield from super().of_pod(pod, view)


def scenario(plugin: type[Careful]) -> laws.Scenario:
    base = installed("subnet")

    def plugins() -> list[Plugin]:
        return [*base.enabled(), plugin(None, ClusterConfig())]

    def new_cluster() -> laws.InMemory:
        fake = FakeCluster(*plugins())
        fake.apply(node("n1"))
        return laws.InMemory(fake, plugins)

    return replace(base.scenario(), objects=EXAMPLE, plugins=plugins, new_cluster=new_cluster, seed=0, steps=12)


@pytest.mark.parametrize(
    ("law", "careless", "words"),
    [
        (laws.apply_again, CorrectsItsAuthor, "its author wrote metadata.annotations.team: Blue, and now it is blue"),
        (laws.restore, RecordsNoAddress, "restored in the same cluster, site-north has"),
        (laws.history, RemembersTheTeam, "external_ids:team="),
        (laws.history, ReportsTheFirstTeam, "status.team="),
        (laws.bystanders, ForgetsOtherTenants, "a bystander lacks Port_Group `pod.bystander`"),
    ],
)
def test_a_law_finds_its_mistake(law: Callable[[laws.Scenario], Iterator[str]], careless: type[Careful], words: str) -> None:
    assert not list(law(scenario(Careful)))
    assert words in "\n".join(law(scenario(careless)))
