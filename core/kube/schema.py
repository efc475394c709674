"""The CustomResourceDefinition of a kind, from the classes of its objects and what these say of their fields (``fields.py``)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Annotated, Any

import msgspec

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.fields import Field

Schema = dict[str, Any]
READY = '.status.conditions[?(@.type=="Ready")].status'
TEXT: Schema = {"type": "string"}
_TIME: Schema = {"type": "string", "format": "date-time"}


def list_of(items: Schema) -> Schema:
    return {"type": "array", "items": items}


_EXPRESSION: Schema = {
    "type": "object",
    "properties": {"key": TEXT, "operator": TEXT, "values": list_of(TEXT)},
    "required": ["key", "operator"],
}
LabelSelector = Annotated[
    dict[str, object],
    Field(
        schema={
            "type": "object",
            "properties": {
                "matchExpressions": list_of(_EXPRESSION),
                "matchLabels": {"type": "object", "additionalProperties": TEXT},
            },
            "x-kubernetes-map-type": "atomic",
        }
    ),
]
_CONDITION: Schema = {
    "type": "object",
    "properties": {
        **dict.fromkeys(("type", "status", "reason", "message"), TEXT),
        "observedGeneration": {"type": "integer", "format": "int64"},
        "lastUpdateTime": _TIME,
        "lastTransitionTime": _TIME,
    },
    "required": ["type", "status"],
}
Conditions = Annotated[list[dict[str, Any]], Field(schema=list_of(_CONDITION))]


@dataclass(frozen=True, slots=True)
class Crd:
    """Says that a plugin defines a kind. The CustomResourceDefinition follows from the class of its objects, and from this:

    | parameter | meaning |
    |---|---|
    | ``short_names`` | for ``kubectl get`` |
    | ``columns`` | what ``kubectl get`` shows: a title, and where the value is: ``{"Subnet": ".spec.subnet"}``. ``Ready`` comes by itself |
    | ``wide_columns`` | the same for ``kubectl get -o wide`` only |
    | ``status`` | the class with the fields of ``status``, where the class of the objects has it as ``msgspec.Raw`` |
    | ``verbs`` | what the controller does with such objects, beside reading them. ``patch`` is for finalizers and annotations |
    | ``singular`` | if it is not the plural without its last letter |
    | ``scalable`` | ``True``: ``kubectl scale`` works. The kind has ``spec.replicas``, ``status.replicas`` and ``status.labelSelector`` |

    ```python
    from typing import Annotated

    from ovnloom.sdk import Crd, Field, Fields, Kind, Object, Plugin, Status, field_errors, formats, hookimpl
    from ovnloom.sdk.testing import cluster_with


    class SiteSpec(Fields):
        gateway: Annotated[str, Field("Where its traffic leaves.", required="name its router", format=formats.ADDRESS)] = ""
        vlan: Annotated[int, Field("The tag of its packets; none if empty.", minimum=1, maximum=4094)] = 0


    class Site(Object):
        spec: SiteSpec = SiteSpec()
        status: Status = Status()


    SITES = Kind("example.com", "v1", "sites", "Site", Site, ready_reason="Checked", crd=Crd(columns={"Gateway": ".spec.gateway"}))


    class SitePlugin(Plugin):
        @hookimpl
        def resource_kinds(self):
            return [SITES]

        @hookimpl
        def validate(self, obj: Site):
            return field_errors(SITES, obj)


    cluster = cluster_with(SitePlugin)
    cluster.apply("{apiVersion: example.com/v1, kind: Site, metadata: {name: a}, spec: {gateway: 10.0.0.1, vlan: 5000}}")
    [ready] = cluster.get(SITES, "a", "default").status.conditions
    assert ready["message"] == "spec.vlan: 5000 is out of range; choose 1 to 4094"
    ```
    """

    short_names: Sequence[str] = ()
    columns: Mapping[str, str] = field(default_factory=dict)
    wide_columns: Mapping[str, str] = field(default_factory=dict)
    status: type[msgspec.Struct] | None = None
    verbs: tuple[str, ...] = ("patch",)
    singular: str = ""
    scalable: bool = False


keep_older_names(__name__, crd="ovnloom.cli.crd_manifest.crd", LONGEST_WORD="ovnloom.cli.crd_manifest.LONGEST_WORD")
