"""Members of ovn-central as start-db.sh runs them, each with an address of its own on the loopback interface of a box."""

from __future__ import annotations

import re
import subprocess
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from tests.packaging.box import Box, wait_for

NEW_CERTIFICATES = """
mkdir -p /tmp/tls; cd /tmp/tls
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out cacert -days 9 -subj /CN=ca
openssl req -newkey rsa:2048 -nodes -keyout key -out request -subj /CN=ovn
openssl x509 -req -in request -CA cacert -CAkey ca.key -CAcreateserial -out cert -days 9
mkdir -p /tmp/node-ca; cd /tmp/node-ca
openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -days 9 -subj /CN=ca-of-nodes
openssl req -newkey rsa:2048 -nodes -keyout tls.key -out request -subj /CN=ovn-nodes
openssl x509 -req -in request -CA ca.crt -CAkey ca.key -CAcreateserial -out tls.crt -days 9
"""


@cache
def _certificates() -> Mapping[Path, bytes]:
    """Made once, because RSA keys take seconds. The paths are those below ``/tmp``."""
    with tempfile.TemporaryDirectory() as name:
        subprocess.run(["bash", "-euc", NEW_CERTIFICATES.replace("/tmp", name)], check=True, capture_output=True)
        return {file.relative_to(name): file.read_bytes() for file in Path(name).glob("*/*")}


def put_certificates(box: Box) -> None:
    """The files that ``NEW_CERTIFICATES`` makes; all boxes get the same ones."""
    for path, content in _certificates().items():
        file = Path(box.path("/tmp"), path)
        file.parent.mkdir(exist_ok=True)
        file.write_bytes(content)


@dataclass
class Members:
    """Members of ovn-central by number: member N has the address 127.0.0.N."""

    box: Box
    log: Path
    numbers: tuple[int, ...]
    tls: bool = False
    log_files: str = ""
    extra_relays: int = 0
    schemas: dict[int, str] = field(default_factory=dict)
    """By number: the folder with the schemas of its image, if that is another than the box's."""
    running: dict[int, subprocess.Popen[bytes]] = field(default_factory=dict)

    def environment(self, number: int) -> dict[str, str]:
        return {
            "RUN_DIR": f"/tmp/run{number}",
            "DB_DIR": f"/tmp/db{number}",
            "POD_IP": f"127.0.0.{number}",
            "NODE_IPS": ",".join(f"127.0.0.{n}" for n in self.numbers),
            "ELECTION_TIMER": "1000",
            "EXTRA_RELAYS": str(self.extra_relays),
            "LOG_FILES": self.log_files,
            "ENABLE_SSL": "true" if self.tls else "false",
            "TLS_DIR": "/tmp/tls",
            "NODE_CA_DIR": "/tmp/node-ca",
            "SCHEMA_DIR": self.schemas.get(number, "/usr/share/ovn"),
        }

    def start(self, *numbers: int) -> None:
        for number in numbers:
            self.running[number] = self.box.start("start-db.sh", self.log, self.environment(number))

    def end(self, *numbers: int) -> None:
        for number in numbers:
            assert self.box.end(self.running.pop(number)) == 0

    def healthy(self, number: int, what: str = "ready") -> bool:
        return self.box.succeeds("bash", "/mnt/ovn-healthcheck.sh", what, **self.environment(number))

    def wait_ready(self, *numbers: int) -> None:
        for number in numbers:
            wait_for(lambda n=number: self.healthy(n))

    def nb(self, *words: str) -> str:
        protocol, keys = "tcp", []
        if self.tls:
            protocol, keys = "ssl", ["-p", "/tmp/tls/key", "-c", "/tmp/tls/cert", "-C", "/tmp/tls/cacert"]
        remotes = ",".join(f"{protocol}:127.0.0.{n}:6641" for n in self.numbers)
        return self.box.run("ovn-nbctl", "-t", "30", *keys, f"--db={remotes}", *words)

    def switches(self) -> list[str]:
        return re.findall(r"\((\w+)\)", self.nb("ls-list"))

    def ask(self, number: int, daemon: str, *words: str) -> str:
        return self.box.run("ovs-appctl", "-T", "30", "-t", f"/tmp/run{number}/{daemon}.ctl", *words)

    def northd_status(self, number: int) -> str:
        """Empty while it restarts, as after a readiness probe that found it not connected."""
        return self.box.run("ovs-appctl", "-T", "30", "-t", f"/tmp/run{number}/ovn-northd.ctl", "status", check=False)

    def state(self, number: int) -> str:
        """What the server of member *number* says about its northbound database, as JSON."""
        select = '["_Server",{"op":"select","table":"Database","where":[["name","==","OVN_Northbound"]],"columns":["connected","leader"]}]'
        return self.box.run("ovsdb-client", "-t", "30", "query", f"unix:/tmp/run{number}/ovnnb_db.sock", select)

    def servers(self, number: int) -> list[str]:
        """The addresses of the cluster's members, as member *number* knows them."""
        status = self.ask(number, "ovnnb_db", "cluster/status", "OVN_Northbound")
        return sorted(re.findall(r"\(\w+ at \w+:(127\.0\.0\.\d):6643\)", status))

    def leader(self) -> int:
        def found() -> int:
            leads = [n for n in self.running if "Role: leader" in self.ask(n, "ovnnb_db", "cluster/status", "OVN_Northbound")]
            return leads[0] if len(leads) == 1 else 0

        return int(wait_for(found))

    def kill(self, number: int, daemon: str) -> str:
        # a readiness probe may just have restarted ovn-northd
        pid = wait_for(lambda: self.box.run("cat", f"/tmp/run{number}/{daemon}.pid", check=False))
        self.box.run("kill", "-KILL", pid)
        return pid

    def started_again(self, number: int, daemon: str, old: str) -> str:
        return wait_for(lambda: (new := self.box.run("cat", f"/tmp/run{number}/{daemon}.pid")) != old and self.healthy(number) and new)
