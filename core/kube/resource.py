"""Kubernetes objects as ovnloom sees them: structs that name only the fields somebody reads.

Every field has a default, because a watch bookmark carries nothing but a resource version. ``status`` of a kind whose
status we write is kept as raw JSON: it is compared when a status is published and never makes an object "changed".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from inspect import signature
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeVar

import msgspec

from ovnloom.core.base.renamed import also_named
from ovnloom.core.kube.schema import Conditions, Crd


class OwnerReference(msgspec.Struct, rename="camel", frozen=True):
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool = False
    api_version: str = ""
    block_owner_deletion: bool = False


class Metadata(msgspec.Struct, rename="camel"):
    """The ``metadata`` of an object, as Kubernetes has it. Times are text: ``2026-01-31T12:00:00Z``."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    generation: int = 0
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}
    finalizers: list[str] = []
    owner_references: list[OwnerReference] = []


class Object(msgspec.Struct, rename="camel"):
    """Base of the class of every kind. A kind of yours adds ``spec`` and ``status``, if you read them.

    All plugins share the objects that they read. Never change one.
    """

    metadata: Metadata = msgspec.field(default_factory=Metadata)


def older_first(obj: Object) -> tuple[str, str, str]:
    """For ``sorted`` and ``min``: orders objects by age, and those of the same second by name. Of two that exclude each other the older one
    counts.
    """
    meta = obj.metadata
    return meta.creation_timestamp or "", meta.namespace, meta.name


if TYPE_CHECKING:

    class Fields(msgspec.Struct, rename="camel"):
        pass

else:  # frozen, or it could be no default; to mypy every class that has this base would have to say so, too

    class Fields(msgspec.Struct, rename="camel", frozen=True):
        """Base of what a kind of yours has in its ``spec`` or ``status``, and of what is in there.

        Name the fields that you read, each with a default: ``target_port: str = ""`` is ``targetPort`` in YAML. Where
        Kubernetes writes more capitals, say the name: ``cluster_ip: str = msgspec.field(default="", name="clusterIP")``.
        """


class Status(Fields):
    """Base of the ``status`` of a kind of yours. Add the fields that you read: ``class SiteStatus(Status): address: str = ""``.

    The hook ``status`` works for kinds whose ``status`` has this base.
    """

    conditions: Conditions = []


@cache
def has_published_status(struct: type[Object]) -> bool:
    """Returns whether the hook ``status`` is called for a kind: its *struct* has ``status`` as a whole, or at least the conditions."""
    for member in msgspec.structs.fields(struct):
        if member.name == "status":
            return isinstance(member.type, type) and issubclass(member.type, msgspec.Raw | Status)
    return False


T = TypeVar("T", bound=Object)
T_co = TypeVar("T_co", bound=Object, covariant=True)  # so that a Kind[Pod] is a Kind[Object], and kinds can be listed together


@also_named(fault="invalid_reason", cold="compressed", asked="render_if", gives_addresses="defines_pools", id="resource")
@dataclass(frozen=True, slots=True)
class Kind(Generic[T_co]):
    """A kind of objects: its names in Kubernetes, and the class that its objects have here.

    ``Kind("example.com", "v1", "mirrors", "Mirror", Mirror)`` has the API version ``example.com/v1``, the plural ``mirrors`` and the class
    ``Mirror``.

    | parameter | meaning |
    |---|---|
    | ``namespaced`` | ``False`` for a kind without namespaces |
    | ``indexes`` | ways to find objects by ``view.select``: a name for each, and a function from an object to the values it is found by |
    | ``optional`` | the cluster may lack the kind; without this the controller does not start before its CRD is installed |
    | ``may_be_forbidden`` | with ``optional``: without the right to list the kind, the cluster counts as lacking it |
    | ``invalid_reason`` | the reason of Events about an object that ``validate`` complains about |
    | ``field_selector`` | only objects that match, as with ``kubectl get --field-selector`` |
    | ``render_if`` | the hooks are called only for objects for which this is true. ``view`` has all of them |
    | ``compressed`` | for many objects that are read rarely: they take less memory, and more time to read |
    | ``defines_pools`` | its objects become ``AddressPool``: a controller that starts reads them before it gives pods new addresses |
    | ``namespace`` | only objects of this Namespace; the right to read them there is enough |
    | ``crd`` | for a kind that the plugin defines: a ``Crd``, from which and from the class the CustomResourceDefinition follows |
    | ``ready_reason`` | the reason of the condition ``Ready`` of an object without errors. Core writes the condition if this is set |
    | ``revise`` | of the plugin that defines the kind: returns what readers see, from the previous version or ``None``, and the new one |

    Two plugins may read one kind with different classes; each sees its own. Their indexes are merged. If their field selectors,
    namespaces or ``render_if`` differ, each gets the objects of the others, too.

    An index of your own counts without a look at every object. This plugin writes on each Namespace how many of its pods have an address:

    ```python
    from dataclasses import replace

    from ovnloom.sdk import NAMESPACES, PODS, Annotations, Namespace, Plugin, hookimpl, key_of
    from ovnloom.sdk.testing import cluster_with, pod


    class PodCount(Plugin):
        @hookimpl
        def resource_kinds(self):
            by_namespace = {"running in": lambda pod: [] if pod.finished else [pod.metadata.namespace]}
            return [NAMESPACES, replace(PODS, indexes={**PODS.indexes, **by_namespace})]

        @hookimpl
        def desired_state(self, obj, view):
            if isinstance(obj, Namespace):
                pods = view.select(PODS, "running in", obj.metadata.name)
                count = sum(view.address_of(pod) is not None for pod in pods)
                yield Annotations(key_of(NAMESPACES, obj), {"example.com/pods": str(count)})


    cluster = cluster_with(PodCount)
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}", pod("web", "shop"), pod("db", "shop"), pod("web"))
    assert cluster.get(NAMESPACES, "shop").metadata.annotations["example.com/pods"] == "2"
    cluster.delete(PODS, "db", "shop")
    assert cluster.get(NAMESPACES, "shop").metadata.annotations["example.com/pods"] == "1"
    ```

    Core calls the hook again when a pod of that Namespace comes, changes or goes, and for no other.
    """

    group: str
    version: str
    plural: str
    kind: str
    struct: type[T_co]
    namespaced: bool = True
    indexes: Mapping[str, Callable[[T_co], Iterable[str]]] = field(default_factory=dict, compare=False)
    field_selector: str = ""
    optional: bool = False
    invalid_reason: str = "Invalid"
    compressed: bool = False
    render_if: Callable[[T_co], bool] | None = field(default=None, compare=False)
    defines_pools: bool = False
    namespace: str = ""
    crd: Crd | None = field(default=None, compare=False, repr=False)
    ready_reason: str = field(default="", compare=False)
    revise: Callable[[Any, Any], Any] | None = field(default=None, compare=False, repr=False)
    may_be_forbidden: bool = False
    resource: str = field(init=False, repr=False, compare=False)  # with its group: ``pods``, ``mirrors.example.com``

    def __post_init__(self) -> None:
        object.__setattr__(self, "resource", f"{self.plural}.{self.group}" if self.group else self.plural)

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """The URL path of the collection, of one object, or of its subresource."""
        parts = ["", "apis", self.group, self.version] if self.group else ["", "api", self.version]
        if self.namespaced and namespace:
            parts += ["namespaces", namespace]
        parts += [part for part in (self.plural, name, subresource) if part]
        return "/".join(parts)

    def __hash__(self) -> int:
        return hash((self.group, self.plural))


class Key(NamedTuple):
    """Names one object: ``key_of(PODS, pod)``. The resource is ``pods``, or with its group ``mirrors.example.com``."""

    resource: str
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(part for part in self if part)


def _new_key(cls: type[Key], resource: str = "", namespace: str = "", name: str | None = None, *, kind: str = "") -> Key:
    """*kind* is the older name of *resource*. As quick as what a NamedTuple has: keys are made all the time."""
    if name is None:
        raise TypeError("a Key needs a resource, a namespace and a name")
    return tuple.__new__(cls, (resource or kind, namespace, name))


_new_key.__signature__ = signature(lambda cls, kind, namespace, name: None)  # type: ignore[attr-defined]  # every version takes these
Key.__new__ = _new_key  # type: ignore[method-assign,assignment]  # a NamedTuple cannot define it
Key.kind = property(itemgetter(0))  # type: ignore[attr-defined]  # for older packages only


def kind_id(kind: Kind[T]) -> str:
    """The older name of ``kind.resource``."""
    return kind.resource


def key_of(kind: Kind[T], obj: Object) -> Key:
    """The ``Key`` of *obj*, an object of *kind*."""
    return Key(kind.resource, obj.metadata.namespace, obj.metadata.name)
