{{/* Where the values name Kube-OVN's image, ovnloom's takes its place: in the same folder of the registry, unless that is Kube-OVN's own.
Its image is known by that folder, or by the tag of a release together with its name. */}}
{{- define "ovnloom.image" -}}
{{- $image := .Values.global.images.kubeovn -}}{{- $tag := $image.tag | default "" -}}
{{- $folder := printf "%s/%s" .Values.global.registry.address $image.repository | splitList "/" | initial | join "/" -}}
{{- $name := base $image.repository -}}
{{- $upstream := regexMatch "^((index[.]|registry-1[.])?docker[.]io/)?kubeovn/?$" $folder -}}
{{- $named := regexMatch "(?i)kube.?ovn" $name -}}{{- $released := regexMatch "^v?1[.][0-9]" $tag -}}
{{- $onlyTag := and (or $upstream (eq $folder "docker.io/ovnloom")) (eq $name "ovnloom") (regexMatch "^v1[.]1[0-9][.]" $tag) -}}
{{- if or $onlyTag (and $named (or $upstream $released) (not (contains "ovnloom" (print $name $tag)))) }}{{ $name = "ovnloom" }}{{ $tag = "" }}{{ end -}}
{{ ternary "docker.io/ovnloom" $folder $upstream }}/{{ $name }}:{{ $tag | default .Chart.AppVersion }}
{{- end }}

{{/* The first words of a command that Kube-OVN's image has too. No name tells for sure what an image is, so one that is not called ovnloom is asked. */}}
{{- define "ovnloom.imageGuard" -}}
{{- $image := include "ovnloom.image" . -}}
{{- if not (hasPrefix "ovnloom:" (base $image)) -}}
{{- $refuse := printf "echo '%s is not an image of ovnloom: correct global.registry and global.images' | tee /dev/termination-log; exit 1" $image -}}
sh, -c, {{ printf "command -v ovnloom >/dev/null || { %s; }; exec \"$0\" \"$@\"" $refuse | toJson }},{{ " " }}
{{- end -}}
{{- end }}

{{/* The database members, {masters: [{address, node}]}: those of MASTER_NODES, else the nodes with the label. *address* is the one that a pod
on the node's own network has there, whichever of the node's addresses was given. *node* is missing where nodes cannot be looked up (`helm
template`, Argo CD), or when it is still to join. */}}
{{- define "ovnloom.masters" -}}
{{- $masters := list -}}{{- $missing := list -}}{{- $known := dict -}}{{- $there := list -}}
{{- $label := splitList "=" (printf "%s=" .Values.MASTER_NODES_LABEL) -}}
{{- $given := compact (splitList "," (regexReplaceAll "[][\\s]" (.Values.MASTER_NODES | default "") "")) -}}
{{- range (lookup "v1" "Node" "" "").items -}}
{{- $node := .metadata.name -}}{{- $primary := "" -}}
{{- range (.status | default dict).addresses -}}
{{- if eq .type "InternalIP" -}}
{{- $primary = $primary | default .address -}}
{{- $_ := set $known (lower .address) (dict "node" $node "address" $primary) -}}
{{- end -}}
{{- end -}}
{{- $there = append $there (printf "%s (%s)" $node $primary) -}}
{{- $labels := .metadata.labels | default dict -}}
{{- if and (not $given) $primary (hasKey $labels (index $label 0)) (eq (get $labels (index $label 0)) (index $label 1)) -}}
{{- $masters = append $masters (dict "node" $node "address" $primary) -}}
{{- end -}}
{{- end -}}
{{- range $given -}}
{{- $address := include "ovnloom.address" . -}}
{{- if not $address }}{{ fail (printf "at '/MASTER_NODES': '%s' is no IP address" .) }}{{ end -}}
{{- if not (hasKey $known $address) }}{{ $missing = append $missing $address }}{{ end -}}
{{- $master := get $known $address | default (dict "address" $address) -}}
{{- if has $master $masters }}{{ fail (printf "at '/MASTER_NODES': %s is there twice: %s; name each node once" $master.address $.Values.MASTER_NODES) }}{{ end -}}
{{- $masters = append $masters $master -}}
{{- end -}}
{{- if and $missing (ge (len $there) (len $masters)) -}}{{/* with fewer nodes the others are still to join */}}
{{- fail (printf "at '/MASTER_NODES': no node has the address %s; there are %s" (join ", " $missing) (join ", " (slice $there 0 (min 20 (len $there) | int)))) -}}
{{- end -}}
{{- if not $masters -}}
{{- fail (printf "no node carries the label %s: label 1, 3 or 5 nodes with it (kubectl label node NAME %s), or give their addresses in MASTER_NODES" .Values.MASTER_NODES_LABEL .Values.MASTER_NODES_LABEL) -}}
{{- end -}}
{{- if eq (mod (len $masters) 2) 0 -}}
{{- $addresses := list }}{{ range $masters }}{{ $addresses = append $addresses .address }}{{ end -}}
{{- fail (printf "%d nodes would hold OVN's databases (%s); a majority needs an odd number: label 1, 3 or 5 nodes with %s, or name them in MASTER_NODES" (len $masters) (join ", " $addresses) .Values.MASTER_NODES_LABEL) -}}
{{- end -}}
{{- toJson (dict "masters" $masters) -}}
{{- end }}

{{/* Whether users of the cluster distrust each other, strict or trusting, as the controller will decide it (sdk/tenants.py). Empty where the cluster
cannot be asked and no value says it. */}}
{{- define "ovnloom.tenants" -}}
{{- $cluster := .Values.config.cluster | default dict -}}
{{- $mode := $cluster.tenants | default .Values.tenants -}}
{{- if and (not $mode) (lookup "v1" "Node" "" "").items -}}
{{- $default := dict -}}
{{- if .Capabilities.APIVersions.Has "kubeovn.io/v1/Subnet" -}}
{{- $default = lookup "kubeovn.io/v1" "Subnet" "" ($cluster.defaultSubnet | default .Values.networking.DEFAULT_SUBNET | default "ovn-default") -}}
{{- end -}}
{{- range list (lookup "v1" "Namespace" "" .Values.namespace) $default -}}
{{- $mode = $mode | default (dig "metadata" "annotations" "ovnloom.io/tenants" "" .) -}}
{{- end -}}
{{- $mode = $mode | default (ternary "trusting" "strict" (not (empty $default))) -}}
{{- end -}}
{{- $mode -}}
{{- end }}

{{/* Their addresses, comma separated. */}}
{{- define "ovnloom.members" -}}
{{- $addresses := list -}}
{{- range (include "ovnloom.masters" . | fromJson).masters }}{{ $addresses = append $addresses .address }}{{ end -}}
{{- join "," $addresses -}}
{{- end }}

{{/* nodeAffinity of ovn-central: the nodes that MASTER_NODES means, by name; the label stands for those that are not known (yet). */}}
{{- define "ovnloom.onMasters" -}}
{{- $label := splitList "=" (printf "%s=" .Values.MASTER_NODES_LABEL) -}}
{{- $terms := list -}}{{- $unknown := false -}}
{{- if .Values.MASTER_NODES -}}
{{- range (include "ovnloom.masters" . | fromJson).masters -}}
{{- if .node }}{{ $terms = append $terms (dict "matchFields" (list (dict "key" "metadata.name" "operator" "In" "values" (list .node)))) }}
{{- else }}{{ $unknown = true }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if or $unknown (not $terms) -}}
{{- $terms = append $terms (dict "matchExpressions" (list (dict "key" (first $label) "operator" "In" "values" (list (index $label 1))))) -}}
{{- end -}}
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms: {{ toJson $terms }}
{{- end }}

{{/* ovnloom.remotes (list . 6641) -> ssl:10.0.0.1:6641,… */}}
{{- define "ovnloom.remotes" -}}
{{- $root := index . 0 -}}{{- $port := index . 1 -}}
{{- $protocol := ternary "ssl" "tcp" $root.Values.networking.ENABLE_SSL -}}
{{- $remotes := list -}}
{{- range splitList "," (include "ovnloom.members" $root) -}}
{{- $remotes = append $remotes (printf "%s:%s:%v" $protocol (ternary (printf "[%s]" .) . (contains ":" .)) $port) -}}
{{- end -}}
{{- join "," $remotes -}}
{{- end }}

{{/* They run beside the databases, one on a node: more than there are such nodes would wait for ever. */}}
{{- define "ovnloom.controllerReplicas" -}}
{{- min (int (index .Values "kube-ovn-controller").replicas | default 2) (len (include "ovnloom.masters" . | fromJson).masters) -}}
{{- end }}

{{- define "ovnloom.pullSecrets" -}}
{{- with .Values.global.registry.imagePullSecrets }}
imagePullSecrets:
{{- range . }}
  - name: {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Of pods that belong to their node: they start and stay whatever is wrong with it, for it needs them to get well. */}}
{{- define "ovnloom.podBasics" -}}
{{- include "ovnloom.pullSecrets" . }}
securityContext:
  seccompProfile: {type: RuntimeDefault}  # a privileged container has none
tolerations:
  - operator: Exists
{{- end }}

{{/* The same of ovs-ovn and kube-ovn-cni, which are on the nodes that the value `nodes` means. */}}
{{- define "ovnloom.onNodes" -}}
{{- $nodes := .Values.nodes | default dict -}}
{{- $pod := include "ovnloom.podBasics" . | fromYaml -}}
{{- $_ := set $pod "nodeSelector" (merge (dict "kubernetes.io/os" "linux") ($nodes.nodeSelector | default dict)) -}}
{{- with $nodes.tolerations }}{{ $_ := set $pod "tolerations" . }}{{ end -}}
{{- with $nodes.affinity }}{{ $_ := set $pod "affinity" . }}{{ end -}}
{{- toYaml $pod -}}
{{- end }}

{{/* Of pods that can do their work on another node as well: they start on any, and leave one that is dead. The first toleration that fits a taint
counts. A node that is not ready may just wait for its network, so there they have more time. */}}
{{- define "ovnloom.anywhere" -}}
{{- include "ovnloom.pullSecrets" . }}
tolerations:
  - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60}
  - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
  - operator: Exists
{{- end }}

{{/* Tolerations of a single Pod that must not be placed on a dead master: all taints but unreachable:NoExecute. Tolerations cannot say "all but",
so other taints with NoExecute are named: the usual ones, and those that the masters have. */}}
{{- define "ovnloom.livingMasters" -}}
{{- $keys := list "CriticalAddonsOnly" "node-role.kubernetes.io/control-plane" "node-role.kubernetes.io/master" "node-role.kubernetes.io/etcd" -}}
{{- range (include "ovnloom.masters" . | fromJson).masters -}}
{{- $node := dict }}{{ with .node }}{{ $node = lookup "v1" "Node" "" . }}{{ end -}}
{{- range dig "spec" "taints" list $node -}}
{{- if and (eq .effect "NoExecute") (not (hasPrefix "node.kubernetes.io/" .key)) }}{{ $keys = append $keys .key }}{{ end -}}
{{- end -}}
{{- end -}}
- {key: node.kubernetes.io/unreachable, value: never, effect: NoExecute}  # fits no taint, and keeps Kubernetes from adding one that does
- {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
- {operator: Exists, effect: NoSchedule}
{{- range uniq $keys }}
- {key: {{ quote . }}, operator: Exists, effect: NoExecute}
{{- end }}
{{- end }}

{{- define "ovnloom.containerImage" -}}
image: {{ include "ovnloom.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* ovnloom.logLevel (list . "ovn-central"): a variable */}}
{{- define "ovnloom.logLevel" -}}
{{- with (get (index . 0).Values (index . 1)).logLevel }}
- {name: OVNLOOM_LOG_LEVEL, value: {{ . }}}
{{- end }}
{{- end }}

{{/* What Python of ours knows of its pod. */}}
{{- define "ovnloom.podVariables" -}}
- name: NODE_NAME
  valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_NAMESPACE
  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
- name: POD_IPS
  valueFrom: {fieldRef: {fieldPath: status.podIPs}}
- {name: ENABLE_BIND_LOCAL_IP, value: {{ .Values.func.ENABLE_BIND_LOCAL_IP | quote }}}
- {name: ENABLE_SSL, value: {{ .Values.networking.ENABLE_SSL | quote }}}  # for scripts that Kube-OVN's users have
- {name: PYTHONUNBUFFERED, value: "1"}
{{- end }}

{{/* Not empty if install-cni asks the container runtime for its folders. With --reuse-values the value may be missing. */}}
{{- define "ovnloom.askRuntime" -}}
{{- if ne (toString .Values.cni_conf.ASK_RUNTIME) "false" }}true{{ end -}}
{{- end }}

{{/* For install-cni.sh, in a container that has the node's root folder at /node. */}}
{{- define "ovnloom.cniVariables" -}}
- {name: NODE_ROOT, value: /node}
- {name: CNI_BIN_DIR, value: {{ quote .Values.cni_conf.CNI_BIN_DIR }}}
- {name: CNI_CONF_DIR, value: {{ quote .Values.cni_conf.CNI_CONF_DIR }}}
- name: POD_UID
  valueFrom: {fieldRef: {fieldPath: metadata.uid}}
{{- end }}

{{/* The init container of the clean-up that undoes install-cni. It needs the volume cni-conf, and ovnloom.cniVolume. */}}
{{- define "ovnloom.removeCni" -}}
- name: remove-cni
  {{- include "ovnloom.containerImage" . | nindent 2 }}
  command: [{{ include "ovnloom.imageGuard" . }}/kube-ovn/install-cni.sh, --remove]
  securityContext:
    {{- include "ovnloom.cniRights" . | nindent 4 }}
  {{- if include "ovnloom.askRuntime" . }}
  env:
    {{- include "ovnloom.cniVariables" . | nindent 4 }}
  volumeMounts:
    - {name: node-root, mountPath: /node, mountPropagation: HostToContainer}
  {{- else }}
  volumeMounts:
    - {name: cni-bin, mountPath: /opt/cni/bin}
    - {name: cni-conf, mountPath: /etc/cni/net.d, readOnly: true}
  {{- end }}
{{- end }}

{{- define "ovnloom.cniRights" -}}
runAsUser: 0
readOnlyRootFilesystem: true
allowPrivilegeEscalation: false
seLinuxOptions: {type: spc_t}  # it writes folders of the node
capabilities:
  drop: [ALL]
  add:
    - DAC_OVERRIDE  # Kubespray gives the folder to the user kube
    {{- if include "ovnloom.askRuntime" . }}
    - SYS_CHROOT  # to see the folders as the container runtime does
    {{- end }}
{{- end }}

{{/* The root folder always exists, while a folder of a read-only file system cannot be created and would stop the pod. */}}
{{- define "ovnloom.cniVolume" -}}
{{- if include "ovnloom.askRuntime" . -}}
- {name: node-root, hostPath: {path: /, type: Directory}}
{{- else -}}
- {name: cni-bin, hostPath: {path: {{ .Values.cni_conf.CNI_BIN_DIR }}, type: DirectoryOrCreate}}
{{- end -}}
{{- end }}

{{/* securityContext of a container that needs no rights on its node. */}}
{{- define "ovnloom.unprivileged" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
readOnlyRootFilesystem: true
allowPrivilegeEscalation: false
capabilities: {drop: [ALL]}
{{- end }}

{{- define "ovnloom.devMount" -}}
{{- if .Values.dev.source }}
- name: dev
  mountPath: /opt/ovnloom/src/ovnloom
  readOnly: true
{{- end }}
{{- end }}
{{- define "ovnloom.devVolume" -}}
{{- if .Values.dev.source }}
- name: dev
  hostPath:
    path: {{ .Values.dev.source }}
    type: Directory
{{- end }}
{{- end }}

{{/* Where daemons of OVN and Open vSwitch log beside the container's output: (list . "ovn" "openvswitch") are folders in LOG_DIR. */}}
{{- define "ovnloom.logVariable" -}}
{{- if (.Values.log_conf | default dict).LOG_DIR }}
- {name: LOG_FILES, value: "true"}
{{- end }}
{{- end }}
{{- define "ovnloom.logMounts" -}}
{{- if ((first .).Values.log_conf | default dict).LOG_DIR }}
{{- range rest . }}
- {name: log-{{ . }}, mountPath: /var/log/{{ . }}}
{{- end }}
{{- end }}
{{- end }}
{{- define "ovnloom.logVolumes" -}}
{{- $folder := ((first .).Values.log_conf | default dict).LOG_DIR }}
{{- if $folder }}
{{- range rest . }}
- {name: log-{{ . }}, hostPath: {path: {{ $folder }}/{{ . }}, type: DirectoryOrCreate}}
{{- end }}
{{- end }}
{{- end }}

{{- define "ovnloom.tlsMount" -}}
{{- if .Values.networking.ENABLE_SSL }}
- name: tls
  mountPath: /var/run/tls
  readOnly: true
{{- end }}
{{- end }}
{{- define "ovnloom.tlsVolume" -}}
{{- if .Values.networking.ENABLE_SSL }}
- name: tls
  secret:
    {{- with (.Values.certificates | default dict).databases }}
    secretName: {{ . }}
    items: [{key: ca.crt, path: cacert}, {key: tls.crt, path: cert}, {key: tls.key, path: key}]
    {{- else }}
    secretName: kube-ovn-tls
    {{- end }}
    defaultMode: 0440
{{- end }}
{{- end }}

{{/* Not empty if ovn-reader runs. */}}
{{- define "ovnloom.hasReaders" -}}
{{- include "ovnloom.enabled" (list . "flows") }}{{ include "ovnloom.enabled" (list . "page") -}}
{{- end }}
{{- define "ovnloom.readerTlsVolume" -}}
{{- if .Values.networking.ENABLE_SSL }}
- {name: tls, secret: {secretName: kube-ovn-reader-tls, defaultMode: 0440}}
{{- end }}
{{- end }}

{{- define "ovnloom.nodeCaMount" -}}
{{- if .Values.networking.ENABLE_SSL }}
- name: node-ca
  mountPath: /var/run/node-ca
  readOnly: true
{{- end }}
{{- end }}
{{- define "ovnloom.nodeCaVolume" -}}
{{- if .Values.networking.ENABLE_SSL }}
- name: node-ca
  secret:
    secretName: kube-ovn-node-ca
    defaultMode: 0440
{{- end }}
{{- end }}

{{/* The configuration file: .Values.config, with the networks of NET_STACK where it names none. */}}
{{- define "ovnloom.config" -}}
{{- $stack := index .Values .Values.networking.NET_STACK -}}
{{- $networks := dict "subnet" (dict "cidr" $stack.POD_CIDR) "node" (dict "cidr" $stack.JOIN_CIDR) -}}
{{- if $stack.POD_GATEWAY }}{{ $_ := set $networks.subnet "gateway" $stack.POD_GATEWAY }}{{ end -}}
{{- with .Values.networking.EXCLUDE_IPS }}{{ $_ := set $networks.subnet "excludeIps" (compact (splitList "," (nospace .))) }}{{ end -}}
{{- if eq .Values.networking.NETWORK_TYPE "vlan" -}}
{{- $vlan := .Values.networking.vlan -}}
{{- $gateways := dict "logicalGateway" .Values.func.LOGICAL_GATEWAY "u2oInterconnection" .Values.func.U2O_INTERCONNECTION -}}
{{- $_ := set $networks "subnet" (merge $networks.subnet (dict "vlan" $vlan.VLAN_NAME) $gateways) -}}
{{- $names := dict "interface" $vlan.VLAN_INTERFACE_NAME "providerNetwork" $vlan.PROVIDER_NAME "vlan" $vlan.VLAN_NAME -}}
{{- $_ := set $networks "underlay" (merge $names (dict "id" (int $vlan.VLAN_ID) "exchangeLinkName" .Values.networking.EXCHANGE_LINK_NAME)) -}}
{{- end -}}
{{- if .Values.func.ENABLE_OVN_LB_PREFER_LOCAL }}{{ $_ := set $networks "underlay" (set ($networks.underlay | default dict) "keepClientAddress" true) }}{{ end -}}
{{- with .Values.func.NP_ENFORCEMENT }}{{ $_ := set $networks "acl" (dict "enforcement" .) }}{{ end -}}
{{- if eq (toString .Values.func.ENABLE_NP) "false" }}{{ $_ := set $networks "acl" (set ($networks.acl | default dict) "networkPolicies" false) }}{{ end -}}
{{- with .Values.networking.NODE_LOCAL_DNS_IP }}{{ $_ := set $networks.node "localDns" (compact (splitList "," (nospace .))) }}{{ end -}}
{{- $nodes := .Values.nodes | default dict -}}
{{- if or $nodes.nodeSelector $nodes.tolerations $nodes.affinity }}{{ $_ := set $networks.node "someExcluded" true }}{{ end -}}
{{- if .Values.networking.ENABLE_ECMP }}{{ $_ := set $networks "gateway" (dict "ecmp" true) }}{{ end -}}
{{- with .Values.networking.MTU }}{{ $_ := set $networks "dhcp" (dict "mtu" (int .)) }}{{ end -}}
{{- $_ := set $networks "mirror" (dict "all" .Values.debug.ENABLE_MIRROR "interface" .Values.debug.MIRROR_IFACE) -}}
{{- $image := dict "image" (include "ovnloom.image" .) "imagePullPolicy" .Values.image.pullPolicy -}}
{{- $_ := set $networks "natgateway" (merge $image (dict "imagePullSecrets" (.Values.global.registry.imagePullSecrets | default list))) -}}
{{- $plugins := list -}}
{{- range include "ovnloom.pluginList" . | fromYamlArray -}}
{{- if kindIs "string" . -}}
{{- $plugins = append $plugins (ternary (dict . (get $networks .)) . (hasKey $networks .)) -}}
{{- else -}}
{{- $entry := dict -}}
{{- range $name, $section := . -}}
{{- $_ := set $entry $name (merge (deepCopy ($section | default dict)) (get $networks $name | default dict)) -}}
{{- end -}}
{{- $plugins = append $plugins $entry -}}
{{- end -}}
{{- end -}}
{{- $cluster := merge (deepCopy (.Values.config.cluster | default dict)) (dict "serviceCidr" $stack.SVC_CIDR "namespace" .Values.namespace) -}}
{{- range $ours, $theirs := dict "router" "DEFAULT_VPC" "defaultSubnet" "DEFAULT_SUBNET" "nodeSwitch" "NODE_SUBNET" "externalSubnet" "EXTERNAL_GATEWAY_SWITCH" -}}
{{- with get $.Values.networking $theirs }}{{ $cluster = merge $cluster (dict $ours .) }}{{ end -}}
{{- end -}}
{{- if eq .Values.networking.TUNNEL_TYPE "vxlan" }}{{ $cluster = merge $cluster (dict "tunnelType" "vxlan") }}{{ end -}}
{{- if .Values.cni_conf.NON_PRIMARY_CNI }}{{ $cluster = merge $cluster (dict "nonPrimaryCni" true) }}{{ end -}}
{{- with .Values.tenants }}{{ $cluster = merge $cluster (dict "tenants" .) }}{{ end -}}
{{- toYaml (merge (dict "cluster" $cluster "plugins" $plugins) (omit .Values.config "plugins" "morePlugins" "cluster")) -}}
{{- end }}
