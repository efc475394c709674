"""The configuration files of a node, and the command lines of the control plane."""

from __future__ import annotations

import json
import os

from ovnloom.sandbox.plan import Plan, host_slowness, number_of

PAUSE = "registry.k8s.io/pause:3.10.1"
GOGC = "400"  # with this, programs in Go use more memory and less processor time
# A dozen of them share this machine. With a thread for each processor, each would spend much of its time looking for work.
GO_DAEMON = (f"GOGC={GOGC}", f"GOMAXPROCS={max(1, (os.cpu_count() or 1) // 2)}")
ACCOUNTS = ("ovn", "ovn-central", "ovn-ovs", "kube-ovn-cni", "kube-ovn-monitor")  # service accounts of the chart
RARE_HOUSEKEEPING = "--housekeeping-interval=5m"  # how often a kubelet reads what each container uses; nobody looks at that here
MUTATING_POLICIES = ("--feature-gates=MutatingAdmissionPolicy=true", "--runtime-config=admissionregistration.k8s.io/v1beta1=true")

RUNTIME = "crun"  # of Pods: it starts a container or a probe for a fraction of what runc needs


def containerd(runtime: str) -> str:
    return f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}"
  # A node in a container has no CAP_SYS_RESOURCE.
  restrict_oom_score_adj = true
  disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/opt/cni/bin"
[plugins."io.containerd.grpc.v1.cri".containerd]
  snapshotter = "overlayfs"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  BinaryName = "{runtime}"
  SystemdCgroup = false
"""


def kubelet(plan: Plan, node: str) -> str:
    """KubeletConfiguration as JSON, which is YAML."""
    of_container = {
        "cgroupDriver": "cgroupfs",
        "cgroupsPerQOS": True,
        "enforceNodeAllocatable": [],
        "failSwapOn": False,
        "localStorageCapacityIsolation": False,
        "evictionHard": {"memory.available": "50Mi"},
        "maxPods": 250,
    }
    if plan.options.has_kubernetes(35):
        of_container["failCgroupV1"] = False  # the node has the host's cgroups
    if plan.options.has_kubernetes(32):
        of_container |= {"featureGates": {"KubeletCrashLoopBackOffMax": True}, "crashLoopBackOff": {"maxContainerRestartPeriod": "1s"}}
    return json.dumps(
        {
            "kind": "KubeletConfiguration",
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "authentication": {
                "anonymous": {"enabled": False},
                "webhook": {"enabled": True},
                "x509": {"clientCAFile": "/pki/ca.crt"},
            },
            "authorization": {"mode": "Webhook"},
            "tlsCertFile": f"/pki/{node}.crt",
            "tlsPrivateKeyFile": f"/pki/{node}.key",
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
            "imageGCHighThresholdPercent": 100,
            "staticPodPath": "/etc/kubernetes/manifests",
            "clusterDNS": [plan.dns],
            "clusterDomain": "cluster.local",
            "resolvConf": "/etc/resolv.conf",
            "nodeStatusReportFrequency": "1m",
            **({} if node in plan.machines else of_container),
        },
        indent=1,
    )


def kube_proxy(plan: Plan, node: str) -> str:
    """KubeProxyConfiguration as JSON. In a container it leaves the limits of conntrack alone: they are the host's."""
    on_host_kernel = plan.mixed and node in plan.containers  # which may have no IPVS
    return json.dumps(
        {
            "kind": "KubeProxyConfiguration",
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
            "mode": "nftables" if on_host_kernel and plan.options.proxy == "ipvs" else plan.options.proxy,
            **({} if plan.options.has_kubernetes(31) else {"featureGates": {"NFTablesProxyMode": True}}),
            "hostnameOverride": node,
            "clusterCIDR": plan.pods,
            "clientConnection": {"kubeconfig": "/pki/proxy.kubeconfig"},
            "conntrack": {} if node in plan.machines else {"maxPerCore": 0, "tcpEstablishedTimeout": "0s"},
        },
        indent=1,
    )


def kubelet_command(plan: Plan, node: str) -> list[str]:
    return [
        "kubelet",
        "--config=/etc/kubelet.json",
        f"--kubeconfig=/pki/{node}.kubeconfig",
        f"--hostname-override={node}",
        f"--node-ip={plan.addresses(node)}",
        "--root-dir=/var/lib/kubelet",
        RARE_HOUSEKEEPING,
        "-v=2",
    ]


def etcd_command(plan: Plan) -> list[str]:
    client, peer = "http://127.0.0.1:2379", "http://127.0.0.1:2380"
    return [
        f"{plan.bin}/etcd",
        f"--data-dir={plan.folder}/etcd",
        "--unsafe-no-fsync",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
    ]


def apiserver_command(plan: Plan) -> list[str]:
    pki = plan.pki
    return [
        f"{plan.bin}/kube-apiserver",
        "--etcd-servers=http://127.0.0.1:2379",
        f"--advertise-address={plan.address(number_of(plan.control_plane))}",
        "--secure-port=6443",
        f"--request-timeout={host_slowness()}m",
        f"--tls-cert-file={pki}/apiserver.crt",
        f"--tls-private-key-file={pki}/apiserver.key",
        f"--client-ca-file={pki}/ca.crt",
        f"--service-cluster-ip-range={plan.services}",
        f"--service-account-key-file={pki}/sa.pub",
        f"--service-account-signing-key-file={pki}/sa.key",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        "--allow-privileged=true",
        f"--kubelet-client-certificate={pki}/kubelet-client.crt",
        f"--kubelet-client-key={pki}/kubelet-client.key",
        f"--kubelet-certificate-authority={pki}/ca.crt",
        "--kubelet-preferred-address-types=InternalIP",
        f"--requestheader-client-ca-file={pki}/ca.crt",
        "--requestheader-allowed-names=front-proxy-client",
        "--requestheader-username-headers=X-Remote-User",
        "--requestheader-group-headers=X-Remote-Group",
        "--requestheader-extra-headers-prefix=X-Remote-Extra-",
        f"--proxy-client-cert-file={pki}/front-proxy.crt",
        f"--proxy-client-key-file={pki}/front-proxy.key",
        f"--audit-policy-file={plan.folder}/audit.json",
        f"--audit-log-path={plan.logs}/audit.log",
        "--audit-log-maxsize=100",
        "--audit-log-maxbackup=3",
        *([] if plan.containers else ["--enable-aggregator-routing=true"]),  # no kube-proxy runs beside it
        *(MUTATING_POLICIES if plan.mixed else []),
    ]


def audit_policy() -> str:
    """What the product's service accounts ask of the API server is written down, without bodies: a test compares it with their roles."""
    accounts = [f"system:serviceaccount:kube-system:{name}" for name in ACCOUNTS]
    return json.dumps(
        {
            "kind": "Policy",
            "apiVersion": "audit.k8s.io/v1",
            "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "users": accounts}, {"level": "None"}],
        }
    )


def _identity(plan: Plan, user: str) -> list[str]:
    file = f"{plan.pki}/{user}.kubeconfig"
    return [f"--{flag}={file}" for flag in ("kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig")]


def controller_manager_command(plan: Plan) -> list[str]:
    return [
        f"{plan.bin}/kube-controller-manager",
        *_identity(plan, "controller-manager"),
        "--leader-elect=false",
        "--use-service-account-credentials=true",
        f"--service-account-private-key-file={plan.pki}/sa.key",
        f"--root-ca-file={plan.pki}/ca.crt",
        f"--cluster-signing-cert-file={plan.pki}/ca.crt",
        f"--cluster-signing-key-file={plan.pki}/ca.key",
        f"--service-cluster-ip-range={plan.services}",
        f"--cluster-cidr={plan.pods}",
        "--allocate-node-cidrs=false",
        # A busy machine may stall for a while; that must not evict every pod.
        "--node-monitor-grace-period=2m",
    ]


def scheduler_command(plan: Plan) -> list[str]:
    return [f"{plan.bin}/kube-scheduler", *_identity(plan, "scheduler"), "--leader-elect=false"]
