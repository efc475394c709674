"""One server of one database: its files, its addresses, and those of the other members."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class Database:
    """*short* is the name in OVN's commands, and *stem* that of the files which its tools expect."""

    short: str
    name: str
    stem: str
    client_port: int

    @property
    def raft_port(self) -> int:
        return self.client_port + 2


def database_named(short: str, environment: Mapping[str, str]) -> Database:
    """Returns ``nb``, ``sb``, ``ic-nb`` or ``ic-sb``."""
    databases = (
        Database("nb", "OVN_Northbound", "ovnnb_db", 6641),
        Database("sb", "OVN_Southbound", "ovnsb_db", 6642),
        Database("ic-nb", "OVN_IC_Northbound", "ovn_ic_nb_db", int(environment.get("IC_NB_PORT") or 6645)),
        Database("ic-sb", "OVN_IC_Southbound", "ovn_ic_sb_db", int(environment.get("IC_SB_PORT") or 6646)),
    )
    return {database.short: database for database in databases}[short]


@dataclass(frozen=True, slots=True)
class Member:
    """The server at *address*, which is one of *addresses*. *tls_options* are those of ``ovsdb-client``; empty without TLS."""

    database: Database
    address: str
    addresses: tuple[str, ...]
    data_folder: Path
    run_folder: Path
    schema_folder: Path
    tls_options: tuple[str, ...] = ()
    election_timer: int = 5000  # ms

    @classmethod
    def from_environment(cls, database: str, environment: Mapping[str, str], tls_options: Sequence[str] = ()) -> Member:
        """Reads the variables that start-db.sh describes."""
        address = environment["POD_IP"]
        return cls(
            database_named(database, environment),
            address,
            tuple((environment.get("NODE_IPS") or address).split(",")),
            Path(environment.get("DB_DIR") or "/etc/ovn"),
            Path(environment.get("RUN_DIR") or "/run/ovn"),
            Path(environment.get("SCHEMA_DIR") or "/usr/share/ovn"),
            tuple(tls_options),
            int(environment.get("ELECTION_TIMER") or 5000),
        )

    @property
    def is_alone(self) -> bool:
        return len(self.addresses) == 1

    @property
    def others(self) -> list[str]:
        return [address for address in self.addresses if address != self.address]

    @property
    def predecessors(self) -> Sequence[str]:
        """The members that are listed before this one."""
        return self.addresses[: self.addresses.index(self.address)]

    @property
    def protocol(self) -> str:
        return "ssl" if self.tls_options else "tcp"

    @property
    def file(self) -> Path:
        return self.data_folder / f"{self.database.stem}.db"

    @property
    def leaving_marker(self) -> Path:
        """Exists from when the member leaves its cluster to get TLS until it has joined again."""
        return self.data_folder / f"{self.database.stem}.db.leaving"

    @property
    def schema_file(self) -> Path:
        return self.schema_folder / f"ovn-{self.database.short}.ovsschema"

    @property
    def local_remote(self) -> str:
        return f"unix:{self.run_file('sock')}"

    def run_file(self, suffix: str) -> Path:
        """Returns a socket of the server, or a marker for probes.py."""
        return self.run_folder / f"{self.database.stem}.{suffix}"

    def client_remote(self, address: str) -> str:
        return f"{self.protocol}:{_bracketed(address)}:{self.database.client_port}"

    def raft_address(self, address: str, protocol: str = "") -> str:
        return f"{protocol or self.protocol}:{_bracketed(address)}:{self.database.raft_port}"

    def is_own(self, raft_address: str) -> bool:
        """Says whether *raft_address* is this member's, with any protocol."""
        return host_of(raft_address) == self.address and raft_address.endswith(f":{self.database.raft_port}")


def host_of(raft_address: str) -> str:
    """Returns the IP address in ``tcp:10.0.0.1:6643``. Kube-OVN puts IPv4 addresses in brackets too."""
    without_protocol = raft_address.partition(":")[2]
    return without_protocol.rpartition(":")[0].strip("[]")


def _bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address
