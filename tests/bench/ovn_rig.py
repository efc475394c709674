"""The rig with the rest of OVN: ovn-northd, and one node's ovn-controller and ovs-vswitchd on the dummy datapath."""

from __future__ import annotations

import asyncio
import collections
import json
import re
import shlex
import shutil
import ssl
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from rig import Rig, sh
from wire import now, process

CHASSIS, TUNNEL = "00000000-0000-4000-8000-000000000001", "172.31.0.2"  # of node1, as Bench.nodes registers it
PHYSICAL_NETWORK = "net1"
DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}
PORTS, RAFT_OFFSET = {"nb": 16410, "sb": 16420, "relay": 16490}, 5
MEMBERS, ELECTION_MS = 3, 5000
INPUTS = re.compile(r"(NB|SB|OVS)_|.*_(waker|notify)$|ofctrl_|postponed_|activated_|mff_")  # engine nodes that count every run
IDLE_SECONDS, IDLE_CPU = 1.0, 0.02  # OVN has settled when it uses less CPU time than this for so long
PATIENCE = 1800
ENGINES = ("northd", "ovn-controller")


def constants(script: Path, column: str) -> list[str]:
    """The entries of *column* to which a script of the image gives a constant, or a variable with a default."""
    found = re.findall(rf'({column}[\w-]+=)(?:"\${{\w+:-)?(\w+)(?=[\s;}}])', script.read_text())
    return ["".join(entry) for entry in found]


class OvnRig(Rig):
    """Runs OVN with the options and the allocator of the image that has these *scripts*."""

    def __init__(self, scripts: Path, *places: Any) -> None:
        super().__init__(*places)
        self.scripts = scripts
        self.node_options: list[str] = []  # what the chart's values would change
        self._allocator = "".join(re.findall(r"export (LD_PRELOAD=.*)", (scripts / "keeper.sh").read_text()))

    def database(self, name: str) -> None:
        self.tool(f"ovsdb-tool create {self.home}/{name}.db /usr/share/ovn/ovn-{name}.ovsschema")
        self.daemon(name, f"ovsdb-server --remote=p{self.remote(name)} {self.home}/{name}.db")
        self.tool(f"ovsdb-client -t 60 wait {self.remote(name)} {DATABASES[name]} connected")
        self.tool(f"ovn-{name}ctl --db={self.remote(name)} init")

    def argv(self, line: str) -> list[str]:
        home, root = self.home, self.root
        mounts = f"mkdir -p {root}{home}; mount --bind {home} {root}{home}; mount --bind /dev {root}/dev"
        return ["unshare", "-m", "bash", "-euc", f"{mounts}; OVS_RUNDIR={home} OVN_RUNDIR={home} exec chroot {root} {line}"]

    def tool(self, line: str) -> str:
        return sh(shlex.join(self.argv(line)))

    def daemon(self, name: str, line: str) -> None:
        line = line if name.endswith(("conf", "vswitchd")) else f"env {self._allocator} {line}"
        self.spawn(name, self.argv(f"{line} -vconsole:off --log-file={self.home}/{name}.vlog --unixctl={self.home}/{name}.ctl"))

    def tls_options(self) -> str:
        return ""

    def serve_nodes(self) -> str:
        """Returns the remote of the nodes."""
        return self.remote("sb")

    def start_northd(self) -> None:
        options = " ".join(constants(self.scripts / "start-db.sh", "options:"))
        options += " options:ignore_chassis_features=true"  # the other chassis announce no features
        self.tool(f"ovn-nbctl --no-leader-only --db=unix:{self.home}/nb.sock set NB_Global . {options}")
        self.daemon("northd", f"ovn-northd {self.tls_options()} --ovnnb-db={self.remote('nb')} --ovnsb-db={self.remote('sb')}")

    def start_node(self, ports: Iterable[str], number: int = 1, *, prefix: str = "", physical: bool = False) -> Path:
        """Starts the switch of a node, and returns the folder of its sockets. *prefix* begins the names of its processes."""
        folder = self.home / prefix
        folder.mkdir(exist_ok=True)
        there, database = f"env OVS_RUNDIR={folder}", f"unix:{folder}/db.sock"
        self.tool(f"ovsdb-tool create {folder}/conf.db /usr/share/openvswitch/vswitch.ovsschema")
        self.daemon(f"{prefix}conf", f"ovsdb-server --remote=p{database} {folder}/conf.db")
        own = {"system-id": f"{CHASSIS[:-12]}{number:012d}", "hostname": f"node{number}", "ovn-remote": self.serve_nodes()}
        own["ovn-encap-ip"] = f"172.31.0.{number + 1}"
        if physical:
            own["ovn-bridge-mappings"] = f"{PHYSICAL_NETWORK}:br-{PHYSICAL_NETWORK}"
        ids = [f"external_ids:{key}={value}" for key, value in own.items()]
        ids += constants(self.scripts / "start-ovs.sh", "external_ids:ovn-")
        ids += self.node_options
        commands = ["init", f"set Open_vSwitch . {' '.join(ids)}", "add-br br-int", "set Bridge br-int fail_mode=secure"]
        commands += [f"add-br br-{PHYSICAL_NETWORK}"] if physical else []
        commands += (f"add-port br-int {port} -- set Interface {port} type=dummy external_ids:iface-id={port}" for port in ports)
        self.tool(f"{there} ovs-vsctl --retry -t 60 --no-wait {' -- '.join(commands)}")
        self.daemon(f"{prefix}vswitchd", f"{there} ovs-vswitchd --enable-dummy=override --disable-system --disable-system-route {database}")
        self.daemon(f"{prefix}ovn-controller", f"{there} ovn-controller {self.tls_options()} {database}")
        return folder

    def daemons(self) -> list[str]:
        return [name for name in self.processes if not name.endswith(("etcd", "apiserver", "conf"))]

    def cpu(self) -> dict[str, float]:
        """Seconds, by the CPU clock of each process (clock_getcpuclockid(3)): /proc counts in steps of 10 ms."""
        if ended := [name for name in self.daemons() if self.processes[name].poll() is not None]:
            raise RuntimeError(f"{', '.join(ended)} ended: see the logs")
        return {name: time.clock_gettime(~self.pid(name) << 3 | 2) for name in self.daemons()}

    async def settled(self, seconds: float = IDLE_SECONDS) -> None:
        began = since = now()
        before = self.cpu()
        while now() - since < seconds:
            await asyncio.sleep(0.1)
            used = self.cpu()
            # an idle ovs-vswitchd polls its ports
            if any(used[name] - before[name] > IDLE_CPU * seconds * (20 if name.endswith("vswitchd") else 1) for name in used):
                since, before = now(), used
            if now() - began > PATIENCE:
                raise TimeoutError("OVN does not settle")

    def memory(self, which: str = "rss_mb") -> dict[str, int]:
        return {name: round(process(self.pid(name))[which]) for name in self.daemons()}

    def recomputes(self) -> collections.Counter[str]:
        """By daemon and node of its incremental engine."""
        found = {name: re.findall(r"Node: (\w+)\n- recompute: +(\d+)", self.appctl(name, "inc-engine/show-stats")) for name in ENGINES}
        counts = {f"{name}/{node}": int(count) for name, nodes in found.items() for node, count in nodes if not INPUTS.match(node)}
        return collections.Counter(counts)

    def openflow_count(self, prefix: str = "") -> int:
        return int(re.findall(r"flow_count=(\d+)", self.tool(f"ovs-ofctl dump-aggregate unix:{self.home / prefix}/br-int.mgmt"))[0])


class RaftRig(OvnRig):
    """Each database has three members, all connections have TLS, and the node reads from a relay, as with the chart's ENABLE_SSL."""

    def certificates(self) -> None:
        super().certificates()
        self.tls = str(self.pki)
        for name, source in (("key", "admin.key"), ("cert", "admin.crt"), ("cacert", "ca.crt")):
            shutil.copy(self.pki / source, self.pki / name)

    def tls_options(self) -> str:
        return f"--private-key={self.tls}/key --certificate={self.tls}/cert --ca-cert={self.tls}/cacert"

    def remote(self, name: str) -> str:
        return ",".join(f"ssl:127.0.0.1:{PORTS[name] + index}" for index in range(MEMBERS))

    def database(self, name: str) -> None:
        addresses = [f"ssl:127.0.0.1:{PORTS[name] + RAFT_OFFSET + index}" for index in range(MEMBERS)]
        for index, address in enumerate(addresses):
            member = f"{name}{index + 1}" if index else name
            file, socket = f"{self.home}/{member}.db", f"unix:{self.home}/{member}.sock"
            found = f"--election-timer={ELECTION_MS} create-cluster {file} /usr/share/ovn/ovn-{name}.ovsschema {address}"
            self.tool("ovsdb-tool " + (f"join-cluster {file} {DATABASES[name]} {address} {addresses[0]}" if index else found))
            self._serve(member, PORTS[name] + index, file, {})
            self.tool(f"ovsdb-client -t 60 wait {socket} {DATABASES[name]} connected")
        self.tool(f"ovn-{name}ctl --no-leader-only --db=unix:{self.home}/{name}.sock init")

    def serve_nodes(self) -> str:
        self._serve("relay", PORTS["relay"], DATABASES["sb"], {"service-model": "relay", "source": {f"unix:{self.home}/sb.sock": {}}})
        return f"ssl:127.0.0.1:{PORTS['relay']}"

    async def read_relay(self, tables: Iterable[str]) -> None:
        """Receives every change as a node does, and discards it."""
        context = ssl.create_default_context(cafile=f"{self.tls}/cacert")
        context.check_hostname = False
        context.load_cert_chain(f"{self.tls}/cert", f"{self.tls}/key")
        reader, writer = await asyncio.open_connection("127.0.0.1", PORTS["relay"], ssl=context)
        changes = {table: [{"select": {"initial": False}}] for table in tables}
        writer.write(json.dumps({"id": 0, "method": "monitor_cond", "params": [DATABASES["sb"], "all", changes]}).encode())
        while received := await reader.read(1 << 20):
            if b'"echo"' in received:
                writer.write(b'{"id": "echo", "result": [], "error": null}')
        raise ConnectionError("the relay has closed the connection")

    def _serve(self, name: str, port: int, database: str, settings: dict[str, object]) -> None:
        remotes = {f"punix:{self.home}/{name}.sock": {}, f"pssl:{port}:127.0.0.1": {"inactivity-probe": 60000}}
        (self.home / f"{name}.json").write_text(json.dumps({"remotes": remotes, "databases": {database: settings}}))
        self.daemon(name, f"ovsdb-server {self.tls_options()} --config-file={self.home}/{name}.json")
