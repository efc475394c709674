"""python3 -m ovnloom.central.databases STEP DATABASE ARGUMENT [OPTION…]

prepare DATABASE SECONDS       leaves the file for the next server. SECONDS: how long the last one ran, or - for the first
settle DATABASE PID            returns when that server has what the other members have, and the schema of this image
move-to-tls DATABASE PID       makes that server join its cluster again, if its Raft address lacks TLS
await-schema DATABASE PID      returns when that northd may work with the database
restore DATABASE STAMP         see restore.py

OPTIONs are those of ovsdb-client for TLS. The status is 1 if the step has to be repeated, or if the process has ended.
"""

from __future__ import annotations

import os
import signal
import sys

from ovnloom.central.databases import membership, restore, schema
from ovnloom.central.databases.member import Member
from ovnloom.central.databases.membership import ServerEnded
from ovnloom.central.databases.prepare import prepare
from ovnloom.central.databases.tools import Failed, log

SHORTEST_RUN = 2  # seconds. A server that ends sooner has probably failed to read its file


def await_schema(member: Member, northd_pid: int) -> None:
    while True:
        membership.require_running(northd_pid)
        if not membership.is_connected(member, timeout=10):
            continue
        if not schema.awaits_conversion(member):
            return
        schema.wait_for_change(member)


def run_step(step: str, member: Member, argument: str) -> None:
    match step:
        case "prepare":
            prepare(member, after_crash=argument.isdecimal() and int(argument) < SHORTEST_RUN)
        case "settle":
            membership.settle(member, int(argument))
            schema.convert_cluster(member)
        case "move-to-tls":
            membership.move_to_tls(member, int(argument))
        case "await-schema":
            await_schema(member, int(argument))
        case "restore":
            os.umask(0o007)
            for number in (signal.SIGTERM, signal.SIGHUP):
                signal.signal(number, lambda *_: sys.exit(1))
            restore.serve(restore.Restore(member, argument), sys.stdin)
        case _:
            sys.exit(__doc__)


def main(words: list[str]) -> int:
    if len(words) < 3:
        sys.exit(__doc__)
    step, database, argument, *tls_options = words
    try:
        run_step(step, Member.from_environment(database, os.environ, tls_options), argument)
    except ServerEnded:
        return 1
    except (Failed, OSError) as error:
        log(f"{database}: {error}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
