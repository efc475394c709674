"""What authors may write into the fields of a kind, said once, at the field: ``ip_count: Annotated[int, Field("…", minimum=1)] = 0``.

``schema.py`` makes rules of it that the API server checks. ``field_errors`` says the same of an object that is stored all the same, because
it is older than a rule: msgspec ignores ``Field``, so such an object can be read.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from types import NoneType, UnionType
from typing import Annotated, Any, NamedTuple, Union, get_args, get_origin

from ovnloom.core.base.errors import shown
from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.formats import Format


class CelRule(NamedTuple):
    """A rule that the API server checks, in CEL: ``CelRule("self == oldSelf", "cannot change; make another Site")``."""

    rule: str
    message: str


@dataclass(frozen=True, slots=True, eq=False)  # typing needs a hash
class Field:
    """What authors may write into a field. *description* is for ``kubectl explain``.

    | parameter | meaning |
    |---|---|
    | ``required`` | the field must be there. A text says what to write: ``"name the Subnet"`` |
    | ``allowed`` | the words or numbers that are possible. With ``""`` among them the field may be missing |
    | ``minimum``, ``maximum`` | of a number. ``0`` counts as missing if the field is not required |
    | ``max_entries`` | of a list. Of an object with more nothing else is checked |
    | ``keys`` | of a list: the fields by which its entries are told apart |
    | ``format`` | ``formats.ADDRESS`` or another ``Format``. Most are checked by the controller only |
    | ``pattern``, ``max_length`` | of a text. Only the API server checks them |
    | ``rules`` | more rules for the API server |
    | ``default`` | what the API server writes into objects without the field |
    | ``stored_anyway`` | only the controller complains: the API server stores the object, whatever is in the field |
    | ``schema`` | the field's schema in the words of OpenAPI, where it does not follow from the type |

    For a list, ``allowed``, ``format``, ``pattern`` and ``max_length`` are about its entries.
    """

    description: str = ""
    required: str | bool = False
    allowed: tuple[str | int, ...] = ()
    minimum: int | None = None
    maximum: int | None = None
    max_entries: int = 0
    keys: tuple[str, ...] = ()
    format: Format | None = None
    pattern: str = ""
    max_length: int = 0
    rules: tuple[CelRule, ...] = ()
    default: object = None
    stored_anyway: bool = False
    schema: Mapping[str, Any] = field(default_factory=dict)

    def error(self, value: object, *, listed: bool = False) -> str:
        """What is wrong with *value*, which is the field's or *listed* in it; empty: nothing."""
        if self.allowed and value not in self.allowed:
            return f"is missing; {self._choice}" if value == "" else f"{_quoted(value)} {self.unknown}"
        if isinstance(value, int):
            counts = value or self.required
            return f"{value} {self.out_of_range}" if counts and not self._in_range(value) else ""
        if not value and not listed:
            return f"is missing; {self.required}" if isinstance(self.required, str) else "is missing" if self.required else ""
        if self.format and isinstance(value, str):
            try:
                self.format.read(value)
            except ValueError:
                return f"{shown(value)} is not {self.format.what}; write it like {self.format.example}"
        return ""

    @property
    def unknown(self) -> str:
        """What is said of a value that is not allowed."""
        return f"is unknown; {self._choice}"

    @property
    def _choice(self) -> str:
        *words, last = [str(word) for word in self.allowed if word != ""]
        return f"choose {', '.join(words)}{' or ' if words else ''}{last}{', or leave it out' if '' in self.allowed else ''}"

    @property
    def out_of_range(self) -> str:
        """What is said of a number below the minimum or above the maximum."""
        if self.maximum is None:
            return f"is too small; choose {self.minimum} or more"
        return f"is out of range; choose {self.minimum or 0} to {self.maximum}"

    def _in_range(self, number: int) -> bool:
        return (self.minimum is None or number >= self.minimum) and (self.maximum is None or number <= self.maximum)


def _quoted(value: object) -> str:
    return shown(value) if isinstance(value, str) else str(value)


def declaration(type_: Any) -> tuple[Field, Any]:
    """The ``Field`` of ``Annotated[type, Field(…)]``, and the type without it and without ``None``.

    A type with a ``Field`` of its own, such as ``LabelSelector``, takes only the description from one that is added to it.
    """
    declared, description = Field(), ""
    while get_origin(type_) in (Annotated, Union, UnionType):
        if get_origin(type_) is Annotated:
            fields = [part for part in type_.__metadata__ if isinstance(part, Field)]
            if fields:
                declared = fields[0]
                description = description or fields[-1].description
            type_ = type_.__origin__
            continue
        others = [part for part in get_args(type_) if part is not NoneType]
        if len(others) != 1:
            break
        type_ = others[0]
    if description and description != declared.description:
        declared = replace(declared, description=description)
    return declared, type_


keep_older_names(
    __name__, field_errors="ovnloom.sdk.internal.validation.field_errors", declared_limits="ovnloom.sdk.internal.validation.declared_limits"
)
