"""A plugin with a bug on either side, for the tests of alerts: it takes for granted that its annotation is a number."""

from collections.abc import Iterable

from ovnloom.sdk import NAMESPACES, Kind, Namespace, Plugin, Pod, Row, hookimpl
from ovnloom.sdk.node import Route

ANNOTATION = "example.com/number"


class FaultyPlugin(Plugin):
    only_annotated = {NAMESPACES: [ANNOTATION]}

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Namespace]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Namespace) -> Iterable[Row]:
        yield Row("Address_Set", {"name": f"number_{int(obj.metadata.annotations[ANNOTATION])}"})


class FaultyAgent(Plugin):
    @hookimpl
    def pod_routes(self, pod: Pod, interface: str) -> Iterable[Route]:
        if number := pod.metadata.annotations.get(ANNOTATION):
            yield Route(f"198.51.100.{int(number)}/32", interface)
