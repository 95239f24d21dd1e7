{{- include "metallb.defaults" . }}
{{/* The flags by which the fleet controller fills the DNS server beside it. */}}
{{- define "metallb.dnsArgs" -}}
{{- $dns := .Values.fleet.dns }}
{{- if not $dns.zones }}
{{- fail "fleet.dns.zones is missing: for which zones does the DNS server answer? Such as --set fleet.dns.zones={lb.example.com}" }}
{{- end }}
{{- if not (get $dns.nameServers .Values.fleet.cluster) }}
{{- fail (printf "fleet.dns.nameServers has no address for this cluster: which one has its DNS server? Such as --set fleet.dns.nameServers.%s=192.0.2.53" .Values.fleet.cluster) }}
{{- end -}}
- --dns-zones={{ join "," $dns.zones }}
- --dns-name-servers={{ include "metallb.byCluster" $dns.nameServers }}
{{- end }}

{{- define "metallb.dnsSecret" -}}
{{- .Values.fleet.dns.secretName | default (include "metallb.object" (list . "dns")) }}
{{- end }}

{{/* The DNS server: PowerDNS. Its API is open to this Pod only, and its zones are gone with the Pod. */}}
{{- define "metallb.dnsContainer" -}}
{{- $dns := .Values.fleet.dns -}}
- name: dns
  image: {{ $dns.image.repository }}:{{ $dns.image.tag }}{{ with $dns.image.digest }}@{{ . }}{{ end }}
  imagePullPolicy: {{ $dns.image.pullPolicy | default .Values.image.pullPolicy }}
  command: [pdns_server]
  args:
    - --config-dir=/etc/metallb/dns
    {{- range .Files.Lines "files/pdns.conf" }}
    {{- if regexMatch "^[a-z]" . }}
    - --{{ . }}
    {{- end }}
    {{- end }}
  ports:
    - {name: dns, containerPort: 1053, protocol: UDP}
    - {name: dns-tcp, containerPort: 1053}
  livenessProbe:
    tcpSocket: {port: dns-tcp}
  resources:
    {{- $dns.resources | default (dict "requests" (dict "cpu" "20m" "memory" "96Mi")) | toYaml | nindent 4 }}
  securityContext:
    runAsUser: 65533 # another user than the program beside it, whose local socket admits its own user
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    # The program in the official image is marked with this capability, and does not start where it is forbidden.
    capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}
  # Questions arrive as long as the Pod exists, because the Service has all Pods. So it answers almost to the end.
  lifecycle:
    preStop: {exec: {command: [sleep, "{{ max 0 (sub .Values.fleet.terminationGracePeriodSeconds 2) }}"]}}
  volumeMounts:
    - {name: dns-key, mountPath: /etc/metallb/dns, readOnly: true}
    - {name: dns-zones, mountPath: /var/lib/powerdns}
{{- end }}

{{- define "metallb.dnsVolumes" -}}
- name: dns-key
  secret: {secretName: {{ include "metallb.dnsSecret" . }}}
- name: dns-zones
  emptyDir: {}
{{- end }}
{{- if and .Values.fleet.enabled .Values.fleet.dns.enabled }}
{{- $name := include "metallb.object" (list . "dns") }}
{{- $addresses := get .Values.fleet.dns.nameServers .Values.fleet.cluster | toString | replace " " "" }}
{{- $families := list }}
{{- range splitList "," $addresses }}{{ $families = append $families (contains ":" . | ternary "IPv6" "IPv4") }}{{ end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
  annotations:
    metallb.io/loadBalancerIPs: {{ $addresses | quote }}
spec:
  type: LoadBalancer
  {{- $classes := splitList "," (nospace (.Values.loadBalancerClass | default "none")) }}
  {{- if not (has "none" $classes) }}
  loadBalancerClass: {{ first $classes }}
  {{- end }}
  selector:
    {{- include "metallb.selector" (list . "fleet") | nindent 4 }}
  # PowerDNS goes on when the program beside it does not. So only nodes where it runs may announce the address: a Pod of a lost
  # node would stay an endpoint.
  publishNotReadyAddresses: true
  externalTrafficPolicy: Local
  ipFamilyPolicy: {{ gt (len $families) 1 | ternary "RequireDualStack" "SingleStack" }}
  ipFamilies: [{{ join ", " $families }}]
  ports:
    - {name: dns, port: 53, protocol: UDP, targetPort: dns}
    - {name: dns-tcp, port: 53, protocol: TCP, targetPort: dns-tcp}
{{- if not .Values.fleet.dns.secretName }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data }}
---
# The key of PowerDNS' API, which an upgrade keeps.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
data:
  pdns.conf: {{ get ($kept | default dict) "pdns.conf" | default (printf "api-key=%s\n" (randAlphaNum 40) | b64enc) }}
{{- end }}
{{- end }}
