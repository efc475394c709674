{{/* What is asked for: config.plugins, with what config.morePlugins says of them, and then its others. One that is null there is off. */}}
{{- define "ovnloom.wantedPlugins" -}}
{{- $more := deepCopy (.Values.config.morePlugins | default dict) -}}{{- $list := list -}}
{{- if and .Values.func.ENABLE_IC (not (hasKey $more "interconnect")) }}{{ $_ := set $more "interconnect" dict }}{{ end -}}
{{- if and .Values.func.ENABLE_EXTERNAL_VPC (not (hasKey $more "externalvpc")) }}{{ $_ := set $more "externalvpc" dict }}{{ end -}}
{{- range .Values.config.plugins -}}
{{- $entry := kindIs "string" . | ternary (dict . dict) . -}}{{- $name := first (keys $entry) -}}
{{- if hasKey $more $name -}}
{{- with get $more $name }}{{ $list = append $list (dict $name (merge . (get $entry $name | default dict))) }}
{{- else }}{{ if kindIs "map" (get $more $name) }}{{ $list = append $list $entry }}{{ end }}{{ end -}}
{{- $_ := unset $more $name -}}
{{- else }}{{ $list = append $list . }}{{ end -}}
{{- end -}}
{{- range $name, $section := $more }}{{ if kindIs "map" $section }}{{ $list = append $list (dict $name $section) }}{{ end }}{{ end -}}
{{- toYaml $list -}}
{{- end }}

{{/* The plugins that cannot work with the other values, and why. */}}
{{- define "ovnloom.leftOut" -}}
{{- if eq (toString .Values.func.ENABLE_LB) "false" }}
{{- range list "service" "nat" "loadbalancer" "vpcdns" }}
{{ . }}: func.ENABLE_LB is false, and it needs OVN's load balancers
{{- end }}
{{- end }}
{{- end }}

{{/* What is enabled. */}}
{{- define "ovnloom.pluginList" -}}
{{- $off := include "ovnloom.leftOut" . | fromYaml -}}{{- $list := list -}}
{{- range include "ovnloom.wantedPlugins" . | fromYamlArray -}}
{{- if not (hasKey $off (kindIs "string" . | ternary . (first (keys (kindIs "string" . | ternary dict .))))) }}{{ $list = append $list . }}{{ end -}}
{{- end -}}
{{- toYaml $list -}}
{{- end }}

{{/* Whether a plugin is enabled: {{ if include "ovnloom.enabled" (list . "pinger") }}. */}}
{{- define "ovnloom.enabled" -}}
{{- $name := index . 1 -}}
{{- range include "ovnloom.pluginList" (index . 0) | fromYamlArray -}}
{{- if kindIs "string" . }}{{ if eq . $name }}true{{ end }}
{{- else if hasKey . $name }}true{{ end -}}
{{- end -}}
{{- end }}

{{/* The settings of an enabled plugin: (include "ovnloom.pluginSettings" (list . "pinger") | fromYaml).interval */}}
{{- define "ovnloom.pluginSettings" -}}
{{- $name := index . 1 -}}
{{- range include "ovnloom.pluginList" (index . 0) | fromYamlArray -}}
{{- if kindIs "map" . }}{{ with get . $name }}{{ toYaml . }}{{ end }}{{ end -}}
{{- end -}}
{{- end }}

{{/* The text of one manifest of a plugin, completed as docs/workloads.md says: (dict "root" . "plugin" "pinger" "text" … "at" "whose text it is"),
and `packages` if its containers may need some. */}}
{{- define "ovnloom.pluginObject" -}}
{{- $root := .root -}}{{- $object := fromYaml .text -}}
{{- if not (hasKey $object "kind") }}{{ fail (printf "%s: is no manifest: %s" .at ($object.Error | default "it needs apiVersion, kind and metadata.name")) }}{{ end -}}
{{- $workloads := list "Deployment" "DaemonSet" "StatefulSet" "Job" "CronJob" -}}
{{- $namespaced := concat $workloads (list "ServiceAccount" "Role" "RoleBinding" "ConfigMap" "Secret" "Service" "PodDisruptionBudget" "NetworkPolicy" "PersistentVolumeClaim" "ServiceMonitor" "PodMonitor" "PrometheusRule") -}}
{{- $_ := set $object.metadata "labels" (merge ($object.metadata.labels | default dict) (dict "ovnloom.io/plugin" .plugin)) -}}
{{- if has $object.kind $namespaced -}}
{{- $_ := set $object.metadata "namespace" ($object.metadata.namespace | default $root.Values.namespace) -}}
{{- end -}}
{{- if eq $object.kind "CustomResourceDefinition" -}}{{/* who turns a plugin off keeps its objects */}}
{{- $_ := set $object.metadata "annotations" (merge ($object.metadata.annotations | default dict) (dict "helm.sh/resource-policy" "keep")) -}}
{{- end -}}
{{- if has $object.kind $workloads -}}
{{- $spec := ternary (dig "jobTemplate" "spec" dict $object.spec) $object.spec (eq $object.kind "CronJob") -}}
{{- $settings := deepCopy (get ($root.Values.workloads | default dict) .plugin | default dict) -}}
{{- $_ := merge $settings (pick (get $root.Values $object.metadata.name | default dict) "requests" "limits") -}}{{/* Kube-OVN's own values */}}
{{- include "ovnloom.pluginPod" (dict "root" $root "plugin" .plugin "settings" $settings "kind" $object.kind "template" $spec.template "packages" (or .packages (hasKey ($object.metadata.annotations | default dict) "ovnloom.io/packages"))) -}}
{{- if hasKey ($object.metadata.annotations | default dict) "ovnloom.io/late-requests" -}}
{{- $main := first $spec.template.spec.containers -}}
{{- $late := include "ovnloom.lateRequests" (list $root $main.resources) | fromYaml -}}
{{- $_ := set $main "resources" $late.resources -}}
{{- $_ := merge $spec.template.metadata (pick $late "annotations") -}}
{{- end -}}
{{- end -}}
{{- toYaml $object -}}
{{- end }}

{{/* Makes nothing: completes the template of a pod. */}}
{{- define "ovnloom.pluginPod" -}}
{{- $root := .root -}}{{- $settings := .settings -}}{{- $spec := .template.spec -}}{{- $packages := .packages -}}
{{- $metadata := dict "labels" (dict "ovnloom.io/plugin" .plugin) -}}
{{- with include "ovnloom.pullSecrets" $root | fromYaml -}}
{{- $_ := set $spec "imagePullSecrets" (concat ($spec.imagePullSecrets | default list) .imagePullSecrets) -}}
{{- end -}}
{{- $defaults := dict "nodeSelector" (dict "kubernetes.io/os" "linux") "securityContext" (dict "seccompProfile" (dict "type" "RuntimeDefault")) -}}
{{- if and (eq .kind "DaemonSet") (not (hasKey $spec "tolerations")) }}{{ $_ := set $defaults "tolerations" (list (dict "operator" "Exists")) }}{{ end -}}
{{- $_ := merge $spec $defaults -}}
{{- range list "nodeSelector" "tolerations" "affinity" -}}
{{- if hasKey $settings . }}{{ $_ := set $spec . (get $settings .) }}{{ end -}}
{{- end -}}
{{- $main := first $spec.containers -}}
{{- $_ := set $main "resources" (merge (pick $settings "requests" "limits") ($main.resources | default dict)) -}}
{{- $ours := false -}}
{{- range $container := concat ($spec.initContainers | default list) $spec.containers -}}
{{- with $settings.logLevel -}}
{{- $variables := list (dict "name" "OVNLOOM_LOG_LEVEL" "value" .) -}}
{{- range $container.env }}{{ if ne .name "OVNLOOM_LOG_LEVEL" }}{{ $variables = append $variables . }}{{ end }}{{ end -}}
{{- $_ := set $container "env" $variables -}}
{{- end -}}
{{- if not $container.image -}}
{{- $ours = true -}}
{{- include "ovnloom.pluginContainer" (dict "root" $root "pod" $spec.securityContext "container" $container "packages" $packages) -}}
{{- end -}}
{{- end -}}
{{- if $ours -}}
{{- $volumes := list (dict "name" "ovnloom-config" "configMap" (dict "name" "ovnloom-config")) (dict "name" "ovnloom-tmp" "emptyDir" dict) -}}
{{- $volumes = concat $volumes (include "ovnloom.devVolume" $root | fromYamlArray) -}}
{{- if $packages -}}
{{- $copying := concat (include "ovnloom.packageTools" $root | fromYamlArray) (include "ovnloom.packageContainers" (dict "root" $root) | fromYamlArray) -}}
{{- if $copying }}{{ $_ := set $spec "initContainers" (concat $copying ($spec.initContainers | default list)) }}{{ end -}}
{{- $volumes = concat $volumes (include "ovnloom.packageVolumes" $root | fromYamlArray) -}}
{{- end -}}
{{- $_ := set $spec "volumes" (concat ($spec.volumes | default list) $volumes) -}}
{{- $annotations := dict "checksum/config" (include "ovnloom.config" $root | sha256sum) -}}
{{- if $packages }}{{ $annotations = merge $annotations (include "ovnloom.packageChecksum" $root | fromYaml) }}{{ end -}}
{{- $_ := set $metadata "annotations" $annotations -}}
{{- end -}}
{{- $_ := set .template "metadata" (merge (.template.metadata | default dict) $metadata) -}}
{{- end }}

{{/* Makes nothing: a container without an image has ovnloom's, and what belongs to it. */}}
{{- define "ovnloom.pluginContainer" -}}
{{- $container := .container -}}
{{- $_ := merge $container (include "ovnloom.containerImage" .root | fromYaml) -}}
{{- if not (hasKey $container "securityContext") -}}
{{- $context := include "ovnloom.unprivileged" .root | fromYaml -}}
{{- range $key, $value := pick .pod "runAsNonRoot" "runAsUser" "runAsGroup" }}{{ $_ := set $context $key $value }}{{ end -}}
{{- $_ := set $container "securityContext" $context -}}
{{- end -}}
{{- $variables := $container.env | default list -}}{{- $named := list -}}
{{- range $variables }}{{ $named = append $named .name }}{{ end -}}
{{- $known := append (include "ovnloom.podVariables" .root | fromYamlArray) (dict "name" "OVNLOOM_CONFIG" "value" "/etc/ovnloom/ovnloom.yaml") -}}
{{- if .packages }}{{ $known = concat $known (include "ovnloom.packageVariable" .root | fromYamlArray) }}{{ end -}}
{{- range $known -}}
{{- if not (has .name $named) }}{{ $variables = append $variables . }}{{ end -}}
{{- end -}}
{{- $_ := set $container "env" $variables -}}
{{- $mounts := $container.volumeMounts | default list -}}{{- $paths := list -}}
{{- range $mounts }}{{ $paths = append $paths .mountPath }}{{ end -}}
{{- $own := list (dict "name" "ovnloom-config" "mountPath" "/etc/ovnloom" "readOnly" true) (dict "name" "ovnloom-tmp" "mountPath" "/tmp") -}}
{{- if .packages }}{{ $own = concat $own (include "ovnloom.packageMount" .root | fromYamlArray) }}{{ end -}}
{{- range concat $own (include "ovnloom.devMount" .root | fromYamlArray) -}}
{{- if not (has .mountPath $paths) }}{{ $mounts = append $mounts . }}{{ end -}}
{{- end -}}
{{- $_ := set $container "volumeMounts" $mounts -}}
{{- end }}
