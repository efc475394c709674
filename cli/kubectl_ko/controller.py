"""Commands of `ovnloom` that run in the pod of kube-ovn-controller."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from ovnloom.cli.kubectl_ko.aggregated import PluginOffError, ask_plugin
from ovnloom.cli.kubectl_ko.cluster import Cluster, replace_process
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError


def ovnloom(command: str, cluster: Cluster, words: list[str]) -> NoReturn:
    replace_process(ovnloom_argv(cluster, command, *words))


def ovnloom_argv(cluster: Cluster, *words: str) -> list[str]:
    """Of a command that any pod of kube-ovn-controller can do. Raises ``CommandError``."""
    pods = cluster.pods_of("kube-ovn-controller")
    first_responding = cluster.first_responding(pods) if len(pods) > 1 else None
    where = first_responding.name if first_responding else "deploy/kube-ovn-controller"
    return cluster.kubectl_argv("-n", cluster.namespace, "exec", "-i", where, "--", "ovnloom", *words)


def plan(cluster: Cluster, words: list[str]) -> None:
    """The pod does not have the user's files, so it gets what is in them by standard input."""
    files, rest = files_and_rest(words)
    if not files:
        ovnloom("plan", cluster, words)
    given = manifests_in(files)
    given += seen_connections(cluster, [*rest, *re.findall(r'namespace"?: *["\']?([a-z0-9-]+)', given.decode(errors="replace"))])
    sys.exit(subprocess.run(ovnloom_argv(cluster, "plan", *rest, "-f", "-"), input=given, check=False).returncode)


def seen_connections(cluster: Cluster, namespaces: Sequence[str]) -> bytes:
    """One more document, if the plugin flows is on. If there are too many connections, it prefers those of *namespaces*."""
    try:
        return b"\n---\n" + json.dumps(ask_plugin(cluster, "flows", "questions", first=sorted(set(namespaces))[:50])).encode()
    except PluginOffError:
        return b""
    except CommandError as error:
        print(f"kubectl ko: the connections that were seen are not checked: {error}", file=sys.stderr)
        return b""


def verify(cluster: Cluster, words: list[str]) -> None:
    """As ``plan``: first the expectations, then the manifests. The cluster's own configuration counts."""
    if {"-h", "--help"} & set(words):
        ovnloom("verify", cluster, words)
    files, rest = files_and_rest(words)
    if not rest or rest[0].startswith("-") or not files:
        raise UsageError("first name the file with expectations, then the manifests")
    if local := next((word for word in rest if word.startswith(("--config", "--junit"))), ""):
        raise UsageError(f"{local.partition('=')[0]} names a file on your machine: use the command ovnloom there")
    given = b"\n".join(contents(rest[0])) + b"\n---\n" + manifests_in(files)
    sys.exit(subprocess.run(ovnloom_argv(cluster, "verify", "-", *rest[1:], "-f", "-"), input=given, check=False).returncode)


def files_and_rest(words: Sequence[str]) -> tuple[list[str], list[str]]:
    """The files that ``-f`` names in *words*, and the other words. Raises ``UsageError``."""
    files, rest, remaining = list[str](), list[str](), iter(words)
    for word in remaining:
        if word in ("-f", "--file"):
            if not (file := next(remaining, "")):
                raise UsageError(f"{word} needs a file, a folder, or - for standard input")
            files += files_in(file)
        elif named := re.fullmatch(r"(?:-f|--file=)(.+)", word):
            files += files_in(named[1])
        else:
            rest.append(word)
    return files, rest


def manifests_in(files: Sequence[str]) -> bytes:
    """Raises ``CommandError``."""
    return b"\n---\n".join(as_utf8(content) for file in files for content in contents(file))


def as_utf8(content: bytes) -> bytes:
    """Without a byte-order mark, which would count for the files that follow, too."""
    for encoding in ("utf-32-le", "utf-32-be", "utf-16-le", "utf-16-be", "utf-8"):
        if content.startswith("\ufeff".encode(encoding)):
            return content.decode(encoding, "replace")[1:].encode()
    return content


def files_in(file: str) -> list[str]:
    """``a.yaml,b.yaml`` are two files, as for kubectl, unless one has that name."""
    return [name for name in file.split(",") if name] if "," in file and not Path(file).exists() else [file]


def contents(file: str) -> list[bytes]:
    """Of a file, of the manifests in a folder, or of standard input. Raises ``CommandError``."""
    if file == "-":
        return [sys.stdin.buffer.read()]
    path = Path(file)
    try:
        files = sorted(each for each in path.iterdir() if each.suffix in (".yaml", ".yml", ".json")) if path.is_dir() else [path]
        if not files:
            raise CommandError(f"{file}: this folder has no file that ends in .yaml, .yml or .json")
        return [each.read_bytes() for each in files]
    except OSError as error:
        raise CommandError(f"{error.filename or file}: {error.strerror}") from None


def migrate(cluster: Cluster, words: list[str]) -> NoReturn:
    """No Pod of ovnloom runs before a takeover, so this verb needs the program on this machine."""
    if not shutil.which("ovnloom"):
        raise CommandError(
            "this verb needs the program ovnloom here: pipx install ovnloom-VERSION-py3-none-any.whl, from the release files"
        )
    replace_process(["ovnloom", "migrate", *cluster.options, f"--namespace={cluster.namespace}", *words])
