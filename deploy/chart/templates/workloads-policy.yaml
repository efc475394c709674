{{- /* Who may write workloads could run privileged Pods, use every ServiceAccount, read every Secret, and answer for every Service. RBAC
cannot narrow that, so this policy lets the controller write only what plugins make with ovnloom.sdk.workloads. The kind of a workload's
owner says which exceptions it has. */}}
{{- $owners := dict }}
{{- if include "ovnloom.enabled" (list . "vpcdns") }}{{ $_ := set $owners "VpcDns" "a DNS server" }}{{ end }}
{{- if include "ovnloom.enabled" (list . "natgateway") }}{{ $_ := set $owners "VpcNatGateway" "a NAT gateway" }}{{ end }}
{{- if include "ovnloom.enabled" (list . "egressgateway") }}{{ $_ := set $owners "VpcEgressGateway" "an egress gateway" }}{{ end }}
{{- if $owners }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-controller-own-workloads
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [apps], apiVersions: [v1], resources: [deployments, statefulsets], operations: [CREATE, UPDATE, DELETE]}
  matchConditions:
    - name: the-controller
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:ovn"
  variables:
    - {name: existing, expression: 'request.operation == "CREATE" ? object : oldObject'}
    - {name: words, expression: {{ toJson $owners | quote }}}
    - name: owners
      expression: variables.existing.metadata.?ownerReferences.orValue([]).map(owner, owner.kind).filter(kind, kind in variables.words)
    - {name: what, expression: 'variables.words[variables.owners[0]]'}
    - {name: dns, expression: 'variables.owners == ["VpcDns"]'}
    - {name: nat, expression: 'variables.owners == ["VpcNatGateway"]'}
    - {name: egress, expression: 'variables.owners == ["VpcEgressGateway"]'}
    # Before it applies a new image, the controller patches the managedFields of a workload that still has the old one.
    - {name: noNewSpec, expression: 'request.operation == "DELETE" || request.operation == "UPDATE" && object.spec == oldObject.spec'}
    - {name: labels, expression: 'object.spec.template.metadata.?labels.orValue({})'}
    - {name: annotations, expression: 'object.spec.template.metadata.?annotations.orValue({})'}
    - {name: pod, expression: object.spec.template.spec}
    - name: evpn
      expression: >-
        variables.egress && variables.pod.containers.all(c, c.image == "{{ include "ovnloom.image" . }}" &&
        size(c.?command.orValue([])) == 2 && c.command[0] == "/kube-ovn/start-frr.sh")
  validations:
    - expression: >-
        variables.nat ? "ovnloom.io/owner-uid" in variables.existing.metadata.?annotations.orValue({}) :
        request.resource.resource == "deployments" && (variables.egress ||
        variables.dns && request.namespace == "{{ .Values.namespace }}" && variables.existing.metadata.name.startsWith("vpc-dns-"))
      message: the controller may write only the workloads that it has made for a {{ keys $owners | sortAlpha | join " or " }}

    # What holds for all.
    - expression: >-
        variables.noNewSpec || (
        !variables.pod.?hostNetwork.orValue(false) && !variables.pod.?hostPID.orValue(false) && !variables.pod.?hostIPC.orValue(false) &&
        {{- range list "initContainers" "nodeName" "priorityClassName" "runtimeClassName" "resourceClaims" }}
        !has(variables.pod.{{ . }}) &&
        {{- end }}
        variables.pod.containers.all(c, !has(c.ports) || variables.dns && c.ports.all(port, port.?hostPort.orValue(0) == 0)))
      messageExpression: variables.what + " gets nothing of its node"
    - expression: >-
        variables.noNewSpec || (
        (variables.pod.?serviceAccountName.orValue("") == "default" && !variables.pod.?automountServiceAccountToken.orValue(true) ||
        variables.dns && variables.pod.?serviceAccountName.orValue("") == "vpc-dns") &&
        !has(object.spec.volumeClaimTemplates) && (variables.nat || !has(variables.pod.imagePullSecrets)) &&
        variables.pod.?volumes.orValue([]).all(volume, has(volume.downwardAPI) || (variables.dns ? has(volume.configMap) : has(volume.emptyDir))) &&
        variables.pod.containers.all(c, !has(c.envFrom) &&
        c.?env.orValue([]).all(variable, variables.nat && variable.name == "NODE_NAME" && variable.?valueFrom.?fieldRef.hasValue())))
      messageExpression: variables.what + " gets no Secret, and no token or volume of others"
    - expression: >-
        variables.noNewSpec || (
        (variables.evpn || variables.pod.?securityContext.?runAsNonRoot.orValue(false)) &&
        variables.pod.?securityContext.?seccompProfile.?type.orValue("") == "RuntimeDefault" &&
        !has(variables.pod.securityContext.seLinuxOptions) && !has(variables.pod.securityContext.appArmorProfile) &&
        variables.annotations.all(key, !key.startsWith("container.")) &&
        variables.pod.securityContext.?sysctls.orValue([]).all(sysctl, variables.dns && sysctl.name == "net.ipv4.ip_unprivileged_port_start") &&
        variables.pod.containers.all(c, has(c.securityContext) &&
        {{- range list "privileged" "runAsNonRoot" "seccompProfile" "seLinuxOptions" "appArmorProfile" "procMount" }}
        !has(c.securityContext.{{ . }}) &&
        {{- end }}
        (variables.evpn || !c.securityContext.?allowPrivilegeEscalation.orValue(true)) &&
        "ALL" in c.securityContext.?capabilities.?drop.orValue([]) &&
        c.securityContext.capabilities.?add.orValue([]).all(name, variables.dns && name == "NET_BIND_SERVICE" ||
        variables.evpn && name in ["NET_ADMIN", "NET_BIND_SERVICE", "NET_RAW", "SETGID", "SYS_ADMIN"]) &&
        !has(c.lifecycle) && !has(c.startupProbe) && !has(c.livenessProbe)))
      messageExpression: variables.what + " runs without root, privileges and hooks"

    # What each one has.
    - expression: >-
        variables.noNewSpec || !variables.dns || (object.spec.replicas <= 20 && !has(variables.pod.tolerations) &&
        variables.labels.all(key, key in ["app", "k8s-app"] && variables.labels[key].startsWith("vpc-dns")) &&
        variables.annotations.all(key, key.startsWith("ovnloom.io/corefile") || key.endsWith("ovn.kubernetes.io/logical_switch") ||
        key.endsWith(".ovn.kubernetes.io/routes") || key in ["k8s.v1.cni.cncf.io/networks", "kubectl.kubernetes.io/restartedAt"]) &&
        variables.pod.containers.all(c, !c.?readinessProbe.?httpGet.?host.hasValue() && !c.?readinessProbe.?tcpSocket.?host.hasValue()))
      message: a DNS server has at most 20 Pods, with no tolerations, and no labels, annotations and probes but its own
    - expression: >-
        variables.noNewSpec || !variables.nat || (object.spec.replicas <= 16 &&
        variables.labels.all(key, key in ["app", "ovn.kubernetes.io/vpc-nat-gw"]) && variables.labels.?app.orValue("") == object.metadata.name &&
        variables.pod.containers.all(c, c.image == "{{ include "ovnloom.image" . }}" && !has(c.args) && !has(c.readinessProbe) &&
        (c.?command.orValue([]) == ["sleep", "infinity"] || size(c.?command.orValue([])) > 2 && c.command[0] == "ovnloom" && c.command[1] == "speaker")))
      message: a NAT gateway has at most 16 Pods, with no labels but its own, and runs nothing but the speaker of ovnloom's image
    - expression: >-
        variables.noNewSpec || !variables.egress || (object.spec.replicas <= 10 &&
        variables.labels.all(key, key in ["app", "ovn.kubernetes.io/vpc-egress-gateway"]) && variables.labels.?app.orValue("") == "vpc-egress-gateway" &&
        variables.annotations.all(key, key.startsWith("ovnloom.io/") || key.endsWith(".kubernetes.io/ip_pool") ||
        key.endsWith("ovn.kubernetes.io/logical_switch") ||
        key in ["ovn.kubernetes.io/generate-hash", "k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network", "kubectl.kubernetes.io/restartedAt"]) &&
        size(variables.pod.containers) == 1 && variables.pod.containers.all(c, !has(c.args) &&
        c.?volumeMounts.orValue([]).all(mount, mount.mountPath in ["/etc/gateway", "/var/run/frr"]) &&
        (!has(c.readinessProbe) || c.readinessProbe.?exec.?command.orValue([]) == ["/kube-ovn/start-frr.sh", "ready"])))
      message: an egress gateway has at most 10 Pods of one container, with no labels, annotations, mounts and probes but its own
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kube-ovn-controller-own-workloads
spec:
  policyName: kube-ovn-controller-own-workloads
  validationActions: [Deny]
{{- end }}
