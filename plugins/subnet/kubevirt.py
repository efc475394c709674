"""The kinds of KubeVirt, with the fields that say where a virtual machine runs. Their names are those of ``kubevirt.io/api`` 1.6."""

from __future__ import annotations

import re
from hashlib import sha256
from typing import Any

import msgspec

from ovnloom.sdk import Fields, Kind, Object

GROUP = "kubevirt.io"
MIGRATION_JOB = f"{GROUP}/migrationJobName"  # an annotation of the pod that a virtual machine migrates to


class VirtualMachineStatus(Fields):
    printable_status: str = ""


class VirtualMachine(Object):
    """A virtual machine of KubeVirt, running or not."""

    status: VirtualMachineStatus = VirtualMachineStatus()

    @property
    def is_managed(self) -> bool:
        """Whether KubeVirt has reported on it. It then runs only in pods of its VirtualMachineInstance."""
        return bool(self.status.printable_status)


class Interface(Fields):
    name: str = ""
    mac_address: str = ""
    masquerade: dict[str, Any] | None = None


class Devices(Fields):
    interfaces: tuple[Interface, ...] = ()


class Domain(Fields):
    devices: Devices = Devices()


class MultusNetwork(Fields):
    default: bool = False


class Network(Fields):
    name: str = ""
    pod: dict[str, Any] | None = None
    multus: MultusNetwork | None = None

    @property
    def is_primary(self) -> bool:
        """Whether it is the network of the pod's ``eth0``."""
        return self.pod is not None or (self.multus is not None and self.multus.default)


class InstanceSpec(Fields):
    domain: Domain = Domain()
    networks: tuple[Network, ...] = ()


class MigrationState(Fields):
    """The state of the latest migration that got as far as a running target pod. It stays after the migration has ended."""

    migration_uid: str = ""
    source_pod: str = ""
    target_pod: str = ""
    target_node: str = ""
    running_on_target_since: str | None = msgspec.field(default=None, name="targetNodeDomainReadyTimestamp")
    completed: bool = False  # also if it failed
    failed: bool = False


class InterfaceStatus(Fields):
    name: str = ""
    mac: str = ""
    pod_interface_name: str = ""


class InstanceStatus(Fields):
    phase: str = ""
    interfaces: tuple[InterfaceStatus, ...] = ()
    node_name: str = ""
    migration_state: MigrationState | None = None


class Instance(Object):
    """A VirtualMachineInstance: one run of a virtual machine, from start to stop."""

    spec: InstanceSpec = InstanceSpec()
    status: InstanceStatus = InstanceStatus()

    @property
    def primary_mac(self) -> str:
        """The guest's source MAC address on the pod's ``eth0``; empty if it uses the pod's or is behind NAT."""
        primary = {network.name for network in self.spec.networks if network.is_primary}
        bridged = (one for one in self.spec.domain.devices.interfaces if one.name in primary and one.masquerade is None)
        return _with_colons(next((interface.mac_address for interface in bridged), ""))

    @property
    def bridged(self) -> set[str]:
        """The names of the interfaces on which the guest sends with its own addresses."""
        return {interface.name for interface in self.spec.domain.devices.interfaces if interface.masquerade is None}

    def running_mac(self, pod_interface: str) -> str:
        """The MAC address with which the running guest sends on a secondary interface of its pod; empty if none is reported."""
        for interface in self.status.interfaces:
            names = (interface.pod_interface_name, f"pod{sha256(interface.name.encode()).hexdigest()[:11]}")
            if pod_interface and pod_interface in names and interface.name in self.bridged:
                return _with_colons(interface.mac)
        return ""


def _with_colons(mac: str) -> str:
    digits = re.sub("[-:.]", "", mac)
    return bytes.fromhex(digits).hex(":") if re.fullmatch("[0-9a-fA-F]{12}", digits) else ""


class MigrationSpec(Fields):
    vmi_name: str = ""
    receive: dict[str, Any] | None = None  # the guest comes from another Namespace or cluster


class MigrationStatus(Fields):
    phase: str = ""


class Migration(Object):
    """A VirtualMachineInstanceMigration."""

    spec: MigrationSpec = MigrationSpec()
    status: MigrationStatus = MigrationStatus()

    @property
    def succeeded(self) -> bool:
        return self.status.phase == "Succeeded"

    @property
    def failed(self) -> bool:
        """Also true if it was cancelled."""
        return self.status.phase == "Failed"


def _never(_: Object) -> bool:
    return False


VIRTUAL_MACHINES = Kind(GROUP, "v1", "virtualmachines", "VirtualMachine", VirtualMachine, optional=True)
INSTANCES = Kind(GROUP, "v1", "virtualmachineinstances", "VirtualMachineInstance", Instance, optional=True, render_if=_never)
MIGRATIONS = Kind(
    GROUP,
    "v1",
    "virtualmachineinstancemigrations",
    "VirtualMachineInstanceMigration",
    Migration,
    indexes={"uid": lambda migration: [migration.metadata.uid]},
    optional=True,
    render_if=_never,
)
