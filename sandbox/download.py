"""`./loom up --download`: the official releases of Kubernetes, etcd, Helm and CoreDNS, from their projects' own sites.

Each file is checked against the SHA-256 that is published beside it. The versions are those that `sandbox/modules/` pins.
"""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import tarfile
import urllib.error
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass
from http.client import HTTPResponse
from pathlib import Path

from ovnloom.sandbox import oci
from ovnloom.sandbox.golang import KUBERNETES_PROGRAMS, pinned_version

# Where releases are published. $OVNLOOM_SITE_KUBERNETES, $OVNLOOM_SITE_ETCD, … name others with the same layout.
SITES = {
    "kubernetes": "https://dl.k8s.io",
    "etcd": "https://github.com/etcd-io/etcd/releases/download",
    "helm": "https://get.helm.sh",
    "coredns": "https://github.com/coredns/coredns/releases/download",
}
PATIENCE = 60  # seconds without a byte


class NotPublished(Exception):
    """A release could not be had, or is not what its publisher says it is; the message says which and what to do."""


@dataclass(frozen=True, slots=True)
class Release:
    """A published file. *checksums* is a text beside it with its SHA-256; *member* is the program in it, if it is an archive."""

    program: str
    path: str
    checksums: str
    member: str = ""


def releases(module: str, release: str = "") -> list[Release]:
    """Where the programs of *module* are, below its site; empty if nobody publishes them. *release*: see ``Module``."""
    machine = oci.architecture()
    match "kubernetes" if release else module:
        case "kubernetes":
            folder = f"{release or pinned_version(module, 'k8s.io/kubernetes')}/bin/linux/{machine}"
            return [Release(name, f"{folder}/{name}", f"{folder}/{name}.sha256") for name in KUBERNETES_PROGRAMS]
        case "etcd":
            version = pinned_version(module, "go.etcd.io/etcd/server/v3")
            name = f"etcd-{version}-linux-{machine}"
            return [Release("etcd", f"{version}/{name}.tar.gz", f"{version}/SHA256SUMS", f"{name}/etcd")]
        case "helm":
            name = f"helm-{pinned_version(module, 'helm.sh/helm/v4')}-linux-{machine}.tar.gz"
            return [Release("helm", name, f"{name}.sha256sum", f"linux-{machine}/helm")]
        case "coredns":
            version = pinned_version(module, "github.com/coredns/coredns")
            path = f"{version}/coredns_{version.removeprefix('v')}_linux_{machine}.tgz"
            return [Release("coredns", path, f"{path}.sha256", "coredns")]
    return []


def site(module: str, environment: Mapping[str, str] = os.environ) -> str:
    return (environment.get(f"OVNLOOM_SITE_{module.upper()}") or SITES[module]).rstrip("/")


def fetch_program(base: str, release: Release, target: Path) -> None:
    """Writes the program of *release* to *target*, if its file has the published checksum."""
    url = f"{base}/{release.path}"
    published = published_checksum(read(f"{base}/{release.checksums}").decode(errors="replace"), Path(release.path).name)
    file = target.with_name(target.name + ".download")
    digest = save(url, file)
    if digest != published:
        file.unlink()
        raise NotPublished(f"{url} has the SHA-256 {digest}, but {release.checksums} says {published or 'nothing of it'}; it was removed")
    if release.member:
        with tarfile.open(file) as archive, target.open("wb") as program:
            content = archive.extractfile(release.member)
            assert content
            shutil.copyfileobj(content, program)
        file.unlink()
    else:
        file.rename(target)
    target.chmod(0o755)


def published_checksum(text: str, name: str) -> str:
    """The SHA-256 of the file *name* in *text*: the checksum alone, or lines as `sha256sum` prints them."""
    for line in text.splitlines():
        match line.split():
            case [digest] if re.fullmatch(r"[0-9a-fA-F]{64}", digest):
                return digest.lower()
            case [digest, file] if file.lstrip("*") == name:
                return digest.lower()
    return ""


def read(url: str) -> bytes:
    with opened(url) as answer:
        return bytes(answer.read(1 << 20))


def save(url: str, target: Path) -> str:
    """Writes what *url* serves to *target* and returns its SHA-256."""
    digest = hashlib.sha256()
    with opened(url) as answer, target.open("wb") as file:
        try:
            while part := answer.read(1 << 20):
                digest.update(part)
                file.write(part)
        except OSError as error:
            raise NotPublished(f"{url}: {error}; try again, or leave out --download") from error
    return digest.hexdigest()


def opened(url: str) -> HTTPResponse:
    try:
        answer: HTTPResponse = urllib.request.urlopen(url, timeout=PATIENCE)
        return answer
    except (urllib.error.URLError, OSError) as error:
        raise NotPublished(f"{url}: {error}; leave out --download") from error
