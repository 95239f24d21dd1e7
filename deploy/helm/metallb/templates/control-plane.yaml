{{- include "metallb.defaults" . }}
{{- with .Values.controlPlane }}
{{- if .enabled }}
{{- if .monitorStaticPods }}
{{- fail "controlPlane.enabled and controlPlane.monitorStaticPods exclude each other: a node runs either the DaemonSet or the static Pod. Turn one of them off" }}
{{- end }}
{{- include "metallb.validateControlPlaneAddresses" . }}
{{- include "metallb.validateControlPlanePorts" $ }}
{{- include "metallb.requirePodSecurityLevel" $ }}
# Its token lets the probes read /readyz and /livez where anonymous access is off. Grant it nothing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "metallb.object" (list $ "control-plane") }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.controlPlaneLabels" $ | nindent 4 }}
automountServiceAccountToken: false
---
# Provides a virtual IP for the API server. The containers are those of `metallb control-plane manifest`.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "metallb.object" (list $ "control-plane") }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.controlPlaneLabels" $ | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "metallb.controlPlaneSelector" $ | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1}
  minReadySeconds: 5
  template:
    metadata:
      labels:
        {{- merge (include "metallb.controlPlaneSelector" $ | fromYaml) .labels | toYaml | nindent 8 }}
      annotations:
        {{- $annotations := dict "kubectl.kubernetes.io/default-container" "speaker" }}
        {{- if $.Values.prometheus.scrapeAnnotations }}
        {{- $_ := set $annotations "prometheus.io/scrape" "true" }}
        {{- $_ := set $annotations "prometheus.io/port" (int .hostPorts.metrics | toString) }}
        {{- end }}
        {{- mergeOverwrite $annotations .podAnnotations | toYaml | nindent 8 }}
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      serviceAccountName: {{ include "metallb.object" (list $ "control-plane") }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext:
        seccompProfile: {type: RuntimeDefault}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      nodeSelector:
        {{- merge (dict "kubernetes.io/os" "linux") .nodeSelector | toYaml | nindent 8 }}
      {{- if not .nodeSelector }}
      affinity:
        nodeAffinity: # not a nodeSelector, because distributions give this label different values
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      {{- end }}
      tolerations:
        {{- toYaml .tolerations | nindent 8 }}
      containers:
        # It declares no ports. They would become host ports, and a node on which another Pod has one would get no Pod.
        - name: speaker
          image: {{ include "metallb.image" (list $ "speaker") }}
          imagePullPolicy: {{ $.Values.speaker.image.pullPolicy | default $.Values.image.pullPolicy }}
          command: [/metallb, control-plane-speaker]
          args:
            - {{ print "--address=" .address | quote }}
            - {{ print "--peers=" (join "," .peers) | quote }}
            - --ports={{ join "," .ports }}
            {{- if .migrate }}
            - --migrate
            {{- end }}
            {{- range list (list "memberlist" 7950 "ml-bindport") (list "bfd" 7951 "l2-bfd-port") (list "proxy" 7952 "proxy-port") (list "metrics" 7474 "port") (list "health" 17474 "health-probe-port") }}
            {{- $port := get $.Values.controlPlane.hostPorts (first .) | int }}
            {{- if ne $port (index . 1) }}
            - --{{ last . }}={{ $port }}
            {{- end }}
            {{- end }}
            - --log-level={{ .logLevel }}
            {{- range .extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env:
            - name: METALLB_NODE_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
          startupProbe:
            httpGet: {host: 127.0.0.1, port: {{ int .hostPorts.health }}, path: /healthz}
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {host: 127.0.0.1, port: {{ int .hostPorts.health }}, path: /healthz}
            timeoutSeconds: 5
            initialDelaySeconds: 10
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {host: 127.0.0.1, port: {{ int .hostPorts.health }}, path: /readyz}
            timeoutSeconds: 5
            periodSeconds: 5
          resources:
            {{- include "metallb.containerResources" (list $ .resources (dict "requests" (dict "cpu" "50m" "memory" "96Mi"))) | nindent 12 }}
          securityContext:
            {{- include "metallb.rootSecurityContext" "NET_RAW" | nindent 12 }}
          volumeMounts:
            - {name: key, mountPath: /etc/metallb-control-plane, readOnly: true}
            - {name: state, mountPath: /var/lib/metallb-control-plane}
            - {name: nftables-agent, mountPath: /run/metallb-nftables-agent, readOnly: true}
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
        - name: nftables-agent
          image: {{ include "metallb.image" (list $ "speaker") }}
          imagePullPolicy: {{ $.Values.speaker.image.pullPolicy | default $.Values.image.pullPolicy }}
          command: [/nftables-agent]
          args: [--control-plane]
          resources:
            {{- include "metallb.containerResources" (list $ $.Values.nftablesAgent.resources (dict "requests" (dict "cpu" "5m" "memory" "8Mi"))) | nindent 12 }}
          securityContext:
            {{- include "metallb.rootSecurityContext" "NET_ADMIN" | nindent 12 }}
          volumeMounts:
            - {name: nftables-agent, mountPath: /run/metallb-nftables-agent}
      volumes:
        - name: key
          secret: {secretName: {{ include "metallb.controlPlaneSecret" $ }}, defaultMode: 256}
        - name: state # records that the node has joined the VIP, and must survive a reboot
          hostPath: {path: /var/lib/metallb-control-plane, type: DirectoryOrCreate}
        - name: nftables-agent
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: token
          projected:
            sources:
              # Kubernetes extends exactly this lifetime to a year, so the token outlasts an outage that stops its rotation.
              - serviceAccountToken: {path: token, expirationSeconds: 3607}
              - configMap: {name: kube-root-ca.crt, optional: true}
{{- end }}
{{- end }}
