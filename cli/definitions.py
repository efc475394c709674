"""What a plugin needs in the API server, as it follows from its kinds and hooks: CRDs, rights, and rules for the webhook."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from importlib.resources import files
from typing import Any

import yaml

from ovnloom.cli.crd_manifest import crd
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import ClusterConfig
from ovnloom.core.kube.kinds import NAMESPACES, NODES, PODS
from ovnloom.core.kube.pod_config import POD_CONFIGS
from ovnloom.core.kube.resource import Kind
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.bgp import BGP_ROUTES, BGP_SPEAKERS

OF_CORE = frozenset(kind.resource for kind in (PODS, NODES, NAMESPACES))  # the controller may read them in any case
READ = ("get", "list", "watch")
NAMESPACE = "{{ .Values.namespace }}"  # of ovnloom, in the chart
# Only the controller writes these, and programs on the nodes their status.
INTERNAL = frozenset(kind.resource for kind in (POD_CONFIGS, BGP_ROUTES, BGP_SPEAKERS))
REVIEWING = ("validate", "admission_warnings", "validate_change", "validate_deletion")  # hooks that the webhook calls


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: object) -> bool:
        return True


def as_yaml(content: Any, width: int = 140) -> str:
    """*content* as people write it: in its order, and without references."""
    return yaml.dump(content, Dumper=_Dumper, sort_keys=False, width=width)


def kinds_read_by(plugin: type[Plugin], hook: str = "resource_kinds") -> list[Kind[Any]]:
    """The kinds that *hook* returns, with default settings."""
    made = plugin(plugin.config_class(), ClusterConfig())
    return list(getattr(made, hook)() or ()) if hasattr(plugin, hook) else []


def defined_by(plugin: type[Plugin]) -> list[Kind[Any]]:
    """Those of them that the plugin defines."""
    return [kind for kind in kinds_read_by(plugin) if kind.crd]


def crds_of(plugin: type[Plugin], package: str) -> Iterator[str]:
    """The plugin's CustomResourceDefinitions as YAML: from its kinds, and from files in ``crds`` of its *package*."""
    folder = files(package) / "crds" if package else None
    if folder and folder.is_dir():
        yield from (file.read_text() for file in sorted(folder.iterdir(), key=lambda file: file.name) if file.name.endswith(".yaml"))
    yield from (as_yaml(crd(kind)) for kind in defined_by(plugin))


def rights(plugin: type[Plugin], granted: Collection[str] = ()) -> list[dict[str, Any]]:
    """RBAC rules for the controller, so that it can read and write the kinds of *plugin*, but for those *granted* already.

    A rule with ``in_own_namespace`` is needed in the Namespace of ovnloom only.
    """
    resources: dict[tuple[str, tuple[str, ...], bool], list[str]] = {}
    for kind in kinds_read_by(plugin):
        if kind.crd or kind.resource not in OF_CORE | set(granted):
            further = kind.crd.verbs if kind.crd else ()
            resources.setdefault((kind.group, (*READ, *further), bool(kind.namespace)), []).append(kind.plural)
        if kind.crd and has_status(kind) and kind.resource not in INTERNAL and (hasattr(plugin, "status") or kind.ready_reason):
            resources.setdefault((kind.group, ("patch",), False), []).append(f"{kind.plural}/status")
    return [
        {"apiGroups": [group], "resources": names, "verbs": [*verbs], **({"in_own_namespace": True} if in_own_namespace else {})}
        for (group, verbs, in_own_namespace), names in resources.items()
    ]


def agent_rights(plugin: type[Plugin]) -> list[dict[str, Any]]:
    """RBAC rules for the agents, so that they can read the kinds of *plugin*, the side for the nodes."""
    kinds = [kind for kind in kinds_read_by(plugin, "node_kinds") if kind.resource not in (PODS.resource, NODES.resource)]
    return [{"apiGroups": [kind.group], "resources": [kind.plural], "verbs": ["list", "watch"]} for kind in kinds]


def reviewed(plugin: type[Plugin]) -> Iterator[Mapping[str, Any]]:
    """Rules for the webhook: the API server asks about objects of the kinds that *plugin* defines, if it has a hook that answers.

    Before a deletion it asks where ``status`` can say that an object is in use.
    """
    if not any(hasattr(plugin, hook) for hook in REVIEWING):
        return
    for kind in defined_by(plugin):
        if kind.resource in INTERNAL:
            continue
        operations = ["CREATE", "UPDATE", *(["DELETE"] if hasattr(plugin, "validate_deletion") and has_status(kind) else [])]
        yield {"apiGroups": [kind.group], "apiVersions": [kind.version], "resources": [kind.plural], "operations": operations}


def chart_values(
    name: str, plugin: type[Plugin] | None, agent: type[Plugin] | None, package: str, granted: Collection[str], *, for_tenants: bool = False
) -> dict[str, Any]:
    """What the chart has to know of the plugin *name* of another package, which is in a ConfigMap of that name.

    *granted* are kinds that the controller may read already.
    """
    values: dict[str, Any] = {"packages": {name: {"configMap": name}}, "config": {"morePlugins": {name: {}}}}
    objects: list[Any] = []
    if plugin:
        objects += [crd for text in crds_of(plugin, package) for crd in yaml.safe_load_all(text) if crd]
        objects += bound_roles(name, "ovn", [*rights(plugin, granted), *_further_rights(package, "controller")])
        objects += bound_roles(f"{name}-page", "kube-ovn-page", _rights_of_page(plugin, granted))
        if for_tenants:
            objects += _roles_of_tenants(name, plugin)
        if rules := list(reviewed(plugin)):
            values["admission"] = {name: rules}
    if agent:
        objects += bound_roles(f"{name}-agent", "kube-ovn-cni", [*agent_rights(agent), *_further_rights(package, "agent")])
    return {**values, "manifests": {name: objects}} if objects else values


def _rights_of_page(plugin: type[Plugin], granted: Collection[str]) -> list[dict[str, Any]]:
    """Returns what the page needs to run *plugin* for a trace or a plan. Without it these fail for every user."""
    return [rule | {"verbs": ["list"]} for rule in rights(plugin, granted) if "list" in rule["verbs"]]


def _roles_of_tenants(name: str, plugin: type[Plugin]) -> Iterator[dict[str, Any]]:
    """Yields ClusterRoles that Kubernetes adds to its roles ``view`` and ``edit``, and so to ``admin``."""
    kinds = [kind for kind in defined_by(plugin) if kind.namespaced]
    if not kinds:
        raise ConfigError([f"--for-tenants: {name} defines no namespaced kind, and a role in a Namespace grants no other; leave it out"])
    for role, verbs in (("view", READ), ("edit", ("create", "update", "patch", "delete", "deletecollection"))):
        metadata = {"name": f"{name}-{role}", "labels": {f"rbac.authorization.k8s.io/aggregate-to-{role}": "true"}}
        rules = [{"apiGroups": [kind.group], "resources": [kind.plural], "verbs": [*verbs]} for kind in kinds]
        yield {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": metadata, "rules": rules}


def _further_rights(package: str, part: str) -> list[dict[str, Any]]:
    """Those in ``rbac.yaml`` beside the plugin: what does not follow from its kinds."""
    file = files(package) / "rbac.yaml" if package else None
    return list((yaml.safe_load(file.read_text()) or {}).get(part) or ()) if file and file.is_file() else []


def bound_roles(name: str, account: str, rules: Iterable[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """A ClusterRole with *rules*, and a Role with those that have ``in_own_namespace``, each with a binding to the ServiceAccount."""
    group, by_kind = "rbac.authorization.k8s.io", {"ClusterRole": list[dict[str, Any]](), "Role": list[dict[str, Any]]()}
    for rule in rules:
        content = {key: value for key, value in rule.items() if key != "in_own_namespace"}
        by_kind["Role" if rule.get("in_own_namespace") else "ClusterRole"].append(content)
    for kind, contents in by_kind.items():
        if not contents:
            continue
        metadata = {"name": name, **({"namespace": NAMESPACE} if kind == "Role" else {})}
        yield {"apiVersion": f"{group}/v1", "kind": kind, "metadata": metadata, "rules": contents}
        yield {
            "apiVersion": f"{group}/v1",
            "kind": f"{kind}Binding",
            "metadata": metadata,
            "roleRef": {"apiGroup": group, "kind": kind, "name": name},
            "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": NAMESPACE}],
        }


def has_status(kind: Kind[Any]) -> bool:
    return "status" in kind.struct.__struct_fields__


def all_defined(plugins: Iterable[type[Plugin]]) -> frozenset[str]:
    """The resources that *plugins* define."""
    return frozenset(kind.resource for plugin in plugins for kind in defined_by(plugin))
