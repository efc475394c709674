"""Virtual machines whose objects KubeVirt writes (``kubevirt.py`` has its contract): these say which pods have the machine's ports."""

from __future__ import annotations

import gzip
import json
import re
from itertools import count, permutations
from pathlib import Path
from typing import Any

import pytest

from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.plugins.subnet.kubevirt import INSTANCES, MIGRATIONS, VIRTUAL_MACHINES
from ovnloom.sdk import IPS, PODS, Key
from ovnloom.sdk.names import ANNOTATION, IP_ADDRESS, MAC_ADDRESS, MACHINE_PODS, NETWORKS
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once, default_cluster
from tests.plugins.subnet import kubevirt
from tests.plugins.subnet.kubevirt import Manifest

PORT, BLUE, MAC = "db.lab", "blue.lab.ovn", "02:00:00:aa:bb:cc"
RUNNING = {"status": {"phase": "Running"}}
SCENE = Path(__file__).parents[2] / "vectors/scenes/vm-live-migration.json.gz"
BLUE_NETWORK = f"""
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {{name: blue, namespace: lab}}
spec: {{config: '{{"type": "kube-ovn", "provider": "{BLUE}"}}'}}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {{name: blue}}
spec: {{cidrBlock: 10.30.0.0/24, provider: {BLUE}, enableDHCP: true}}
"""


def in_blue(*networks: str) -> dict[str, str]:
    """The annotation of a pod whose machine has these secondary networks, all by one NetworkAttachmentDefinition."""
    return {NETWORKS: json.dumps([{"name": "blue", "namespace": "lab", "interface": kubevirt.pod_interface(one)} for one in networks])}


def complaints(cluster: FakeCluster) -> list[Any]:
    """Return the Events but the one that each migration in the default Subnet has."""
    return [failure for failure in cluster.failures if failure.reason != "ConnectionsDoNotMigrate"]


class Machine:
    """Plays KubeVirt for one machine. Each pod has a name that sorts before those of earlier ones, and all are of the same second."""

    def __init__(self, cluster: FakeCluster, name: str = "db") -> None:
        self.cluster, self.name, self._numbers = cluster, name, count(999, -1)
        cluster.apply(kubevirt.machine(name, "lab"))

    def _with_uid(self, manifest: Manifest) -> Manifest:
        manifest["metadata"] |= {"uid": f"{self.name}-{next(self._numbers)}", "creationTimestamp": kubevirt.TIME}
        return manifest

    def launcher(self, on: str, job: Manifest | None = None, **annotations: str) -> Manifest:
        return self._with_uid(kubevirt.launcher(f"virt-launcher-{self.name}-{next(self._numbers)}", on, self.instance, job, **annotations))

    def start(self, on: str = "n1", binding: str = "bridge", mac: str = "", **annotations: str) -> None:
        self.instance = self._with_uid(kubevirt.instance(self.name, "lab", binding, mac))
        self.pod = self.launcher(on, **annotations)
        self.cluster.apply(self.instance, self.pod)
        self.cluster.apply(self.pod | RUNNING)
        self.report(kubevirt.running_on(on))

    def stop(self) -> None:
        self.cluster.delete(PODS, self.pod["metadata"]["name"], "lab")
        self.cluster.delete(INSTANCES, self.name, "lab")

    def report(self, status: Manifest) -> None:
        self.cluster.apply(self.instance | {"status": status})

    def phase(self, phase: str) -> None:
        self.cluster.apply(self.job | {"status": {"phase": phase}})

    def schedule(self, to: str, **annotations: str) -> None:
        self.job = self._with_uid(kubevirt.migration(f"job-{next(self._numbers)}", "lab", self.name))
        self.target = self.launcher(to, self.job, **annotations)
        self.cluster.apply(self.job, self.target)
        self.cluster.apply(self.target | RUNNING)

    def hand_over(self) -> None:
        self.report(kubevirt.handed_over(self.job, self.pod, self.target))
        self.phase("Running")

    def complete(self) -> None:
        """The source pod goes on running: it ends in its own time."""
        self.report(kubevirt.guest_resumed())
        self.report(kubevirt.completed(self.target["spec"]["nodeName"]))
        self.phase("Succeeded")
        self.pod = self.target

    def migrate(self, to: str, **annotations: str) -> None:
        self.schedule(to, **annotations)
        self.hand_over()
        self.complete()

    def told(self, its_pod: Manifest, key: str = IP_ADDRESS) -> str:
        return str(self.cluster.get(PODS, its_pod["metadata"]["name"], "lab").metadata.annotations.get(key, ""))

    @property
    def addresses(self) -> dict[str, tuple[str, str]]:
        """By port."""
        ips: list[Any] = self.cluster.caches[IPS.resource].all()
        return {ip.metadata.name: (ip.spec.ip_address, ip.spec.mac_address) for ip in ips if ip.spec.pod_name == self.name}

    def assert_on(self, *pods: Manifest, port: str = PORT) -> None:
        """Only *pods* have the port, and a controller that starts now changes nothing."""
        cluster, nodes = self.cluster, [one["spec"]["nodeName"] for one in pods]
        row, ip = cluster.rows("Logical_Switch_Port")[port], cluster.get(IPS, port)
        assert row["options"] == {"requested-chassis": ",".join(nodes), **({"activation-strategy": "rarp"} if len(nodes) > 1 else {})}
        address = min(row["addresses"]).split()[1]
        assert [name for name, held in cluster.rows("Address_Set").items() if address in held["addresses"]] == [f"node.{nodes[0]}_v4"]
        assert (ip.spec.node_name, ip.metadata.annotations[MACHINE_PODS]) == (nodes[0], ",".join(one["metadata"]["uid"] for one in pods))
        before, again = cluster.database.transactions, cluster.restarted()
        assert (again.database.transactions, [write for write in again.writes if write.key.resource == IPS.resource]) == (before, [])


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(node("n2", "192.0.2.2"), node("n3", "192.0.2.3"), BLUE_NETWORK)
    return made


@pytest.fixture
def db(cluster: FakeCluster) -> Machine:
    made = Machine(cluster)
    made.start()
    return made


def test_the_port_is_bound_as_kube_ovn_bound_it() -> None:
    """Kube-OVN was recorded with these objects. It binds a port only during a migration and right after it."""
    cluster, compared = default_cluster(), 0
    kinds = {kind.kind: kind for kind in (PODS, VIRTUAL_MACHINES, INSTANCES, MIGRATIONS)}

    def uid(named: re.Match[str]) -> str:
        return str(cluster.get(kinds[named[1]], named[3], named[2]).metadata.uid)

    for step in json.loads(gzip.decompress(SCENE.read_bytes()))["steps"]:
        for manifest in step.get("apply", ()):
            if manifest["kind"] != "CustomResourceDefinition":
                cluster.apply(json.loads(re.sub(r"\{uid:(\w+)/(\w+)/(\w+)\}", uid, json.dumps(manifest))))
        for kind, namespace, name in (path.split("/") for path in step.get("delete", ())):
            cluster.delete(kinds[kind], name, namespace)
        recorded = next((row for row in step["northbound"]["Logical_Switch_Port"] if row["name"] == "vm1.default"), {})
        port = cluster.rows("Logical_Switch_Port").get("vm1.default")
        assert bool(port) == bool(recorded), step["note"]
        if port and "options" in recorded:
            assert port["options"] == recorded["options"], step["note"]
            compared += 1
        assert not port or cluster.get(IPS, "vm1.default").spec.ip_address == "10.16.0.2"
    assert compared == 3


def test_a_machine_moves_there_and_back_before_any_pod_has_ended(db: Machine) -> None:
    addresses = db.addresses
    for to in ("n2", "n1", "n2"):
        db.schedule(to)
        db.assert_on(db.pod, db.target)
        assert db.told(db.target) == addresses[PORT][0]
        db.hand_over()
        db.assert_on(db.pod, db.target)
        db.report(kubevirt.guest_resumed())
        db.assert_on(db.target)
        db.complete()
        db.cluster.delete(MIGRATIONS, db.job["metadata"]["name"], "lab")
        db.assert_on(db.pod)
    assert db.addresses == addresses and not complaints(db.cluster)


@pytest.mark.parametrize("order", [*permutations(("instance", "migration", "source"))], ids="-".join)
def test_the_news_of_a_success_come_in_any_order(db: Machine, order: tuple[str, ...]) -> None:
    addresses = db.addresses
    db.schedule("n2")
    db.hand_over()
    news = {
        "instance": db.instance | {"status": kubevirt.completed("n2")},
        "migration": db.job | {"status": {"phase": "Succeeded"}},
        "source": db.pod | {"status": {"phase": "Succeeded"}},
    }
    for sender in order:
        db.cluster.apply(news[sender])
        assert db.cluster.rows("Logical_Switch_Port")[PORT]["options"] == {"requested-chassis": "n2"}
    assert db.addresses == addresses and not complaints(db.cluster)


@pytest.mark.parametrize("end", ["early failure", "early cancel", "failure", "cancel"])
def test_a_machine_stays_and_moves_at_the_next_attempt_while_the_first_target_lingers(db: Machine, end: str) -> None:
    addresses = db.addresses
    db.schedule("n2")
    if not end.startswith("early"):
        db.hand_over()
    if end.endswith("cancel"):
        db.cluster.delete(MIGRATIONS, db.job["metadata"]["name"], "lab")
    if end == "cancel":
        db.report({"migrationState": {"abortRequested": True}})
        db.assert_on(db.pod, db.target)  # it may be too late
    if end == "early failure":
        db.phase("Failed")
    elif end != "early cancel":
        db.report(kubevirt.failed())
    db.assert_on(db.pod)
    db.schedule("n2")
    db.assert_on(db.pod, db.target)
    db.hand_over()
    db.complete()
    db.assert_on(db.pod)
    assert db.addresses == addresses and not complaints(db.cluster)


@pytest.mark.parametrize("news", [kubevirt.guest_resumed(), kubevirt.completed("n2"), kubevirt.running_on("n2")])
def test_a_guest_arrives_although_its_migration_has_failed(db: Machine, news: Manifest) -> None:
    db.schedule("n2")
    db.hand_over()
    db.phase("Failed")
    db.report(news)
    db.assert_on(db.target)


def test_a_guest_keeps_its_mac_address_in_another_network(cluster: FakeCluster) -> None:
    db = Machine(cluster)
    cluster.apply(BLUE_NETWORK.replace("blue", "green").replace("10.30.", "10.31."))
    db.start("n1", "bridge", "", **in_blue("storage"))
    _, mac = db.addresses[f"{PORT}.{BLUE}"]
    db.instance["spec"]["domain"]["devices"]["interfaces"].append({"name": "storage", "bridge": {}})
    db.report({"interfaces": [{"name": "storage", "mac": mac}]})
    db.migrate("n2", **{NETWORKS: in_blue("storage")[NETWORKS].replace("blue", "green")})
    assert db.addresses[f"{PORT}.green.lab.ovn"][1] == mac
    db.assert_on(db.target, port=f"{PORT}.green.lab.ovn")


@pytest.mark.parametrize("binding", ["bridge", "masquerade"])
def test_a_guest_from_another_namespace_is_warned_of_its_addresses(cluster: FakeCluster, binding: str) -> None:
    db = Machine(cluster)
    db.instance = db._with_uid(kubevirt.instance("db", "lab", binding))
    db.report({"phase": "WaitingForSync"})
    db.schedule("n2")
    assert any(failure.reason == "AddressesDoNotMigrate" for failure in cluster.failures) == (binding == "bridge")


def test_a_migration_ends_while_no_controller_runs(db: Machine) -> None:
    addresses = db.addresses
    db.schedule("n2")
    db.cluster.put(db.instance | {"status": kubevirt.handed_over(db.job, db.pod, db.target)})
    db.cluster.put(db.instance | {"status": kubevirt.completed("n2")})
    db.cluster = db.cluster.restarted()
    db.assert_on(db.target)
    assert db.addresses == addresses and not complaints(db.cluster)


def test_a_machine_that_stops_keeps_its_address_although_an_old_source_lingers(db: Machine) -> None:
    addresses = db.addresses
    db.migrate("n2")
    db.stop()
    assert db.addresses == addresses and db.cluster.rows("Logical_Switch_Port")[PORT]["enabled"] == {False}
    db.start("n3")
    db.assert_on(db.pod)
    assert db.addresses == addresses and not complaints(db.cluster)


def test_a_machine_starts_again_while_its_pod_is_still_on_a_lost_node(db: Machine) -> None:
    addresses = db.addresses
    db.cluster.delete(INSTANCES, "db", "lab")
    db.assert_on(db.pod)
    db.start("n2")
    db.assert_on(db.pod)
    assert db.addresses == addresses and not complaints(db.cluster)


def test_a_restored_machine_has_its_addresses_and_a_clone_has_others(cluster: FakeCluster) -> None:
    db, clone = Machine(cluster), Machine(cluster, "copy")
    db.start(**in_blue("storage"))
    addresses = db.addresses
    db.stop()
    cluster.apply(kubevirt.machine("db", "lab") | {"status": {"restoreInProgress": "restore-1"}})
    clone.start(**in_blue("storage"), **{ANNOTATION + "virtualmachine": "db"})
    db.start("n2", **in_blue("storage"))
    assert db.addresses == addresses and len(addresses) == len(clone.addresses) == 2 and not complaints(cluster)
    assert {part for pair in addresses.values() for part in pair}.isdisjoint(part for pair in clone.addresses.values() for part in pair)


def test_a_changed_annotation_counts_from_the_next_start(db: Machine) -> None:
    for address in ("10.16.0.15", "10.16.0.16"):
        db.stop()
        db.start(**{IP_ADDRESS: address})
        assert db.addresses[PORT][0] == address and not complaints(db.cluster)


def test_a_clone_does_not_get_the_fixed_address_of_its_stopped_original(cluster: FakeCluster) -> None:
    db, clone = Machine(cluster), Machine(cluster, "copy")
    db.start(**{IP_ADDRESS: "10.16.0.15"})
    db.stop()
    clone.start(**{IP_ADDRESS: "10.16.0.15"})
    assert not clone.addresses and "10.16.0.15" in cluster.failures[-1].message
    cluster = cluster.restarted()  # the IP object holds it now
    assert f"held by ips.kubeovn.io/{PORT}" in cluster.failures[-1].message
    cluster.apply(pod("stranger", annotations={IP_ADDRESS: "10.16.0.15"}))
    assert "held by an object outside this Namespace" in cluster.failures[-1].message


def test_interfaces_are_plugged_and_unplugged_by_migrations(cluster: FakeCluster) -> None:
    db, second = Machine(cluster), f"{PORT}.{BLUE}.{kubevirt.pod_interface('second')}"
    db.start(**in_blue("first"))
    before = db.addresses
    db.schedule("n2", **in_blue("first", "second"))
    db.assert_on(db.pod, db.target, port=f"{PORT}.{BLUE}")
    db.assert_on(db.target, port=second)  # the guest gets it after the move, and sends no RARP by it
    db.hand_over()
    db.complete()
    plugged = db.addresses
    assert plugged == before | {second: plugged[second]}
    db.schedule("n3", **in_blue("second"))
    db.assert_on(db.pod, port=f"{PORT}.{BLUE}")
    db.hand_over()
    db.complete()
    assert db.addresses == {port: plugged[port] for port in (PORT, second)} and not complaints(cluster)
    assert f"{PORT}.{BLUE}" not in cluster.rows("Logical_Switch_Port")


def test_interfaces_that_were_plugged_into_a_running_pod_outlive_it(db: Machine) -> None:
    for networks in (("first",), ("first", "second")):
        db.pod["metadata"]["annotations"] |= in_blue(*networks)
        db.cluster.apply(db.pod)
    addresses = db.addresses
    db.stop()
    db.start("n2", **in_blue("first", "second"))
    assert db.addresses == addresses and len(addresses) == 3 and not complaints(db.cluster)


@pytest.mark.parametrize("binding", kubevirt.BINDINGS)
def test_the_port_has_the_mac_address_of_a_guest_that_is_bridged_to_it(cluster: FakeCluster, binding: str) -> None:
    db = Machine(cluster)
    db.start(binding=binding, mac=MAC.upper().replace(":", "-"))
    assert (db.told(db.pod, MAC_ADDRESS) == MAC) == (binding != "masquerade") and not complaints(cluster)


def test_a_guest_gets_another_mac_address_and_keeps_its_ip_address(db: Machine) -> None:
    address = db.told(db.pod)
    db.stop()
    db.start(mac=MAC)
    assert db.addresses == {PORT: (address, MAC)} and not complaints(db.cluster)


def test_two_mac_addresses_for_one_interface_are_reported(cluster: FakeCluster) -> None:
    Machine(cluster).start(mac=MAC, **{MAC_ADDRESS: "02:00:00:00:00:01"})
    assert f"macAddress of the virtual machine is {MAC}, but its port has 02:00:00:00:00:01" in cluster.failures[-1].message


@pytest.mark.parametrize("on", ["n1", "n2"])
@pytest.mark.parametrize("forged", ["owner", "other run", "label", "migration of another", "finished migration", "running migration"])
def test_a_pod_that_kubevirt_has_not_made_gets_nothing(db: Machine, forged: str, on: str) -> None:
    cluster, job, holders = db.cluster, None, [db.pod]
    if forged == "label":
        job = {"metadata": {"name": "none", "uid": "none"}}
    elif forged == "migration of another":
        other = Machine(cluster, "other")
        other.start()
        other.schedule("n2")
        job = other.job
    elif forged == "finished migration":
        db.migrate("n3")
        db.migrate("n1")
        job, holders = db.job, [db.pod]
    elif forged == "running migration":
        db.schedule("n3")
        db.hand_over()
        job, holders = db.job, [db.pod, db.target]
    thief, addresses = db.launcher(on, job), db.addresses
    if forged == "other run":
        thief["metadata"]["ownerReferences"][0]["uid"] = "other"
    cluster.apply(thief)
    db.assert_on(*holders)
    assert not db.told(thief) and db.addresses == addresses
    told = {(failure.key.name, failure.reason) for failure in complaints(cluster)}
    assert told == {(thief["metadata"]["name"], "NotPodOfVirtualMachine")}
    assert any("no migration to this pod" in line for line in cluster.ask("explain", PODS, thief["metadata"]["name"], "lab"))
    assert cluster.engine.rendering.view().address_of(cluster.get(PODS, thief["metadata"]["name"], "lab")) is None


def test_a_migration_in_another_namespace_counts_for_nothing(db: Machine) -> None:
    job = kubevirt.migration("job", "elsewhere", "db")
    job["metadata"]["uid"] = "job"
    db.cluster.apply(job, db.launcher("n2", job))
    db.assert_on(db.pod)


@pytest.mark.parametrize("forged", ["owner", "owner and annotations", "name", "name in another namespace"])
def test_no_pod_takes_the_port_of_a_stopped_machine(cluster: FakeCluster, forged: str) -> None:
    db = Machine(cluster)
    db.start(**in_blue("storage"))
    addresses, annotations = db.addresses, cluster.get(PODS, db.pod["metadata"]["name"], "lab").metadata.annotations
    db.stop()
    thieves = {
        "owner": db.launcher("n2"),
        "owner and annotations": db.launcher("n2", **annotations),
        "name": pod("db", "lab", "n2"),
        "name in another namespace": pod(f"{PORT}.blue.lab", "ovn", "n2"),
    }
    cluster.apply(thieves[forged])
    for db.cluster in (cluster, cluster.restarted()):
        assert db.addresses == addresses
        assert all(cluster.rows("Logical_Switch_Port")[port]["enabled"] == {False} for port in addresses)
    db.start("n3", **in_blue("storage"))
    db.assert_on(db.pod)
    assert db.addresses == addresses


def test_nothing_is_left_of_a_machine_that_is_deleted_while_it_moves(cluster: FakeCluster) -> None:
    tables = ("Logical_Switch_Port", "DHCP_Options", "ACL")
    before = [cluster.rows(table) for table in tables]
    db = Machine(cluster)
    db.start(**in_blue("storage"))
    db.schedule("n2", **in_blue("storage"))
    for kind, name in ((VIRTUAL_MACHINES, "db"), (MIGRATIONS, db.job["metadata"]["name"]), (INSTANCES, "db")):
        cluster.delete(kind, name, "lab")
    for its_pod in (db.pod, db.target):
        cluster.delete(PODS, its_pod["metadata"]["name"], "lab")
    assert not db.addresses and [cluster.rows(table) for table in tables] == before


def test_explain_says_that_a_machine_waits_for_an_address(cluster: FakeCluster, db: Machine) -> None:
    db.stop()
    cluster.apply(pod("other", "lab", annotations={IP_ADDRESS: "10.16.0.99"}))
    db.start(**{IP_ADDRESS: "10.16.0.99"})
    cluster.apply(db.pod | {"status": {"phase": "Pending"}})
    assert cluster.ask("explain", VIRTUAL_MACHINES, "db", "lab")[0].startswith("waits for pod")
    findings = DryRunResult(cluster, known=True).of(Key(PODS.resource, "lab", db.pod["metadata"]["name"]), PORT)
    assert findings.lease and findings.address_refused


def test_explain_names_the_pods_and_addresses_of_a_machine(cluster: FakeCluster, db: Machine) -> None:
    source, (address, mac) = db.pod["metadata"]["name"], db.addresses[PORT]
    db.schedule("n2")
    runs, migrates, has = cluster.ask("explain", VIRTUAL_MACHINES, "db", "lab")
    assert runs == f"runs in pod {source} on node n1; for its network, explain pod/lab/{source}"
    assert migrates.startswith(f"is migrating to pod {db.target['metadata']['name']} on node n2")
    assert has == f"has address {address} and MAC {mac} in Subnet ovn-default, on port {PORT}"
    assert cluster.ask("explain", INSTANCES, "db", "lab") == [runs, migrates, has]
    cluster.delete(PODS, db.target["metadata"]["name"], "lab")
    db.stop()
    assert cluster.ask("explain", VIRTUAL_MACHINES, "db", "lab") == ["has no running pod", has.replace("has", "keeps", 1)]
    cluster.apply(kubevirt.machine("web", "lab"), pod("web", "lab"))
    assert cluster.ask("explain", VIRTUAL_MACHINES, "web", "lab") == ["has no running pod"]


@pytest.mark.parametrize(
    ("binding", "spec", "words"),
    [
        ("bridge", {}, "connections to hosts outside the cluster"),
        ("masquerade", {"natOutgoing": False}, "binding masquerade"),
        ("bridge", {"natOutgoing": False}, ""),
        ("bridge", {"gatewayType": "centralized", "gatewayNode": "n1"}, ""),
    ],
)
def test_a_migration_says_which_connections_it_ends(cluster: FakeCluster, binding: str, spec: dict[str, Any], words: str) -> None:
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "ovn-default"}, "spec": spec})
    db = Machine(cluster)
    db.start(binding=binding)
    db.migrate("n2")
    told = {(failure.key.name, words in failure.message) for failure in cluster.failures if failure.reason == "ConnectionsDoNotMigrate"}
    assert told == ({(db.pod["metadata"]["name"], True)} if words else set())
