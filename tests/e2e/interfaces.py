"""Pods with several interfaces. Unless Multus runs (see ``multus.py``), we call the CNI plugin for the further ones as it would."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from tests.e2e.cluster import TOOLS, Cluster, Json, Pod, namespace_spec, pod_spec, subnet_spec
from tests.e2e.multus import GROUP, KIND, PLURAL, PROGRAM, multus

NAMESPACE = "e2e-interfaces"
INTERFACES = {"net1": ("blue", "10.221.1.0/24", "fd00:221:1::/112"), "net2": ("green", "10.221.2.0/24", "fd00:221:2::/112")}
OF_SANDBOX = ["ctr", "-n", "k8s.io", "containers"]


def definition(network: str, namespace: str = NAMESPACE, **settings: object) -> Json:
    """A NetworkAttachmentDefinition. Without *settings* of another CNI plugin, its provider is ``NETWORK.NAMESPACE.ovn``."""
    config = {"cniVersion": "1.0.0", "name": network, **(settings or {"type": "kube-ovn", "provider": f"{network}.{namespace}.ovn"})}
    metadata = {"name": network, "namespace": namespace}
    return {"apiVersion": f"{GROUP}/v1", "kind": KIND, "metadata": metadata, "spec": {"config": json.dumps(config)}}


@contextmanager
def networks(cluster: Cluster) -> Iterator[None]:
    """The Namespace, a network for each of ``INTERFACES``, and their Subnets."""
    with multus(cluster):
        cluster.create(namespace_spec(NAMESPACE))
        for network, *blocks in INTERFACES.values():
            cidr = ",".join(block for block in blocks if ("6" if ":" in block else "4") in cluster.families)
            cluster.create(definition(network), subnet_spec(f"e2e-{network}", cidr, provider=f"{network}.{NAMESPACE}.ovn"))
        yield
        cluster.delete("namespace", NAMESPACE)
        cluster.delete("subnet", *(f"e2e-{network}" for network, *_ in INTERFACES.values()))


def plug(cluster: Cluster, pod: Pod, interface: str, network: str) -> None:
    """Makes an interface that *pod* has asked for from its start. With Multus, checks that Multus has made it."""
    if not PROGRAM:
        hot_plug(cluster, pod, interface, network)
        return
    made = json.loads(cluster.get("pod", pod.name, pod.namespace)["metadata"]["annotations"]["k8s.v1.cni.cncf.io/network-status"])
    assert (f"{pod.namespace}/{network}", interface) in [(entry["name"], entry.get("interface")) for entry in made], made


def hot_plug(cluster: Cluster, pod: Pod, interface: str, network: str) -> None:
    """ADD, by the container runtime's id of the pod and its network namespace. *network* is in the Namespace of *pod*."""
    config = cluster.get(PLURAL, network, pod.namespace)["spec"]["config"]
    selection = f'labels."io.kubernetes.pod.uid"=="{pod.uid}",labels."io.cri-containerd.kind"==sandbox'
    container = cluster.on(pod.node, *OF_SANDBOX, "list", "-q", selection).strip()
    namespaces = json.loads(cluster.on(pod.node, *OF_SANDBOX, "info", container))["Spec"]["linux"]["namespaces"]
    env = {
        "CNI_COMMAND": "ADD",
        "CNI_CONTAINERID": container,
        "CNI_NETNS": next(namespace["path"] for namespace in namespaces if namespace["type"] == "network"),
        "CNI_IFNAME": interface,
        "CNI_ARGS": f"IgnoreUnknown=1;K8S_POD_NAMESPACE={pod.namespace};K8S_POD_NAME={pod.name};K8S_POD_UID={pod.uid}",
        "CNI_PATH": "/opt/cni/bin",
    }
    words = ["env", *(f"{key}={value}" for key, value in env.items()), f"/opt/cni/bin/{json.loads(config)['type']}"]
    cluster.on(pod.node, *words, stdin=config)


@dataclass(frozen=True, slots=True)
class Neighbours:
    """Two pods with an interface in each network. *addresses* are those of *b*, by the name of its interface."""

    cluster: Cluster
    a: Pod
    b: Pod
    addresses: Mapping[str, Sequence[str]]

    def talk(self) -> None:
        """Fails if *a* does not reach *b* by one of its interfaces, in one of the cluster's address families."""
        self.cluster.settle()
        for interface, addresses in self.addresses.items():
            for address in addresses:
                self.cluster.pings(self.a, address, "-I", interface)


@contextmanager
def neighbours(cluster: Cluster) -> Iterator[Neighbours]:
    """On node1 and node2."""
    notes = {"k8s.v1.cni.cncf.io/networks": ",".join(network for network, *_ in INTERFACES.values())}
    wait = ("sleep", "infinity")
    with networks(cluster):
        specs = [
            pod_spec(NAMESPACE, name, node=node, image=TOOLS, command=wait, notes=notes) for name, node in (("a", "node1"), ("b", "node2"))
        ]
        a, b = cluster.run_pods(NAMESPACE, *specs)
        for pod in (a, b):
            for interface, (network, *_) in INTERFACES.items():
                plug(cluster, pod, interface, network)
        held, addresses = cluster.get("pod", "b", NAMESPACE)["metadata"]["annotations"], {"eth0": [*b.addresses.values()]}
        for interface, (network, *_) in INTERFACES.items():
            addresses[interface] = held[f"{network}.{NAMESPACE}.ovn.kubernetes.io/ip_address"].split(",")
        yield Neighbours(cluster, a, b, addresses)
