{{/*
SPDX-License-Identifier: Apache-2.0
Decides whether speaker Pods have the nftables agent, and with which resources. A rolling update deletes a Pod before it
creates the next, so a Pod that the API server rejects leaves its node without a speaker.
*/}}

{{/* The speaker's flags for the features whose values are `true`, as a list in YAML. Each requires the agent. */}}
{{- define "metallb.requiredNftablesFlags" -}}
{{- range list "ping" "returnPath" "trafficMetrics" "rejectUnusedPorts" "connectionForwarding" "connectionRetry" }}
{{- if eq (get $.Values.speaker . | toString) "true" }}
- --{{ kebabcase . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The speaker's flags for all enabled features of the agent, as a list in YAML. The agent runs unless it is empty. */}}
{{- define "metallb.nftablesFeatureFlags" -}}
{{- $flags := include "metallb.requiredNftablesFlags" . | fromYamlArray }}
{{- $forwarding := toString .Values.speaker.connectionForwarding }}
{{- if not (or (eq $forwarding "false") (include "metallb.nftablesAgentObstacles" .)) }}
{{- if eq $forwarding "auto" }}{{ $flags = append $flags "--connection-forwarding=auto" }}{{ end }}
{{- if kindIs "invalid" .Values.speaker.connectionRetry }}{{ $flags = append $flags "--connection-retry" }}{{ end }}
{{- end }}
{{- with $flags }}{{ toYaml . }}{{ end }}
{{- end }}

{{/*
The ResourceQuotas and LimitRanges because of which `auto` omits the agent, separated by commas; empty if it does not.
Without rbac.create, the user may not be allowed to list them, and a forbidden lookup would end the installation.
*/}}
{{- define "metallb.nftablesAgentObstacles" -}}
{{- $isAuto := eq (toString .Values.speaker.connectionForwarding) "auto" }}
{{- if and .Values.speaker.enabled .Values.rbac.create $isAuto (not (include "metallb.requiredNftablesFlags" .)) }}
{{- $found := list }}
{{- range (lookup "v1" "ResourceQuota" .Release.Namespace "").items }}
{{- if pick (.spec.hard | default dict) "cpu" "memory" "requests.cpu" "requests.memory" "limits.cpu" "limits.memory" }}
{{- $found = append $found (print "ResourceQuota " .metadata.name) }}
{{- end }}
{{- end }}
{{- append $found (include "metallb.limitRanges" .) | compact | join ", " }}
{{- end }}
{{- end }}

{{/*
The agent's resources: by default the speaker's limits for CPU and memory, which a ResourceQuota may demand, and requests of at
most those. Other limits are not inherited, because each implies a request, such as for a second device.
*/}}
{{- define "metallb.nftablesAgentResources" -}}
{{- $requests := dict "cpu" "5m" "memory" "32Mi" }}
{{- $limits := dict }}
{{- range $name, $limit := .Values.speaker.resources.limits }}
{{- if and (hasKey $requests $name) (not (kindIs "invalid" $limit)) }}
{{- $_ := set $limits $name $limit }}
{{- if lt (include "metallb.quantity" $limit | float64) (include "metallb.quantity" (get $requests $name) | float64) }}
{{- $_ := set $requests $name $limit }}
{{- end }}
{{- end }}
{{- end }}
{{- if include "metallb.limitRanges" . }}{{/* It admits what the speaker requests. */}}
{{- $requests = pick (.Values.speaker.resources.requests | default dict) "cpu" "memory" }}
{{- end }}
{{- $default := dict "requests" $requests }}
{{- with $limits }}{{ $_ := set $default "limits" . }}{{ end }}
{{- .Values.nftablesAgent.resources | default $default | toYaml }}
{{- end }}
