"""Whether the container runtime can start a Pod with the plugins and configurations that the node has."""

from __future__ import annotations

import errno
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from ovnloom.cni.plugins import SHIM
from ovnloom.cni.runtime import Runtime

DEFAULT_PRIORITY = "01"
DELEGATING = ("multus", "genie", "danm")  # plugins that call others, by the beginning of their names
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True, slots=True)
class Settings:
    """The chart's values under ``cni_conf``."""

    bin_dir: Path
    conf_dir: Path
    priority: str = DEFAULT_PRIORITY
    non_primary: bool = False


@dataclass(frozen=True, slots=True)
class Findings:
    """With one of *errors* it is certain that no Pod gets this network. *warnings* are worth a look. Each names its fix."""

    errors: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def check(settings: Settings, runtime: Runtime | None) -> Findings:
    """Without the word of the *runtime* the folders are a guess, and so there are no errors."""
    if runtime is None:
        unknown = f"the container runtime does not tell its folders: it must use {settings.bin_dir} and {settings.conf_dir}"
        return Findings([], [f"{unknown}, or set cni_conf.CNI_BIN_DIR and cni_conf.CNI_CONF_DIR to its own"])
    if settings.non_primary:
        return Findings(list(_plugin_faults([SHIM], [], runtime)))
    findings = Findings()
    shared = same_folder(settings.conf_dir, runtime.conf_dir)
    ours = runtime.conf_dir / f"{settings.priority}-{SHIM}.conflist"  # the agent writes it only when there is no error
    others = [path for path in configurations(runtime.conf_dir) if not (shared and is_ours(path))]
    first = min([*others, *([ours] if shared else ())], default=None)
    chain = _plugins_of(first) if first in others else []
    if first not in others and shared:
        pass
    elif SHIM in chain or any(name.startswith(DELEGATING) for name in chain):
        findings.errors.extend(_plugin_faults([], [name for name in chain if name not in (SHIM, "portmap")], runtime))
    elif not shared:
        findings.errors.append(
            f"containerd reads CNI configurations from {runtime.conf_dir}, not from {settings.conf_dir}: "
            f"set cni_conf.CNI_CONF_DIR={runtime.conf_dir}"
        )
    else:
        # who has chosen a priority may want another network to come first
        (findings.errors if settings.priority == DEFAULT_PRIORITY else findings.warnings).append(
            f"{first} sorts before {ours.name}, so new Pods do not get this network: delete it, or set cni_conf.NON_PRIMARY_CNI"
        )
    findings.errors.extend(_plugin_faults([SHIM, "portmap", *(["loopback"] if runtime.loopback else ())], [], runtime))
    if not any(shutil.which(name, path=PATH) for name in ("iptables", "ip6tables")):
        findings.warnings.append(
            "the node has no iptables, which portmap needs for a hostPort: install it unless Kubernetes brings its own"
        )
    return findings


def configurations(folder: Path) -> list[Path]:
    """The files that a runtime considers. It uses the first."""
    return sorted(path for path in folder.glob("*") if path.suffix in (".conf", ".conflist", ".json") and not path.is_dir())


def is_ours(configuration: Path) -> bool:
    return configuration.name.removesuffix(f"-{SHIM}.conflist").isdecimal()


def same_folder(one: Path, other: Path) -> bool:
    return os.path.realpath(one) == os.path.realpath(other) or (one.is_dir() and other.is_dir() and one.samefile(other))


def _plugins_of(configuration: Path | None) -> list[str]:
    try:
        content = json.loads(configuration.read_bytes()) if configuration else {}
        return [str(plugin["type"]) for plugin in content.get("plugins", [content])]
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        return []


def _plugin_faults(to_run: list[str], to_find: list[str], runtime: Runtime) -> Iterator[str]:
    """Plugins of others are not run: they may need more rights than we have."""
    for name in (*to_run, *to_find):
        path = next((folder / name for folder in runtime.bin_dirs if os.path.isfile(folder / name)), None)  # noqa: PTH113 - any name
        if path is None and (links := [folder / name for folder in runtime.bin_dirs if os.path.lexists(folder / name)]):
            yield f"the CNI plugin {links[0]} is no file, or a link that leads nowhere: delete it"
        elif path is None:
            fix = "make that folder writable, or set containerd's bin_dir to one that is" if name in to_run else "install it there"
            yield f"the CNI plugin {name[:60]!r} is not in {' or '.join(map(str, runtime.bin_dirs))}, where containerd looks: {fix}"
        elif name in to_run and (reason := _cannot_run(path)):
            yield f"the CNI plugin {path} cannot run ({reason}): delete it to get the image's, and do not mount its folder noexec"


def _cannot_run(plugin: Path) -> str:
    """Only what the kernel or the dynamic loader says counts; a node that is short of memory or time proves nothing."""
    try:
        done = subprocess.run(
            [plugin], env={"CNI_COMMAND": "VERSION", "PATH": PATH}, input=b"{}", capture_output=True, timeout=60, check=False
        )
    except subprocess.TimeoutExpired:
        return ""
    except OSError as error:
        reasons = {errno.ENOENT: "its interpreter is missing", errno.ENOEXEC: "no program for this machine", errno.EACCES: "not executable"}
        return reasons.get(error.errno or 0, "")
    said = done.stderr.decode(errors="replace").strip().partition("\n")[0][:200]
    return said if done.returncode == 127 or (done.returncode and "GLIBC_" in said) else ""
