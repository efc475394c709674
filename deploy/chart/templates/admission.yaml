{{- /* RBAC cannot say "its own": the token of a pod names its node and itself, and these policies compare them with what is changed. */}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-cni-own-node
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [nodes, nodes/status]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: an-agent
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:kube-ovn-cni"
  validations:
    - expression: >-
        "authentication.kubernetes.io/node-name" in request.userInfo.extra &&
        request.name in request.userInfo.extra["authentication.kubernetes.io/node-name"]
      messageExpression: >-
        "an agent may change only the Node it runs on, not " + request.name
    - expression: >-
        request.operation == "UPDATE" && object.?spec == oldObject.?spec && (request.subResource == "status" || object.?status == oldObject.?status)
      message: an agent may change annotations and labels of its Node, nothing else
    - expression: >-
        request.subResource != "status" || (
        {{- range list "addresses" "allocatable" "capacity" "config" "daemonEndpoints" "images" "nodeInfo" "phase" "volumesAttached" "volumesInUse" }}
        object.?status.?{{ . }} == oldObject.?status.?{{ . }} &&
        {{- end }}
        object.?status.?conditions.orValue([]).filter(c, c.type != "NetworkUnavailable") ==
        oldObject.?status.?conditions.orValue([]).filter(c, c.type != "NetworkUnavailable"))
      message: of the status of its Node an agent may change the condition NetworkUnavailable, nothing else
    - expression: >-
        {{- include "ovnloom.onlyOurs" (list . "labels") | nindent 8 }}
      message: of labels an agent may change those of {{ include "ovnloom.domains" . }} on its Node, no others
    - expression: >-
        {{- include "ovnloom.onlyOurs" (list . "annotations") | nindent 8 }}
      message: of annotations an agent may change those of {{ include "ovnloom.domains" . }} on its Node, no others
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kube-ovn-cni-own-node
spec:
  policyName: kube-ovn-cni-own-node
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-cni-own-pod-configs
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [ovnloom.io]
        apiVersions: ["*"]
        resources: [pod-configs/status]
        operations: [UPDATE]
  matchConditions:
    - name: an-agent
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:kube-ovn-cni"
  validations:
    - expression: >-
        "authentication.kubernetes.io/node-name" in request.userInfo.extra &&
        oldObject.spec.nodeName in request.userInfo.extra["authentication.kubernetes.io/node-name"]
      messageExpression: >-
        "an agent may report only on Pods of the Node it runs on, not on " + request.name
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kube-ovn-cni-own-pod-configs
spec:
  policyName: kube-ovn-cni-own-pod-configs
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-central-own-pod
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods, pods/status]
        operations: [UPDATE]
  matchConditions:
    - name: an-ovn-central
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:ovn-central"
  validations:
    - expression: >-
        "authentication.kubernetes.io/pod-name" in request.userInfo.extra &&
        request.name in request.userInfo.extra["authentication.kubernetes.io/pod-name"]
      messageExpression: >-
        "ovn-central may label only its own Pod, not " + request.name
    - expression: object.?spec == oldObject.?spec && object.metadata.?annotations == oldObject.metadata.?annotations
      message: ovn-central may change only labels of its Pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-central-own-pod
spec:
  policyName: ovn-central-own-pod
  validationActions: [Deny]
{{- if include "ovnloom.canResize" . }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-central-late-requests
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods/resize]
        operations: [UPDATE]
  matchConditions:
    - name: an-ovn-central
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:ovn-central"
  validations:
    - expression: >-
        "ovnloom.io/requests" in oldObject.metadata.?annotations.orValue({})
      messageExpression: >-
        "ovn-central may resize only Pods of ovnloom, not " + request.name
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-central-late-requests
spec:
  policyName: ovn-central-late-requests
  validationActions: [Deny]
{{- end }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-controller-own-keys
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods, pods/*, namespaces, namespaces/*, nodes, nodes/*]
        operations: ["*"]
  matchConditions:
    - name: the-controller
      expression: request.userInfo.username == "system:serviceaccount:{{ .Values.namespace }}:ovn"
  validations:
    - expression: >-
        request.operation == "UPDATE" && request.?subResource.orValue("") == "" &&
        object.?spec == oldObject.?spec && object.?status == oldObject.?status &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences
      messageExpression: >-
        "the controller may change annotations, labels and finalizers of " + request.resource.resource + ", nothing else"
    {{- range list "annotations" "labels" }}
    - expression: >-
        {{- include "ovnloom.onlyOurs" (list $ .) | nindent 8 }}
      message: of {{ . }} the controller may change those of {{ include "ovnloom.domains" $ }}, no others; a plugin's own are named in the chart's value annotationDomains
    {{- end }}
    - expression: >-
        object.metadata.?finalizers.orValue([]).all(k, {{ include "ovnloom.isOurs" (list . "finalizers") }} || k in oldObject.metadata.?finalizers.orValue([])) &&
        oldObject.metadata.?finalizers.orValue([]).all(k, {{ include "ovnloom.isOurs" (list . "finalizers") }} || k in object.metadata.?finalizers.orValue([]))
      message: the controller may set and take off only finalizers of its own
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kube-ovn-controller-own-keys
spec:
  policyName: kube-ovn-controller-own-keys
  validationActions: [Deny]

{{- /* ovnloom.domains: whose annotations, labels and finalizers are ours. Each provider has its own below the first: net1.default.ovn.kubernetes.io/… */}}
{{- define "ovnloom.domains" -}}
{{ concat (list "ovn.kubernetes.io" "provider-network.kubernetes.io" "ovnloom.io" "kubeovn.io") (.Values.annotationDomains | default list) | join ", " }}
{{- end }}
{{- /* ovnloom.isOurs (list . PART): whether the key k of metadata.PART is, in CEL. Until annotationDomains names those of plugins that are not in this
repository, they may write any annotation but Kubernetes' own: else a pod that they annotate would get no address. */}}
{{- define "ovnloom.isOurs" -}}
{{- $ours := printf "k.matches('^([a-z0-9-]+[.])*(%s)/')" (include "ovnloom.domains" (first .) | replace "." "[.]" | replace ", " "|") -}}
{{- if eq (last .) "annotations" -}}{{- /* of a Pod's interface that is no port of OVN, such as a macvlan: NAME.NAMESPACE.kubernetes.io/… */ -}}
{{- $keys := "allocated|cidr|default_gateway|gateway|ip_address|logical_router|logical_switch|mac_address|pod_nic_type|provider_network|routed|virtualmachine|vlan_id" -}}
{{- $ours = printf "%s || k.matches('^([a-z0-9-]+[.]){2,}kubernetes[.]io/(%s)$')" $ours $keys -}}
{{- end -}}
{{- if and (ne (last .) "labels") (include "ovnloom.undeclared" (first .)) -}}
({{ $ours }} || k.matches('^[^/]+/') && !k.matches('^([^/]+[.])?(kubernetes|k8s)[.]io/'))
{{- else }}({{ $ours }}){{ end -}}
{{- end }}
{{- /* ovnloom.onlyOurs (list . PART): of metadata.PART nothing but ours is changed, in CEL */}}
{{- define "ovnloom.onlyOurs" -}}
{{- $ours := include "ovnloom.isOurs" . -}}
{{- $new := printf "object.metadata.?%s.orValue({})" (last .) -}}
{{- $old := printf "oldObject.metadata.?%s.orValue({})" (last .) -}}
{{ $new }}.all(k, {{ $old }}[?k] == {{ $new }}[?k] || {{ $ours }}) &&
{{ $old }}.all(k, k in {{ $new }} || {{ $ours }})
{{- end }}
{{- /* ovnloom.undeclared: plugins that are not in this repository, as long as annotationDomains is empty */}}
{{- define "ovnloom.undeclared" -}}
{{- $ours := include "ovnloom.plugins" . | fromYamlArray -}}
{{- $others := list -}}
{{- range include "ovnloom.pluginList" . | fromYamlArray -}}
{{- range kindIs "string" . | ternary (list .) (keys (kindIs "string" . | ternary dict .)) -}}
{{- if not (has . $ours) }}{{ $others = append $others . }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if not .Values.annotationDomains }}{{ join ", " $others }}{{ end -}}
{{- end }}
---
{{- /* Kube-OVN's speaker.yaml has the name of our DaemonSet. Its flags are keys of the plugin here: the answer says them so. */}}
{{- $flags := list "neighbor-address" "neighbor-ipv6-address" "neighbor-as" "cluster-as" "router-id" "node-ips" "allowed-source-addresses" "allowed-source-ipv6-addresses" "holdtime" "ebgp-multihop" "passivemode" "extended-nexthop" "announce-cluster-ip" "graceful-restart" "graceful-restart-time" "graceful-restart-deferral-time" "nat-gw-mode" "node-route-eip-mode" "enable-bfd" "bfd-min-tx" "bfd-min-rx" "bfd-detection-multiplier" }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: kube-ovn-speaker-settings
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        resources: [daemonsets]
        operations: [CREATE, UPDATE]
        resourceNames: [kube-ovn-speaker]
  variables:
    - name: words
      expression: >-
        object.spec.template.spec.containers.filter(c, c.name == "kube-ovn-speaker").map(c, c.?command.orValue([]) + c.?args.orValue([]))
    - name: settings
      expression: >-
        size(variables.words) == 0 ? [] : variables.words[0].filter(word, word.matches("^--({{ join "|" $flags }})="))
  validations:
    - expression: size(variables.words) == 0 || !variables.words[0].exists(word, word.endsWith("/kube-ovn-speaker") || word.matches("^--(neighbor-|cluster-as)"))
      messageExpression: >-
        "this is Kube-OVN's speaker; ovnloom has its own, the plugin speaker. Give its settings to the chart: config: {morePlugins: {speaker: {" +
        variables.settings.map(word, word
        {{- range $flags }}.replace("--{{ . }}=", "{{ . | replace "-" "_" | camelcase | untitle }}: '"){{ end }} + "'").join(", ") + "}}}"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: kube-ovn-speaker-settings
spec:
  policyName: kube-ovn-speaker-settings
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ .Values.namespace }}}
  validationActions: [{{ if include "ovnloom.enabled" (list . "speaker") }}Deny{{ else }}Warn{{ end }}]
