{{/* What is wrong with the values, all of it at once, in the words of Helm's own check of the schema. */}}
{{- define "ovnloom.check" -}}
{{- if not .Values.migration }}{{ include "ovnloom.refuseKubeOvn" . }}{{ end -}}
{{- $found := dict "wrong" list "idle" list -}}
{{- include "ovnloom.checkKeys" (dict "keys" (.Files.Get "keys.yaml" | fromYaml) "values" .Values "at" "" "found" $found "root" .) -}}
{{- include "ovnloom.checkImage" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkFolders" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkTunnels" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkMtu" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkVlan" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkCilium" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkCertificates" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkPackages" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkManifests" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkPlugins" (dict "root" . "found" $found) -}}
{{- include "ovnloom.checkResources" (dict "root" . "found" $found) -}}
{{- $before := len $found.wrong -}}
{{- include "ovnloom.checkShapes" (dict "root" . "found" $found) -}}
{{- if eq $before (len $found.wrong) }}{{ include "ovnloom.checkNetworks" (dict "root" . "found" $found) }}{{ end -}}
{{- if $found.wrong -}}
{{- if $found.idle }}{{ $_ := set $found "wrong" (append $found.wrong (printf "these may stay, they have no effect: %s" (join ", " $found.idle))) }}{{ end -}}
{{- fail (printf "these values cannot be used:\n- %s\n" (join "\n- " $found.wrong)) -}}
{{- end -}}
{{- toJson $found.idle -}}
{{- end }}

{{/* Helm would replace all parts at once, and fail halfway on fields that cannot be changed. */}}
{{- define "ovnloom.refuseKubeOvn" -}}
{{- range list (list "DaemonSet" "ovs-ovn") (list "Deployment" "ovn-central") -}}
{{- range dig "spec" "template" "spec" "volumes" list (lookup "apps/v1" (first .) $.Values.namespace (last .) | default dict) -}}
{{- if eq .name "host-run-ovn" -}}
{{- fail "this cluster runs Kube-OVN, which Helm alone cannot replace. Nothing was changed; run `kubectl ko migrate check` (docs/takeover.md)" -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "ovnloom.wrong" -}}{{/* (list $found "/a/b" "message") */}}
{{- $_ := set (index . 0) "wrong" (append (index . 0).wrong (printf "at '%s': %s" (index . 1) (index . 2))) -}}
{{- end }}

{{/* Every key against keys.yaml, which says how. */}}
{{- define "ovnloom.checkKeys" -}}
{{- range $key, $value := .values -}}
{{- $path := printf "%s/%s" $.at $key -}}
{{- $answer := get $.keys $key -}}
{{- $said := toJson $value | trimAll "\"" -}}
{{- if and (not (hasKey $.keys $key)) (hasKey $.keys "*") -}}
{{- else if not (hasKey $.keys $key) -}}
{{- $near := include "ovnloom.nearest" (dict "word" $key "at" $.at "root" $.root) -}}
{{- include "ovnloom.wrong" (list $.found ($.at | default "/") (printf "'%s' not allowed%s" $key $near)) -}}
{{- else if has (toString $answer) (list "ours" "any") -}}
{{- else if has $said (list "" "null" "[]" "{}") -}}{{/* asks for nothing */}}
{{- else if eq (toString $answer) "idle" -}}
{{- $_ := set $.found "idle" (append $.found.idle (trimPrefix "/" $path | replace "/" ".")) -}}
{{- else if include "ovnloom.mayStay" (list $answer $said) -}}
{{- else if hasKey $answer "idle" -}}
{{- if include "ovnloom.saysSomething" (list $value) }}{{ $_ := set $.found "idle" (append $.found.idle (printf "%s (%s)" (trimPrefix "/" $path | replace "/" ".") $answer.idle)) }}{{ end -}}
{{- else if hasKey $answer "use" -}}
{{- $ours := $.root.Values -}}{{- $use := $answer.use -}}
{{- if eq $ours.networking.NET_STACK "dual_stack" }}{{ $use = regexReplaceAll "^ipv[46]" $use "dual_stack" }}{{ end -}}
{{- range splitList "." $use }}{{ if kindIs "map" $ours }}{{ $ours = get $ours . }}{{ end }}{{ end -}}
{{- $ours = toJson $ours | trimAll "\"" | replace "dual_stack" "dual" | lower -}}
{{- if not (has (lower $said) (ternary (list $ours) (splitList "," $ours) (eq $use $answer.use))) -}}
{{- include "ovnloom.wrong" (list $.found $path (printf "use %s" $use)) -}}
{{- end -}}
{{- else if hasKey $answer "only" -}}
{{- include "ovnloom.wrong" (list $.found $path (get $answer "else" | default (printf "%s is not served yet: leave it out" $said))) -}}
{{- else if kindIs "map" $value -}}
{{- include "ovnloom.checkKeys" (dict "keys" $answer "values" $value "at" $path "found" $.found "root" $.root) -}}
{{- else -}}
{{- include "ovnloom.wrong" (list $.found $path (printf "is a section with the keys %s, not '%s'" (keys $answer | sortAlpha | join ", ") $said)) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Not empty if an answer of keys.yaml lets this value stay: (list $answer "text of the value") */}}
{{- define "ovnloom.mayStay" -}}
{{- $answer := first . -}}{{- $said := last . -}}
{{- if hasKey $answer "only" -}}
{{- range append ($answer.also | default list) $answer.only }}{{ if eq $said (toJson . | trimAll "\"") }}true{{ end }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Not empty unless (list $value) has only empty values and sections. */}}
{{- define "ovnloom.saysSomething" -}}
{{- $value := first . -}}
{{- if kindIs "map" $value }}{{ range $value }}{{ include "ovnloom.saysSomething" (list .) }}{{ end }}
{{- else if not (has (toJson $value) (list "\"\"" "null" "[]")) }}true{{ end -}}
{{- end }}

{{/* The key of ours whose last word shares most pairs of letters with the one given; one beside it is preferred. */}}
{{- define "ovnloom.nearest" -}}
{{- $word := lower .word | replace "_" "" -}}
{{- $at := trimPrefix "/" .at | replace "/" "." -}}
{{- $best := 49 -}}{{- $near := "" -}}
{{- range splitList " " (include "ovnloom.ours" (dict "keys" (.root.Files.Get "keys.yaml" | fromYaml) "at" "") | trim) -}}
{{- $name := last (splitList "." .) | lower | replace "_" "" -}}
{{- $alike := include "ovnloom.alike" (list $word $name) | int -}}
{{- if and (ge $alike 50) (eq $at (trimSuffix (printf ".%s" (last (splitList "." .))) .)) }}{{ $alike = add $alike 20 }}{{ end -}}
{{- if and (ge $alike 50) (hasPrefix (printf "%s." $.root.Values.networking.NET_STACK) .) }}{{ $alike = add $alike 10 }}{{ end -}}
{{- if gt $alike $best }}{{ $best = $alike }}{{ $near = printf ": did you mean %s?" . }}{{ end -}}
{{- end -}}
{{- $near -}}
{{- end }}

{{- define "ovnloom.ours" -}}
{{- $at := .at -}}
{{- range $key, $answer := .keys -}}
{{- if eq (toString $answer) "ours" }}{{ printf "%s%s " $at $key }}
{{- else if kindIs "map" $answer }}{{ include "ovnloom.ours" (dict "keys" $answer "at" (printf "%s%s." $at $key)) }}{{ end -}}
{{- end -}}
{{- end }}

{{/* Values of Kube-OVN's charts name its image, which has other programs in it: ovnloom's takes its place, and that is said. */}}
{{- define "ovnloom.checkImage" -}}
{{- $global := .root.Values.global -}}{{- $image := $global.images.kubeovn -}}
{{- $given := printf "%s/%s:%s" $global.registry.address $image.repository ($image.tag | default .root.Chart.AppVersion) -}}
{{- $used := include "ovnloom.image" .root | trim -}}
{{- if ne $given $used -}}
{{- $_ := set .found "idle" (append .found.idle (printf "global.registry and global.images (%s is Kube-OVN's image, and %s is taken)" $given $used)) -}}
{{- else if and .root.Release.IsInstall (regexMatch "(?i)kube.?ovn" $image.repository) (not (regexMatch "^(v?0[.]|$)|ovnloom" $image.tag)) (not (contains "ovnloom" $image.repository)) -}}
{{- include "ovnloom.wrong" (list .found "/global/images/kubeovn" (printf "%s seems to be Kube-OVN's image, which has other programs: leave repository and tag out. If it is a build of ovnloom, put 'ovnloom' in its name or tag" $given)) -}}
{{- end -}}
{{- end }}

{{/* Names of plugins. One that is not in this repository may be in a package, or in an image of the user's own; a slip is neither. */}}
{{- define "ovnloom.checkPlugins" -}}
{{- $values := .root.Values -}}{{- $found := .found -}}
{{- $ours := include "ovnloom.plugins" .root | fromYamlArray -}}
{{- $elsewhere := or $values.packages $values.annotationDomains (dig "source" "" ($values.dev | default dict)) -}}
{{- range include "ovnloom.pluginList" .root | fromYamlArray -}}
{{- $name := kindIs "string" . | ternary . (first (keys (kindIs "string" . | ternary dict .))) -}}
{{- if and (not $elsewhere) (not (has $name $ours)) -}}
{{- range $known := $ours -}}
{{- if ge (include "ovnloom.alike" (list $name $known) | int) 80 -}}
{{- include "ovnloom.wrong" (list $found "/config/plugins" (printf "there is no plugin '%s': did you mean %s? For one of your own, name its package in packages, or its domain in annotationDomains" $name $known)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* How many of their pairs of letters two words share, in percent. */}}
{{- define "ovnloom.alike" -}}
{{- $word := first . -}}{{- $name := last . -}}{{- $shared := 0 -}}
{{- range until (max 0 (sub (len $word) 1) | int) }}{{ if contains (substr . (add . 2 | int) $word) $name }}{{ $shared = add $shared 1 }}{{ end }}{{ end -}}
{{- div (mul 200 $shared) (max 1 (sub (add (len $word) (len $name)) 2)) -}}
{{- end }}

{{/* The API server refuses pods whose limit is below their request, and a Deployment says nothing of it. */}}
{{- define "ovnloom.checkResources" -}}
{{- $found := .found -}}{{- $values := .root.Values -}}
{{- range $part := list "ovn-central" "ovs-ovn" "kube-ovn-controller" "kube-ovn-cni" "kube-ovn-pinger" "kube-ovn-monitor" -}}
{{- $section := get $values $part | default dict -}}
{{- range $resource, $limit := $section.limits -}}
{{- $request := get ($section.requests | default dict) $resource -}}
{{- if and $limit $request (lt (include "ovnloom.quantity" $limit | float64) (include "ovnloom.quantity" $request | float64)) -}}
{{- include "ovnloom.wrong" (list $found (printf "/%s/limits/%s" $part $resource) (printf "'%v' is less than the '%v' of %s.requests.%s, and no pod would start: lower that, too" $limit $request $part $resource)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* 200Mi -> 209715200 */}}
{{- define "ovnloom.quantity" -}}
{{- $text := toString . -}}{{- $unit := regexFind "[a-zA-Z]i?$" $text -}}
{{- $units := dict "n" 1e-9 "u" 1e-6 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 -}}
{{- $units = merge $units (dict "Ti" 1099511627776 "Pi" 1125899906842624 "Ei" 1152921504606846976) -}}
{{- mulf (trimSuffix $unit $text | float64) (get $units $unit | default 1 | float64) -}}
{{- end }}

{{/* Folders on the nodes. One that is the system's own is a slip; who installed with one may go on. */}}
{{- define "ovnloom.checkFolders" -}}
{{- $values := .root.Values -}}{{- $found := .found -}}{{- $first := .root.Release.IsInstall -}}
{{- range $path, $folder := dict "/OVN_DIR" $values.OVN_DIR "/OPENVSWITCH_DIR" $values.OPENVSWITCH_DIR "/cni_conf/CNI_CONF_DIR" $values.cni_conf.CNI_CONF_DIR "/cni_conf/CNI_BIN_DIR" $values.cni_conf.CNI_BIN_DIR -}}
{{- $system := and $first (regexMatch "^/(bin|boot|etc|home|lib|lib64|media|mnt|opt|root|run|sbin|srv|tmp|usr|var)$" (clean $folder)) -}}
{{- if or $system (regexMatch "^/(proc|sys|dev)?(/|$)" (clean $folder)) (has ".." (splitList "/" $folder)) -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%s' is no folder for files of one program: give one of its own, such as %s" $folder (ternary "/opt/cni/bin" (ternary "/etc/cni/net.d" "/etc/origin/ovn" (hasSuffix "CONF_DIR" $path)) (hasSuffix "BIN_DIR" $path)))) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "ovnloom.checkTunnels" -}}
{{- $type := .root.Values.networking.TUNNEL_TYPE | default "geneve" -}}
{{- if not (has $type (list "geneve" "vxlan")) -}}
{{- include "ovnloom.wrong" (list .found "/networking/TUNNEL_TYPE" (printf "there are no tunnels of the type '%s' here: choose geneve or vxlan" $type)) -}}
{{- end -}}
{{- if and (eq .root.Values.networking.DATAPATH_TYPE "netdev") (not .root.Values.networking.IFACE) -}}
{{- include "ovnloom.wrong" (list .found "/networking/IFACE" "with DATAPATH_TYPE netdev the switch takes over the NIC of the tunnels: name one that has an address but not the default route") -}}
{{- end -}}
{{- end }}

{{- define "ovnloom.checkMtu" -}}
{{- $mtu := .root.Values.networking.MTU | default 0 | int -}}
{{- if and $mtu (or (lt $mtu 1280) (gt $mtu 65435)) -}}
{{- include "ovnloom.wrong" (list .found "/networking/MTU" (printf "'%d' must be from 1280, which IPv6 needs, to 65435, or 0: what the tunnels leave" $mtu)) -}}
{{- end -}}
{{- end }}

{{/* The VLAN of the default Subnet. */}}
{{- define "ovnloom.checkVlan" -}}
{{- $networking := .root.Values.networking -}}{{- $func := .root.Values.func -}}
{{- if eq $networking.NETWORK_TYPE "vlan" -}}
{{- if not $networking.vlan.VLAN_INTERFACE_NAME -}}
{{- include "ovnloom.wrong" (list .found "/networking/vlan/VLAN_INTERFACE_NAME" "is empty: name the nodes' NIC that leads to the VLAN, such as eth1") -}}
{{- end -}}
{{- if .root.Capabilities.APIVersions.Has "kubeovn.io/v1/Subnet" -}}
{{- $subnet := lookup "kubeovn.io/v1" "Subnet" "" ($networking.DEFAULT_SUBNET | default "ovn-default") -}}
{{- if and $subnet (not (dig "spec" "vlan" "" $subnet)) -}}
{{- include "ovnloom.wrong" (list .found "/networking/NETWORK_TYPE" (printf "Subnet %s is there, with tunnels, and its Pods would stay there: leave geneve, and create a Subnet with spec.vlan beside it" $subnet.metadata.name)) -}}
{{- end -}}
{{- end -}}
{{- if and $func.LOGICAL_GATEWAY $func.U2O_INTERCONNECTION -}}
{{- include "ovnloom.wrong" (list .found "/func/U2O_INTERCONNECTION" "is for a router outside, and func.LOGICAL_GATEWAY makes OVN's the only one: leave one of them out") -}}
{{- end -}}
{{- else if ne $networking.NETWORK_TYPE "geneve" -}}
{{- include "ovnloom.wrong" (list .found "/networking/NETWORK_TYPE" (printf "'%s' is no network: choose geneve or vlan. The type of tunnels is networking.TUNNEL_TYPE" $networking.NETWORK_TYPE)) -}}
{{- end -}}
{{- end }}

{{/* A Secret of the user's own for the databases. An upgrade replaces their members one by one, and those with certificates of different authorities do not
speak to each other: so it cannot go over to a Secret of another authority. */}}
{{- define "ovnloom.checkCertificates" -}}
{{- $found := .found -}}{{- $namespace := .root.Values.namespace -}}{{- $own := (.root.Values.certificates | default dict).databases -}}
{{- $wanted := $own | default "kube-ovn-tls" -}}{{- $used := $wanted -}}
{{- $central := lookup "apps/v1" "Deployment" $namespace "ovn-central" | default dict -}}
{{- range dig "spec" "template" "spec" "volumes" list $central }}{{ if eq .name "tls" }}{{ $used = .secret.secretName }}{{ end }}{{ end -}}
{{- $files := (lookup "v1" "Secret" $namespace $wanted | default dict).data | default dict -}}
{{- $missing := list -}}
{{- range list "ca.crt" "tls.crt" "tls.key" }}{{ if not (get $files .) }}{{ $missing = append $missing . }}{{ end }}{{ end -}}
{{- if and $own $missing (lookup "v1" "Node" "" "").items -}}
{{- include "ovnloom.wrong" (list $found "/certificates/databases" (printf "the Secret %s in %s has no %s: make it before" $own $namespace (join ", " $missing))) -}}
{{- else if and (ne $used $wanted) (gt (int (dig "spec" "replicas" 1 $central)) 1) -}}
{{- $now := (lookup "v1" "Secret" $namespace $used | default dict).data | default dict -}}
{{- if ne (get $now "ca.crt" | default (get $now "cacert")) (get $files "ca.crt" | default (get $files "cacert")) -}}
{{- $names := ternary "cacert, cert and key" "ca.crt, tls.crt and tls.key" (eq $used "kube-ovn-tls") -}}
{{- include "ovnloom.wrong" (list $found "/certificates/databases" (printf "the databases use the Secret %s, of another authority: leave that, and put the new files into it as %s" $used $names)) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* In each of the three sections: as many addresses as families, in their order. */}}
{{- define "ovnloom.checkShapes" -}}
{{- $found := .found -}}{{- $values := .root.Values -}}
{{- $examples := dict "ipv4" "10.16.0.0/16" "ipv6" "fd00:10:16::/112" "dual_stack" "10.16.0.0/16,fd00:10:16::/112" -}}
{{- $shapes := dict "ipv4" "^[0-9.]+$" "ipv6" "^[0-9a-fA-F:.]*:[0-9a-fA-F:.]*$" "dual_stack" "^[0-9.]+,[0-9a-fA-F:.]*:[0-9a-fA-F:.]*$" -}}
{{- range $section, $shape := $shapes -}}
{{- $example := get $examples $section -}}
{{- range $key := list "POD_CIDR" "SVC_CIDR" "JOIN_CIDR" "POD_GATEWAY" -}}
{{- $text := get (get $values $section) $key -}}
{{- if eq $key "POD_GATEWAY" -}}
{{- if and $text (not (regexMatch $shape $text)) -}}
{{- include "ovnloom.wrong" (list $found (printf "/%s/%s" $section $key) (printf "'%s' must be an address of each family, such as %s, or empty: the first of POD_CIDR" $text (regexReplaceAll "::/[0-9]+" $example "::1" | replace "0.0/16" "0.1"))) -}}
{{- end -}}
{{- else if not (and (regexMatch $shape (regexReplaceAll "/[0-9]+(,|$)" $text "$1")) (eq (len (splitList "/" $text)) (add 1 (len (splitList "," $example)) | int))) -}}
{{- include "ovnloom.wrong" (list $found (printf "/%s/%s" $section $key) (printf "'%s' must be %s, such as %s" $text (ternary "an IPv4 and an IPv6 block" (printf "one %s block" (replace "ip" "IP" $section)) (eq $section "dual_stack")) $example)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The networks that count, wherever they are given: blocks that exist, that are apart, and the gateway among the pods' addresses. */}}
{{- define "ovnloom.checkNetworks" -}}
{{- $found := .found -}}{{- $values := .root.Values -}}
{{- $stack := get $values $values.networking.NET_STACK -}}
{{- $config := include "ovnloom.config" .root | fromYaml -}}
{{- $sections := dict -}}
{{- range $config.plugins }}{{ if kindIs "map" . }}{{ $sections = merge $sections . }}{{ end }}{{ end -}}
{{- $pods := get $sections "subnet" | default dict -}}{{- $join := get $sections "node" | default dict -}}
{{- $given := list (list "POD_CIDR" "config/plugins/subnet/cidr" $pods.cidr) (list "JOIN_CIDR" "config/plugins/node/cidr" $join.cidr) (list "SVC_CIDR" "config/cluster/serviceCidr" $config.cluster.serviceCidr) -}}
{{- $blocks := list -}}
{{- range $given -}}
{{- $text := index . 2 | default "" -}}
{{- $path := ternary (printf "/%s/%s" $values.networking.NET_STACK (index . 0)) (printf "/%s" (index . 1)) (eq $text (get $stack (index . 0))) -}}
{{- range $piece := compact (splitList "," $text) -}}
{{- $block := include "ovnloom.block" . -}}
{{- if not $block }}{{ include "ovnloom.wrong" (list $found $path (printf "'%s' is no block of addresses; right is for example %s" . (ternary "fd00:10:16::/112" "10.16.0.0/16" (contains ":" .)))) }}{{ end -}}
{{- range $other := $blocks -}}
{{- if and $block (ne $path $other.path) (or (hasPrefix $block $other.block) (hasPrefix $other.block $block)) -}}
{{- include "ovnloom.wrong" (list $found $other.path (printf "'%s' overlaps '%s' of %s: take a block that nobody else has (SVC_CIDR is the API server's --service-cluster-ip-range)" $other.text $piece $path)) -}}
{{- end -}}
{{- end -}}
{{- if $block }}{{ $blocks = append $blocks (dict "path" $path "text" . "block" $block) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $entry := $pods.excludeIps -}}
{{- range splitList ".." (toString $entry) -}}
{{- if not (or (include "ovnloom.address" .) (include "ovnloom.block" .)) -}}
{{- $path := ternary "/networking/EXCLUDE_IPS" "/config/plugins/subnet/excludeIps" (contains (toString $entry) (toString $values.networking.EXCLUDE_IPS)) -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%s' is neither an address nor a range such as 10.16.0.5..10.16.0.9" $entry)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- include "ovnloom.checkLocalDns" (dict "root" .root "found" $found "blocks" $blocks "addresses" $join.localDns) -}}
{{- if .root.Release.IsInstall }}{{ include "ovnloom.checkCluster" (dict "root" .root "found" $found "blocks" $blocks) }}{{ end -}}
{{- range compact (splitList "," ($pods.gateway | default "")) -}}
{{- $gateway := include "ovnloom.bits" . -}}{{- $family := ternary "6" "4" (contains ":" .) -}}{{- $inside := false -}}
{{- range compact (splitList "," ($pods.cidr | default "")) -}}
{{- $block := include "ovnloom.block" . }}{{ if and $block (hasPrefix $block (printf "%s:%s" $family $gateway)) }}{{ $inside = true }}{{ end -}}
{{- end -}}
{{- if or (not $gateway) (not $inside) -}}
{{- $path := ternary (printf "/%s/POD_GATEWAY" $values.networking.NET_STACK) "/config/plugins/subnet/gateway" (eq $pods.gateway $stack.POD_GATEWAY) -}}
{{- include "ovnloom.wrong" (list $found $path (printf "'%s' is no address in '%s': take one of it, or leave it empty for the first" . $pods.cidr)) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Pods and nodes' ports may have no address that the cluster uses already: those of its Services and of the nodes themselves. */}}
{{- define "ovnloom.checkCluster" -}}
{{- $found := .found -}}{{- $taken := list -}}
{{- if .root.Capabilities.APIVersions.Has "networking.k8s.io/v1/ServiceCIDR" -}}
{{- range (lookup "networking.k8s.io/v1" "ServiceCIDR" "" "").items -}}
{{- range .spec.cidrs }}{{ $taken = append $taken (dict "block" (include "ovnloom.block" .) "who" (printf "'%s', the Services of this cluster" .)) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- range $node := (lookup "v1" "Node" "" "").items -}}
{{- range ($node.status | default dict).addresses -}}
{{- if eq .type "InternalIP" -}}
{{- $block := include "ovnloom.block" (printf "%s/%s" .address (ternary "128" "32" (contains ":" .address))) -}}
{{- $taken = append $taken (dict "block" $block "who" (printf "'%s', the address of node %s" .address $node.metadata.name)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $given := .blocks -}}
{{- $clashes := list -}}
{{- range $taken -}}
{{- if and .block (not (hasSuffix "SVC_CIDR" $given.path)) (not (hasSuffix "serviceCidr" $given.path)) (or (hasPrefix $given.block .block) (hasPrefix .block $given.block)) -}}
{{- $clashes = append $clashes .who -}}
{{- end -}}
{{- end -}}
{{- if $clashes -}}
{{- include "ovnloom.wrong" (list $found $given.path (printf "'%s' overlaps %s: take a block that nobody else has" $given.text (first $clashes))) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Where packages come from: one source each, and none that could keep a pod from its start. */}}
{{- define "ovnloom.checkPackages" -}}
{{- $found := .found -}}{{- $packages := .root.Values.packages -}}{{- $namespace := .root.Values.namespace -}}{{- $sources := list "configMap" "hostPath" "image" -}}
{{- if and $packages (not (kindIs "map" $packages)) -}}
{{- include "ovnloom.wrong" (list $found "/packages" "is a section with a name for each package, such as {rate-limit: {image: registry.example.com/rate-limit:1.0}}") -}}
{{- else -}}
{{- range $name, $package := $packages -}}
{{- $at := printf "/packages/%s" $name -}}
{{- if not (regexMatch "^[a-z0-9]([-a-z0-9]{0,38}[a-z0-9])?$" $name) -}}
{{- include "ovnloom.wrong" (list $found "/packages" (printf "'%s' cannot be the name of a container: take lower-case letters, digits and '-', 40 at most" $name)) -}}
{{- else if not (kindIs "map" $package) -}}
{{- include "ovnloom.wrong" (list $found $at (printf "'%v' is no source: write {image: registry.example.com/%s:1.0}" $package $name)) -}}
{{- else -}}
{{- range $key := keys $package | sortAlpha -}}
{{- if or (eq $key "persistentVolumeClaim") (eq $key "volume") -}}
{{- include "ovnloom.wrong" (list $found $at (printf "'%s' not allowed: a volume that cannot be mounted would keep a node from its network; use image, configMap or hostPath" $key)) -}}
{{- else if not (has $key $sources) -}}
{{- include "ovnloom.wrong" (list $found $at (printf "'%s' not allowed: use image, configMap or hostPath" $key)) -}}
{{- else if not (and (kindIs "string" (get $package $key)) (regexMatch (ternary "^/[^/]" "^[^/\\s]\\S*$" (eq $key "hostPath")) (toString (get $package $key)))) -}}
{{- $right := dict "image" "the name of an image" "configMap" "the name of a ConfigMap" "hostPath" "a folder on every node, such as /srv/packages" -}}
{{- include "ovnloom.wrong" (list $found (printf "%s/%s" $at $key) (printf "'%v' must be %s" (get $package $key) (get $right $key))) -}}
{{- end -}}
{{- end -}}
{{- if and $package.configMap (lookup "v1" "Namespace" "" $namespace) (not (lookup "v1" "ConfigMap" $namespace (toString $package.configMap))) -}}
{{- include "ovnloom.wrong" (list $found (printf "%s/configMap" $at) (printf "there is no ConfigMap %s in %s: kubectl -n %s create configmap %s --from-file=FOLDER-WITH-WHEELS" $package.configMap $namespace $namespace $package.configMap)) -}}
{{- end -}}
{{- if ne 1 (len (pick $package "configMap" "hostPath" "image")) -}}
{{- include "ovnloom.wrong" (list $found $at "needs exactly one of image, configMap and hostPath") -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Manifests that the chart can complete (_plugins.tpl). */}}
{{- define "ovnloom.checkManifests" -}}
{{- $found := .found -}}{{- $manifests := .root.Values.manifests -}}
{{- if and $manifests (not (kindIs "map" $manifests)) -}}
{{- include "ovnloom.wrong" (list $found "/manifests" "is a section with a list for each plugin, by the plugin's name in config.plugins") -}}
{{- else -}}
{{- range $plugin, $objects := $manifests -}}
{{- if and $objects (not (kindIs "slice" $objects)) -}}
{{- include "ovnloom.wrong" (list $found (printf "/manifests/%s" $plugin) "is a list of manifests: begin each with '- apiVersion:'") -}}
{{- else -}}
{{- range $index, $object := $objects -}}
{{- $at := printf "/manifests/%s/%d" $plugin $index -}}
{{- if not (and (kindIs "map" $object) (dig "apiVersion" "" $object) (dig "kind" "" $object) (dig "metadata" "name" "" $object)) -}}
{{- include "ovnloom.wrong" (list $found $at "is no manifest: it needs apiVersion, kind and metadata.name") -}}
{{- else if has $object.kind (list "Deployment" "DaemonSet" "StatefulSet" "Job") -}}
{{- if not (dig "spec" "template" "spec" "containers" list $object) }}{{ include "ovnloom.wrong" (list $found $at (printf "%s %s needs spec.template.spec.containers" $object.kind $object.metadata.name)) }}{{ end -}}
{{- else if eq $object.kind "CronJob" -}}
{{- if not (dig "spec" "jobTemplate" "spec" "template" "spec" "containers" list $object) }}{{ include "ovnloom.wrong" (list $found $at (printf "CronJob %s needs spec.jobTemplate.spec.template.spec.containers" $object.metadata.name)) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end }}
