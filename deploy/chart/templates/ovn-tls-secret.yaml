{{- /* Made once and kept; without a cluster to look them up in, certificates.yaml makes them. */}}
{{- if and .Values.networking.ENABLE_SSL (lookup "v1" "Node" "" "").items }}
{{- $databases := lookup "v1" "Secret" .Values.namespace "kube-ovn-tls" }}
{{- $nodes := lookup "v1" "Secret" .Values.namespace "kube-ovn-node-ca" }}
{{- $former := lookup "v1" "Secret" .Values.namespace "kube-ovn-former-tls" }}
{{- if not (.Values.certificates | default dict).databases }}
apiVersion: v1
kind: Secret
metadata:
  name: kube-ovn-tls  # the databases and who may do everything there
  namespace: {{ .Values.namespace }}
type: Opaque
data:
{{- if $databases }}
  cacert: {{ $databases.data.cacert }}
  cert: {{ $databases.data.cert }}
  key: {{ $databases.data.key }}
{{- else }}
{{- $ca := genCA "ovnloom OVN CA" 3650 }}
{{- $pair := genSignedCert "ovn" nil (list "ovn") 3650 $ca }}
  cacert: {{ $ca.Cert | b64enc }}
  cert: {{ $pair.Cert | b64enc }}
  key: {{ $pair.Key | b64enc }}
{{- end }}
---
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: kube-ovn-node-ca  # signs the certificates of nodes, and that of the server which they speak to
  namespace: {{ .Values.namespace }}
type: Opaque
data:
{{- if $nodes }}
  {{- toYaml $nodes.data | nindent 2 }}
{{- else }}
{{- $ca := genCA "ovnloom CA of nodes" 3650 }}
{{- $pair := genSignedCert "ovn-nodes" nil (list "ovn-nodes") 3650 $ca }}
  ca.crt: {{ $ca.Cert | b64enc }}
  ca.key: {{ $ca.Key | b64enc }}
  tls.crt: {{ $pair.Cert | b64enc }}
  tls.key: {{ $pair.Key | b64enc }}
{{- end }}
{{- if include "ovnloom.hasReaders" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: kube-ovn-reader-tls  # ovn-reader and who may read there. No other server knows its authority
  namespace: {{ .Values.namespace }}
type: Opaque
data:
{{- with lookup "v1" "Secret" .Values.namespace "kube-ovn-reader-tls" }}
  {{- toYaml .data | nindent 2 }}
{{- else }}
{{- $ca := genCA "ovnloom CA of readers" 3650 }}
{{- $pair := genSignedCert "ovn-reader" nil (list "ovn-reader") 3650 $ca }}
  cacert: {{ $ca.Cert | b64enc }}
  cert: {{ $pair.Cert | b64enc }}
  key: {{ $pair.Key | b64enc }}
{{- end }}
{{- end }}
{{- if or $former (and $databases (not $nodes)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: kube-ovn-former-tls  # an older version gave kube-ovn-tls to all nodes: they use it until they have certificates of their own
  namespace: {{ .Values.namespace }}
type: Opaque
data:
  {{- toYaml ($former | default $databases).data | nindent 2 }}
{{- end }}
{{- end }}
