{{- include "metallb.defaults" . }}
{{/* The flags that make the fleet controller publish records to the DNS server. */}}
{{- define "metallb.dnsArgs" -}}
{{- $dns := .Values.fleet.dns }}
{{- if not $dns.zones }}
{{- fail "fleet.dns.zones is missing: list the zones that the DNS server serves, such as --set fleet.dns.zones={lb.example.com}" }}
{{- end }}
{{- if not (get $dns.nameServers .Values.fleet.cluster) }}
{{- fail (printf "fleet.dns.nameServers has no address for this cluster: which one has its DNS server? Such as --set fleet.dns.nameServers.%s=192.0.2.53" .Values.fleet.cluster) }}
{{- end -}}
- --dns-zones={{ join "," $dns.zones }}
- --dns-name-servers={{ include "metallb.byCluster" $dns.nameServers }}
{{- end }}

{{- if and .Values.fleet.enabled .Values.fleet.dns.enabled }}
{{- $name := include "metallb.object" (list . "dns") }}
{{- $addresses := get .Values.fleet.dns.nameServers .Values.fleet.cluster | toString | replace " " "" }}
{{- $families := list }}
{{- range splitList "," $addresses }}{{ $families = append $families (contains ":" . | ternary "IPv6" "IPv4") }}{{ end }}
{{- $dns := .Values.fleet.dns }}
{{ include "metallb.server" (list . "dns" (.Files.Get "files/control.cfg" | trim)) }}
        {{- include "metallb.controlVolume" (list "api-key" "pdns.conf") | nindent 8 }}
        - name: zones
          emptyDir: {}
      containers:
        - name: dns
          {{- include "metallb.serverContainer" (list . $dns) | nindent 10 }}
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
          startupProbe:
            tcpSocket: {port: dns-tcp}
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            tcpSocket: {port: dns-tcp}
          # A new Pod receives queries only after all zones are loaded.
          readinessProbe:
            periodSeconds: 5
            timeoutSeconds: 5
            exec:
              command:
                - sh
                - -c
                - for zone; do pdns_control --no-config --socket-dir=/var/lib/powerdns list-zones | grep -qxF -e "$zone" -e "$zone." || exit 1; done
                - zones
                {{- range $dns.zones }}
                - {{ trimSuffix "." . | quote }}
                {{- end }}
          resources:
            {{- include "metallb.containerResources" (list $ $dns.resources (dict "requests" (dict "cpu" "20m" "memory" "96Mi"))) | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            # The binary in the official image has this file capability, and does not start without it.
            capabilities: {drop: [ALL], add: [NET_BIND_SERVICE]}
          volumeMounts:
            - {name: api-key, mountPath: /etc/metallb/dns, readOnly: true}
            - {name: zones, mountPath: /var/lib/powerdns}
        # The API of PowerDNS has no TLS.
        - name: control
          {{- include "metallb.haproxyContainer" (list . "http" "127.0.0.1:8081") | nindent 10 }}
          ports:
            - {name: control, containerPort: 17473}
          resources:
            {{- include "metallb.containerResources" (list $ $dns.resources (dict "requests" (dict "cpu" "5m" "memory" "32Mi"))) | nindent 12 }}
---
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
    {{- include "metallb.selector" (list . "dns") | nindent 4 }}
  # Only nodes with a ready Pod announce the address.
  externalTrafficPolicy: Local
  ipFamilyPolicy: {{ gt (len $families) 1 | ternary "RequireDualStack" "SingleStack" }}
  ipFamilies: [{{ join ", " $families }}]
  ports:
    - {name: dns, port: 53, protocol: UDP, targetPort: dns}
    - {name: dns-tcp, port: 53, protocol: TCP, targetPort: dns-tcp}
{{- end }}
