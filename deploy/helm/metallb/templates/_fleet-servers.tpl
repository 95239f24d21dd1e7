{{/*
SPDX-License-Identifier: Apache-2.0
Helpers shared by the PowerDNS and HAProxy Deployments. Their Pods refer to neither our image nor the chart version, so an
upgrade leaves them running. Helpers with two parameters take them as a list: the context, and `dns` or `balancer`.
*/}}

{{/* The enabled servers (dns, balancer), as a YAML list. */}}
{{- define "metallb.servers" -}}
{{- range list "dns" "balancer" }}
{{- if and $.Values.fleet.enabled (get $.Values.fleet .).enabled }}
- {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Name of the Secret with the keys of the control ports. The controller creates it. */}}
{{- define "metallb.controlSecret" -}}
metallb-control-keys
{{- end }}

{{/* A volume with selected files of that Secret. Takes the volume name and the file names. */}}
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
      automountServiceAccountToken: false # this Pod serves untrusted clients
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
# Clients keep arriving until routers and nodes learn that the Pod is terminating, so it serves for most of the grace period.
lifecycle:
  preStop: {exec: {command: [sleep, "{{ max 0 (sub $.Values.fleet.terminationGracePeriodSeconds 2) }}"]}}
{{- end }}

{{/* An HAProxy container, up to its mounts. Takes the context, the protocol of the control port, and its backend. */}}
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
