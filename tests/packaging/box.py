"""Something like a container for the start scripts: own network, mounts and processes, a Debian with OVN as its root.

Everything in it ends with it, whatever becomes of the test.
"""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

from ovnloom.sandbox.ready import until

SCRIPTS = Path(__file__).resolve().parents[2] / "deploy" / "image" / "scripts"
CHECKOUT = SCRIPTS.parents[2]
CENTRAL = CHECKOUT / "central"
WITH_SOURCES = ("bash", "-c", 'PYTHONPATH=/opt/ovnloom/src${PYTHONPATH:+:$PYTHONPATH} exec "$@"', "-")  # as in the image
DEFAULT_SIGNALS = ("env", "--default-signal")  # as in a container. A script cannot trap a signal that nohup has ignored
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PATIENCE = 120.0  # seconds
# Scripts at /mnt, state in /tmp and the usual folders; the root folder itself is shared with others and stays as it is.
SETUP = """
root=$1 scripts=$2 checkout=$3 earlier=$4
mount --make-rprivate /
for folder in tmp run opt etc/openvswitch var/log; do mkdir -p "$root/$folder"; mount -t tmpfs tmpfs "$root/$folder"; done
mkdir "$root/var/log/ovn" "$root/var/log/openvswitch"
mkdir -p "$root/opt/ovnloom/src/ovnloom"
env -C "$checkout" cp -r --parents central agent/downgrade.py sdk/openflow.py sdk/pipeline/releases.py "$root/opt/ovnloom/src/ovnloom"
[ -z "$earlier" ] || mount --mkdir --bind "$earlier/usr" "$root/opt/earlier"
mount --bind "$scripts" "$root/mnt"
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
mount --bind /dev "$root/dev"
ip link set lo up
exec sleep infinity
"""
WITH_EARLIER_OVN = ("unshare", "-m", "--propagation=unchanged", "sh", "-c", 'mount --bind /opt/earlier /usr && exec "$@"', "-")


class Box:
    """*earlier* is a root folder with another OVN, which ``WITH_EARLIER_OVN`` runs."""

    def __init__(self, root: Path, earlier: Path | None = None) -> None:
        self.root = root
        self._started: list[subprocess.Popen[bytes]] = []
        folders = map(str, (root, SCRIPTS, CHECKOUT, earlier or ""))
        words = ["unshare", "-n", "-m", "-p", "--fork", "--kill-child", "bash", "-euc", SETUP, "-", *folders]
        self._init = subprocess.Popen(words, stdin=subprocess.DEVNULL)
        self.pid = wait_for(self._first_process)
        wait_for(
            lambda: self.succeeds("test", "-e", "/mnt/start-db.sh") and self.run("cat", "/sys/class/net/lo/carrier", check=False) == "1"
        )

    def _first_process(self) -> str:
        if self._init.poll() is not None:
            raise RuntimeError("the namespaces could not be made")
        return Path(f"/proc/{self._init.pid}/task/{self._init.pid}/children").read_text().strip()

    @property
    def entry(self) -> list[str]:
        """The words that enter the namespaces, but not the root folder."""
        return ["nsenter", "-t", self.pid, "-n", "-m", "-p", "--"]

    def words(self, program: tuple[str, ...]) -> list[str]:
        return [*self.entry, "chroot", str(self.root), *DEFAULT_SIGNALS, *WITH_SOURCES, *program]

    def _done(self, program: tuple[str, ...], env: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
        words, whole = self.words(program), {"PATH": PATH, **env}
        return subprocess.run(words, capture_output=True, text=True, env=whole, timeout=PATIENCE, check=False)

    def run(self, *program: str, check: bool = True, **env: str) -> str:
        """Its output."""
        done = self._done(program, env)
        assert not check or done.returncode == 0, f"{' '.join(program)}: {done.stdout}{done.stderr}"
        return done.stdout.strip()

    def succeeds(self, *program: str, **env: str) -> bool:
        return self._done(program, env).returncode == 0

    def path(self, inside: str) -> str:
        """The way from outside to what is *inside*, short enough for a unix socket."""
        return f"/proc/{self.pid}/root{self.root}{inside}"

    def shell(self, command: str, *, check: bool = True, **env: str) -> str:
        return self.run("bash", "-c", command, check=check, **env)

    def start(self, script: str, log: Path, env: Mapping[str, str], *rights: str, earlier: bool = False) -> subprocess.Popen[bytes]:
        """Starts one of the scripts as the first process of a pod would be. Its words go to *log*. *rights*: options of setpriv."""
        with log.open("ab") as out:
            image = WITH_EARLIER_OVN if earlier else ()
            words = self.words((*image, "setsid", "setpriv", "--pdeathsig", "KILL", *rights, "bash", f"/mnt/{script}"))
            started = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env={"PATH": PATH, **env})
        self._started.append(started)
        return started

    def end(self, started: subprocess.Popen[bytes]) -> int:
        """Sends TERM to the script, as the kubelet does; its exit status."""
        os.kill(_script_of(started), signal.SIGTERM)
        return started.wait(PATIENCE)

    def kill(self, started: subprocess.Popen[bytes]) -> None:
        """Kills the script and all that it has started."""
        os.killpg(_script_of(started), signal.SIGKILL)
        started.wait(PATIENCE)

    def close(self) -> None:
        self._init.kill()
        for process in (self._init, *self._started):
            process.wait(PATIENCE)


def _script_of(started: subprocess.Popen[bytes]) -> int:
    """nsenter does not pass signals on."""
    return int(Path(f"/proc/{started.pid}/task/{started.pid}/children").read_text())


def wait_for(condition: Callable[[], object], patience: float = PATIENCE) -> str:
    """Returns what *condition* returns once that is true."""
    return str(until(condition, "it did not come true", patience))
