"""ssh's ProxyCommand for a guest: connects to its serial port, the socket `control`, has it start sshd, and hands the socket to ssh.

A serial port has no connections, so an earlier sshd may still listen. Lines that it cannot read end it; then the guest echoes them.
"""

import os
import select
import socket

with socket.socket(socket.AF_UNIX) as port:
    port.connect("control")
    mark, received = os.urandom(16).hex().encode() + b"\n", b""
    while mark not in received:
        if not select.select([port], [], [], 1)[0]:
            port.sendall(b"\n" + mark)
        elif more := port.recv(1 << 16):
            received = received[-len(mark) :] + more
        else:
            raise SystemExit("the guest is powered off")
    port.sendall(b"sshd\n")
    while not received.endswith(b"\nsshd\n") and (more := port.recv(1)):
        received += more
    socket.send_fds(socket.socket(fileno=1), [b"\0"], [port.fileno()])
