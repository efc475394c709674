"""Programs from packages of conda-forge, each pinned by its SHA-256. No conda is needed on the host.

The client trusts the host's certificates (`SSL_CERT_FILE`, `SSL_CERT_DIR`) and uses its proxies (`https_proxy`, `no_proxy`).
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import tempfile
from dataclasses import dataclass
from pathlib import Path

from rattler import Channel
from rattler.networking import Client, RetryMiddleware
from rattler.package_streaming import download_to_path, extract

from ovnloom.sandbox.download import NotPublished

CHANNEL = "conda-forge"  # $OVNLOOM_CONDA_CHANNEL names a mirror by its URL
PATIENCE = 1800  # seconds for one package
OTHER_WAYS = "try again, set OVNLOOM_CONDA_CHANNEL to the URL of a mirror, or run ./loom build with --download or --from-source"


@dataclass(frozen=True, slots=True)
class Package:
    """A file of the channel, and the programs that are taken from its `bin`."""

    file: str
    sha256: str
    programs: tuple[str, ...]


NODE = "linux-64/kubernetes-node-1.34.3-h6950dcc_0.conda", "d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16"
# By architecture and name of the Go module that they replace. All programs are static but kubelet, which needs glibc 2.17.
PACKAGES = {
    ("amd64", "kubernetes"): (
        Package(
            "linux-64/kubernetes-server-1.34.3-h6950dcc_0.conda",
            "631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907",
            ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
        ),
        Package(*NODE, ("kubelet", "kube-proxy")),
        Package(
            "linux-64/kubernetes-client-1.34.3-h6950dcc_0.conda",
            "1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e",
            ("kubectl",),
        ),
    ),
    ("amd64", "kubernetes-1.30.3"): (
        Package(
            "linux-64/kubernetes-server-1.30.3-haa56f51_0.conda",
            "f56586392571c56af013cdf364167ae8dc7d7ab93acc06bab90d5133f62a60f6",
            ("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
        ),
        Package(
            "linux-64/kubernetes-node-1.30.3-haa56f51_0.conda",
            "f68ae0e802d5db2bdbdb46b512a7b64fcf3eac339c10330ce77e48ec2581595e",
            ("kubelet", "kube-proxy"),
        ),
        Package(
            "linux-64/kubernetes-client-1.30.3-haa56f51_0.conda",
            "88b0ac855600f255ae60a4c58a11ceee2258e520e3f9d2a90dead86ffe89f1a5",
            ("kubectl",),
        ),
    ),
    ("amd64", "kubeadm"): (Package(*NODE, ("kubeadm",)),),
    ("amd64", "helm"): (
        Package(
            "linux-64/kubernetes-helm-4.2.0-h519d9b9_0.conda", "3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b", ("helm",)
        ),
    ),
    # Old, but it reads EndpointSlices v1 and both IP families. Building a recent one would add minutes to the first `up`.
    ("amd64", "coredns"): (
        Package(
            "linux-64/coredns-1.8.4-ha8f183a_0.tar.bz2", "c08a38880c25d4e5ac2be81f308530d3be55a25b7ee6cbeea67552a449273c7e", ("coredns",)
        ),
    ),
    ("amd64", "helm3"): (
        Package(
            "linux-64/kubernetes-helm-3.19.0-h519d9b9_0.conda",
            "fe3c66055645592d83f85603ad03392cb1df5fa205786f6b3dd5e8548009a899",
            ("helm",),
        ),
    ),
}


SYFT = Package("linux-64/syft-1.44.0-hfc2019e_0.conda", "52dd0df33a38f6c4d226431bba6da36e6af9a7ed85d1f30c6909bb307bca5f90", ("syft",))


def fetch_programs(package: Package, folder: Path) -> None:
    """Puts the programs of *package* into *folder*. Nothing is unpacked before its checksum is right. Raises ``NotPublished``."""
    with tempfile.TemporaryDirectory(dir=folder) as scratch:
        file, content = Path(scratch, Path(package.file).name), Path(scratch, "content")
        try:
            asyncio.run(save(package, file))
        except Exception as error:  # rattler's errors have no common base
            raise NotPublished(f"{package.file} of {CHANNEL} could not be downloaded ({error}); {OTHER_WAYS}") from error
        with file.open("rb") as stream:
            digest = hashlib.file_digest(stream, "sha256").hexdigest()
        if digest != package.sha256:
            raise NotPublished(f"{package.file} of {CHANNEL} has the SHA-256 {digest}, but {package.sha256} is pinned; {OTHER_WAYS}")
        extract(file, content)
        for program in package.programs:
            (content / "bin" / program).rename(folder / program)
            (folder / program).chmod(0o755)


async def save(package: Package, target: Path) -> None:
    channel = Channel(os.environ.get("OVNLOOM_CONDA_CHANNEL") or CHANNEL)
    await download_to_path(Client([RetryMiddleware(3)], timeout=PATIENCE), channel.base_url + package.file, target)
