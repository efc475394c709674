{{/* Values that cannot work with other programs of the cluster. */}}

{{/* The addresses of NodeLocal DNSCache. `blocks` are those of pods, Services and the Subnet join. */}}
{{- define "ovnloom.checkLocalDns" -}}
{{- $found := .found -}}{{- $blocks := .blocks -}}{{- $values := .root.Values -}}
{{- $path := ternary "/config/plugins/node/localDns" "/networking/NODE_LOCAL_DNS_IP" (empty $values.networking.NODE_LOCAL_DNS_IP) -}}
{{- if and .addresses $values.cni_conf.NON_PRIMARY_CNI -}}
{{- include "ovnloom.wrong" (list $found $path "has no effect with cni_conf.NON_PRIMARY_CNI, where Pods reach their node through the other CNI plugin: leave it out") -}}
{{- end -}}
{{- range $address := .addresses -}}
{{- $family := ternary "6" "4" (contains ":" (toString .)) -}}{{- $bits := include "ovnloom.bits" (toString .) -}}
{{- $example := ternary "fd00::a" "169.254.20.10" (eq $family "6") -}}{{- $bits = printf "%s:%s" $family $bits -}}
{{- $hasFamily := false -}}
{{- range $blocks -}}
{{- if hasPrefix (printf "%s:" $family) .block }}{{ $hasFamily = true }}{{ end -}}
{{- if hasPrefix .block $bits -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%s' is in '%s' of %s, so queries do not get to the node: name only the cache's own address, such as %s, and make it the kubelets' clusterDNS" $address .text .path $example)) -}}
{{- end -}}
{{- end -}}
{{- /* none; 0.0.0.0, loopback and multicast; the same of IPv6, and its link-local addresses */ -}}
{{- if regexMatch "^(.:$|4:(0+$|01111111|1110)|6:(0+1?$|11111111|1111111010))" $bits -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%v' is no address at which Pods can reach their node: take one such as %s" $address $example)) -}}
{{- else if not $hasFamily -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%s' is an IPv%s address, and networking.NET_STACK is %s: leave it out" $address $family $values.networking.NET_STACK)) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Whether Cilium is installed, or its file would come before ours. */}}
{{- define "ovnloom.mayChainCilium" -}}
{{- if not .Values.cni_conf.NON_PRIMARY_CNI -}}
{{- $sortsAfterCilium := gt (.Values.cni_conf.CNI_CONFIG_PRIORITY | default "01" | toString) "04" -}}
{{- if or $sortsAfterCilium (lookup "apps/v1" "DaemonSet" "kube-system" "cilium") (lookup "apps/v1" "DaemonSet" "cilium" "cilium") }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* Cilium, if the cluster has it: either it is chained behind ovnloom, or ovnloom makes only further interfaces. */}}
{{- define "ovnloom.checkCilium" -}}
{{- $found := .found -}}{{- $values := .root.Values -}}{{- $cilium := dict -}}
{{- if and (eq (toString $values.func.ENABLE_NP) "false") (eq $values.networking.DATAPATH_TYPE "netdev") -}}
{{- include "ovnloom.wrong" (list $found "/func/ENABLE_NP" "with networking.DATAPATH_TYPE netdev, Cilium cannot stop what Pods send, so nobody would enforce egress rules: leave it true. To turn NetworkPolicies off anyway, set config.morePlugins.acl.networkPolicies to false") -}}
{{- end -}}
{{- range $namespace := list "kube-system" "cilium" -}}
{{- if lookup "apps/v1" "DaemonSet" $namespace "cilium" }}{{ $cilium = (lookup "v1" "ConfigMap" $namespace "cilium-config").data | default dict }}{{ end -}}
{{- end -}}
{{- if and $cilium (not $values.cni_conf.NON_PRIMARY_CNI) -}}
{{- $priority := $values.cni_conf.CNI_CONFIG_PRIORITY | default "01" | toString -}}
{{- $file := base (get $cilium "write-cni-conf-when-ready" | default "05-cilium.conflist") -}}
{{- if and (ne (get $cilium "cni-chaining-mode") "generic-veth") (not (get $cilium "cni-chaining-target")) -}}
{{- if .root.Release.IsInstall -}}
{{- include "ovnloom.wrong" (list $found "/cni_conf/NON_PRIMARY_CNI" "Cilium gives the Pods of this cluster their network: set this to true, chain Cilium behind ovnloom, or uninstall it (docs/cilium.md)") -}}
{{- end -}}
{{- else -}}
{{- if and (lt (printf "%s-kube-ovn.conflist" $priority) $file) (ne (get $cilium "cni-exclusive") "true") -}}
{{- include "ovnloom.wrong" (list $found "/cni_conf/CNI_CONFIG_PRIORITY" (printf "'%s' comes before Cilium's %s, so new Pods would start without Cilium and its policies: set it to \"10\"" $priority $file)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
