"""The API server's rules for names of objects, labels and annotations, with its own messages
(``k8s.io/apimachinery``, ``util/validation``).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple


class Rule(NamedTuple):
    """A rule for names: ``broken(name)`` says how a name breaks it."""

    pattern: re.Pattern[str]
    most: int  # characters
    words: str

    def broken(self, name: str) -> str:
        """The message for *name*; empty: it is valid."""
        if len(name) > self.most:
            return f"must be no more than {self.most} characters, and has {len(name)}"
        return "" if self.pattern.fullmatch(name) else self.words


_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_ENDS = "must start and end with an alphanumeric character"
LABEL = Rule(re.compile(_LABEL), 63, f"a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and {_ENDS}")
SUBDOMAIN = Rule(
    re.compile(rf"{_LABEL}(\.{_LABEL})*"),
    253,
    f"a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and {_ENDS}",
)
LABEL_1035 = Rule(
    re.compile("[a-z]([-a-z0-9]*[a-z0-9])?"),
    63,
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, "
    "and end with an alphanumeric character",
)
SEGMENT = Rule(re.compile(r"(?!\.{1,2}$)[^/%]+"), 253, "a name may not be '.' or '..', and may not contain '/' or '%'")
_NAME = "[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?"
_KEY = Rule(re.compile(_NAME), 63, f"name part must consist of alphanumeric characters, '-', '_' or '.', and {_ENDS}")
_VALUE = Rule(
    re.compile(f"({_NAME})?"),
    63,
    f"a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and {_ENDS}",
)
ANNOTATIONS = 256 * 1024  # bytes of all keys and values of one object

# Names of all other kinds, also of custom resources, are subdomains.
_OTHERS = {
    ("", "Namespace"): LABEL,
    ("", "Service"): LABEL,  # before Kubernetes 1.36, also LABEL_1035
    ("apps", "StatefulSet"): LABEL,
    ("certificates.k8s.io", "ClusterTrustBundle"): SEGMENT,
    ("networking.k8s.io", "IPAddress"): SEGMENT,
}


def rule(api_version: str, kind: str) -> Rule:
    """The rule for names of objects of a kind."""
    group = api_version.rpartition("/")[0]
    return SEGMENT if group == "rbac.authorization.k8s.io" else _OTHERS.get((group, kind), SUBDOMAIN)


def errors(manifest: Mapping[str, Any]) -> Iterator[str]:
    """What the API server would refuse in the names that *manifest* uses, as ``field: value: rule``."""
    meta = manifest["metadata"]
    if broken := rule(manifest["apiVersion"], manifest["kind"]).broken(meta["name"]):
        yield _said("metadata.name", meta["name"], broken)
    if (namespace := meta.get("namespace")) and (broken := LABEL.broken(namespace)):
        yield _said("metadata.namespace", namespace, broken)
    labels, annotations = meta.get("labels") or {}, meta.get("annotations") or {}
    for name, value in labels.items() if isinstance(labels, Mapping) else ():
        if broken := _key(name):
            yield _said("metadata.labels", name, broken)
        if isinstance(value, str) and (broken := _VALUE.broken(value)):
            yield _said(f"metadata.labels.{name}", value, broken)
    for name in annotations:
        if broken := _key(name.lower()):
            yield _said("metadata.annotations", name, broken)
    size = sum(len(name.encode()) + len(value.encode()) for name, value in annotations.items() if isinstance(value, str))
    if size > ANNOTATIONS:
        yield f"metadata.annotations: must have at most {ANNOTATIONS} bytes, and have {size}"


def _key(name: str) -> str:
    """A qualified name: ``name`` or ``example.com/name``."""
    prefix, slash, rest = name.rpartition("/")
    if slash and (broken := SUBDOMAIN.broken(prefix)):
        return f"prefix part {broken}"
    return _KEY.broken(rest)


def _said(field: str, value: str, broken: str) -> str:
    return f"{field}: {value[:80]!r}: {broken}"
