{{/*
SPDX-License-Identifier: Apache-2.0
The control-plane speakers, which provide a virtual IP (VIP) for the API server. The checks repeat those of
src/model/node/control-plane.ts, so that a mistake stops Helm and not the Pods.
*/}}

{{/* The label of the static Pods, too. The Pods have none of the labels by which the ordinary speakers are selected. */}}
{{- define "metallb.controlPlaneSelector" -}}
app.kubernetes.io/name: metallb-control-plane
{{- if .Values.controlPlane.enabled }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}
{{- end }}

{{- define "metallb.controlPlaneLabels" -}}
{{ include "metallb.labels" . }}
app.kubernetes.io/component: control-plane
{{- end }}

{{/* The namespace of the control-plane speakers that Prometheus scrapes, or nothing. */}}
{{- define "metallb.controlPlaneNamespace" -}}
{{- if .Values.controlPlane.enabled }}{{ .Release.Namespace }}{{ else if .Values.controlPlane.monitorStaticPods }}kube-system{{ end }}
{{- end }}

{{/* Fails unless the text can be the address of a host on a LAN. Takes the name of the value and the text. */}}
{{- define "metallb.requireHostAddress" -}}
{{- $text := last . | toString | lower }}
{{- $byte := "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" }}
{{- $groups := "[0-9a-f]{1,4}(:[0-9a-f]{1,4})" }}
{{- $isIp := regexMatch (printf "^(%[1]s([.]%[1]s){3}|%[2]s{7}|(%[2]s*)?::(%[2]s*)?)$" $byte $groups) $text }}
{{- if or (not $isIp) (and (contains "::" $text) (gt (splitList ":" $text | compact | len) 7)) }}
{{- fail (printf "%s: %q is not an IP address; write it without a prefix length or a port, such as 192.168.1.10" (first .) $text) }}
{{- else if regexMatch "^((0|127|169[.]254|22[4-9]|2[3-5][0-9])[.]|(fe[89ab].|ff..|0{0,2}[0-9a-f]{0,2}):)" $text }}
{{- fail (printf "%s: %q cannot be the address of a host on a LAN; use an address in the network of the nodes" (first .) $text) }}
{{- end }}
{{- end }}

{{- define "metallb.validateControlPlaneAddresses" -}}
{{- $address := required "controlPlane.address is missing: set it to an unused address in the network of the nodes, such as 192.168.1.10" .address | toString }}
{{- include "metallb.requireHostAddress" (list "controlPlane.address" $address) }}
{{- if or (empty (compact .peers)) (gt (len .peers) 16) }}
{{- fail "controlPlane.peers needs the addresses of 1 to 16 control-plane nodes, such as --set 'controlPlane.peers={192.168.1.11,192.168.1.12,192.168.1.13}'" }}
{{- end }}
{{- $seen := list }}
{{- range .peers }}
{{- include "metallb.requireHostAddress" (list "controlPlane.peers" .) }}
{{- if ne (contains ":" .) (contains ":" $address) }}
{{- fail (printf "controlPlane.peers: %s is not in the IP family of controlPlane.address; list the addresses of the nodes in that family" .) }}
{{- else if eq (lower .) (lower $address) }}
{{- fail (printf "controlPlane.address %s is also in controlPlane.peers; the VIP must be an address that no node has" .) }}
{{- else if has (lower .) $seen }}
{{- fail (printf "controlPlane.peers lists %s twice; list each control-plane node once" .) }}
{{- end }}
{{- $seen = append $seen (lower .) }}
{{- end }}
{{- end }}

{{/* Fails for an invalid port of the VIP, or for a host port that the API server or the ordinary speaker has. */}}
{{- define "metallb.validateControlPlanePorts" -}}
{{- $own := .Values.controlPlane }}
{{- if or (empty $own.ports) (gt (len $own.ports) 8) }}
{{- fail "controlPlane.ports needs 1 to 8 ports, starting with the API server's, such as [6443, 9345]" }}
{{- end }}
{{- $tcp := dict }}
{{- $udp := dict "controlPlane.hostPorts.memberlist" $own.hostPorts.memberlist "controlPlane.hostPorts.bfd" $own.hostPorts.bfd }}
{{- range list "memberlist" "metrics" "health" }}{{ $_ := set $tcp (print "controlPlane.hostPorts." .) (get $own.hostPorts .) }}{{ end }}
{{- $seen := list }}
{{- range $index, $entry := $own.ports }}
{{- $numbers := toString $entry | splitList ":" }}
{{- if or (not (regexMatch "^[1-9][0-9]{0,4}(:[1-9][0-9]{0,4})?$" (toString $entry))) (gt (max (first $numbers) (last $numbers)) 65535) }}
{{- fail (printf "controlPlane.ports: %q is not a port; expected PORT or PORT:TARGET_PORT from 1 to 65535, such as 6443 or 8443:6443" (toString $entry)) }}
{{- else if has (first $numbers) $seen }}
{{- fail (printf "controlPlane.ports lists %s twice; list each port of the VIP once" (first $numbers)) }}
{{- end }}
{{- $seen = append $seen (first $numbers) }}
{{- $_ := set $tcp (printf "port %s in controlPlane.ports" (last $numbers)) (last $numbers) }}
{{- $_ := set $tcp (printf "controlPlane.hostPorts.proxy + %d" $index | trimSuffix " + 0") (add $own.hostPorts.proxy $index) }}
{{- end }}
{{- if .Values.speaker.enabled }}
{{- $tcp = merge $tcp (include "metallb.speakerTcpPorts" . | fromYaml) }}
{{- $memberlist := include "metallb.memberlistPort" . }}
{{- $_ := set $udp "speaker.memberlist.mlBindPort" $memberlist }}
{{- $_ := set $udp "speaker.failureDetector.port" (.Values.speaker.failureDetector.port | default (eq $memberlist "7947" | ternary 7949 7947)) }}
{{- end }}
{{- include "metallb.requireDistinctPorts" (list $tcp $udp) }}
{{- end }}

{{/* The Secret with the key. It is never that of the ordinary speakers, which every worker holds and which is rotated without these Pods. */}}
{{- define "metallb.controlPlaneSecret" -}}
{{- $advice := "Create a Secret for the VIP alone, with at least 16 random bytes in the entry secretkey, and name it there (docs/guides/control-plane-vip.md#set-it-up-on-k3s)" }}
{{- $name := required (print "controlPlane.secretName is missing. " $advice) .Values.controlPlane.secretName | toString }}
{{- if eq $name (include "metallb.memberlistSecret" .) }}
{{- fail (printf "controlPlane.secretName names the speakers' Secret %s, which every node can read. %s" $name $advice) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* A container with one capability, which Kubernetes gives to no other user than root. Takes the capability. */}}
{{- define "metallb.rootSecurityContext" -}}
runAsUser: 0
runAsNonRoot: false
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL], add: [{{ . }}]}
{{- end }}
