"""Makes a Vpc for each logical router of another program, such as Neutron, so that Subnets can be attached to it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from ovnloom.sdk import (
    SUBNETS,
    VPCS,
    Annotations,
    Cluster,
    Contribution,
    Key,
    Kind,
    ManagedObject,
    Object,
    Plugin,
    View,
    Vpc,
    hookimpl,
    key_of,
    shown,
)
from ovnloom.sdk.names import LONGEST_NAME, OWNER_UID, UNMANAGED_ROUTER_LABEL

_OBJECT_NAME = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*")
_GENERATED = "generated"  # an index of Vpcs


class ExternalVpcPlugin(Plugin):
    """A generated Vpc goes with its router until somebody uses it. From then on it is the user's: a lost database must not delete it."""

    name, requires = "externalvpc", ("vpc", "subnet")
    cluster_object = True

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        generated = {_GENERATED: lambda vpc: ["true"] if _is_generated(vpc) else []}
        return [replace(VPCS, indexes={**VPCS.indexes, **generated}), SUBNETS]

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Cluster):
            yield from _vpcs(obj, view)
        elif isinstance(obj, Vpc) and _is_generated(obj) and _is_used(obj, view):
            yield Annotations(key_of(VPCS, obj), {OWNER_UID: None})


def _vpcs(cluster: Cluster, view: View) -> Iterator[ManagedObject]:
    routers = {router["name"] for router in view.foreign_rows("Logical_Router")}
    just_used = {vpc.metadata.name for vpc in view.select(VPCS, _GENERATED, "true") if _is_used(vpc, view)}
    for name in sorted(routers | just_used):
        if cause := _why_no_vpc(name, view):
            view.warn(f"the logical router {shown(name)} of another program gets no Vpc, because {cause}", "RouterWithoutVpc")
            continue
        existing = view.get(VPCS, name)
        is_users = existing is not None and (name in just_used or not _is_generated(existing))
        metadata = {"name": name, "labels": {UNMANAGED_ROUTER_LABEL: "true"}, "annotations": {OWNER_UID: cluster.metadata.uid}}
        manifest = {"apiVersion": VPCS.api_version, "kind": VPCS.kind, "metadata": metadata}
        yield ManagedObject(Key(VPCS.resource, "", name), manifest, create_only=is_users)


def _why_no_vpc(name: str, view: View) -> str:
    if len(name) > LONGEST_NAME or not _OBJECT_NAME.fullmatch(name):
        return "Kubernetes does not allow its name; rename the router"
    if view.get(SUBNETS, name):
        return "a Subnet has its name; rename one of them"
    return ""


def _is_generated(vpc: Vpc) -> bool:
    return UNMANAGED_ROUTER_LABEL in vpc.metadata.labels and OWNER_UID in vpc.metadata.annotations


def _is_used(vpc: Vpc, view: View) -> bool:
    """Returns whether *vpc* has a Subnet, or its ``spec`` has been edited."""
    is_edited = vpc.metadata.generation > 1 or bool(vpc.spec.namespaces)  # a restored one has the generation 1
    return is_edited or any(view.select(SUBNETS, "vpc", vpc.metadata.name))
