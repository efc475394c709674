"""CPU time to read links and routes, with pyroute2 and with the agent's client. Run it in a new network namespace: ``unshare -n``."""

from __future__ import annotations

import subprocess
import time
from timeit import repeat

from pyroute2 import IPRoute

from ovnloom.sdk.kernel import Kernel


def main() -> None:
    lines = [f"link add a{number} up type veth peer name b{number}" for number in range(55)]
    lines += [f"route add 10.{number // 250}.{number % 250}.0/24 dev a0" for number in range(1000)]
    with IPRoute() as library, Kernel(0) as own:
        if any(device.up for device in own.netlink.devices()):
            raise SystemExit("run it in a new network namespace: unshare -n python -m tests.bench.netlink")
        subprocess.run(["ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)
        for name, read in {
            "110 links, pyroute2": lambda: [link.get("IFLA_IFNAME") for link in library.get_links()],
            "110 links, own": own.netlink.devices,
            "1,000 routes, pyroute2": lambda: [route.get("RTA_DST") for route in library.get_routes()],
            "1,000 routes, own": own.routes,
        }.items():
            print(f"{name}: {1000 * min(repeat(read, timer=time.process_time, number=1)):.1f} ms")


if __name__ == "__main__":
    main()
