"""A node without a kernel: ovs-vswitchd with its dummy datapath, and ovn-controller over the databases of an ``Ovn``."""

from __future__ import annotations

from tests.functional.ovn_server import Ovn


class Chassis:
    def __init__(self, ovn: Ovn) -> None:
        self.ovn = ovn
        ovn.run("ovsdb-tool", "create", f"{ovn.home}/sw.db", "/usr/share/openvswitch/vswitch.ovsschema")
        ovn.serve("sw")
        settings = {"ovn-remote": ovn.remote("sb"), "ovn-encap-type": "geneve", "ovn-encap-ip": "127.0.0.1", "system-id": "n1"}
        ids = [f'external_ids:{key}="{value}"' for key, value in settings.items()]
        self.vsctl("--no-wait", "init", "--", "set", "Open_vSwitch", ".", *ids)
        log = ("-vconsole:off", f"--log-file={ovn.home}/{{}}.log")
        ovn.spawn(
            "vswitchd",
            "ovs-vswitchd",
            *(w.format("vswitchd") for w in log),
            "--enable-dummy=override",
            "--disable-system",
            f"--unixctl={ovn.home}/vswitchd.ctl",
            ovn.remote("sw"),
        )
        self.vsctl("add-br", "br-int", "--", "set", "Bridge", "br-int", "datapath_type=dummy", "fail-mode=secure")
        ovn.spawn(
            "controller", "ovn-controller", *(w.format("controller") for w in log), f"--unixctl={ovn.home}/controller.ctl", ovn.remote("sw")
        )
        ovn.sbctl("--timeout=60", "wait-until", "Chassis_Private", "n1", "chassis!=[]")  # `--wait=hv` waits for none that is not there yet

    def vsctl(self, *arguments: str) -> None:
        self.ovn.run("ovs-vsctl", f"--db={self.ovn.remote('sw')}", *arguments)

    def plug(self, *ports: str) -> None:
        """Ports of pods, by their names in OVN. Returns when they have their flows."""
        for number, port in enumerate(ports):
            self.vsctl("add-port", "br-int", f"p{number}", "--", "set", "Interface", f"p{number}", f"external_ids:iface-id={port}")
        for port in ports:
            self.ovn.nbctl("--timeout=60", "wait-until", "Logical_Switch_Port", port, "up=true")

    def flows(self) -> int:
        return self.dump().count("cookie=")

    def dump(self) -> str:
        """The OpenFlow flows, when everything that is in the northbound database has arrived."""
        self.ovn.nbctl("--wait=hv", "sync")
        return self.ovn.run("ovs-ofctl", "dump-flows", f"unix:{self.ovn.home}/br-int.mgmt")
