"""Objects as KubeVirt writes them. Names of fields, labels and phases are those of ``kubevirt.io/api``
1.6, and the order of changes is that of its migration phases.
"""

from __future__ import annotations

from hashlib import sha256
from typing import Any, TypeAlias

from ovnloom.sdk.testing import pod

Manifest: TypeAlias = dict[str, Any]

API_VERSION = "kubevirt.io/v1"
PLURALS = {kind: f"{kind.lower()}s" for kind in ("VirtualMachine", "VirtualMachineInstance", "VirtualMachineInstanceMigration")}
BINDINGS: dict[str, Manifest] = {
    "bridge": {"bridge": {}},
    "masquerade": {"masquerade": {}},
    "managedTap": {"binding": {"name": "managedtap"}},
}
TIME = "2026-01-01T00:00:00Z"


def _manifest(kind: str, name: str, namespace: str, **fields: Any) -> Manifest:
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


def _spec(binding: str = "bridge", mac: str = "") -> Manifest:
    interface = {"name": "default", **BINDINGS[binding], **({"macAddress": mac} if mac else {})}
    return {"domain": {"devices": {"interfaces": [interface]}}, "networks": [{"name": "default", "pod": {}}]}


def machine(name: str, namespace: str) -> Manifest:
    spec = {"runStrategy": "Manual", "template": {"spec": _spec()}}
    return _manifest("VirtualMachine", name, namespace, spec=spec, status={"printableStatus": "Stopped"})


def instance(name: str, namespace: str, binding: str = "bridge", mac: str = "") -> Manifest:
    return _manifest("VirtualMachineInstance", name, namespace, spec=_spec(binding, mac), status={"phase": "Scheduling"})


def migration(name: str, namespace: str, of: str) -> Manifest:
    return _manifest("VirtualMachineInstanceMigration", name, namespace, spec={"vmiName": of}, status={"phase": "Pending"})


def launcher(name: str, node: str, of: Manifest, target_of: Manifest | None = None, **annotations: str) -> Manifest:
    """The pod of an instance; with *target_of*, the one to which that migration moves it. Both have their uids."""
    meta = of["metadata"]
    labels = {"kubevirt.io": "virt-launcher", "kubevirt.io/created-by": meta["uid"], "vm.kubevirt.io/name": meta["name"]}
    annotations["kubevirt.io/domain"] = meta["name"]
    if target_of:
        labels["kubevirt.io/migrationJobUID"] = target_of["metadata"]["uid"]
        annotations["kubevirt.io/migrationJobName"] = target_of["metadata"]["name"]
    owner = {"apiVersion": API_VERSION, "kind": "VirtualMachineInstance", "name": meta["name"], "uid": meta["uid"], "controller": True}
    made: Manifest = pod(name, meta["namespace"], node, labels=labels, annotations=annotations, ownerReferences=[owner])
    made["spec"] |= {"containers": [{"name": "compute", "image": "virt-launcher"}], "terminationGracePeriodSeconds": 0}
    return made


def pod_interface(network: str) -> str:
    """What KubeVirt calls the pod's interface for a further *network* of the machine."""
    return f"pod{sha256(network.encode()).hexdigest()[:11]}"


def running_on(node: str) -> Manifest:
    """A status of an instance, as are the next ones. All are merge patches."""
    return {"phase": "Running", "nodeName": node}


def handed_over(job: Manifest, source: Manifest, target: Manifest) -> Manifest:
    """The pod *target* runs, and the migration *job* is now up to the two nodes."""
    state = {"migrationUid": job["metadata"]["uid"], "targetNodeDomainDetected": True}
    for end, its_pod in (("source", source), ("target", target)):
        state |= {f"{end}Pod": its_pod["metadata"]["name"], f"{end}Node": its_pod["spec"]["nodeName"]}
    return {"migrationState": state | dict.fromkeys(("completed", "failed", "abortRequested", "targetNodeDomainReadyTimestamp"))}


def guest_resumed() -> Manifest:
    return {"migrationState": {"targetNodeDomainReadyTimestamp": TIME}}


def completed(node: str) -> Manifest:
    return {"nodeName": node, "migrationState": {"completed": True, "endTimestamp": TIME}}


def failed() -> Manifest:
    return {"migrationState": {"completed": True, "failed": True, "endTimestamp": TIME}}
