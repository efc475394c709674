"""A cluster on paper: names, addresses, folders. Everything here is computed; nothing is made."""

from __future__ import annotations

import json
import os
import re
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from ovnloom.sandbox.paths import Cache

Stack = Literal["ipv4", "ipv6", "dual"]
Proxy = Literal["nftables", "iptables", "ipvs"]
Kernel = Literal["debian13", "debian12"]

# No dash, so that no cluster's names are the beginning of another's.
NAME = re.compile(r"[a-z][a-z0-9]{0,14}")
OLDEST_KUBERNETES = 30  # the minor version, as in the chart
MAX_NODES = 60
GATEWAY, OUTSIDE, ROUTER, CONTROL = 254, 253, 252, 251
# The hosts of the data centre, and the VLAN that each is in; 0: frames without a tag. The ROUTER between VLANs and nodes is the GATEWAY of
# each VLAN.
VLANS = {"vlan10": 10, "vlan20": 20, "untagged": 0}
ALL_VLANS = ("172.28.0.0/16", "fd00:172:28::/48")


class BadPlan(Exception):
    """The user asked for a cluster that cannot be; the message says why."""


def host_slowness() -> int:
    """The factor for timeouts that the user chose for a slow host. Raises ``BadPlan``."""
    if not re.fullmatch("[1-9][0-9]?", given := os.environ.get("OVNLOOM_SLOWNESS") or "1"):
        raise BadPlan(f"OVNLOOM_SLOWNESS={given}: it multiplies the timeouts, so give a whole number from 1 to 99")
    return int(given)


@dataclass(frozen=True, slots=True)
class Options:
    """What the user chose. *beside*: the name of another cluster, to whose switches this one is wired.

    *nodes* counts the nodes that are containers, *machines* those that are guests with *kernel*.
    """

    nodes: int = 3
    stack: Stack = "dual"
    proxy: Proxy = "nftables"
    masters: int = 1
    beside: str = ""
    machines: int = 0
    kernel: Kernel = "debian13"
    kubernetes: str = ""  # a release such as "1.30.3"; empty: the pinned one

    def has_kubernetes(self, minor: int) -> bool:
        """Says whether the cluster's Kubernetes is 1.*minor* or newer. The pinned one is."""
        return not self.kubernetes or int(self.kubernetes.split(".")[1]) >= minor

    def check(self) -> None:
        """Raises ``BadPlan``."""
        host_slowness()
        total = self.nodes + self.machines
        if min(self.nodes, self.machines) < 0 or not 1 <= total <= MAX_NODES:
            given = f"--nodes {self.nodes}" + (f" --machines {self.machines}" if self.machines else "")
            raise BadPlan(f"{given}: a cluster has 1 to {MAX_NODES} nodes")
        if self.masters not in (1, 3, 5) or self.masters > total:
            raise BadPlan(f"--masters {self.masters}: 1, 3 or 5 of the cluster's {total} nodes hold OVN's databases")
        if self.kernel != "debian13" and not self.machines:
            raise BadPlan(f"--kernel {self.kernel}: containers have the host's kernel; add --machines")
        release = re.fullmatch(r"1\.(\d+)\.\d+", self.kubernetes)
        if self.kubernetes and (not release or int(release[1]) < OLDEST_KUBERNETES):
            raise BadPlan(f"--kubernetes {self.kubernetes}: name a release from 1.{OLDEST_KUBERNETES}.0 on, such as 1.30.3")


@dataclass(frozen=True, slots=True)
class Plan:
    """A cluster called *name*. Its namespaces and containers are called `<name>-…`; beds share the same addresses.

    One that is beside another has other addresses for its hosts, Pods and join Subnet.
    """

    cache: Cache
    name: str
    options: Options

    @property
    def folder(self) -> Path:
        return self.cache.beds / self.name

    @property
    def pki(self) -> Path:
        return self.folder / "pki"

    @property
    def logs(self) -> Path:
        return self.folder / "logs"

    @property
    def kubeconfig(self) -> Path:
        return self.folder / "kubeconfig"

    @property
    def bin(self) -> Path:
        return self.cache.bin / (self.options.kubernetes or "current")

    @property
    def cgroup(self) -> str:
        return f"ovnloom-{self.name}"

    def space(self, part: str) -> str:
        """The network namespace, or the container, of a node or of `lan`, `out`, `switch`, `router`, a host in a VLAN."""
        return f"{self.name}-{part}"

    def mine(self, name: str) -> bool:
        """Whether *name* is one of this cluster's namespaces or containers, of any size it ever had."""
        return re.fullmatch(rf"{self.name}-(lan|out|seed|bench|guest2?|control|switch|router|untagged|vlan\d+|node\d+)", name) is not None

    @property
    def nodes(self) -> list[str]:
        return [f"node{number}" for number in range(1, self.options.nodes + self.options.machines + 1)]

    @property
    def containers(self) -> list[str]:
        return self.nodes[: self.options.nodes]

    @property
    def machines(self) -> list[str]:
        """The nodes that are guests."""
        return self.nodes[self.options.nodes :]

    @property
    def mixed(self) -> bool:
        return bool(self.containers and self.machines)

    @property
    def control_plane(self) -> str:
        """Whose namespace the control plane runs in: that of node1 if it is a container, else one of its own."""
        return "node1" if self.containers else "control"

    @property
    def slowness(self) -> int:
        """The factor for timeouts: guests may be emulated."""
        return max(host_slowness(), 5 if self.machines else 1)

    @property
    def masters(self) -> list[str]:
        """The nodes that hold OVN's databases."""
        return self.nodes[: self.options.masters]

    @property
    def versions(self) -> tuple[str, ...]:
        """The versions of IP that nodes, pods and Services have, "4" and "6"."""
        return {"ipv4": ("4",), "ipv6": ("6",), "dual": ("4", "6")}[self.options.stack]

    @property
    def dual(self) -> bool:
        return len(self.versions) == 2

    def families(self, v4: str, v6: str) -> str:
        """ "v4,v6", or the one that the cluster has."""
        return ",".join(value for version, value in (("4", v4), ("6", v6)) if version in self.versions)

    def first(self, v4: str, v6: str) -> str:
        """*v4* if the cluster has IPv4, else *v6*."""
        return v4 if "4" in self.versions else v6

    @property
    def services(self) -> str:
        return self.families("10.96.0.0/12", "fd00:10:96::/112")

    @property
    def pods(self) -> str:
        number = 17 if self.options.beside else 16
        return self.families(f"10.{number}.0.0/16", f"fd00:10:{number}::/112")

    def host(self, number: int) -> int:
        """The last part of the addresses of node *number*, or of GATEWAY, OUTSIDE or ROUTER."""
        if not self.options.beside:
            return number
        return number + 100 if number <= MAX_NODES else number - 10

    def management(self, number: int) -> tuple[str, str]:
        """The management addresses of that host, IPv4 and IPv6."""
        return management(self.host(number)), management6(self.host(number))

    def addresses(self, node: str) -> str:
        """The node's management addresses, "v4,v6" or the one it has."""
        return self.families(*self.management(number_of(node)))

    def address(self, host: int) -> str:
        """The first management address of *host*."""
        return self.first(*self.management(host))

    @property
    def dns(self) -> str:
        """The address of the cluster's DNS Service."""
        return self.first("10.96.0.10", "fd00:10:96::a")

    @property
    def server(self) -> str:
        """The API server's URL."""
        return f"https://{bracketed(self.address(number_of(self.control_plane)))}:6443"

    def save(self, facts: dict[str, str]) -> None:
        """Writes down what the cluster is, and *facts* about it, once it runs."""
        state = {"options": asdict(self.options), "facts": facts}
        fresh = self.folder / "bed.json.part"
        fresh.write_text(json.dumps(state, indent=1) + "\n")
        fresh.replace(self.folder / "bed.json")


def number_of(node: str) -> int:
    return CONTROL if node == "control" else int(node.removeprefix("node"))


def management(host: int) -> str:
    return f"172.31.0.{host}"


def management6(host: int) -> str:
    return f"fd00:172:31::{host}"


def tunnel(host: int) -> str:
    return f"172.30.0.{host}"


def tunnel6(host: int) -> str:
    return f"fd00:172:30::{host}"


def in_vlan(vlan: int, host: int) -> str:
    return f"172.28.{vlan}.{host}"


def in_vlan6(vlan: int, host: int) -> str:
    return f"fd00:172:28:{vlan}::{host}"


def bracketed(address: str) -> str:
    """As it stands before a port."""
    return f"[{address}]" if ":" in address else address


def make_plan(cache: Cache, name: str, options: Options) -> Plan:
    """Raises ``BadPlan`` for a name or options that cannot be."""
    if not NAME.fullmatch(name):
        raise BadPlan(f"--name {name!r}: a cluster's name is up to 15 lower-case letters and digits, a letter first")
    options.check()
    if options.beside == name:
        raise BadPlan(f"--beside {name}: that is this cluster; give the new one another --name")
    return Plan(cache, name, options)


def load_plan(cache: Cache, name: str) -> tuple[Plan, dict[str, str]] | None:
    """The cluster as it was saved, with its facts; None when there is none, or its `up` did not come to an end."""
    blank = make_plan(cache, name, Options())
    try:
        state = json.loads((blank.folder / "bed.json").read_text())
        return make_plan(cache, name, Options(**state["options"])), dict(state["facts"])
    except (OSError, ValueError, KeyError, TypeError):
        return None
