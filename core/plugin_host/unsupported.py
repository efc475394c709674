"""Finds fields and annotations on objects that no enabled plugin supports, so that their authors are told.

Plugins list the fields of their kinds in ``if_unsupported``, and those that they support in ``supported_fields``. This module computes the
difference over all plugins. Annotations ``ovn.kubernetes.io/…`` in no list are probably misspelt.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache, lru_cache
from itertools import islice
from operator import attrgetter
from typing import Any, NamedTuple, TypeAlias

import msgspec

from ovnloom.core.base.errors import shown
from ovnloom.core.base.limits import MAX_MESSAGES
from ovnloom.core.kube import names
from ovnloom.core.kube.attachments import selected_networks
from ovnloom.core.kube.fields import declaration
from ovnloom.core.kube.merged_kinds import original
from ovnloom.core.kube.names import ALLOCATED, ANNOTATION, CONFIGURED_BY, NETWORKS, PROVIDER, annotation_for
from ovnloom.core.kube.resource import Kind, Object

NOT_SUPPORTED = "NotSupported"  # reason of the Event for an object with a field that is ignored
_SPEC, _LABEL, _NAME = "spec.", "label ", "name "
# NETWORK.NAMESPACE.ovn, with the name of an interface if there are several; without ``ovn`` another CNI plugin makes the interface
_ATTACHED = re.compile(r"[^/.]+\.[^/.]+(?:\.ovn(?:\.[^/.]+)?)?\.kubernetes\.io/([a-z0-9_-]+)(?:\.[^/]+)?")


def is_set(value: object) -> bool:
    """Whether a field or annotation with this *value* asks for anything."""
    return bool(value) and value != "false"


# Annotations in ``core/kube/names.py``, by the kinds on which they mean something. Those on other kinds are listed by plugins.
_OF_CORE: Mapping[str, Collection[str]] = {
    "Pod": (
        *(names.ALLOCATED, names.ROUTED, names.IP_ADDRESS, names.MAC_ADDRESS, names.IP_FAMILY, names.IP_POOL, names.CIDR, names.GATEWAY),
        *(names.LOGICAL_SWITCH, names.LOGICAL_ROUTER, names.ROUTES, names.POD_NIC_TYPE, names.OWN_ADDRESSES_ONLY, names.LAYER2_FORWARD),
    ),
    "Node": (
        *(names.ALLOCATED, names.IP_ADDRESS, names.MAC_ADDRESS, names.CIDR, names.GATEWAY, names.LOGICAL_SWITCH),
        *(names.PORT_NAME, names.CHASSIS),
    ),
    "Namespace": (names.LOGICAL_SWITCH, names.CIDR, names.EXCLUDE_IPS, names.IP_POOL),
}


class FieldRule(NamedTuple):
    """What happens to an object that uses a field which no enabled plugin supports. Authors then never wonder why a field does nothing.

    | rule | the object |
    |---|---|
    | ``REFUSE`` | is not applied, because without the field it would be something else: open, in another network, with another address |
    | ``IGNORE`` | is applied without the field, and its author gets an Event ``NotSupported`` |
    | ``SUPPORTED`` | is as its author wants it: this plugin always supports the field |

    A plugin that defines a kind lists the fields: ``if_unsupported = {MIRRORS: {"spec.vlan": REFUSE, "example.com/note": IGNORE}}``.
    ``validate`` then yields from ``self.unsupported.refused(obj)``. A plugin that supports one says so:
    ``supported_fields = ("Mirror.spec.vlan",)``.

    | listed as | is |
    |---|---|
    | ``spec.vlan`` | a field |
    | ``example.com/note`` | an annotation |
    | ``<provider>.kubernetes.io/ip_address`` | this annotation for any secondary network of a pod |
    | ``label example.com/role`` | a label |
    | ``name vpc-dns-config`` | a whole object, by its name |

    *matters* says which values ask for something; by default all but empty ones and ``false``. *instead* ends the message: another way to
    the same, or why there is none. An annotation ``ovn.kubernetes.io/…`` that no plugin lists is unknown, and its author is told which one
    is like it.
    """

    refused: bool
    matters: Callable[[Any], bool] = is_set
    instead: str = ""


REFUSE, IGNORE = FieldRule(refused=True), FieldRule(refused=False)
SUPPORTED = FieldRule(refused=False, matters=lambda value: False)  # by this plugin always, or there is nothing to do for it

# By kind; what the keys mean is in ``FieldRule``.
FieldRules: TypeAlias = Mapping[Kind[Any], Mapping[str, FieldRule]]


class _KindFields(NamedTuple):
    """What is not supported on objects of one kind. *attached*: annotations for secondary networks, by what follows ``PROVIDER``."""

    fields: list[tuple[str, Callable[[Any], object], FieldRule]]
    annotations: dict[str, FieldRule]
    attached: dict[str, FieldRule]
    labels: dict[str, FieldRule]
    names: dict[str, FieldRule]


class UnsupportedFields:
    """The fields of all kinds that no enabled plugin supports: ``self.unsupported`` of a plugin."""

    def __init__(self, plugins: Iterable[FieldRules] = (), supported: Collection[str] = (), kinds: Iterable[Kind[Any]] = ()) -> None:
        listed: dict[Kind[Any], dict[str, FieldRule]] = {}
        for rules in plugins:
            for kind, fields in rules.items():
                listed.setdefault(kind, {}).update(fields)
        self._kinds = {
            kind.struct: _kind_fields(
                kind,
                {name: rule for name, rule in fields.items() if f"{kind.kind}.{name}" not in supported and rule is not SUPPORTED},
            )
            for kind, fields in listed.items()
        }
        self._kind_names = {kind.struct: kind.kind for kind in (*kinds, *listed)}
        places = [(kind, name) for kind, annotations in _OF_CORE.items() for name in annotations]
        places += [(kind.kind, name) for kind, fields in listed.items() for name in fields]
        places += [(kind, name) for kind, _, name in (name.partition(".") for name in supported)]
        self._places: dict[str, dict[str, None]] = {}  # by annotation: the kinds on which it means something
        for kind_name, name in places:
            if name.startswith(ANNOTATION):
                self._places.setdefault(name, {})[kind_name] = None
        ours = {*map(str, vars(names).values()), *self._places}
        self._known = frozenset(name for name in ours if name.startswith(ANNOTATION))

    def refused(self, obj: Object) -> Iterator[str]:
        """For ``validate``: a message for each field of *obj* that is refused."""
        return (f"{message}; {rule.instead or 'leave it out'}" for message, rule in self._used(obj) if rule.refused)

    def ignored(self, obj: Object) -> Sequence[str]:
        """A message for each field and annotation of *obj* that is ignored. Core tells them to the author."""
        annotations, known = obj.metadata.annotations, self._known
        unknown = islice((key for key in annotations if key not in known and key.startswith(ANNOTATION)), MAX_MESSAGES)
        kind = self._kind_names.get(type(obj)) or self._kind_names.get(type(original(obj)), "")
        messages = [_unknown(key, self._known_on(kind)) for key in unknown]
        messages += islice(self._misplaced(obj), MAX_MESSAGES)
        messages += islice(self._of_other_networks(obj), MAX_MESSAGES)
        used = (f"{message}, and ignored{rule.instead and '; '}{rule.instead}" for message, rule in self._used(obj) if not rule.refused)
        return [*messages, *islice(used, MAX_MESSAGES)]

    def _known_on(self, kind: str) -> frozenset[str]:
        """The annotations that mean something on *kind*; all, if nobody says which these are."""
        return frozenset(name for name, kinds in self._places.items() if kind in kinds) or self._known

    def _misplaced(self, obj: Object) -> Iterator[str]:
        """A message for each annotation that means something on other kinds only."""
        kind = self._kind_names.get(type(obj)) or self._kind_names.get(type(original(obj)))
        for key, value in obj.metadata.annotations.items() if kind else ():
            if key in self._places and kind not in self._places[key] and is_set(value):
                yield f"annotation {key}: is ignored on this kind of object; it belongs on a {' or '.join(sorted(self._places[key]))}"

    def _of_other_networks(self, obj: Object) -> Iterator[str]:
        """A message for each annotation of a pod about an attachment that it does not have, or that is unknown there."""
        annotations = obj.metadata.annotations
        keys = [key for key, value in annotations.items() if ".kubernetes.io/" in key and not key.startswith(ANNOTATION) and is_set(value)]
        if not keys or self._kind_names.get(type(original(obj))) != "Pod":
            return
        networks = {f"{selection.name}.{selection.namespace}" for selection in selected_networks(obj).values()}
        for key in keys:
            if (attached := _ATTACHED.fullmatch(key)) is None:
                continue
            provider, word = key.partition(".kubernetes.io/")[0], ANNOTATION + attached[1]
            name, namespace, *in_ovn = provider.split(".")
            if word not in self._known and not in_ovn:  # somebody else's annotation may look like that
                continue
            if f"{name}.{namespace}" not in networks and CONFIGURED_BY not in annotations:  # else its PodConfig may have the network
                if annotations.get(annotation_for(provider, ALLOCATED)) != "true":  # else the controller is about to take it away
                    fix = f"add {namespace}/{name} to its annotation {NETWORKS}"
                    yield f"annotation {key}: has no effect, for the pod is not in that network; {fix}"
            elif word not in self._known:
                yield _unknown(word, self._known).replace(ANNOTATION, annotation_for(provider, ANNOTATION))

    def _used(self, obj: Object) -> Iterator[tuple[str, FieldRule]]:
        kind = self._kinds.get(type(obj)) or self._kinds.get(type(obj := original(obj)))
        if kind is None:
            return
        for name, read, rule in kind.fields:
            if rule.matters(value := read(obj)):
                what = f"{value} is" if isinstance(value, str) and rule.matters is not is_set else "is"
                yield f"{name}: {what} not supported by this version", rule
        meta = obj.metadata
        if whole := kind.names.get(meta.name):
            yield f"{meta.name}: is not supported by this version", whole
        asked = [
            ("annotation", key, meta.annotations[key], kind.annotations[key]) for key in sorted(kind.annotations.keys() & meta.annotations)
        ]
        asked += [("label", key, meta.labels[key], kind.labels[key]) for key in sorted(kind.labels.keys() & meta.labels)]
        for key in meta.annotations if kind.attached else ():
            if (
                ".kubernetes.io/" in key
                and not key.startswith(ANNOTATION)
                and (attached := _ATTACHED.fullmatch(key))
                and attached[1] in kind.attached
            ):
                asked.append(("annotation", key, meta.annotations[key], kind.attached[attached[1]]))
        for what, key, value, rule in asked:
            if rule.matters(value):
                yield f"{what} {key}: {shown(value)} is not supported by this version", rule


@lru_cache(1000)
def _unknown(key: str, known: frozenset[str]) -> str:
    """The message about an unknown annotation *key*; all pods of a Deployment have the same."""
    close = difflib.get_close_matches(key.removeprefix(ANNOTATION).lower(), [name.removeprefix(ANNOTATION) for name in sorted(known)], n=1)
    return f"annotation {key}: is unknown and has no effect" + (f"; did you mean {ANNOTATION}{close[0]}?" if close else "")


@cache
def _spec_attributes(struct: type[Object]) -> Mapping[str, str]:
    """The attributes of ``spec`` by their names in manifests."""
    _, spec = declaration(next(field.type for field in msgspec.structs.fields(struct) if field.name == "spec"))
    return {field.encode_name: field.name for field in msgspec.structs.fields(spec)}


def _kind_fields(kind: Kind[Any], rules: Mapping[str, FieldRule]) -> _KindFields:
    """Raises ``ValueError`` for a field that the kind's struct does not have: nobody could see whether it is given."""
    kind_fields = _KindFields([], {}, {}, {}, {})
    for name, rule in rules.items():
        if name.startswith(_SPEC):
            attributes = _spec_attributes(kind.struct)  # type: ignore[arg-type]  # classes have a hash
            if (attribute := attributes.get(name.removeprefix(_SPEC))) is None:
                raise ValueError(f"{kind.kind} has no field {name}")
            kind_fields.fields.append((name, attrgetter(f"spec.{attribute}"), rule))
        elif name.startswith(PROVIDER):
            kind_fields.attached[name.removeprefix(PROVIDER)] = rule
        elif name.startswith(_LABEL):
            kind_fields.labels[name.removeprefix(_LABEL)] = rule
        elif name.startswith(_NAME):
            kind_fields.names[name.removeprefix(_NAME)] = rule
        else:
            kind_fields.annotations[name] = rule
    return kind_fields
