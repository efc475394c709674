"""Programs that can be built from their Go modules, each pinned by a go.sum in `sandbox/modules/`."""

from __future__ import annotations

import json
import os
import re
import shutil
from dataclasses import dataclass, field
from pathlib import Path

from ovnloom.sandbox import roots
from ovnloom.sandbox.command import CommandFailed, enclosed, run
from ovnloom.sandbox.host import TRUST
from ovnloom.sandbox.paths import HERE, Cache, key_of, key_of_files
from ovnloom.sandbox.settings import GOGC

# From 1.21 on, Go fetches the toolchain that a go.mod asks for.
SELF_UPGRADING = (1, 21)
STRIP = "-s -w"


def pinned_version(folder: str, module: str) -> str:
    """The version of *module*, such as "v1.34.4", in the go.mod of `sandbox/modules/<folder>`."""
    match = re.search(rf"^(?:require)?\s*{re.escape(module)} (v\S+)", (HERE / "modules" / folder / "go.mod").read_text(), re.MULTILINE)
    if match is None:
        raise ValueError(f"sandbox/modules/{folder}/go.mod names no {module}")
    return match[1]


def kubernetes_version() -> str:
    return pinned_version("kubernetes", "k8s.io/kubernetes")


def kubernetes_flags(version: str) -> str:
    """Linker flags: the programs report *version* as an official build does."""
    major, minor, _ = version.removeprefix("v").split(".", 2)
    base = "k8s.io/component-base/version"
    return f"{STRIP} -X {base}.gitVersion={version} -X {base}.gitMajor={major} -X {base}.gitMinor={minor}"


@dataclass(frozen=True, slots=True)
class Module:
    """One folder of `sandbox/modules/` and what is built from it."""

    name: str
    packages: dict[str, str]  # program -> package
    tests: dict[str, str] = field(default_factory=dict)  # program -> package whose tests it is
    files: dict[str, str] = field(default_factory=dict)  # name -> "module/path in the module", copied as they are
    flags: str = STRIP
    tags: str = ""  # of build constraints
    pinned_by: str = ""  # the folder of `sandbox/modules/` with its go.mod, if that has another name
    release: str = ""  # of Kubernetes, such as "v1.36.8", if no folder pins it

    @property
    def folder(self) -> Path:
        return HERE / "modules" / (self.pinned_by or self.name)

    def key(self) -> str:
        recipe = repr((self.packages, self.tests, self.files, self.flags, *([self.tags] if self.tags else [])))
        return key_of(recipe, self.release or key_of_files([self.folder]))

    def path(self, cache: Cache) -> Path:
        return cache.bin / "modules" / f"{self.name}-{self.key()}"

    @property
    def programs(self) -> list[str]:
        return [*self.packages, *self.tests, *self.files]


KUBERNETES = "k8s.io/kubernetes"
KUBERNETES_PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kubectl")


def kubernetes(version: str = "") -> Module:
    """The pinned one, or that of *version*, such as "1.36.8"."""
    packages = {name: f"{KUBERNETES}/cmd/{name}" for name in KUBERNETES_PROGRAMS}
    if not version:
        return Module("kubernetes", packages, flags=kubernetes_flags(kubernetes_version()))
    return Module(f"kubernetes-{version}", packages, flags=kubernetes_flags(f"v{version}"), release=f"v{version}")


def modules() -> list[Module]:
    """What a cluster needs. Other modules are built by the command that needs them."""
    certificates = f"{KUBERNETES}/test/images/agnhost/porter/localhost"
    return [
        Module("etcd", {"etcd": "go.etcd.io/etcd/server/v3"}),
        kubernetes(),
        Module(
            "agnhost",
            {"agnhost": "./agnhost"},
            files={"localhost.crt": certificates + ".crt", "localhost.key": certificates + ".key"},
            pinned_by="kubernetes",
        ),
        Module("helm", {"helm": "helm.sh/helm/v4/cmd/helm"}),
        Module("coredns", {"coredns": "."}),
    ]


def suite() -> Module:
    """Kubernetes' own end-to-end suite, with the complete agnhost. It takes as long to build as all of Kubernetes."""
    return Module(
        "suite",
        {"ginkgo": "github.com/onsi/ginkgo/v2/ginkgo"}
        | {name: f"{KUBERNETES}/test/images/{name}" for name in ("agnhost", "regression-issue-74839")},
        tests={"e2e.test": f"{KUBERNETES}/test/e2e"},
        flags=kubernetes_flags(kubernetes_version()),
        pinned_by="kubernetes",
    )


def prometheus() -> Module:
    """Not among ``modules``: only tests of alerts and dashboards need it, and it takes minutes."""
    commands = "github.com/prometheus/prometheus/cmd"
    packages = {name: f"{commands}/{name}" for name in ("prometheus", "promtool")}
    return Module("prometheus", packages, tags="remove_all_sd,enable_kubernetes_sd")


def cnitool() -> Module:
    """The CNI project's own runtime in small, which a test of the agent needs."""
    return Module("cnitool", {"cnitool": "github.com/containernetworking/cni/cnitool"})


def recent_coredns() -> Module:
    """For kubeadm, whose Corefile the released package is too old for."""
    return Module("recent-coredns", {"coredns": "."}, pinned_by="coredns")


def helm3() -> Module:
    """The chart is tested with it too."""
    return Module("helm3", {"helm": "helm.sh/helm/v3/cmd/helm"})


def kubeadm() -> Module:
    """It makes the cluster on which a test follows docs/install.md."""
    return Module("kubeadm", {"kubeadm": "k8s.io/kubernetes/cmd/kubeadm"}, flags=kubernetes_flags(kubernetes_version()))


def host_go() -> list[str] | None:
    """The host's Go, or None when there is none that could build these modules."""
    if os.environ.get("OVNLOOM_GO") == "root" or shutil.which("go") is None:
        return None
    try:
        words = run(["go", "env", "GOVERSION"], env={"GOTOOLCHAIN": "local"})
    except CommandFailed:
        return None
    match = re.match(r"go(\d+)\.(\d+)", words)
    return ["go"] if match and (int(match[1]), int(match[2])) >= SELF_UPGRADING else None


class Toolchain:
    """Runs `go`, on the host or in a Debian root folder."""

    def __init__(self, cache: Cache, log: Path) -> None:
        self.cache = cache
        self.log = log
        self.local = host_go()

    def prepare(self) -> None:
        """Makes the Debian root folder when the host has no Go."""
        if self.local is None:
            roots.make_root(self.cache, roots.go_root(), self.log)

    def go(self, folder: Path, *arguments: str, logged: bool = True) -> str:
        """Runs `go` with *arguments* in *folder*; the answer when not *logged*."""
        env = {"CGO_ENABLED": "0", "GOTOOLCHAIN": "auto", "GOFLAGS": "", "GOGC": GOGC}
        argv = [*self.local, *arguments] if self.local else self._inside(folder, arguments)
        # Go keeps all CPUs busy to its end, so steps that cannot do that go first.
        return run(enclosed(["nice", *argv]), cwd=folder, env=env, log=self.log if logged else None)

    def _inside(self, folder: Path, arguments: tuple[str, ...]) -> list[str]:
        """`go` in the root folder. The mounts are made in a namespace that ends with the command (see ``enclosed``)."""
        root = roots.go_root().path(self.cache)
        home = self.cache.top / "go"
        for name in ("path", "build", "inside"):
            (home / name).mkdir(parents=True, exist_ok=True)
        script = HERE / "programs" / "inside.sh"
        env = [
            f"GOPATH={home}/path",
            f"GOCACHE={home}/build",
            f"HOME={home}",
            "PATH=/usr/local/bin:/usr/bin:/bin",
            f"SSL_CERT_FILE={TRUST}",
        ]
        mounts = [str(self.cache.top), str(folder.parent)]
        return ["sh", str(script), str(root), f"{home}/inside", str(folder), *mounts, "--", "env", *env, "go", *arguments]


def compile_module(cache: Cache, module: Module, folder: Path, log: Path) -> None:
    """Builds what *module* names into *folder*. Raises ``CommandFailed`` with the compiler's words."""
    tools = Toolchain(cache, log)
    tools.prepare()
    source = _write_go_mod(tools, module.release) if module.release else module.folder
    common = [f"-mod={'mod' if module.release else 'readonly'}", "-trimpath", "-buildvcs=false", "-ldflags", module.flags]
    common += ["-tags", module.tags] if module.tags else []
    if len(module.packages) == 1:
        ((program, package),) = module.packages.items()
        tools.go(source, "build", "-v", *common, "-o", str(folder / program), package)
    else:
        tools.go(source, "build", "-v", *common, "-o", f"{folder}/", *module.packages.values())
    for program, package in module.tests.items():
        tools.go(source, "test", "-c", "-vet=off", *common, "-o", str(folder / program), package)
    for name, path in module.files.items():
        _copy_from_module(tools, module, path, folder / name)


def _write_go_mod(tools: Toolchain, release: str) -> Path:
    """Returns a module that builds Kubernetes *release*. Go checks what it downloads against its checksum database."""
    folder = tools.cache.bin / "sources" / release
    folder.mkdir(parents=True, exist_ok=True)
    go_mod = folder / "go.mod"
    header = "module ovnloom.example/kubernetes"
    go_mod.write_text(header + "\n")
    listed = json.loads(tools.go(folder, "list", "-mod=mod", "-m", "-json", f"{KUBERNETES}@{release}", logged=False))
    staged = re.findall(r"(k8s\.io/\S+) => \./staging", Path(listed["GoMod"]).read_text())
    library_version = "v0" + release.removeprefix("v1")  # of the libraries that are published from its folder staging
    lines = [header, f"go {listed['GoVersion']}", f"require {KUBERNETES} {release}"]
    lines += [f"replace {name} => {name} {library_version}" for name in staged]
    go_mod.write_text("\n".join(lines) + "\n")
    return folder


def _copy_from_module(tools: Toolchain, module: Module, source: str, target: Path) -> None:
    """*source* is "host/owner/rest of the path"; the first two parts name the module."""
    name = "/".join(source.split("/")[:2])
    tools.go(module.folder, "mod", "download", name)
    folder = tools.go(module.folder, "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", name, logged=False).strip()
    shutil.copyfile(Path(folder) / source.removeprefix(name + "/"), target)
