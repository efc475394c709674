"""Debian root folders, made once by mmdebstrap and never changed: nodes, images and the Go build stand on them."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ovnloom.sandbox import host
from ovnloom.sandbox.command import enclosed, run
from ovnloom.sandbox.paths import CHECKOUT, Cache, key_of, point

RELEASE = "trixie"
EPOCH = 1_000_000_000  # the time of all files in images
IMAGE = CHECKOUT / "deploy" / "image"
PRODUCT_PACKAGES = IMAGE / "packages.txt"
CONTAINERD_2 = CHECKOUT / "sandbox" / "locks" / "containerd-2.txt"  # Debian 13 has 1.7
DEFAULT_OVN = "25.03-host-26.03"  # as in the Dockerfile
# Images have no file times, by which Debian's bytecode is found stale: each process would compile the standard library anew.
BYTECODE = "! command -v python3 || python3 -E -m compileall -qf --invalidation-mode unchecked-hash /usr/lib/python3*"


@dataclass(frozen=True, slots=True)
class Root:
    """A folder with a minimal Debian and *packages*. Unless *installed*, it has only their files, and no Debian."""

    name: str
    packages: tuple[str, ...]
    release: str = RELEASE
    installed: bool = True
    architecture: str = ""  # of a root that is published. It keeps nothing of this machine
    pinned: Path | None = None  # a list of further packages, for deploy/image/fetch-ovn.sh

    def key(self) -> str:
        pins = [self.pinned.read_text()] if self.pinned else []
        return key_of(self.release, BYTECODE if self.installed else "", *sorted(self.packages), *pins)

    def path(self, cache: Cache) -> Path:
        return cache.roots / f"{self.name}-{self.key()}"

    def ready(self, cache: Cache) -> bool:
        return (self.path(cache) / "usr").exists()


def package_list(text: str) -> tuple[str, ...]:
    """One package a line, `#` starts a comment."""
    lines = (line.split("#", 1)[0].strip() for line in text.splitlines())
    return tuple(line for line in lines if line)


def node_root() -> Root:
    """What a machine of the cluster has (container runtime, packet filters, the CNI reference plugins), and what pods try the network with.

    One folder for both: a second Debian would take a minute to make.
    """
    machine = (
        "containerd\nrunc\ncrun\ncontainernetworking-plugins\niproute2\niptables\nnftables\nipset\nconntrack\nkmod\nprocps\nethtool\n"
        "socat\npython3\niputils-ping\ntcpdump\ncurl\nutil-linux\nmount\nca-certificates\n"
    )
    packages = package_list(machine + "wget\nbind9-dnsutils\niperf\niperf3\nnetcat-openbsd")
    major = os.environ.get("OVNLOOM_CONTAINERD") or "1"
    if major == "1":
        return Root("node", packages)
    if major == "2":
        return Root("node", tuple(name for name in packages if name != "containerd"), pinned=CONTAINERD_2)
    raise host.NotReady(f"OVNLOOM_CONTAINERD is {major!r}; set it to 1 or 2")


def machine_root() -> Root:
    """A Debian server with containerd, as a guest boots it. It has no CNI plugins. Its firewalls and NetworkManager are off."""
    server = "systemd systemd-sysv udev dbus apparmor linux-sysctl-defaults openssh-server kmod procps iproute2 python3 ca-certificates"
    kubernetes = "containerd runc iptables nftables conntrack ethtool"
    optional = "network-manager systemd-resolved netplan.io firewalld ufw ipvsadm ipset dnsmasq-base dhcpcd-base isc-dhcp-client"
    tools = "iputils-ping tcpdump curl socat iperf3 netcat-openbsd"
    return Root("machine", tuple(f"{server} {kubernetes} {optional} {tools}".split()))


def kernel_root(release: str) -> Root:
    """The kernel of a Debian release, with its modules."""
    return Root(f"kernel-{release}", ("linux-image-amd64",), release, installed=False)


def routers_root() -> Root:
    """Routers and an IPFIX collector outside of the cluster, to whom tests let it speak."""
    return Root("routers", ("bird2", "frr", "iproute2", "nfdump"))


def neutron_root() -> Root:
    """OpenStack's Neutron, which tests run on the same OVN."""
    return Root("neutron", ("neutron-common", "python3-neutron", "openvswitch-common", "mariadb-server", "python3-pymysql"))


def product_root() -> Root:
    """The base of the product's image: the lists that its Dockerfile reads too."""
    return Root("product", package_list(PRODUCT_PACKAGES.read_text()), pinned=ovn_packages())


def earlier_product_root() -> Root:
    """The base of the images up to 0.3.0, for tests of upgrades."""
    return replace(product_root(), name="product-25.03", pinned=IMAGE / "ovn" / "25.03.txt")


def ovn_packages() -> Path:
    """Returns the list that `$OVNLOOM_OVN` names: one of deploy/image/ovn, or a file. Raises ``NotReady``."""
    chosen = os.environ.get("OVNLOOM_OVN") or DEFAULT_OVN
    for path in (IMAGE / "ovn" / f"{chosen}.txt", Path(chosen)):
        if path.is_file():
            return path.resolve()
    known = ", ".join(sorted(path.stem for path in (IMAGE / "ovn").glob("*.txt")))
    raise host.NotReady(f"OVNLOOM_OVN is {chosen!r}; set it to one of {known}, or to the path of such a list of packages")


def go_root() -> Root:
    """Where the Go programs are built on a machine without a Go of its own."""
    return Root("golang", ("golang-go", "ca-certificates"))


def make_root(cache: Cache, root: Root, log: Path) -> None:
    """Makes *root* unless it is there, and points `roots/<name>` at it.

    Raises ``CommandFailed`` with mmdebstrap's words.
    """
    path = root.path(cache)
    cache.roots.mkdir(parents=True, exist_ok=True)
    with cache.lock(f"root-{root.name}"):
        if not root.ready(cache):
            fresh = path.with_name(path.name + ".part")
            shutil.rmtree(fresh, ignore_errors=True)
            with tempfile.TemporaryDirectory(dir="/tmp") as downloads:  # mmdebstrap empties the root's /tmp
                options = fetch_pinned(root, Path(downloads), log)
                run(enclosed(mmdebstrap(root, fresh, options)), log=log)
            fresh.replace(path)
        point(cache.roots / root.name, path)


def fetch_pinned(root: Root, folder: Path, log: Path) -> list[str]:
    """Downloads the pinned packages of *root* into *folder*. Returns the options with which mmdebstrap installs them."""
    if not root.pinned:
        return []
    lines = host.debian_lines(host.apt_sources(), host.release_of_host(), root.release)
    mirrors = [source.uri for source in host.parse_list("\n".join(lines)) if root.release in source.suites]
    architecture = root.architecture or run(["dpkg", "--print-architecture"]).strip()
    run([IMAGE / "fetch-ovn.sh", root.pinned, architecture, folder, *mirrors], log=log)
    shutil.copyfile(root.pinned, folder / "ovn.txt")
    folder.chmod(0o755)
    return [
        *(f"--include={package}" for package in sorted(folder.glob("*.deb"))),
        f'--setup-hook=mkdir -p "$1"/tmp && cp -r {folder} "$1"/tmp',
        f'--customize-hook=install -D -m 644 {folder}/ovn.txt "$1"/usr/share/ovnloom/ovn.txt',
    ]


def mmdebstrap(root: Root, target: Path, more_options: Sequence[str] = ()) -> list[str]:
    """The command line: the host's own mirrors, proxies and keys; what the host's apt is told does not stay in the root."""
    lines = host.debian_lines(host.apt_sources(), host.release_of_host(), root.release)
    options = [f"--aptopt={line}" for line in host.apt_transport_options()]
    forget = ['--customize-hook=rm -f "$1"/etc/apt/apt.conf.d/99mmdebstrap'] if options else []
    if root.architecture:  # the address of a mirror may have a password
        private = "rm -f etc/hostname etc/resolv.conf etc/apt/sources.list"
        forget += [f"--architectures={root.architecture}", f'--customize-hook=cd "$1" && {private}']
    return [
        *(["env", f"SOURCE_DATE_EPOCH={EPOCH}"] if root.architecture else []),
        "mmdebstrap",
        f"--variant={'minbase' if root.installed else 'extract'}",
        f"--include={','.join(root.packages)}",
        "--dpkgopt=force-unsafe-io",  # a folder that is half made is thrown away, so nothing need be flushed to the disk
        "--dpkgopt=path-exclude=/usr/share/doc/*",
        "--dpkgopt=path-exclude=/usr/share/man/*",
        "--dpkgopt=path-exclude=/usr/share/locale/*",
        *([f"--customize-hook=chroot \"$1\" sh -c '{BYTECODE}'"] if root.installed else []),
        *options,
        *more_options,
        *forget,
        root.release,
        str(target),
        *lines,
    ]
