"""Kube-OVN's metrics of OVN, with the names and labels that dashboards know, from what was read."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ovnloom.plugins.monitor.member import NORTHBOUND, SOUTHBOUND, Daemon, Database, Member
from ovnloom.plugins.monitor.raft import Raft
from ovnloom.plugins.monitor.topology import Chassis, Switch
from ovnloom.sdk.programs import Sample

DESCRIPTIONS = {
    "kube_ovn_ovn_status": "Each part of ovn-central: 1 active or leader, 2 standby or follower, 0 of no use.",
    "kube_ovn_ovn_status_content": "Always 1. The label status says in words how the part is.",
    "kube_ovn_failed_req_count": "Questions to OVN that were not answered.",
    "kube_ovn_log_file_size_bytes": "Size of a log.",
    "kube_ovn_db_status": "1: the server answers and can write its file.",
    "kube_ovn_db_file_size_bytes": "Size of the database's file.",
    "kube_ovn_cluster_enabled": "1: the database has several members. 0: only this one.",
    "kube_ovn_cluster_role": "Always 1. The label server_role says whether the member leads; one that is alone does.",
    "kube_ovn_cluster_status": "Always 1. The label server_status says whether the member belongs to the cluster.",
    "kube_ovn_cluster_term": "Term of the cluster that the member knows.",
    "kube_ovn_cluster_leader_self": "1: the member leads.",
    "kube_ovn_cluster_vote_self": "1: the member voted for itself.",
    "kube_ovn_cluster_election_timer": "Milliseconds without a leader until there is an election.",
    "kube_ovn_cluster_log_not_committed": "Entries of the log that are not committed yet.",
    "kube_ovn_cluster_log_not_applied": "Entries of the log that are not applied yet.",
    "kube_ovn_cluster_log_index_start": "First entry of the log.",
    "kube_ovn_cluster_log_index_next": "Next entry of the log.",
    "kube_ovn_cluster_inbound_connections_total": "Connections from other members.",
    "kube_ovn_cluster_outbound_connections_total": "Connections to other members.",
    "kube_ovn_cluster_inbound_connections_error_total": "Broken connections from other members.",
    "kube_ovn_cluster_outbound_connections_error_total": "Broken connections to other members.",
    "kube_ovn_cluster_inbound_peer_connected": "Always 1. A member that is connected to this one.",
    "kube_ovn_cluster_outbound_peer_connected": "Always 1. A member that this one is connected to.",
    "kube_ovn_cluster_peer_count": "Other members of the cluster.",
    "kube_ovn_cluster_peer_next_index": "Next entry for another member. Only the leader knows it.",
    "kube_ovn_cluster_peer_match_index": "Last entry that another member has. Only the leader knows it.",
    "kube_ovn_cluster_next_index": "Next entry for the leader itself.",
    "kube_ovn_cluster_match_index": "Last entry that the leader itself has.",
    "kube_ovn_chassis_info": "Always 1. A node that OVN knows.",
    "kube_ovn_logical_switch_info": "Always 1. A logical switch.",
    "kube_ovn_logical_switch_external_id": "Always 1. An external id of a logical switch.",
    "kube_ovn_logical_switch_tunnel_key": "Number of the logical switch in tunnels.",
    "kube_ovn_logical_switch_ports_num": "Ports of the logical switch.",
    "kube_ovn_logical_switch_port_binding": "Always 1. A port belongs to the logical switch.",
    "kube_ovn_logical_switch_port_info": "Always 1. A port of a logical switch.",
    "kube_ovn_logical_switch_port_tunnel_key": "Number of the port in tunnels.",
    "ovnloom_flow_delay_seconds": "Time from a commit in the northbound database until the node has installed its flows.",
}
COMPONENTS = {NORTHBOUND: "ovsdb-server-northbound", SOUTHBOUND: "ovsdb-server-southbound"}


def states(member: Member) -> dict[str, tuple[int, str]]:
    """Of each part: the value of ``kube_ovn_ovn_status``, and the same in words."""
    by_component = {COMPONENTS[name]: _of_database(database) for name, database in member.databases.items()}
    by_component["ovn-northd"] = _of_daemon(member.northd, {"active": 1, "standby": 2})
    if member.relay:
        by_component["ovsdb-server-nodes"] = _of_daemon(member.relay, {"relay": 1})
    return by_component


def _of_database(database: Database) -> tuple[int, str]:
    if database.fault:
        return 0, database.fault
    return (1, "leader") if database.leads else (2, "follower")


def _of_daemon(daemon: Daemon, values: Mapping[str, int]) -> tuple[int, str]:
    return values.get(daemon.status, 0), daemon.fault or daemon.status


def of_member(node: str, member: Member, failures: int) -> list[Sample]:
    """*failures*: questions that were not answered since the start."""
    samples = list(_of_member(node, member))
    samples.append(("kube_ovn_failed_req_count", {"hostname": node}, failures))
    return sorted(samples, key=lambda sample: sample[0])


def _of_member(node: str, member: Member) -> Iterator[Sample]:
    for component, (value, words) in states(member).items():
        labels = {"hostname": node, "component": component}
        yield "kube_ovn_ovn_status", labels, value
        yield "kube_ovn_ovn_status_content", {**labels, "status": words}, 1
    for (component, file), size in member.log_sizes.items():
        yield "kube_ovn_log_file_size_bytes", {"hostname": node, "component": component, "filename": file}, size
    for name, database in member.databases.items():
        labels = {"hostname": node, "db_name": name}
        yield "kube_ovn_db_status", labels, database.storage_works
        if name in member.sizes:
            yield "kube_ovn_db_file_size_bytes", labels, member.sizes[name]
        if database.answers:
            yield "kube_ovn_cluster_enabled", labels, database.raft is not None
        if database.raft:
            member_labels = {**labels, "server_id": database.raft.server, "cluster_id": database.raft.cluster}
            for metric, more, number in _of_cluster(database.raft):
                yield metric, {**member_labels, **more}, number
        elif database.leads:  # alone: who asks for the leader's role finds it in every cluster
            yield "kube_ovn_cluster_role", {**labels, "server_id": "", "cluster_id": "", "server_role": "leader"}, 1


def _of_cluster(raft: Raft) -> Iterator[Sample]:
    """Without the labels of the member itself."""
    yield "kube_ovn_cluster_role", {"server_role": raft.role}, 1
    yield "kube_ovn_cluster_status", {"server_status": raft.status}, 1
    yield "kube_ovn_cluster_leader_self", {}, raft.leader == "self"
    yield "kube_ovn_cluster_vote_self", {}, raft.vote == "self"
    yield "kube_ovn_cluster_peer_count", {}, len(raft.peers)
    for name, number in raft.numbers.items():
        yield f"kube_ovn_cluster_{name}", {}, number
    addresses = {peer.id: peer.address for peer in raft.peers}
    for sign, way in (("<-", "inbound"), ("->", "outbound")):
        connected = [word.removeprefix(sign) for word in raft.connections if word.startswith(sign)]
        yield f"kube_ovn_cluster_{way}_connections_total", {}, len(connected)
        yield f"kube_ovn_cluster_{way}_connections_error_total", {}, sum(word.startswith(f"({sign}") for word in raft.connections)
        for peer_id in connected:
            yield f"kube_ovn_cluster_{way}_peer_connected", {"peer_id": peer_id, "peer_address": addresses.get(peer_id, "")}, 1
    for peer in raft.peers:
        for name, index in peer.indexes.items():
            yield f"kube_ovn_cluster_peer_{name}_index", {"peer_id": peer.id}, index
    for name, index in raft.itself.indexes.items() if raft.itself else ():
        yield f"kube_ovn_cluster_{name}_index", {}, index


def of_chassis(every_chassis: Sequence[Chassis]) -> Iterator[Sample]:
    for chassis in every_chassis:
        yield "kube_ovn_chassis_info", {"hostname": chassis.hostname, "uuid": chassis.id, "name": chassis.name, "ip": chassis.address}, 1


def of_delays(node: str, every_chassis: Sequence[Chassis], delays: Mapping[str, float]) -> Iterator[Sample]:
    for chassis in every_chassis:
        if chassis.name in delays:
            labels = {"hostname": node, "node_name": chassis.hostname, "chassis": chassis.name}
            yield "ovnloom_flow_delay_seconds", labels, round(delays[chassis.name], 3)


def of_switches(node: str, switches: Sequence[Switch]) -> Iterator[Sample]:
    labels = [{"hostname": node, "uuid": switch.id, "logical_switch_name": switch.name} for switch in switches]
    for switch in switches:
        yield "kube_ovn_logical_switch_info", {"hostname": node, "uuid": switch.id, "name": switch.name}, 1
    for switch, its in zip(switches, labels, strict=True):
        for key, value in switch.external_ids.items():
            yield "kube_ovn_logical_switch_external_id", {**its, "key": key, "value": value}, 1
    for switch, its in zip(switches, labels, strict=True):
        yield "kube_ovn_logical_switch_tunnel_key", its, switch.tunnel_key
    for switch, its in zip(switches, labels, strict=True):
        yield "kube_ovn_logical_switch_ports_num", its, switch.size


def of_ports(node: str, switches: Sequence[Switch], *, names: bool = True) -> Iterator[Sample]:
    """There may be many: each becomes a sample only when it is written. Without *names* labels that tell whose pod it is are empty."""
    ports = [(switch, port) for switch in switches for port in switch.ports]
    for switch, port in ports:
        yield (
            "kube_ovn_logical_switch_port_binding",
            {"hostname": node, "uuid": switch.id, "port": port.id, "logical_switch_name": switch.name},
            1,
        )
    for switch, port in ports:
        labels = {"hostname": node, "uuid": port.id, "name": port.name, "chassis": port.chassis, "logical_switch_name": switch.name}
        labels |= {"datapath": port.datapath, "port_binding": port.binding, "mac_address": port.mac, "ip_address": port.addresses}
        labels |= {} if names else dict.fromkeys(("name", "mac_address", "ip_address"), "")
        yield "kube_ovn_logical_switch_port_info", labels, 1
    for switch, port in ports:
        labels = {"hostname": node, "uuid": port.id, "logical_switch_name": switch.name, "port_name": port.name if names else ""}
        yield "kube_ovn_logical_switch_port_tunnel_key", labels, port.tunnel_key
