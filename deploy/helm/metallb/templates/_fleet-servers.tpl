{{/*
SPDX-License-Identifier: Apache-2.0
What the Deployments of PowerDNS and HAProxy have in common. Their Pods name neither our image nor a version of the chart, so an
upgrade leaves them running. Helpers with two parameters take them as a list: the context, and `dns` or `balancer`.
*/}}

{{/* Those that are installed, as a list in YAML. */}}
{{- define "metallb.servers" -}}
{{- range list "dns" "balancer" }}
{{- if and $.Values.fleet.enabled (get $.Values.fleet .).enabled }}
- {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The Secret with the keys of the control ports, which the controller makes. */}}
{{- define "metallb.controlSecret" -}}
metallb-control-keys
{{- end }}

{{/* A volume with some of its files. Takes the name of the volume, and those of the files. */}}
{{- define "metallb.controlVolume" -}}
- name: {{ first . }}
  secret:
    secretName: {{ include "metallb.controlSecret" . }}
    items:
      {{- range rest . }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- end }}

{{/* The ConfigMap for HAProxy, whose text is the third parameter, and the Deployment up to its volumes. */}}
{{- define "metallb.server" -}}
{{- $ := first . }}
{{- $server := initial . }}
{{- $fleet := $.Values.fleet -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "metallb.object" $server }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.labels" $ | nindent 4 }}
data:
  haproxy.cfg: |
    {{- last . | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "metallb.object" $server }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.componentLabels" $server | nindent 4 }}
spec:
  replicas: {{ $fleet.replicas }}
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      {{- include "metallb.selector" $server | nindent 6 }}
  template:
    metadata:
      labels:
        {{- $own := dict "component" (last $server) "fleet.metallb.io/server" (last $server) }}
        {{- merge (include "metallb.selector" $server | fromYaml) $own $fleet.labels | toYaml | nindent 8 }}
      annotations:
        {{- $settings := regexReplaceAll "(?m)^ *#.*\n" (last .) "" }}
        {{- merge (dict "checksum/haproxy" (sha256sum $settings)) $fleet.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "metallb.pod" (list $ "fleet") | nindent 6 }}
      {{- include "metallb.placement" (list $ "fleet" (last $server)) | nindent 6 }}
      automountServiceAccountToken: false # strangers talk to this Pod
      volumes:
        - name: haproxy
          configMap: {name: {{ include "metallb.object" $server }}}
        {{- include "metallb.controlVolume" (list "control" "server.pem" "fleet.crt") | nindent 8 }}
{{- end }}

{{/* Takes the context, and the values with `image`. */}}
{{- define "metallb.serverContainer" -}}
{{- $ := first . }}
{{- $image := (last .).image -}}
image: {{ $image.repository }}:{{ $image.tag }}{{ with $image.digest }}@{{ . }}{{ end }}
imagePullPolicy: {{ $image.pullPolicy | default $.Values.image.pullPolicy }}
# Clients arrive until routers and nodes know that the Pod ends. So it serves them almost to the end.
lifecycle:
  preStop: {exec: {command: [sleep, "{{ max 0 (sub $.Values.fleet.terminationGracePeriodSeconds 2) }}"]}}
{{- end }}

{{/* A container of HAProxy, up to its mounts. Takes the context, what the control port speaks, and where it leads. */}}
{{- define "metallb.haproxyContainer" -}}
{{ include "metallb.serverContainer" (list (first .) (first .).Values.fleet.balancer) }}
command: [haproxy, -db, -f, /etc/haproxy/haproxy.cfg]
env:
  - name: POD_IP
    valueFrom: {fieldRef: {apiVersion: v1, fieldPath: status.podIP}}
  - name: CONTROL_MODE
    value: {{ index . 1 }}
  - name: CONTROLLED
    value: {{ last . | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: haproxy, mountPath: /etc/haproxy, readOnly: true}
  - {name: control, mountPath: /etc/metallb/control, readOnly: true}
{{- end }}
