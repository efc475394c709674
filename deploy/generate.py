#!/usr/bin/env python3
"""Writes the chart's files that follow from the plugins: CRDs, roles, and what the API server asks the webhook about, from their kinds and
hooks and from what these do not say (plugins/*/rbac.yaml, plugins/*/admission.yaml); workloads of their own (plugins/*/manifests.yaml).
Joins the modules of cli/kubectl_ko to the one file deploy/kubectl-ko.

    deploy/generate.py           write
    deploy/generate.py --check   exit 1 and name what is not current

CRDs are templates, not the chart's crds/ folder, because Helm never upgrades that one; they are kept when the release goes.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any

import yaml

from ovnloom.cli import definitions
from ovnloom.cli.crd_manifest import crd as definition_of
from ovnloom.core.plugin_host.plugins import Plugin

ROOT = Path(__file__).resolve().parent.parent
TEMPLATES = ROOT / "deploy" / "chart" / "templates"
MANIFESTS = TEMPLATES.parent / "manifests"
HEADER = "# Written by deploy/generate.py from {source}: change them there.\n"
ROLES = {"controller": ("system:ovn", "ovn"), "agent": ("system:kube-ovn-cni", "kube-ovn-cni")}
"""Part of rbac.yaml -> (prefix of the ClusterRole's name, ServiceAccount)."""
ROLES_WHILE_ENABLED = ("interconnect", "selfservice")  # off by default. The other plugins' roles have all that packages rely on
PREFIX = "ovn.kubernetes.io/"  # of our annotations
# NETWORK.NAMESPACE.ovn.kubernetes.io/…, and without ovn if another CNI plugin makes the interface
OF_FURTHER_NETWORKS = "key.matches('^([^./]+[.]){2}(ovn[.]([^./]+[.])?kubernetes[.]io/|kubernetes[.]io/(ip_|mac_|logical_switch))')"


def _document(content: Mapping[str, Any]) -> str:
    return "---\n" + definitions.as_yaml(dict(content))


@cache
def classes(plugins: Path, side: str = "plugin") -> dict[str, type[Plugin]]:
    """The plugins of ovnloom itself, by name. *side*: ``plugin``, or ``agent`` for the nodes'."""
    found = {}
    for path in sorted(plugins.glob(f"*/{side}.py")):
        module = import_module(f"ovnloom.plugins.{path.parent.name}.{side}")
        made_there = (one for one in vars(module).values() if isinstance(one, type) and one.__module__ == module.__name__)
        found[path.parent.name] = next(one for one in made_there if issubclass(one, Plugin))
    return found


def crds(plugins: Path) -> str:
    """The text of ``crds.yaml``. Raises ``ValueError`` for a file that holds something else than one CRD."""
    text = HEADER.format(source="the kinds of plugins")
    definitions_in_files = {path: yaml.safe_load(path.read_text()) for path in sorted(plugins.glob("*/crds/*.yaml"))}
    for path, content in definitions_in_files.items():
        if not isinstance(content, dict) or content.get("kind") != "CustomResourceDefinition":
            raise ValueError(f"{path}: must hold one CustomResourceDefinition")
    from_kinds = [definition_of(kind) for plugin in classes(plugins).values() for kind in definitions.defined_by(plugin)]
    for crd in sorted((*definitions_in_files.values(), *from_kinds), key=lambda crd: str(crd["metadata"]["name"])):
        crd["metadata"].setdefault("annotations", {})["helm.sh/resource-policy"] = "keep"
        # A description may hold what Helm would take for a template.
        text += _document(crd).replace("{{", '{{ "{{" }}')
    return text


def roles(plugins: Path) -> str:
    """The text of ``rbac-plugins.yaml``: a ClusterRole and binding for each plugin and part, and a Role for rules ``in_own_namespace``.

    Raises ``ValueError`` for an unknown part.
    """
    text = HEADER.format(source="the kinds of plugins and plugins/*/rbac.yaml")
    made_of, agents = classes(plugins), classes(plugins, "agent")
    in_files = {yaml.safe_load(path.read_text())["metadata"]["name"] for path in plugins.glob("*/crds/*.yaml")}
    granted = definitions.all_defined(made_of.values()) | in_files
    for name in sorted({*made_of, *(path.parent.name for path in plugins.glob("*/rbac.yaml"))}):
        path = plugins / name / "rbac.yaml"
        parts = (yaml.safe_load(path.read_text()) if path.exists() else None) or {}
        for part in sorted(set(parts) - set(ROLES)):
            raise ValueError(f"{path}: unknown part {part}; valid are {', '.join(ROLES)}")
        follows = {
            "controller": definitions.rights(made_of[name], granted) if name in made_of else (),
            "agent": definitions.agent_rights(agents[name]) if name in agents else (),
        }
        documents = ""
        for part, (prefix, account) in ROLES.items():
            rules = (*follows[part], *(parts.get(part) or ()))
            documents += "".join(map(_document, definitions.bound_roles(f"{prefix}:{name}", account, rules)))
        if name in ROLES_WHILE_ENABLED:
            documents = f'{{{{- if include "ovnloom.enabled" (list . "{name}") }}}}\n{documents}{{{{- end }}}}\n'
        text += documents
    return text


def kinds_to_review(plugins: Path) -> str:
    """The text of ``_admission.tpl``: the webhook's rules, from each plugin's kinds and ``admission.yaml``, and the plugins' names.

    Those of kinds of which only annotated objects are asked about are apart, with the condition that says so; others say of which kinds
    only objects with certain names. ``or_if`` of a rule is an expression for further objects beside the annotated ones.
    """
    of_kinds = [dict(rule) for plugin in classes(plugins).values() for rule in definitions.reviewed(plugin)]
    rules: dict[bool, list[dict[str, Any]]] = {False: of_kinds, True: []}
    named: dict[str, list[str]] = {}  # by resource
    further_objects = ""
    for path in sorted(plugins.glob("*/admission.yaml")):
        for rule in yaml.safe_load(path.read_text()):
            annotated, names = rule.pop("annotated", False), rule.pop("names", [])
            named |= {resource: names for resource in rule["resources"] if names}
            if condition := rule.pop("or_if", ""):
                further_objects += f" || (request.resource.resource in {rule['resources']} && ({condition}))"
            rules[annotated].append({**rule, "operations": rule.get("operations", ["CREATE", "UPDATE"])})
    resources = [name for rule in rules[True] for name in rule["resources"]]
    notes = "object.{}metadata.annotations"
    further = "{{ range .Values.annotationDomains }} || key.startsWith('{{ . }}/'){{ end }}"
    ours = [
        f"(has({notes.format(at)}) && {notes.format(at)}.exists(key, key.startsWith('{PREFIX}'){further} || {OF_FURTHER_NETWORKS}))"
        for at in ("", "spec.template.", "spec.jobTemplate.spec.template.")
    ]
    own, pods_only, of_jobs = ours
    pods, jobs = f"(has(object.spec.template) && {pods_only})", f"(has(object.spec.jobTemplate) && {of_jobs})"
    expression = f"!(request.resource.resource in {resources}) || {own} || {pods} || {jobs}{further_objects}"
    conditions = [{"name": "annotated", "expression": expression}]
    for resource, names in named.items():
        which = f"request.namespace == '{definitions.NAMESPACE}' && request.name in {names}"
        conditions.append({"name": f"{resource}-by-name", "expression": f"request.resource.resource != '{resource}' || ({which})"})
    return (
        "{{/* Written by deploy/generate.py from the plugins' kinds and admission.yaml: change them there. */}}\n"
        + _template("ovnloom.reviewed", rules[False])
        + _template("ovnloom.reviewed.annotated", rules[True])
        + _template("ovnloom.annotated", conditions)
        + _template("ovnloom.plugins", sorted(path.parent.name for path in plugins.glob("*/plugin.py")))
    )


def _template(name: str, content: Sequence[object]) -> str:
    return f'{{{{- define "{name}" -}}}}\n' + definitions.as_yaml(content, 10_000) + "{{- end }}\n"


def manifests(plugins: Path) -> dict[Path, str]:
    """A file for each plugin that has workloads; templates/plugins.yaml renders it while the plugin is enabled."""
    found = {path.parent.name: path.read_text() for path in sorted(plugins.glob("*/manifests.yaml"))}
    return {MANIFESTS / f"{name}.yaml": HEADER.format(source=f"plugins/{name}/manifests.yaml") + text for name, text in found.items()}


def joined(package: Path) -> str:
    """The modules of *package* as one program: `main` last, each before those that import it, the standard library's imports once.

    Raises ``ValueError`` if two modules define the same name.
    """
    prefix = f"ovnloom.cli.{package.name}."
    bodies: dict[str, str] = {}
    defined: dict[str, str] = {}
    imports: set[str] = set()
    imported_from: dict[str, set[str]] = {}

    def add(name: str) -> None:
        source = (package / f"{name}.py").read_text()
        module = ast.parse(source)
        end = 0
        for node in module.body:
            if isinstance(node, ast.ImportFrom) and str(node.module).startswith(prefix):
                if (needed := str(node.module)[len(prefix) :]) not in bodies:
                    add(needed)
            elif isinstance(node, ast.ImportFrom):
                imported_from.setdefault(str(node.module), set()).update(alias.name for alias in node.names)
            elif isinstance(node, ast.Import):
                imports.update(alias.name for alias in node.names)
            for new in _defined(node):
                if defined.setdefault(new, name) != name:
                    raise ValueError(f"{package / name}.py: {new} is defined in {defined[new]}.py, too; give it another name")
            if isinstance(node, ast.Import | ast.ImportFrom):
                end = node.end_lineno or 0
        about = str(ast.get_docstring(module)).replace("\n", "\n# ").replace("# \n", "#\n")
        bodies[name] = f"# {name}.py: {about}\n" + "\n".join(source.splitlines()[end:])

    add("main")
    future = imported_from.pop("__future__")
    lines = [f"import {name}" for name in sorted(imports)]
    lines += [f"from {module} import {', '.join(sorted(names))}" for module, names in sorted(imported_from.items())]
    about = (package / "__init__.py").read_text().strip()
    header = f"#!/usr/bin/env python3\n{about}\n# Written by deploy/generate.py from cli/{package.name}/: change it there.\n"
    return "\n".join([header, f"from __future__ import {', '.join(future)}\n", *lines, "", "\n\n\n".join(bodies.values()), ""])


def _defined(node: ast.stmt) -> Iterator[str]:
    if isinstance(node, ast.FunctionDef | ast.ClassDef):
        yield node.name
    elif isinstance(node, ast.Assign):
        yield from (name.id for target in node.targets for name in ast.walk(target) if isinstance(name, ast.Name))


def rendered(plugins: Path = ROOT / "plugins") -> dict[Path, str]:
    """The text of each file. That of a plugin that is gone is empty: the file goes, too."""
    return {
        ROOT / "deploy" / "kubectl-ko": joined(ROOT / "cli" / "kubectl_ko"),
        **dict.fromkeys(MANIFESTS.glob("*.yaml"), ""),
        **manifests(plugins),
        TEMPLATES / "crds.yaml": crds(plugins),
        TEMPLATES / "rbac-plugins.yaml": roles(plugins),
        TEMPLATES / "_admission.tpl": kinds_to_review(plugins),
    }


def main(arguments: list[str]) -> int:
    stale = {path: text for path, text in rendered().items() if not path.exists() or path.read_text() != text}
    if arguments == ["--check"]:
        for path in stale:
            print(f"{path.relative_to(ROOT)} is not current: run deploy/generate.py", file=sys.stderr)
        return 1 if stale else 0
    if arguments:
        print(__doc__, file=sys.stderr)
        return 2
    for path, text in stale.items():
        path.parent.mkdir(exist_ok=True)
        path.write_text(text) if text else path.unlink()
        print(f"{'wrote' if text else 'removed'} {path.relative_to(ROOT)}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
