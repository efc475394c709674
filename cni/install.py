"""The container ``install-cni``: keeps our plugins where the container runtime looks for them, and tells the agent what is still wrong.

Without ``NODE_ROOT`` it installs into ``CNI_BIN_DIR`` and ends. With ``NODE_ROOT``, the node's root folder, it asks the runtime for its
folders, writes its findings to the file ``CNI_FINDINGS``, and does it all again whenever the folders change or the runtime restarts.
``--remove`` undoes the installation. It uses the standard library only, because it runs on every node for good.
"""

from __future__ import annotations

import dataclasses
import fcntl
import json
import os
import select
import signal
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from ovnloom.cni import check, plugins, runtime
from ovnloom.cni.check import Findings, Settings
from ovnloom.cni.inotify import Inotify
from ovnloom.cni.runtime import Runtime

SETTLE = 0.5  # seconds: files change in bursts
LONGEST_PAUSE = 300.0  # seconds between two tries, while something is wrong that no file may tell the end of
NOT_INSTALLED = "CNI plugins cannot be installed"
LOCK = Path("/run/kube-ovn-install-cni.lock")


def settings_of(environment: Mapping[str, str]) -> Settings:
    return Settings(
        Path(environment.get("CNI_BIN_DIR") or "/opt/cni/bin"),
        Path(environment.get("CNI_CONF_DIR") or "/etc/cni/net.d"),
        environment.get("CNI_CONFIG_PRIORITY") or check.DEFAULT_PRIORITY,
        environment.get("NON_PRIMARY_CNI") == "true",
    )


def converge(payload: plugins.Payload, settings: Settings, found: Runtime | None) -> Findings:
    """Installs into ``CNI_BIN_DIR``, where Multus looks too, and into a folder of the runtime unless that is one of them."""
    searched = found.bin_dirs if found else (settings.bin_dir,)
    among = any(check.same_folder(settings.bin_dir, folder) for folder in searched)
    failures = []

    def install(folder: Path, searched: tuple[Path, ...]) -> bool:
        try:
            plugins.install(payload, folder, searched)
        except OSError as error:
            failures.append(f"{NOT_INSTALLED} in {folder} ({error.strerror})")
            return False
        return True

    installed = install(settings.bin_dir, searched if among else ())
    if found and not (installed and among):
        any(install(folder, searched) for folder in searched if not check.same_folder(settings.bin_dir, folder))
    findings = check.check(settings, found)
    if not found and not installed:
        findings.errors.append(f"{failures.pop()}: set cni_conf.CNI_BIN_DIR to a writable folder in which the container runtime looks")
    findings.warnings.extend(failures)
    return findings


def keep(payload: plugins.Payload, settings: Settings, pod_uid: str, report: tuple[int, str]) -> None:
    """Never returns. *report*: the open folder and the name of the file for the findings."""
    found, reported, pause, changes = None, None, 1.0, _inotify()
    while True:
        answer = runtime.find(pod_uid)
        found = answer or found  # a runtime that restarts does not make its folders unknown
        if changes:
            changes.drain()
            changes.watch([settings.bin_dir, *((*found.bin_dirs, found.conf_dir, found.socket.parent) if found else ())])
            changes.watch(folder / plugins.BUNDLE for folder in (found.bin_dirs if found else ()))
        findings = converge(payload, settings, found)
        if findings != reported:
            _report(findings, *report)
            reported, pause = findings, 1.0
        failed = any(NOT_INSTALLED in text for text in (*findings.errors, *findings.warnings))
        if failed and changes:
            changes.drain()  # on a full disk the attempt itself is a change
        pause = min(2 * pause, LONGEST_PAUSE) if failed or findings.errors or not answer or not changes else 1.0
        if select.select([changes] if changes else [], [], [], pause if pause > 1.0 else None)[0]:
            time.sleep(SETTLE)
            pause = 1.0


def _inotify() -> Inotify | None:
    try:
        return Inotify()
    except OSError as error:
        print(f"{error}: changes are noticed late; raise fs.inotify.max_user_instances", flush=True)
        return None


def _report(findings: Findings, folder: int, name: str) -> None:
    lines = [*(f"error: {text}" for text in findings.errors), *(f"warning: {text}" for text in findings.warnings)]
    print(*lines or ["the container runtime has all that it needs"], sep="\n", flush=True)
    with os.fdopen(os.open(f".{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644, dir_fd=folder), "w") as file:
        json.dump(dataclasses.asdict(findings), file)
    os.replace(f".{name}", name, src_dir_fd=folder, dst_dir_fd=folder)


def remove(settings: Settings, found: Runtime | None) -> None:
    """Another network may rely on the reference plugins that it found here; then they stay."""
    others = [path for path in check.configurations(found.conf_dir if found else settings.conf_dir) if not check.is_ours(path)]
    if others:
        print(f"{', '.join(plugins.REFERENCE)} stay: {others[0]} may need them", flush=True)
    for folder in (settings.bin_dir, *(found.bin_dirs if found else ())):
        plugins.remove(folder, keep_reference=bool(others))


def enter(root: str) -> None:
    """Makes paths mean what they mean to the runtime, symbolic links included. Waits until the installer before this one has ended."""
    os.chroot(root)
    os.chdir("/")
    sys.path.clear()  # these would be the node's modules now
    fcntl.flock(os.open(LOCK, os.O_RDONLY | os.O_CREAT, 0o600), fcntl.LOCK_EX)


def main(arguments: list[str], environment: Mapping[str, str]) -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))  # the first process of a container has no default action
    settings, root, pod_uid = settings_of(environment), environment.get("NODE_ROOT"), environment.get("POD_UID", "")
    if arguments == ["--remove"]:
        if not root:
            return remove(settings, None)
        enter(root)
        remove(settings, runtime.find(pod_uid))
        return LOCK.unlink()
    if arguments:
        sys.exit(__doc__)
    payload = plugins.Payload.of_image(Path(environment.get("CNI_SOURCE", "/kube-ovn/bin")), Path("/usr/lib/cni"))
    if not root:
        return plugins.install(payload, settings.bin_dir)
    findings = Path(environment["CNI_FINDINGS"])
    report = os.open(findings.parent, os.O_DIRECTORY), findings.name
    enter(root)
    return keep(payload, settings, pod_uid, report)


if __name__ == "__main__":
    try:
        main(sys.argv[1:], os.environ)
    except OSError as error:
        sys.exit(f"install-cni: {error}")
