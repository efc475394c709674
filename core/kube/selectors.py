"""Label selectors, as the API defines them (``metav1.LabelSelector``)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ovnloom.core.base.errors import Invalid, shown

FIELDS = ("matchLabels", "matchExpressions")
OPERATORS = ("In", "NotIn", "Exists", "DoesNotExist")


def check(selector: Mapping[str, Any]) -> None:
    """Raises ``Invalid`` for a field or operator that label selectors do not have. If it were ignored, the wrong objects would match."""
    if unknown := selector.keys() - set(FIELDS):
        raise Invalid(f"a label selector has no field {min(unknown)}, only {' and '.join(FIELDS)}; is the CRD of another version?")
    for expression in selector.get("matchExpressions") or ():
        if expression.get("operator") not in OPERATORS:
            raise Invalid(f"the operator {shown(str(expression.get('operator', '')))} is unknown; choose one of {', '.join(OPERATORS)}")


def matches(selector: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Whether *labels* satisfy *selector*. An empty selector matches everything, one with an unknown operator nothing."""
    if any(labels.get(key) != value for key, value in (selector.get("matchLabels") or {}).items()):
        return False
    return all(_satisfied(e, labels) for e in selector.get("matchExpressions") or [])


def _satisfied(expression: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    key, values = expression.get("key", ""), expression.get("values") or []
    match expression.get("operator"):
        case "In":
            return key in labels and labels[key] in values
        case "NotIn":
            return key not in labels or labels[key] not in values
        case "Exists":
            return key in labels
        case "DoesNotExist":
            return key not in labels
        case _:
            return False


NAMESPACE_NAME = "kubernetes.io/metadata.name"
