"""How much CPU and memory is free on a node, as its kubelet counts. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from typing import NamedTuple

from ovnloom.core.kube.resource import Fields, Object

_QUANTITY = re.compile(r"(\+?[0-9]*\.?[0-9]+(?:[eE][+-]?[0-9]{1,2})?)\.?([numkMGTPE]|[KMGTPE]i)?")
_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
Quantities = dict[str, str | float]


def quantity(written: str | float) -> Decimal:
    """Reads a quantity of Kubernetes, such as ``200m`` or ``1.5Gi``. Raises ``ValueError``."""
    parts = _QUANTITY.fullmatch(str(written))
    if not parts:
        raise ValueError(f"{str(written)[:40]!r} is no quantity such as 200m or 200Mi")
    number, suffix = Decimal(parts[1]), parts[2] or ""
    if suffix.endswith("i"):
        return number * Decimal(1024) ** ("KMGTPE".index(suffix[0]) + 1)
    return number.scaleb(_DECIMAL[suffix])


class Amount(NamedTuple):
    """*cpu* is in thousandths of a core, *memory* in bytes."""

    cpu: int = 0
    memory: int = 0

    @classmethod
    def of(cls, quantities: Mapping[str, str | float]) -> Amount:
        """Raises ``ValueError``."""
        return cls(math.ceil(quantity(quantities.get("cpu", 0)) * 1000), math.ceil(quantity(quantities.get("memory", 0))))

    def plus(self, other: Amount) -> Amount:
        return Amount(self.cpu + other.cpu, self.memory + other.memory)

    def at_least(self, other: Amount) -> Amount:
        return Amount(max(self.cpu, other.cpu), max(self.memory, other.memory))

    def fits(self, room: Amount) -> bool:
        return self.cpu <= room.cpu and self.memory <= room.memory


class Resources(Fields):
    requests: Quantities = {}


class Container(Fields):
    name: str = ""
    resources: Resources = Resources()
    restart_policy: str = ""


class _ContainerStatus(Fields):
    name: str = ""
    allocated_resources: Quantities = {}


class _PodSpec(Fields):
    node_name: str = ""
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    resources: Resources = Resources()
    overhead: Quantities = {}


class _PodStatus(Fields):
    phase: str = ""
    container_statuses: tuple[_ContainerStatus, ...] = ()


class Pod(Object):
    spec: _PodSpec = _PodSpec()
    status: _PodStatus = _PodStatus()


def requested_by(pod: Pod) -> Amount:
    """Counts as ``PodRequests`` of k8s.io/component-helpers does. While a container is resized, the larger of both amounts counts."""
    sidecars, peak = Amount(), Amount()
    for container in pod.spec.init_containers:
        with_sidecars = sidecars.plus(Amount.of(container.resources.requests))
        peak = peak.at_least(with_sidecars)
        if container.restart_policy == "Always":
            sidecars = with_sidecars
    allocated = {status.name: Amount.of(status.allocated_resources) for status in pod.status.container_statuses}
    running = sidecars
    for container in pod.spec.containers:
        requested = Amount.of(container.resources.requests)
        running = running.plus(requested.at_least(allocated.get(container.name, Amount())))
    of_pod = running.at_least(peak).at_least(Amount.of(pod.spec.resources.requests))
    return of_pod.plus(Amount.of(pod.spec.overhead))


def fit(wanted: Amount, others: Iterable[Pod], allocatable: Amount) -> bool:
    """Says whether a node has room for *wanted* beside the Pods *others*."""
    total = wanted
    for pod in others:
        total = total.plus(requested_by(pod))
    return total.fits(allocatable)
