# Alerts for Prometheus, as in a file of rule_files. The chart makes a PrometheusRule of it (metrics.rules). tests/monitoring/ has their tests.
#
# What a series is of says the label `job`, or `app` where Prometheus finds Services by their annotations: then `job` is the same for all.
#
# A monitor dies with its node, and then its series end. If no monitor answers, and no controller, which runs on the same nodes, all of them are gone.
groups:
  - name: ovn
    rules:
      - alert: OvnDatabaseWithoutLeader
        expr: >-
          max by (component) (kube_ovn_ovn_status{component=~"ovsdb-server-(northbound|southbound)"} == bool 1) == 0
          or label_replace(max(up{job="kube-ovn-monitor"} or up{app="kube-ovn-monitor"}) == 0
          unless max(up{job="kube-ovn-controller"} or up{app="kube-ovn-controller"}) == 1, "component", "ovn-central", "", "")
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.component }} has no leader"
          description: >-
            Traffic goes on, but new Pods get no network and changes have no effect. Are most nodes with ovn-central up?
            kube_ovn_ovn_status_content says what each member answers.
      - alert: OvnNorthdInactive
        expr: >-
          max(kube_ovn_ovn_status{component="ovn-northd"} == bool 1) == 0
          or (max(up{job="kube-ovn-monitor"} or up{app="kube-ovn-monitor"}) == 0
          unless max(up{job="kube-ovn-controller"} or up{app="kube-ovn-controller"}) == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No ovn-northd is active
          description: >-
            Traffic goes on, but new Pods get no network and changes have no effect. Look at the logs of ovn-central.
      - alert: OvnMemberDown
        expr: >-
          kube_ovn_ovn_status == 0
          or label_replace(label_replace((up{job="kube-ovn-monitor"} or up{app="kube-ovn-monitor"}) == 0,
          "component", "kube-ovn-monitor", "", ""), "hostname", "$1", "instance", "(.*):[0-9]+")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.component }} on {{ $labels.hostname }} is of no use"
          description: >-
            With one more failure the databases may have no leader. kube_ovn_ovn_status_content says what it answers;
            kubectl -n kube-system logs deploy/ovn-central has more. If it is kube-ovn-monitor, see whether its node is up.
      - alert: OvnDatabaseNotWritable
        expr: kube_ovn_db_status == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.db_name }} on {{ $labels.hostname }} cannot be written"
          description: >-
            Is the disk of the node full or read-only? With a single member new Pods get no network and changes have no effect; of several, the others go on.
      - alert: OvnDatabaseLarge
        expr: kube_ovn_db_file_size_bytes > 2e9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.db_name }} on {{ $labels.hostname }} takes {{ $value | humanize1024 }}B"
          description: OVN compacts its files by itself. Is the disk full, so that it cannot?
      - alert: OvnFlowsDelayed
        expr: max by (node_name) (ovnloom_flow_delay_seconds) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changes take {{ $value | humanizeDuration }} to reach {{ $labels.node_name }}"
          description: >-
            New Pods, endpoints and policies wait that long. On all nodes: ovn-central is short of CPU.
            On one: it is down, its ovs-ovn is short of CPU, or its clock is ahead.
  - name: ovnloom
    rules:
      - alert: OvnloomControllerDown
        expr: (sum(up{job="kube-ovn-controller"} or up{app="kube-ovn-controller"}) or vector(0)) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No kube-ovn-controller runs
          description: >-
            Traffic goes on, but new Pods get no network. kubectl -n kube-system get pods -l app=kube-ovn-controller shows why.
      - alert: OvnloomAgentDown
        expr: (up{job="kube-ovn-cni"} or up{app="kube-ovn-cni"}) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "kube-ovn-cni at {{ $labels.instance }} does not answer"
          description: Pods that run there go on, new ones get no network.
      - alert: OvnloomOvnUnsupported
        expr: ovnloom_ovn_unsupported == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the node of {{ $labels.instance }} runs an OVN that ovnloom does not support"
          description: Pods have their network, but some features are off or unreliable. The Node's condition NetworkUnavailable names them.
      - alert: OvnloomCertificateExpires
        expr: >-
          ovnloom_certificate_expires_timestamp_seconds - time() < 90 * 86400
          and (ovnloom_certificate_expires_timestamp_seconds - time())
          / (ovnloom_certificate_expires_timestamp_seconds - ovnloom_certificate_issued_timestamp_seconds) < 0.2
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate {{ $labels.certificate }} at {{ $labels.instance }} is valid for {{ $value | humanizeDuration }} more"
          description: >-
            That of a node should have been renewed by itself; the log of ovs-ovn there says why not. docs/install.md, "Keys", says how to replace the others.
      - alert: OvnloomPluginFails
        expr: ovnloom_objects_failing > 0 or ovnloom_plugin_tripped > 0 or ovnloom_workers_down > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The plugin {{ $labels.plugin }} fails"
          description: What it said before stays. The Events of the objects and the log of kube-ovn-controller say what is wrong.
      - alert: OvnloomDeletionsHeld
        expr: ovnloom_deletions_held > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} rows wait for somebody to approve that they are deleted"
          description: The Event DeletionsHeld of the Lease kube-ovn-controller says why, and which command approves it.
      - alert: OvnloomDrift
        expr: increase(ovnloom_drift_repairs_total[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Something else changes rows of {{ $labels.plugin }} in {{ $labels.table }}"
          description: They are repaired each time. Find who writes to the northbound database.
      - alert: SubnetFull
        expr: subnet_available_ip_count == 0
        labels: {severity: critical}
        annotations:
          summary: "Subnet {{ $labels.subnet_name }} has no free address"
          description: New Pods there wait. Add a Subnet, or see who holds the addresses with ovnloom ipam audit.
      - alert: SubnetNearlyFull
        expr: subnet_available_ip_count / (subnet_available_ip_count + subnet_used_ip_count) < 0.1 and subnet_available_ip_count > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Subnet {{ $labels.subnet_name }} has {{ $value | humanizePercentage }} of its addresses left"
          description: Add a Subnet before new Pods have to wait.
      - alert: BgpSessionDown
        expr: kube_ovn_speaker_bgp_peer_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has no BGP session with {{ $labels.peer }}"
          description: >-
            This neighbour does not learn where Pods are. If it knows no other speaker, they cannot be reached from there.
            ovnloom_speaker_session_problem says why, and so does the log of kube-ovn-speaker on that node.
      - alert: PodsWithoutNetwork
        # A Pod that waits in vain fails only every 200 s, with 503.
        expr: >-
          sum by (instance) (increase(cni_op_latency_seconds_count{method="/api/v1/add", status_code!="200"}[10m])) > 5
          or sum by (instance) (increase(cni_op_latency_seconds_count{method="/api/v1/add", status_code="503"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Pods at {{ $labels.instance }} get no network"
          description: The Events of the Pods and ovnloom explain pod/NAMESPACE/NAME say why.
  - name: pinger
    rules:
      - alert: OvnloomPodsUnreachable
        expr: >-
          sum by (src_node_name, target_node_name) (rate(pinger_pod_ping_lost_total[5m]))
          / sum by (src_node_name, target_node_name) (rate(pinger_pod_ping_count_total[5m])) > 0.2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Pods on {{ $labels.src_node_name }} lose packets to pods on {{ $labels.target_node_name }}"
          description: >-
            {{ $value | humanizePercentage }} of their echo requests are not answered. If nodes reach each other (pinger_node_ping_lost_total),
            look at the tunnel between them: kubectl ko trace follows a packet through it.
      - alert: OvnloomPortsUnbound
        expr: min_over_time(pinger_inconsistent_port_binding[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} Pods on {{ $labels.nodeName }} have no flows"
          description: >-
            They have no network. kubectl ko explain node/{{ $labels.nodeName }} says why; the log of ovs-ovn on that node has more.
