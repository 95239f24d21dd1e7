{{- include "metallb.defaults" . }}
{{/* The port on which HAProxy listens in its Pod. It may not bind ports below 1024, and some others are in use. */}}
{{- define "metallb.balancerListens" -}}
{{- $ports := keys (first .).Values.fleet.balancer.ports | sortAlpha }}
{{- range $index, $port := $ports }}{{ if eq $port (last $) }}{{ add 20000 $index }}{{ end }}{{ end }}
{{- end }}

{{/*
The fleet controller reads the target from a backend's name and fills its server slots. Until then, HAProxy sends clients to
the server `waiting`, which refuses connections, and retries every second. That server is disabled once a cluster is available.
A new Pod is ready once any port has a cluster, so a port whose GlobalService is missing does not block the others.
*/}}
{{- define "metallb.balancerConfiguration" -}}
{{ .Files.Get "files/control.cfg" | trim }}
{{ .Files.Get "files/haproxy.cfg" | trim }}
{{- range $port, $service := .Values.fleet.balancer.ports }}
{{- $place := include "metallb.balancerListens" (list $ $port) }}
listen {{ $port }}:{{ $service | replace "/" ":" }}
  bind {{ contains ":" $.Values.fleet.balancer.address | ternary (printf ":::%s v4v6" $place) (printf "*:%s" $place) }}
  server-template active 100 0.0.0.0:80 disabled
  server-template backup 100 0.0.0.0:80 backup disabled
  server waiting 127.0.0.1:1 backup no-check
{{- end }}
frontend readiness
  mode http
  bind "${POD_IP}:17474"
  timeout client 5s
  monitor-uri /readyz
  monitor fail if{{ range $port, $service := .Values.fleet.balancer.ports }} { srv_is_up({{ $port }}:{{ $service | replace "/" ":" }}/waiting) }{{ end }}
{{- end }}
{{- if and .Values.fleet.enabled .Values.fleet.balancer.enabled }}
{{- $balancer := .Values.fleet.balancer }}
{{- if not (and $balancer.address $balancer.ports) }}
{{- fail "fleet.balancer needs an address, and ports: what do clients connect to, and where does that lead? Such as --set fleet.balancer.address=192.0.2.80,fleet.balancer.ports.80=default/shop" }}
{{- end }}
{{ include "metallb.server" (list . "balancer" (include "metallb.balancerConfiguration" .)) }}
        - name: socket
          emptyDir: {}
      containers:
        - name: balancer
          {{- include "metallb.haproxyContainer" (list . "tcp" "/run/haproxy/runtime.sock") | nindent 10 }}
            - {name: socket, mountPath: /run/haproxy}
          ports:
            - {name: control, containerPort: 17473}
            - {name: readiness, containerPort: 17474}
            {{- range $port, $_ := $balancer.ports }}
            - {name: balancer-{{ $port }}, containerPort: {{ include "metallb.balancerListens" (list $ $port) }}}
            {{- end }}
          readinessProbe:
            periodSeconds: 2
            timeoutSeconds: 2
            httpGet: {path: /readyz, port: readiness}
          resources:
            {{- include "metallb.containerResources" (list $ $balancer.resources (dict "requests" (dict "cpu" "20m" "memory" "64Mi"))) | nindent 12 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "metallb.object" (list . "balancer") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
  annotations:
    metallb.io/loadBalancerIPs: {{ $balancer.address | quote }}
spec:
  type: LoadBalancer
  {{- $classes := splitList "," (nospace (.Values.loadBalancerClass | default "none")) }}
  {{- if not (has "none" $classes) }}
  loadBalancerClass: {{ first $classes }}
  {{- end }}
  selector:
    {{- include "metallb.selector" (list . "balancer") | nindent 4 }}
  # Only nodes with a ready Pod announce the address.
  externalTrafficPolicy: Local
  ipFamilies: [{{ contains ":" $balancer.address | ternary "IPv6" "IPv4" }}]
  ports:
    {{- range $port, $_ := $balancer.ports }}
    - {name: balancer-{{ $port }}, port: {{ $port }}, targetPort: balancer-{{ $port }}}
    {{- end }}
---
# Every cluster with a balancer announces its address, and withdraws it if the balancer fails its health check.
apiVersion: fleet.metallb.io/v1alpha1
kind: GlobalService
metadata:
  name: {{ include "metallb.object" (list . "balancer") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
  annotations:
    fleet.metallb.io/leads-to: {{ regexReplaceAll ":[0-9]+" (values $balancer.ports | sortAlpha | join ",") "" | quote }}
  {{- $isDefined := .Capabilities.APIVersions.Has "fleet.metallb.io/v1alpha1/GlobalService" }}
  {{- if not (or $isDefined (empty (lookup "v1" "Namespace" "" "default"))) }}
    # Helm rejects objects whose CRD is in the same release, unless they are hooks. The next upgrade adopts this object.
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: hook-failed
    meta.helm.sh/release-name: {{ .Release.Name }}
    meta.helm.sh/release-namespace: {{ .Release.Namespace }}
  {{- end }}
spec:
  address: {{ $balancer.address | quote }}
  healthCheck: {tcp: {}, interval: 2s, failureThreshold: 2}
{{- end }}
