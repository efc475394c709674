"""Finds out whether the node's own firewall drops tunnel packets or the traffic of pods.

Reading the rules of firewalld, ufw and hand-written rulesets would be guesswork. So their filter tables are copied into an empty network
namespace, whose devices have the node's names and addresses, and the kernel decides about real packets. No packet leaves these namespaces.
"""

from __future__ import annotations

import json
import os
import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from ovnloom.agent.firewall import forwarding, nft
from ovnloom.core.desired.host import NODE_LINK
from ovnloom.sdk.internal.kernel import netns, nftables, programs

LOST_AFTER = 2.0  # seconds. A veth delivers within the sender's system call
_NOT_FIREWALLS = (nft.TABLE, "kube-proxy")  # beginnings of the names of tables
_IPTABLES = {"ip": "iptables-nft", "ip6": "ip6tables-nft"}
_POD = {4: "198.51.100.1", 6: "2001:db8::1"}  # RFC 5737, RFC 3849


@dataclass(frozen=True, slots=True)
class Tunnel:
    """Packets from the address *peer* arrive on *link* for the UDP *port* of *address*. *port* 0: the firewall does not see them."""

    link: str
    address: str
    peer: str
    port: int


@dataclass(frozen=True, slots=True)
class Table:
    """*text* is the input of *loader*."""

    loader: tuple[str, ...]
    text: str


def tables() -> tuple[Table, ...]:
    """The filter tables of other firewalls. Blocking. Raises ``OSError``."""
    chains = (entry.get("chain", {}) for entry in json.loads(nftables.run("-j", "list", "chains"))["nftables"])
    hooked = {(c["family"], c["table"]) for c in chains if c.get("hook") in ("input", "forward") and c["family"] in ("ip", "ip6", "inet")}
    found = [_saved(program) for program in sorted(forwarding.legacy_tables())]
    for family, name in sorted(hooked):
        if name.startswith(_NOT_FIREWALLS) or (family in _IPTABLES and name in ("nat", "mangle", "security")):
            continue
        saved = None
        if family in _IPTABLES and name == "filter":
            with suppress(OSError):  # a table of nft's with this name
                saved = _saved(_IPTABLES[family])
        found.append(saved if saved and saved.text else Table(("nft", "-f", "-"), nftables.run("-s", "list", "table", family, name)))
    return tuple(found)


def _saved(program: str) -> Table:
    text = programs.run(f"{program}-save", "-t", "filter")
    # kube-proxy's rules need ipsets and nfacct counters that the copy lacks, and concern Services only
    lines = (line for line in text.splitlines(keepends=True) if not line.startswith("#") and "KUBE-" not in line)
    return Table((f"{program}-restore",), re.sub(r" \[\d+:\d+\]", "", "".join(lines)))  # without counters


def faults(copied: tuple[Table, ...], tunnel: Tunnel) -> list[str]:
    """What the tables *copied* drop, each with the fix. Blocking. Raises ``OSError`` if they cannot be tried."""
    whole = "\n".join(table.text for table in copied)
    if not re.search(r"(?i)\b(drop|reject)\b", whole):
        return []
    tunnels_pass, pods_pass = netns.in_new_blocking(lambda: _try(copied, tunnel))
    found, port = [], tunnel.port
    if not tunnels_pass:
        fix = f"let it accept UDP port {port} from all nodes"
        if "table inet firewalld" in whole:
            fix = f"firewall-cmd --permanent --add-port={port}/udp && firewall-cmd --reload"
        elif "ufw-" in whole or "ufw6-" in whole:
            fix = f"ufw allow from NETWORK-OF-NODES to any port {port} proto udp"
        found.append(f"the node's firewall drops tunnel packets from {tunnel.peer}, so its Pods are cut off from other nodes: {fix}")
    if not pods_pass and re.search(r"flags .*\bowner\b", whole):  # other tables get our rules, and drop only what their author meant to
        fix = f"let it accept what is forwarded from and to {NODE_LINK}"
        if "table inet firewalld" in whole:
            fix = f"firewall-cmd --permanent --zone=trusted --add-interface={NODE_LINK} && firewall-cmd --reload"
        found.append(f"the node's firewall drops what Pods send out of the cluster: {fix}")
    return found


def _try(copied: tuple[Table, ...], tunnel: Tunnel) -> tuple[bool, bool]:
    """In the namespace that stands for the node: whether a tunnel packet comes in, and whether a pod's packet goes out."""
    version = 6 if ":" in tunnel.address else 4
    pod = _POD[version]
    with ExitStack() as stack:
        outside, in_pod = (_neighbour(stack, *end, tunnel.address) for end in ((tunnel.link, tunnel.peer), (NODE_LINK, pod)))
        for setting in ("ipv4/ip_forward", "ipv6/conf/all/forwarding"):
            with suppress(FileNotFoundError):
                Path("/proc/sys/net", setting).write_text("1")
        node = stack.enter_context(_listening(tunnel.address, tunnel.port))
        ways = ((outside, node), (in_pod, outside))
        if not all(_arrives(*way) for way in ways):  # before anything tracks connections
            raise OSError("packets are lost even without the firewall")
        for table in copied:
            programs.run(*table.loader, stdin=re.sub(r"(?m)^\tflags .*\bowner\b.*\n", "", table.text))  # it would end with its owner
        return not tunnel.port or _arrives(*ways[0]), _arrives(*ways[1])


def _neighbour(stack: ExitStack, link: str, address: str, node: str) -> socket.socket:
    """A socket at *address* in a further namespace, behind the device *link* of the present one."""
    here = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    stack.callback(os.close, here)

    def configuration(link: str, own: str, other: str) -> Iterator[str]:
        yield f"link set dev {link} address 02:00:00:00:00:01 arp off up"  # with one MAC address, nobody has to ask for it
        yield f"address add {own} dev {link}" + (" nodad" if ":" in own else "")
        yield f"route add {other} dev {link}"

    def behind() -> socket.socket:
        veth = f"link add name _behind type veth peer name {link} netns /proc/self/fd/{here}"
        everything = "::/0" if ":" in address else "0.0.0.0/0"
        programs.run("ip", "-batch", "-", stdin="\n".join([veth, *configuration("_behind", address, everything)]), fds=(here,))
        return _listening(address, 0)

    made = stack.enter_context(netns.in_new_blocking(behind))
    programs.run("ip", "-batch", "-", stdin="\n".join(configuration(link, node, address)))
    return made


def _listening(address: str, port: int) -> socket.socket:
    made = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    made.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)  # a new IPv6 address cannot be bound at once
    made.bind((address, port))
    return made


def _arrives(sender: socket.socket, receiver: socket.socket) -> bool:
    """Several tries: the kernel needs a moment until a new device sends."""
    mark = os.urandom(8)
    receiver.settimeout(LOST_AFTER / 10)
    for _ in range(10):
        with suppress(OSError):
            sender.sendto(mark, receiver.getsockname())
        with suppress(TimeoutError):
            while receiver.recv(16) != mark:
                pass
            return True
    return False
