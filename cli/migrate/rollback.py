"""``migrate rollback``: the steps of a takeover in reverse order, from wherever it stands."""

from __future__ import annotations

import base64
import json
import re
import time

from ovnloom.cli.kubectl_ko.cluster import Pod, output
from ovnloom.cli.migrate import egress, gateway_labels, northbound, objects, schemas, state
from ovnloom.cli.migrate.chart import MANAGED_BY, RELEASE, RELEASE_NAME
from ovnloom.cli.migrate.gateways import replace_gateways
from ovnloom.cli.migrate.objects import AGENT, CENTRAL, CONTROLLER, CRD, SWITCH, Json
from ovnloom.cli.migrate.start import HIDDEN, set_release_owner
from ovnloom.cli.migrate.state import SWITCH_APP, Saved
from ovnloom.cli.migrate.steps import Steps
from ovnloom.cli.migrate.values import settings_of
from ovnloom.core.kube.kinds import IPS
from ovnloom.sdk.names import MACHINE_PODS, OWNER_UID

ADMISSION = ("ValidatingAdmissionPolicyBinding", "ValidatingAdmissionPolicy")
OUR_KINDS = (*objects.WORKLOADS, *objects.RBAC, "Service", "ConfigMap", "Secret", "PodDisruptionBudget")
POD_TYPES = ("", "StatefulSet", "VirtualMachine")  # in the IP objects of Kube-OVN
# Without its digests Kube-OVN writes a group's ACLs again. By its lack of conditions the next takeover knows an EIP as Kube-OVN's.
STATUS_RESETS: dict[str, Json] = {"SecurityGroup": {"ingressMd5": "", "egressMd5": ""}, "IptablesEIP": {"conditions": None}}
KEPT_SECRET = "kube-ovn-tls"
QUIET = 10  # seconds without a change of the northbound database, after which Kube-OVN's controller counts as done
CEDE = "if [ -x /kube-ovn/cede.sh ]; then /kube-ovn/cede.sh && echo done; fi"  # images up to 0.3.0 lack it
# In Kube-OVN's ovs-ovn, whose readiness probe also accepts our daemons. It replaces ovn-controller last.
OWN_CONTROLLER = """pid=$(cat /var/run/ovn/ovn-controller.pid) && [ "$(cat /proc/$pid/cgroup)" = "$(cat /proc/self/cgroup)" ] &&
ovn-appctl -t ovn-controller connection-status; true"""
RESET_WAIT_BEFORE_CLEAR = ("ovs-vsctl", "remove", "Open_vSwitch", ".", "external_ids", "ovn-ofctrl-wait-before-clear")
OLDEST_LIVE_HANDOVER = (3, 5)  # of Open vSwitch; see allow_downgrade in start-ovs.sh
NORTHD = ("ovs-appctl", "-t", "/run/ovn/ovn-northd.ctl")
ACCEPT_ANY_NORTHD = ("ovs-vsctl", "set", "Open_vSwitch", ".", "external_ids:ovn-match-northd-version=false")  # or the node would freeze
UNMARK_BRIDGE = ("ovs-vsctl", "remove", "Bridge", "br-int", "external_ids", "vendor")  # Kube-OVN's agent would take it for an underlay's
# In our ovs-ovn (see certificate.sh), with the authority as its argument, and key and certificate on stdin.
# ovn-controller has to restart, which keeps the flows: OpenSSL would hold on to our EC key beside an RSA one.
USE_SHARED_CERTIFICATE = """set -e; umask 077
mkdir -p /run/tls-of-all; cd /run/tls-of-all
echo "$1" >new; mv new ca.pem; cat >new; mv new node.pem
ln -sfn /run/tls-of-all /run/tls.new; mv -T /run/tls.new /run/tls
remote=$(ovs-vsctl get Open_vSwitch . external_ids:ovn-remote)
ovs-vsctl set Open_vSwitch . external_ids:ovn-remote="$(echo "$remote" | sed -E 's/:6649([,"])/:6642\\1/g')"
[ ! -e /etc/openvswitch/node.pem ] || /kube-ovn/events.py end "$(cat /run/ovn/ovn-controller.pid)"
rm -f /etc/openvswitch/node.pem /etc/openvswitch/ca.pem
"""
# In our ovs-ovn, with an ID as its argument. Kube-OVN's agent starts before its own switch. Since 1.17 it runs as that user,
# and one of its init containers in that group.
SHARE_SOCKETS = """set -e; cd /run/openvswitch
[ ! -O db.sock ] || chmod g+w db.sock
chown "$1:$1" . db.sock *.ctl *.mgmt /run/ovn/ovn-controller.*.ctl /etc/openvswitch/system-id.conf"""
# In our ovs-ovn, when Kube-OVN's agent runs. Without their notes the bridges keep their NICs when this Pod ends.
LEAVE_NODE = """
rm -rf /run/openvswitch/uplinks /run/openvswitch/pod-ports /run/openvswitch/pod-networks
for bridge in $(ovs-vsctl list-br); do ovs-vsctl remove Bridge "$bridge" external_ids ovnloom-network; done
ovs-vsctl --format=csv --no-headings --data=bare --columns=name,external_ids find Interface type=internal |
  grep 'iface-id=[^ ]*@' | cut -d, -f1 | xargs -r -n1 ovs-vsctl del-port
! nft list table inet ovnloom >/dev/null 2>&1 || nft delete table inet ovnloom"""


def roll_back(steps: Steps, saved: Saved) -> None:
    cluster = steps.cluster
    steps.say("accounts and admission policies")
    objects.delete(cluster, [*state.releases(cluster), *_ours(steps, *ADMISSION)])
    rbac = objects.of_kinds(saved.installation, *objects.RBAC)
    objects.apply(cluster, list(objects.with_rules_of(rbac, list(objects.existing(cluster, rbac).values()))))
    steps.say("controller")
    _restore_controller(steps)
    steps.say("databases")
    _prepare_switches(steps)
    steps.replace_databases()
    _prepare_switches(steps)  # while our databases ran, a node may have renewed its certificate, or pinned their version again
    steps.replace("DaemonSet", SWITCH)
    steps.replace("DaemonSet", AGENT)
    replace_gateways(steps)  # while our agents run: they made the interfaces of these Pods
    nodes = state.nodes(cluster)
    for number, (node, whose) in enumerate(nodes.items(), 1):
        if whose != state.THEIRS:
            steps.say(f"node {node} ({number} of {len(nodes)})")
            _restore_node(steps, node)
    steps.say("other parts")
    main = {(kind, name) for kind in objects.WORKLOADS for name in objects.MAIN_PARTS}
    theirs = {objects.identity(obj) for obj in saved.installation} | {("Secret", KEPT_SECRET)}
    ours = [obj for obj in _ours(steps, *OUR_KINDS) if objects.identity(obj) not in main]
    objects.delete(cluster, [obj for obj in ours if objects.identity(obj) not in theirs or obj["kind"] in objects.WORKLOADS])
    objects.apply(cluster, saved.installation)
    gateway_labels.restore(cluster)  # the controller may have restarted with the databases
    gateway_labels.forget(cluster)
    set_release_owner(cluster, saved, HIDDEN, "helm")
    objects.delete(cluster, [state.secret(cluster)])


def _prepare_switches(steps: Steps) -> None:
    """Lets our nodes work with Kube-OVN's databases."""
    ours = [pod for pod in steps.others("", SWITCH_APP) if pod.ready]
    if settings_of(steps.manifest("Deployment", CENTRAL)).get("ENABLE_SSL") == "true":
        _share_certificate(steps, ours)
    for pod in ours:
        steps.cluster.exec(pod, *ACCEPT_ANY_NORTHD)


def _share_certificate(steps: Steps, switches: list[Pod]) -> None:
    """Kube-OVN's databases know neither the certificates of our nodes nor their port. Ours accept its shared one, too."""
    [secret] = steps.cluster.objects(f"secret/{KEPT_SECRET}", "-n", steps.cluster.namespace)
    authority, key, certificate = (base64.b64decode(secret["data"][name]) for name in ("cacert", "key", "cert"))
    for pod in switches:
        argv = steps.cluster.exec_argv(pod, "sh", "-c", USE_SHARED_CERTIFICATE, "sh", authority.decode(), stdin=True)
        output(argv, stdin=key + b"\n" + certificate)


def _ours(steps: Steps, *kinds: str) -> list[Json]:
    found = steps.cluster.objects(",".join(kinds), "-A", "-l", f"{MANAGED_BY}=Helm")
    return [obj for obj in found if obj["metadata"].get("annotations", {}).get(RELEASE_NAME) == RELEASE]


def _restore_controller(steps: Steps) -> None:
    """Kube-OVN's controller needs many transactions to write its rows. Meanwhile ovn-northd is paused, so the nodes keep our flows."""
    cluster = steps.cluster
    if not steps.has_target("Deployment", CONTROLLER):
        steps.stop_controller()
        _tell_northd(steps, ours="pause", theirs="pause")
        copy = northbound.read(cluster)
        northbound.write(cluster, copy, northbound.for_kube_ovn(copy.replica, steps.dnat_rules()))
        _tell_northd(steps, ours="exit")  # it starts paused now, and throttled: a paused one of OVN 25.03.0 takes a whole CPU
        egress.hold(cluster)
        gateway_labels.remember(cluster)
        _restore_resources(steps)
        objects.apply(cluster, objects.of_kinds(steps.target, "ConfigMap"))
        steps.replace("Deployment", CONTROLLER)
    steps.await_rollout(CONTROLLER)
    schemas.restore(cluster)
    steps.wait(lambda: _is_quiet(steps), f"{CONTROLLER} to write its rows")
    if gateway_labels.restore(cluster):
        steps.wait(lambda: _is_quiet(steps), f"{CONTROLLER} to restore the gateways of Vpcs")
    _tell_northd(steps, theirs="resume")  # Kube-OVN's rows need its own


def _tell_northd(steps: Steps, *, ours: str = "", theirs: str = "") -> None:
    for pod in steps.cluster.pods(f"app={CENTRAL}"):
        program, command = (("ovn-appctl", "-t", "ovn-northd"), theirs) if objects.is_kube_ovn(pod.object) else (NORTHD, ours)
        if command and (pod.ready or command != "resume"):  # one that starts is not paused
            steps.cluster.exec(pod, *program, command)


def _is_quiet(steps: Steps) -> bool:
    """New Pods may come all the time, so only what the controller writes at its start counts."""

    def written() -> set[str]:
        tables = ("ACL", "Load_Balancer", "Logical_Router_Policy", "Logical_Router_Static_Route", "Port_Group")
        return {row.uuid for row in northbound.rows(northbound.read(steps.cluster).replica) if row.table in tables and row.is_inherited}

    before = written()
    time.sleep(QUIET)
    return bool(before) and written() == before


def _restore_resources(steps: Steps) -> None:
    """Deletes the custom resources that only ovnloom makes, and removes its traces from others."""
    cluster = steps.cluster
    kinds = [name for name in cluster.kubectl("get", CRD, "-o", "name").split() if name.endswith((".kubeovn.io", ".ovnloom.io"))]
    found = cluster.objects(",".join(name.partition("/")[2] for name in kinds), "-A")
    for obj in filter(is_only_ours, found):
        if obj["metadata"].get("finalizers"):
            cluster.kubectl("patch", "-f", "-", "--type=merge", "-p", '{"metadata": {"finalizers": null}}', stdin=json.dumps(obj))
    objects.delete(cluster, list(filter(is_only_ours, found)))
    # Kube-OVN gives an IP object to the next Pod of its name, and our agents would wait for the owner to change.
    cluster.kubectl("annotate", IPS.resource, "--all", f"{OWNER_UID}-", f"{MACHINE_PODS}-")
    for obj in objects.of_kinds(found, *STATUS_RESETS):
        patch = json.dumps({"status": STATUS_RESETS[obj["kind"]]})
        cluster.kubectl("patch", "-f", "-", "--subresource=status", "--type=merge", "-p", patch, stdin=json.dumps(obj))


def is_only_ours(obj: Json) -> bool:
    """PodConfigs, the rules that we make of the annotations of Pods, and the IP objects of OvnEips, Vips and router ports."""
    metadata = obj["metadata"]
    if obj["kind"] == "IP":
        of_router = any(owner["kind"] == "Vpc" for owner in metadata.get("ownerReferences", ()))
        return of_router or obj["spec"].get("podType", "") not in POD_TYPES
    kind: str = obj["kind"]
    return kind == "PodConfig" or (kind.startswith("Ovn") and metadata["name"].startswith("pods-"))


def _restore_node(steps: Steps, node: str) -> None:
    ours = [pod for pod in steps.others(node, SWITCH_APP) if pod.ready]
    for pod in ours:
        steps.cluster.exec(pod, *UNMARK_BRIDGE)
        if user := _user_of_agent(steps):
            steps.cluster.exec(pod, "sh", "-c", SHARE_SOCKETS, "sh", str(user))
    steps.replace_pod(node, AGENT)
    for pod in ours:
        steps.cluster.exec(pod, "sh", "-c", LEAVE_NODE)
    objects.delete(steps.cluster, [pod for pod in steps.parked(node) if steps.is_target(pod)])
    if ours and _reads_our_database(steps, node) and steps.cluster.exec(ours[0], "sh", "-c", CEDE):
        steps.park_switch(node)
    elif ours and not steps.parked(node):
        steps.say(f"the switch of {node} starts without flows; its Pods lose packets until ovn-controller has written them")
    if steps.parked(node):
        _await_handover(steps, node)
    else:  # an interrupted run may have left the Pod of a failed handover
        switches = state.pods(steps.cluster, SWITCH_APP, node=node)
        objects.delete(steps.cluster, [pod.object for pod in switches if _has_restarted(pod) and not pod.ready])
    steps.replace_pod(node, SWITCH_APP)
    for pod in state.pods(steps.cluster, SWITCH_APP, node=node):
        steps.cluster.exec(pod, *RESET_WAIT_BEFORE_CLEAR)
    steps.await_ports(node)


def _user_of_agent(steps: Steps) -> int:
    container = objects.pod_spec(steps.manifest("DaemonSet", AGENT))["containers"][0]
    return int(container.get("securityContext", {}).get("runAsUser", 0))


def _await_handover(steps: Steps, node: str) -> None:
    """Deletes our parked Pod when Kube-OVN's has its flows.

    If that Pod fails, ours takes the switch back, and the files then belong to root. Only a new Pod can change that, so both are deleted.
    """

    def theirs() -> list[Pod]:
        return state.pods(steps.cluster, SWITCH_APP, node=node)

    def is_over(pod: Pod) -> bool:
        return _has_restarted(pod) or (pod.ready and steps.cluster.exec(pod, "sh", "-c", OWN_CONTROLLER).strip() == "connected")

    steps.wait(lambda: any(map(is_over, theirs())), f"Kube-OVN's {SWITCH} to start on {node}")
    failed = [pod.object for pod in theirs() if _has_restarted(pod)]
    if failed:
        steps.say(f"Kube-OVN's {SWITCH} could not take over the running switch of {node}: its Pods pause until a new one has started")
    objects.delete(steps.cluster, steps.parked(node))
    objects.delete(steps.cluster, failed)


def _has_restarted(pod: Pod) -> bool:
    return any(status["restartCount"] for status in pod.object["status"].get("containerStatuses", ()))


def _reads_our_database(steps: Steps, node: str) -> bool:
    """Says whether Kube-OVN's Open vSwitch is recent enough. For an older one, our Pod has to end first and prepare the file."""
    [agent] = state.pods(steps.cluster, AGENT, node=node)
    banner = steps.cluster.exec(agent, "ovs-vsctl", "--version")
    version = re.search(r"(\d+)\.(\d+)", banner)
    return version is not None and (int(version[1]), int(version[2])) >= OLDEST_LIVE_HANDOVER
