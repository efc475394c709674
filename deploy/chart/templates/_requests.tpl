{{/* The scheduler makes room for a critical Pod by evicting others. So a Pod that starts while its predecessor still counts starts without requests,
and `ovnloom central` gives them to it in place (central/late_requests.py). Kubelets do that in the order that is needed from 1.34 on. */}}
{{- define "ovnloom.canResize" -}}
{{- if semverCompare ">=1.34.0-0" .Capabilities.KubeVersion.Version }}true{{ end -}}
{{- end }}

{{/* ovnloom.lateRequests (list . RESOURCES) -> {resources: of the first container, annotations: of the Pod}. A resize cannot change the class of service,
so the Pod has to be Burstable with and without its requests. */}}
{{- define "ovnloom.lateRequests" -}}
{{- $root := index . 0 -}}{{- $resources := deepCopy (index . 1) -}}{{- $annotations := dict -}}
{{- $limits := pick ($resources.limits | default dict) "cpu" "memory" -}}
{{- $wanted := dict -}}{{- $none := dict -}}{{- $guaranteed := 0 -}}
{{- range $name := list "cpu" "memory" -}}
{{- $limit := get $limits $name -}}
{{- $request := dig $name $limit ($resources.requests | default dict) -}}
{{- if $request }}{{ $_ := set $wanted $name $request }}{{ $_ := set $none $name "0" }}{{ end -}}
{{- if and $limit (eq (toString $limit) (toString $request)) }}{{ $guaranteed = add1 $guaranteed }}{{ end -}}
{{- end -}}
{{- if and (include "ovnloom.canResize" $root) $wanted (compact (values $limits)) (lt (int $guaranteed) 2) -}}
{{- $_ := set $annotations "ovnloom.io/requests" (toJson $wanted) -}}
{{- $_ := set $resources "requests" (merge $none ($resources.requests | default dict)) -}}
{{- end -}}
{{- toYaml (dict "resources" $resources "annotations" $annotations) -}}
{{- end }}
