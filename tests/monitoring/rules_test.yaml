# For `promtool test rules`: what fires, when, and what does not. `healthy` has series of a cluster where nothing is wrong.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: healthy
    interval: 1m
    input_series:
      - {series: 'kube_ovn_ovn_status{component="ovsdb-server-northbound", hostname="n1"}', values: '1x60'}
      - {series: 'kube_ovn_ovn_status{component="ovsdb-server-northbound", hostname="n2"}', values: '2x60'}
      - {series: 'kube_ovn_ovn_status{component="ovn-northd", hostname="n1"}', values: '1x60'}
      - {series: 'kube_ovn_ovn_status{component="ovn-northd", hostname="n2"}', values: '2x60'}
      - {series: 'kube_ovn_db_status{db_name="OVN_Northbound", hostname="n1"}', values: '1x60'}
      - {series: 'up{job="kube-ovn-controller", instance="n1:10660"}', values: '1x60'}
      - {series: 'up{job="kube-ovn-cni", instance="n1:10665"}', values: '1x60'}
      - {series: 'up{job="kube-ovn-monitor", instance="n1:10661"}', values: '1x60'}
      # valid for 90 days, of which 31 are left; for 10 years, of which 1 is left; for 7 days, of which 3 are left
      - {series: 'ovnloom_certificate_issued_timestamp_seconds{certificate="node", instance="n1:10665"}', values: '-5097600x60'}
      - {series: 'ovnloom_certificate_expires_timestamp_seconds{certificate="node", instance="n1:10665"}', values: '2678400x60'}
      - {series: 'ovnloom_certificate_issued_timestamp_seconds{certificate="databases", instance="n1:10660"}', values: '-283824000x60'}
      - {series: 'ovnloom_certificate_expires_timestamp_seconds{certificate="databases", instance="n1:10660"}', values: '31536000x60'}
      - {series: 'ovnloom_certificate_issued_timestamp_seconds{certificate="webhook", instance="n1:10660"}', values: '-345600x60'}
      - {series: 'ovnloom_certificate_expires_timestamp_seconds{certificate="webhook", instance="n1:10660"}', values: '259200x60'}
      - {series: 'ovnloom_deletions_held', values: '0x60'}
      - {series: 'ovnloom_drift_repairs_total{table="ACL", plugin="acl"}', values: '7x60'}
      - {series: 'subnet_available_ip_count{subnet_name="ovn-default", protocol="IPv4"}', values: '50x60'}
      - {series: 'subnet_used_ip_count{subnet_name="ovn-default", protocol="IPv4"}', values: '50x60'}
      - {series: 'cni_op_latency_seconds_count{method="/api/v1/add", status_code="200", instance="n1:10665"}', values: '0+9x60'}
      - {series: 'pinger_pod_ping_lost_total{src_node_name="n1", target_node_name="n2"}', values: '0+1x60'}
      - {series: 'pinger_pod_ping_count_total{src_node_name="n1", target_node_name="n2"}', values: '0+36x60'}
      - {series: 'pinger_inconsistent_port_binding{nodeName="n1"}', values: '0 1 0 2 1x4 0x52'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 1h, exp_samples: []}

  - name: found by annotations, where all have one job
    interval: 1m
    input_series:
      - {series: 'up{job="kubernetes-service-endpoints", app="kube-ovn-controller", instance="n1:10660"}', values: '1x30 0x30'}
      - {series: 'up{job="kubernetes-service-endpoints", app="kube-ovn-controller", instance="n2:10660"}', values: '0x60'}
      - {series: 'up{job="kubernetes-service-endpoints", app="kube-ovn-cni", instance="n1:10665"}', values: '1x60'}
      - {series: 'up{job="kubernetes-service-endpoints", app="kube-ovn-cni", instance="n2:10665"}', values: '1x30 0x30'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 25m, exp_samples: []}
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="OvnloomControllerDown"}', value: 1}
          - {labels: '{alertname="OvnloomAgentDown", instance="n2:10665"}', value: 1}

  - name: a member is lost, then the leader
    interval: 1m
    input_series:
      - {series: 'kube_ovn_ovn_status{component="ovsdb-server-northbound", hostname="n1"}', values: '1x20 0x20'}
      - {series: 'kube_ovn_ovn_status{component="ovsdb-server-northbound", hostname="n2"}', values: '0x40'}
      - {series: 'up{job="kube-ovn-controller"}', values: '1x60'}
    alert_rule_test:
      - {alertname: OvnDatabaseWithoutLeader, eval_time: 10m, exp_alerts: []}
      - alertname: OvnMemberDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, component: ovsdb-server-northbound, hostname: n2}
            exp_annotations:
              summary: ovsdb-server-northbound on n2 is of no use
              description: >-
                With one more failure the databases may have no leader. kube_ovn_ovn_status_content says what it answers;
                kubectl -n kube-system logs deploy/ovn-central has more. If it is kube-ovn-monitor, see whether its node is up.
      - alertname: OvnDatabaseWithoutLeader
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, component: ovsdb-server-northbound}
            exp_annotations:
              summary: ovsdb-server-northbound has no leader
              description: >-
                Traffic goes on, but new Pods get no network and changes have no effect. Are most nodes with ovn-central up?
                kube_ovn_ovn_status_content says what each member answers.

  - name: the nodes with ovn-central die one after the other, and each monitor with its node
    interval: 1m
    input_series:
      - {series: 'up{job="kube-ovn-monitor", instance="192.0.2.1:10661"}', values: '0x40'}
      - {series: 'up{app="kube-ovn-monitor", instance="[2001:db8::2]:10661"}', values: '1x9 0x30'}
      - {series: 'up{job="kube-ovn-controller", instance="[2001:db8::2]:10660"}', values: '1x19 0x20'}
    promql_expr_test:
      - expr: count by (alertname, component, hostname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="OvnMemberDown", component="kube-ovn-monitor", hostname="192.0.2.1"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})  # no monitor answers, but a controller does: its node is up
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="OvnMemberDown"}', value: 2}
      - expr: count by (alertname, component) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OvnDatabaseWithoutLeader", component="ovn-central"}', value: 1}
          - {labels: '{alertname="OvnNorthdInactive"}', value: 1}
          - {labels: '{alertname="OvnloomControllerDown"}', value: 1}

  - name: a Pod waits in vain on n1, where the agent gives up every 200 s; on n2 it gave up once
    interval: 70s
    input_series:
      - {series: 'cni_op_latency_seconds_count{method="/api/v1/add", status_code="503", instance="n1:10665"}', values: '0x2 1x2 2x2 3x2 4x2 5x2'}
      - {series: 'cni_op_latency_seconds_count{method="/api/v1/add", status_code="503", instance="n2:10665"}', values: '0x2 1x14'}
    promql_expr_test:
      - expr: count by (instance) (max_over_time(ALERTS{alertname="PodsWithoutNetwork", alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples:
          - {labels: '{instance="n1:10665"}', value: 1}

  - name: n1 stays behind while another monitor takes over; n2 recomputes once
    interval: 1m
    input_series:
      - {series: 'ovnloom_flow_delay_seconds{hostname="m1", node_name="n1"}', values: '15x3 stale'}
      - {series: 'ovnloom_flow_delay_seconds{hostname="m2", node_name="n1"}', values: '_x4 15x3'}
      - {series: 'ovnloom_flow_delay_seconds{hostname="m1", node_name="n2"}', values: '1x4 30x2'}
    promql_expr_test:
      - expr: count by (node_name) (ALERTS{alertname="OvnFlowsDelayed", alertstate="firing"})
        eval_time: 7m
        exp_samples:
          - {labels: '{node_name="n1"}', value: 1}

  - name: northd waits everywhere
    interval: 1m
    input_series:
      - {series: 'kube_ovn_ovn_status{component="ovn-northd", hostname="n1"}', values: '2x90'}
      - {series: 'kube_ovn_db_status{db_name="OVN_Northbound", hostname="n1"}', values: '0x90'}
      - {series: 'kube_ovn_db_file_size_bytes{db_name="OVN_Northbound", hostname="n1"}', values: '3e9x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="OvnDatabaseLarge"}', value: 1}
          - {labels: '{alertname="OvnDatabaseNotWritable"}', value: 1}
          - {labels: '{alertname="OvnNorthdInactive"}', value: 1}
          - {labels: '{alertname="OvnloomControllerDown"}', value: 1}

  - name: what the controller tells
    interval: 1m
    input_series:
      - {series: 'up{job="kube-ovn-controller", instance="n1:10660"}', values: '1x60'}
      - {series: 'up{job="kube-ovn-cni", instance="n1:10665"}', values: '0x60'}
      - {series: 'ovnloom_certificate_issued_timestamp_seconds{certificate="node", instance="n1:10665"}', values: '-6307200x90'}
      - {series: 'ovnloom_certificate_expires_timestamp_seconds{certificate="node", instance="n1:10665"}', values: '1468800x90'}
      - {series: 'ovnloom_certificate_issued_timestamp_seconds{certificate="nodes-authority", instance="n1:10665"}', values: '-307584000x90'}
      - {series: 'ovnloom_certificate_expires_timestamp_seconds{certificate="nodes-authority", instance="n1:10665"}', values: '7700000x90'}
      - {series: 'ovnloom_objects_failing{plugin="acl"}', values: '3x60'}
      - {series: 'ovnloom_plugin_tripped{plugin="subnet", hook="validate", kind="pods"}', values: '1x60'}
      - {series: 'ovnloom_workers_down{plugin="node"}', values: '1x60'}
      - {series: 'ovnloom_deletions_held', values: '60x60'}
      - {series: 'ovnloom_drift_repairs_total{table="ACL", plugin="acl"}', values: '0+1x60'}
      - {series: 'subnet_available_ip_count{subnet_name="full", protocol="IPv4"}', values: '0x60'}
      - {series: 'subnet_used_ip_count{subnet_name="full", protocol="IPv4"}', values: '9x60'}
      - {series: 'subnet_available_ip_count{subnet_name="nearly", protocol="IPv4"}', values: '5x60'}
      - {series: 'subnet_used_ip_count{subnet_name="nearly", protocol="IPv4"}', values: '95x60'}
      - {series: 'cni_op_latency_seconds_count{method="/api/v1/add", status_code="500", instance="n1:10665"}', values: '0+1x60'}
      - {series: 'kube_ovn_speaker_bgp_peer_up{node="n1", peer="192.0.2.1", peer_asn="65000"}', values: '0x60'}
      - {series: 'kube_ovn_speaker_bgp_peer_up{node="n2", peer="192.0.2.1", peer_asn="65000"}', values: '1x60'}
      - {series: 'pinger_pod_ping_lost_total{src_node_name="n1", target_node_name="n2"}', values: '0+9x60'}
      - {series: 'pinger_pod_ping_count_total{src_node_name="n1", target_node_name="n2"}', values: '0+36x60'}
      - {series: 'pinger_inconsistent_port_binding{nodeName="n1"}', values: '1x60'}
      - {series: 'ovnloom_ovn_unsupported{instance="n1:10665"}', values: '1x60'}
      - {series: 'ovnloom_ovn_unsupported{instance="n2:10665"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="BgpSessionDown"}', value: 1}
          - {labels: '{alertname="OvnloomAgentDown"}', value: 1}
          - {labels: '{alertname="OvnloomCertificateExpires"}', value: 2}
          - {labels: '{alertname="OvnloomPluginFails"}', value: 3}
          - {labels: '{alertname="OvnloomDeletionsHeld"}', value: 1}
          - {labels: '{alertname="OvnloomDrift"}', value: 1}
          - {labels: '{alertname="OvnloomOvnUnsupported"}', value: 1}
          - {labels: '{alertname="OvnloomPodsUnreachable"}', value: 1}
          - {labels: '{alertname="OvnloomPortsUnbound"}', value: 1}
          - {labels: '{alertname="SubnetFull"}', value: 1}
          - {labels: '{alertname="SubnetNearlyFull"}', value: 1}
          - {labels: '{alertname="PodsWithoutNetwork"}', value: 1}
    alert_rule_test:
      - alertname: SubnetNearlyFull
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, subnet_name: nearly, protocol: IPv4}
            exp_annotations:
              summary: Subnet nearly has 5% of its addresses left
              description: Add a Subnet before new Pods have to wait.
