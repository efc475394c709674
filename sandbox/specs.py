"""Which of the suite's specs are run: named choices, and what no cluster can pass. docs/conformance.md says what came of it."""

from __future__ import annotations

from typing import NamedTuple

CONFORMANCE = r"\[sig-network\].*\[Conformance\]"


class Choice(NamedTuple):
    """Regular expressions over the names of specs: those that match *focus* and not *skip*."""

    focus: str
    skip: str = ""


# Each with its reason.
IMPOSSIBLE = {
    r"\[Feature:SCTPConnectivity\]": "the kernel has no SCTP",
    r"\[sig-network\] LoadBalancers": "a cloud provider has to make the load balancers",
    r"Internet connection|external ?name lookup|PTR (records )?lookup": "the machine has no internet",
    r"\[Provider:GCE\]": "it runs on GCE only",
    r"kube-proxy migration": "it needs kube-proxy as a DaemonSet of kubeadm's",
    r"\[Feature:OffByDefault\]": "an alpha feature that is off",
    r"KubeProxyNFAcct": "it needs kube-proxy in iptables mode with route_localnet",
    r"Traffic Distribution|Topology Hints": "the nodes are in no zones",
    r"rejected for evicted pods": "the nodes' kubelets do not watch local storage, so nothing is evicted",
    r"recreate its iptables rules": "it logs in to the nodes by SSH",
    r"restarting (apiserver|kube-proxy)": "the API server and kube-proxy of the sandbox are not Pods",
    r"set TCP CLOSE_WAIT timeout": "it looks for a pod's connection to another node on the pod's own, but that goes by the tunnel",
    r"PerformanceDNS": "it makes thousands of Services, for a figure",
}
AFFINITY_TIMEOUT = "should have session affinity timeout work for service with type clusterIP"
# They run, and have to fail with this message. Each has a row in docs/limitations.md.
KNOWN_FAILURES: dict[str, str] = {}
NETWORK = Choice(r"\[sig-network\]", "|".join(IMPOSSIBLE))
POLICIES = NETWORK._replace(focus=r"\[sig-network\] Netpol")
# The first two fail when other specs keep the machine busy. The third waits for timeouts.
SERIAL = Choice(f"should run iperf2|invalid conntrack state bug|{AFFINITY_TIMEOUT}")
THE_REST = NETWORK._replace(skip=f"{NETWORK.skip}|{POLICIES.focus}|{SERIAL.focus}")
# One representative test per area.
CI = (
    "externalTrafficPolicy=Local for type=NodePort",
    "HealthCheckNodePort correctly when ExternalTrafficPolicy changes",
    "fallback to local terminating endpoints",
    "internalTrafficPolicy=Local Pod",
    "hairpin back",
    "rejected when no endpoints exist",
    "named targetPorts that resolve",
    "session affinity work for service with type clusterIP",
    "unready endpoints if PublishNotReadyAddresses is true",
    "implement service.kubernetes.io/headless",
    "ExternalIP when the external IP",
    "server pod cycles for a (ClusterIP|NodePort) service$",
    "invalid conntrack state",
    "configurable pod resolv.conf",
    "Services Secondary IP Family .* should function for pod-Service",
    "Netpol .* (should enforce updated policy|deny egress from pods based|allow ingress access on one named port)",
)
CHOICES = {"conformance": Choice(CONFORMANCE), "network": NETWORK, "policies": POLICIES, "ci": Choice("|".join(CI), "|".join(IMPOSSIBLE))}


def choice(focus: str, skip: str) -> Choice:
    """What *focus* names, or else matches; *skip* is left out as well."""
    named = CHOICES.get(focus, Choice(focus))
    return named._replace(skip="|".join(filter(None, (named.skip, skip))))
