"""Debian's Neutron with its OVN driver, on the databases of a test. It has no Keystone, Nova or message bus."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from ovnloom.sandbox import roots
from ovnloom.sandbox.paths import default_cache
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import in_namespace, pod_namespace, sh, wait
from tests.functional.ovn_server import Ovn, mounted

PORT, START = 9696, 600.0  # of its API; seconds
TABLES = (
    *("Logical_Switch", "Logical_Switch_Port", "Port_Group", "ACL", "DHCP_Options"),
    *("Logical_Router", "Logical_Router_Port", "Logical_Router_Static_Route", "NAT"),
)
VOLATILE = ("up", "dynamic_addresses", "external_ids", "options", "status", "_version")  # Neutron and OVN change these by themselves
FIP_MAC = "neutron:fip_external_mac"  # Neutron writes this key into the NAT rules of all ports, not only its own
CONFIG = """
[DEFAULT]
auth_strategy = noauth
core_plugin = ml2
service_plugins = ovn-router
api_paste_config = /etc/neutron/api-paste.ini
bind_host = 127.0.0.1
api_workers = 1
rpc_workers = 0
transport_url = fake:/
notify_nova_on_port_status_changes = false
notify_nova_on_port_data_changes = false
state_path = {home}
[database]
connection = mysql+pymysql://root@localhost/neutron?unix_socket={home}/mariadb.sock
[oslo_concurrency]
lock_path = {home}
[ml2]
mechanism_drivers = ovn
type_drivers = geneve,vlan
tenant_network_types = geneve
extension_drivers = port_security
[ml2_type_geneve]
vni_ranges = 1:1000
max_header_size = 38
[ml2_type_vlan]
network_vlan_ranges = physnet1
[ovn]
dns_servers = 192.0.2.53
{connections}
"""


class Neutron:
    """*entry* runs a program in Neutron's root folder and in the network namespace *space*. *connections* are settings of ``[ovn]``."""

    def __init__(self, home: Path, space: str, entry: list[str], connections: str) -> None:
        self._home, self._space, self._entry = home, space, entry
        self._config = home / "neutron.conf"
        self._config.write_text(CONFIG.format(home=home, connections=connections))

    def run(self, *words: str) -> None:
        done = subprocess.run([*self._entry, *words], capture_output=True, text=True, check=False, timeout=START)
        assert done.returncode == 0, done.stdout + done.stderr

    @contextmanager
    def serving(self) -> Iterator[None]:
        folder, socket = f"--datadir={self._home}/mariadb", self._home / "mariadb.sock"
        self.run("mariadb-install-db", "--no-defaults", "--user=root", "--skip-test-db", folder)
        options = ("--no-defaults", "--user=root", "--skip-networking", "--debug-no-sync", "--innodb-flush-method=nosync", folder)
        with self._daemon(socket.exists, "mariadbd", *options, f"--socket={socket}"):
            self.run("mariadb", f"--socket={socket}", "--execute=CREATE DATABASE neutron CHARACTER SET utf8")
            self.run("neutron-db-manage", f"--config-file={self._config}", "upgrade", "heads")
            with self._daemon(self._answers, "neutron-server", f"--config-file={self._config}"):
                yield

    @contextmanager
    def _daemon(self, is_ready: Callable[[], bool], program: str, *arguments: str) -> Iterator[None]:
        log = self._home / f"{program}.log"
        with log.open("ab") as out:
            argv = [*self._entry, program, *arguments]
            daemon = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True)
        try:
            wait(lambda: daemon.poll() is not None or is_ready(), program, START)
            assert daemon.poll() is None, f"{program} has ended"
            yield
        except BaseException:
            print(log.read_text()[-20_000:])  # pytest shows it
            raise
        finally:
            if daemon.poll() is None:
                os.killpg(daemon.pid, signal.SIGKILL)
            daemon.wait()

    def repair(self) -> None:
        """Writes the rows that OVN lacks, and deletes those that Neutron takes for stale ones of its own."""
        self.run("neutron-ovn-db-sync-util", f"--config-file={self._config}", "--ovn-neutron_sync_mode=repair")

    def create(self, kind: str, **fields: Any) -> dict[str, Any]:
        made: dict[str, Any] = self.request("POST", kind.replace("_", "-") + "s", {kind: {"project_id": "tenant", **fields}})[kind]
        return made

    def request(self, method: str, path: str, body: object = None) -> Any:
        connection = HTTPConnection("127.0.0.1", PORT, timeout=START)
        with netns.opened(self._space) as namespace:
            in_namespace(namespace, connection.connect)
        try:
            connection.request(method, f"/v2.0/{path}", body and json.dumps(body), {"Content-Type": "application/json"})  # type: ignore[arg-type]
            answer = connection.getresponse()
            text = answer.read()
        finally:
            connection.close()
        assert answer.status < 300, text
        return json.loads(text or "{}")

    def _answers(self) -> bool:
        listening = sh("nsenter", f"--net={self._space}", "ss", "--listening", "--tcp", "--numeric")
        return f":{PORT} " in listening


@contextmanager
def neutron_in(space: str, home: Path, connections: str) -> Iterator[Neutron]:
    """Installs Neutron on first use, and starts it in the network namespace *space*. *home* is a folder below ``/tmp``."""
    cache, root = default_cache(), roots.neutron_root()
    roots.make_root(cache, root, home / "neutron-root.log")
    with mounted(root.path(cache), home) as entry:
        made = Neutron(home, space, ["nsenter", f"--net={space}", *entry], connections)
        with made.serving():
            yield made


@contextmanager
def neutron_on(ovn: Ovn) -> Iterator[Neutron]:
    """Starts it with only a loopback, on the Unix sockets of *ovn*."""
    connections = f"ovn_nb_connection = {ovn.remote('nb')}\novn_sb_connection = {ovn.remote('sb')}"
    with pod_namespace(f"{ovn.home.name}-neutron") as space:
        sh("nsenter", f"--net={space}", "ip", "link", "set", "lo", "up")
        with neutron_in(space, ovn.home, connections) as made:
            yield made


def rows_of_neutron(nbctl: Callable[..., str]) -> dict[str, dict[str, Any]]:
    """Returns them by UUID."""
    rows = {}
    for table in TABLES:
        listing = json.loads(nbctl("--format=json", "--data=json", "list", table))
        for values in listing["data"]:
            row = dict(zip(listing["headings"], values, strict=True))
            marks = json.dumps([row["external_ids"], row.get("name")]).replace(FIP_MAC, "")
            if "neutron" in marks and "kube-ovn" not in marks and "ovnloom" not in marks:
                rows[row["_uuid"][1]] = {column: value for column, value in row.items() if column not in VOLATILE}
    return rows
