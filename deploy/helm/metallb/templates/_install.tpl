{{/*
SPDX-License-Identifier: Apache-2.0
Checks that let an installation fail or warn at once, instead of leaving a load balancer that does not work.
*/}}

{{/*
The value `addresses`, separated by commas; empty if no controller would apply it. The schema only rejects foreign characters,
because its messages cannot say what is expected. The controller finds the remaining mistakes, such as overlaps.
*/}}
{{- define "metallb.addresses" -}}
{{- $byte := "(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])" }}
{{- $v4 := printf "%s([.]%s){3}" $byte $byte }}
{{- $v6 := "[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}" }}
{{- $valid := printf "^(%[1]s(/(3[0-2]|[12]?[0-9])|-%[1]s)|%[2]s(/(12[0-8]|1[01][0-9]|[1-9]?[0-9])|-%[2]s))$" $v4 $v6 }}
{{- $entries := list }}
{{- range compact .Values.addresses }}{{/* --set 'addresses={}' yields one empty string */}}
{{- $entry := regexReplaceAll " *- *" (trim .) "-" }}
{{- if regexMatch (printf "^(%s|%s)$" $v4 $v6) $entry }}
{{- fail (printf "addresses: %q is neither a range nor a CIDR; for this one address, write %s/%s" . $entry (contains ":" $entry | ternary "128" "32")) }}
{{- else if not (regexMatch $valid $entry) }}
{{- fail (printf "addresses: %q is neither a range nor a CIDR; write 192.168.1.240-192.168.1.250, 192.168.1.240/28 or 2001:db8::100/120" .) }}
{{- else if and (contains "." $entry) (contains "-" $entry) }}
{{- $ends := list }}
{{- range splitList "-" $entry }}
{{- $number := 0 }}
{{- range splitList "." . }}{{ $number = add (mul $number 256) (atoi .) }}{{ end }}
{{- $ends = append $ends $number }}
{{- end }}
{{- if gt (first $ends) (last $ends) }}
{{- fail (printf "addresses: the range %q starts above its end; write %s" . (splitList "-" $entry | reverse | join "-")) }}
{{- end }}
{{- end }}
{{- $entries = append $entries $entry }}
{{- end }}
{{- if and .Values.controller.enabled (ne .Values.controller.webhookMode "onlywebhook") }}{{ uniq $entries | join "," }}{{ end }}
{{- end }}

{{/*
The Pod Security level with which the namespace is labelled; empty if it has none or there is no cluster, as in `helm template`.
A user who does not install the RBAC objects may not be allowed to look it up, and a forbidden lookup would end the installation.
*/}}
{{- define "metallb.podSecurityLevel" -}}
{{- if .Values.rbac.create }}
{{- lookup "v1" "Namespace" "" .Release.Namespace | dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "" }}
{{- end }}
{{- end }}

{{- define "metallb.podSecurityCommand" -}}
kubectl label namespace {{ .Release.Namespace }} pod-security.kubernetes.io/enforce=privileged --overwrite
{{- end }}

{{/*
Fails if the namespace's label rejects the speakers. A note would not do: `helm install --wait` would time out without printing it,
and an upgrade would delete a speaker that cannot be created again.
*/}}
{{- define "metallb.requirePodSecurityLevel" -}}
{{- $level := include "metallb.podSecurityLevel" . }}
{{- if has $level (list "baseline" "restricted") }}
{{- fail (printf "the namespace %s enforces the Pod Security level %s, which rejects the speakers because they use the host network. Nothing was changed. Run this command, and then Helm again:\n\n%s" .Release.Namespace $level (include "metallb.podSecurityCommand" .)) }}
{{- end }}
{{- end }}

{{/*
The note for a namespace without that label, unless speakers already run there. The API server's default level then applies, which no
API reveals. Talos is known to enforce `baseline`.
*/}}
{{- define "metallb.podSecurityNotice" -}}
{{- $speakers := lookup "apps/v1" "DaemonSet" .Release.Namespace (include "metallb.object" (list . "speaker")) | dig "status" "currentNumberScheduled" 0 }}
{{- if and .Values.speaker.enabled (not $speakers) (not (include "metallb.podSecurityLevel" .)) }}
{{- $isTalos := false }}
{{- if .Values.rbac.create }}
{{- range (lookup "v1" "Node" "" "").items }}
{{- $isTalos = or $isTalos (dig "status" "nodeInfo" "osImage" "" . | hasPrefix "Talos") }}
{{- end }}
{{- end }}
{{- if $isTalos }}

ACTION REQUIRED: Talos enforces Pod Security by default, which rejects the speakers because they use the host network.
No address is announced until you run:
{{- else }}

If your cluster enforces Pod Security by default, as Talos and hardened RKE2 do, it rejects the speakers because they use the
host network. If no speaker Pod appears, run:
{{- end }}

{{ include "metallb.podSecurityCommand" . }}
{{- end }}
{{- end }}

{{/*
The distribution, k3s or rke2, if the given Node is a server that runs ServiceLB. src/findings/servicelb.ts explains the rules.
An annotation that is no JSON list yields a list with an error message, and thus no server.
*/}}
{{- define "metallb.serviceLbDistribution" -}}
{{- $labels := .metadata.labels | default dict }}
{{- $annotations := .metadata.annotations | default dict }}
{{- if or (hasKey $labels "node-role.kubernetes.io/control-plane") (hasKey $labels "node-role.kubernetes.io/etcd") }}
{{- $distribution := hasKey $annotations "rke2.io/node-args" | ternary "rke2" "k3s" }}
{{- $args := get $annotations (printf "%s.io/node-args" $distribution) | fromJsonArray | default list | toStrings }}
{{- $isEnabled := regexMatch `"RKE2_ENABLE_SERVICELB":\s*"(?i:1|t|true)"` (get $annotations "rke2.io/node-env") }}
{{- $isDisabled := false }}
{{- $previous := "" }}
{{- range append $args "" }}
{{- if regexMatch "^--?enable-servicelb$" $previous }}
{{- $isEnabled = not (regexMatch "^(?i:0|f|false)$" .) }}
{{- else if regexMatch "^--?disable$" $previous }}
{{- $isDisabled = or $isDisabled (regexMatch `(^|,)\s*servicelb\s*(,|$)` .) }}
{{- end }}
{{- $previous = . }}
{{- end }}
{{- if and (has "server" $args) (not $isDisabled) (or $isEnabled (eq $distribution "k3s")) }}{{ $distribution }}{{ end }}
{{- end }}
{{- end }}

{{/*
The note about ServiceLB. It is no failure, because a migration may install the chart first. Without rbac.create, the user may not
be allowed to list the Nodes, and a forbidden lookup would end the installation.
*/}}
{{- define "metallb.serviceLbNotice" -}}
{{- $servers := list }}
{{- $isRke2 := false }}
{{- if .Values.rbac.create }}
{{- range $node := (lookup "v1" "Node" "" "").items }}
{{- with include "metallb.serviceLbDistribution" $node }}
{{- $servers = append $servers $node.metadata.name }}
{{- $isRke2 = eq . "rke2" }}
{{- end }}
{{- end }}
{{- end }}
{{- with $servers }}

ACTION REQUIRED: ServiceLB is enabled on {{ join ", " . }}.
It replaces or removes the address of a Service when the Pods of that Service change. On each such server,
{{- if $isRke2 }}
remove the option enable-servicelb and the variable RKE2_ENABLE_SERVICELB, and restart rke2-server.
{{- else }}
add this line to /etc/rancher/k3s/config.yaml.d/servicelb.yaml, and restart k3s:

disable+: [servicelb]
{{- end }}
{{- end }}
{{- end }}
