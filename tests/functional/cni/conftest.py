"""``cnitool``, the CNI project's own small runtime, drives the plugins of a node: ours, and Debian's ``portmap`` and ``bandwidth``.

The agent, its switch and the network namespaces are real; the test does what the controller and ovn-controller do.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import tempfile
from collections.abc import AsyncIterator, Iterator, Mapping
from dataclasses import dataclass, field
from hashlib import sha512
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from ovnloom.cni.build import binary
from ovnloom.sandbox import golang, supply
from ovnloom.sandbox.paths import Cache
from tests.agent.conftest import Bed, a_node, bed
from tests.agent.node import sh
from tests.cni.conftest import HOST

__all__ = ["a_node", "bed"]

Json = dict[str, Any]
PATIENCE = 150.0  # seconds
OF_DEBIAN = {name: f"/usr/lib/cni/{name}" for name in ("portmap", "bandwidth", "macvlan", "bridge", "host-device")}
OF_DEBIAN["iptables-save"] = "/usr/sbin/iptables-save"


def _skip(reason: str) -> None:
    (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(reason)


@pytest.fixture(scope="session")
def cnitool() -> Path:
    """Built within seconds, if there is a Go; in CI always."""
    cache = Cache(Path(os.environ.get("OVNLOOM_CACHE", Path.home() / ".cache/ovnloom")).expanduser())
    module = golang.cnitool()
    if not module.path(cache).exists() and not golang.host_go() and os.environ.get("CI_NO_SKIP") != "1":
        pytest.skip("needs Go from 1.21 on, to build cnitool")
    return supply.programs(cache, module) / "cnitool"


@pytest.fixture(scope="session")
def plugins() -> Iterator[Path]:
    """A folder like /opt/cni/bin. Debian's plugins run in the root folder of the sandbox's nodes, which has their iptables. There they find
    ours, because ``/run`` is the same.
    """
    cache = Path(os.environ.get("OVNLOOM_CACHE", Path.home() / ".cache/ovnloom")).expanduser()
    root = (cache / "roots" / "node").resolve()
    if not (root / "usr/lib/cni/portmap").exists():
        _skip("needs Debian's CNI plugins, as ./loom up installs them")
    folder = Path(tempfile.mkdtemp(prefix="ovnloom-plugins-", dir="/run"))
    shutil.copy(binary(HOST), folder / "kube-ovn")
    mounts = "; ".join(f"mount --rbind /{one} {root}/{one}" for one in ("proc", "run", "sys", "dev"))
    for name, path in OF_DEBIAN.items():
        (folder / name).write_text(f'#!/bin/sh\nexec unshare -m sh -euc \'{mounts}; exec chroot {root} {path} "$@"\' - "$@"\n')
        (folder / name).chmod(0o755)
    yield folder
    shutil.rmtree(folder)


@dataclass(frozen=True, slots=True)
class Ran:
    status: int
    out: str
    err: str

    @property
    def json(self) -> Json:
        """What ADD printed."""
        assert self.status == 0, self
        return dict(json.loads(self.out))


@dataclass
class Runtime:
    """A container runtime of a node, with its configuration lists in *home*. It remembers containers in /var/lib/cni/results."""

    program: Path
    plugins: Path
    home: Path
    bed: Bed
    _names: Iterator[int] = field(default_factory=count)
    _ports: set[str] = field(default_factory=set)
    _namespaces: list[str] = field(default_factory=list)

    def network(self, version: str, *chain: Json, name: str = "", **more: Any) -> str:
        """Writes a list of our plugin and *chain* behind it, over the one with *name* if that is given. Its name."""
        ours = {"type": "kube-ovn", "server_socket": str(self.bed.socket)} | more
        return self.network_of(version, ours, *chain, name=name)

    def network_of(self, version: str, *plugins: Json, name: str = "") -> str:
        """Writes a list of *plugins*."""
        name = name or f"{self.bed.node.home.name}-list{next(self._names)}"
        (self.home / f"{name}.conflist").write_text(json.dumps({"cniVersion": version, "name": name, "plugins": plugins}))
        return name

    def namespace(self) -> str:
        """A new network namespace. ``cnitool`` names containers after its path, and their first letters name the node's end."""
        for number in self._names:
            name = f"{self.bed.node.home.name}-{number}"
            if (port := self.port(f"/run/netns/{name}")) not in self._ports:
                self._ports.add(port)
                self._namespaces.append(name)
                sh("ip", "netns", "add", name)
                return f"/run/netns/{name}"
        raise AssertionError

    def port(self, netns: str) -> str:
        return f"{self.container(netns)[:12]}_h"

    @staticmethod
    def container(netns: str) -> str:
        return f"cnitool-{sha512(netns.encode()).hexdigest()[:20]}"

    async def start(
        self, verb: str, network: str, netns: str = "", pod: str = "p", interface: str = "eth0", **capabilities: Any
    ) -> asyncio.subprocess.Process:
        """Runs ``cnitool VERB``, with its plugins in a process group of their own."""
        env: Mapping[str, str] = {
            "PATH": os.environ["PATH"],
            "CNI_PATH": str(self.plugins),
            "NETCONFPATH": str(self.home),
            "CNI_IFNAME": interface,
            "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE=d;K8S_POD_NAME={pod}",
            **({"CAP_ARGS": json.dumps(capabilities)} if capabilities else {}),
        }
        words = [str(self.program), verb, network, *([netns] if netns else [])]
        pipes = {"stdout": asyncio.subprocess.PIPE, "stderr": asyncio.subprocess.PIPE}
        return await asyncio.create_subprocess_exec(*words, env=env, start_new_session=True, **pipes)

    async def run(self, verb: str, network: str, netns: str = "", pod: str = "p", **capabilities: Any) -> Ran:
        process = await self.start(verb, network, netns, pod, **capabilities)
        out, err = await asyncio.wait_for(process.communicate(), PATIENCE)
        return Ran(process.returncode or 0, out.decode(), err.decode())

    async def add(self, network: str, netns: str, pod: str = "p", **capabilities: Any) -> Ran:
        """ADD, with ovn-controller doing its part."""
        ran, _ = await asyncio.gather(self.run("add", network, netns, pod, **capabilities), self.bed.installed(self.port(netns)))
        return ran

    def close(self) -> None:
        for name in self._namespaces:
            sh("ip", "netns", "delete", name, check=False)
        self.forget()

    def forget(self, netns: str = "") -> None:
        """What it knows of the container of *netns*, or of all."""
        for result in Path("/var/lib/cni/results").glob(f"{self.bed.node.home.name}-*-{self.container(netns) if netns else 'cnitool'}*"):
            result.unlink()


@pytest.fixture
async def runtime(bed: Bed, cnitool: Path, plugins: Path, tmp_path: Path) -> AsyncIterator[Runtime]:
    made = Runtime(cnitool, plugins, tmp_path, bed)
    yield made
    made.close()
