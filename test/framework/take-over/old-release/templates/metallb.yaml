# SPDX-License-Identifier: Apache-2.0
{{- $cert := semverCompare "<0.14.0" .Values.version | ternary "webhook-server-cert" "metallb-webhook-cert" }}
{{- $hasFrrK8s := and (semverCompare ">=0.16.0" .Values.version) (not .Values.native) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: metallb-controller
  labels: {{ include "labels" "metallb" | nindent 4 }}
    app.kubernetes.io/component: controller
spec:
  selector:
    matchLabels: {{ include "selector" (list "metallb" "controller") | nindent 6 }}
  strategy: {type: RollingUpdate}
  template:
    metadata:
      labels: {{ include "selector" (list "metallb" "controller") | nindent 8 }}
    spec:
      serviceAccountName: metallb-controller
      terminationGracePeriodSeconds: 0
      containers:
        # With MetalLB's permissions, our controller can only serve the webhooks and create the memberlist Secret.
        - name: controller
          image: localhost/metallb-ts/controller:{{ .Values.tag }}
          args: [--webhook-secret={{ $cert }}, --webhook-mode=onlywebhook, --access-check-interval=0]
          env:
            - {name: METALLB_ML_SECRET_NAME, value: metallb-memberlist}
            - {name: METALLB_DEPLOYMENT, value: metallb-controller}
          readinessProbe: {httpGet: {path: /readyz, port: 17472}, initialDelaySeconds: 10}
        {{- include "allocator" . | nindent 8 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: metallb-speaker
  labels: {{ include "labels" "metallb" | nindent 4 }}
    app.kubernetes.io/component: speaker
    app.kubernetes.io/version: v{{ .Values.version }}
spec:
  selector:
    matchLabels: {{ include "selector" (list "metallb" "speaker") | nindent 6 }}
  updateStrategy: {type: {{ ((.Values.speaker).updateStrategy).type | default "RollingUpdate" }}}
  template:
    metadata:
      labels: {{ include "selector" (list "metallb" "speaker") | nindent 8 }}
    spec:
      serviceAccountName: metallb-speaker
      terminationGracePeriodSeconds: 2
      hostNetwork: true
      containers:
        # A plain memberlist member, without BFD between speakers. It reads manifest files, which contain no BGPPeer.
        - name: speaker
          image: localhost/metallb-ts/speaker:{{ .Values.tag }}
          args: [--manifests=/objects, --health-probe-port=17472, --l2-bfd-interval=0, --port=7472, --log-level={{ (.Values.speaker).logLevel | default "info" }}]
          resources: {requests: {cpu: 100m}} # without a request, the kernel serves it last on a busy machine
          env:
            - name: METALLB_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: METALLB_ML_BIND_ADDR
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: METALLB_ML_SECRET_KEY_PATH, value: /derived}
            {{- $imports := list (printf "data:text/javascript;base64,%s" (include "deriveKey" . | b64enc)) }}
            {{- if .Values.native }}
            {{- $imports = append $imports "/native/bgp.mjs" }}
            {{- else }}
            - {name: METALLB_BGP_TYPE, value: {{ $hasFrrK8s | ternary "frr-k8s" "frr" }}}
            {{- if semverCompare "<0.14.0" .Values.version }}
            # MetalLB's speakers leave the ring when they are told to end. This one is killed before, as on a busy node.
            {{- $imports = append $imports "data:text/javascript,process.on('SIGTERM',()=>process.reallyExit(1))" }}
            {{- end }}
            {{- end }}
            - {name: NODE_OPTIONS, value: "--import={{ join " --import=" $imports }}"}
          readinessProbe: {httpGet: {path: /readyz, port: 17472, host: 127.0.0.1}, initialDelaySeconds: 2, periodSeconds: 1}
          securityContext: {capabilities: {drop: [ALL], add: [NET_RAW]}}
          volumeMounts:
            - {name: memberlist, mountPath: /etc/ml_secret_key}
            - {name: derived, mountPath: /derived}
            - {name: objects, mountPath: /objects}
            {{- if .Values.native }}
            - {name: native, mountPath: /native}
            {{- end }}
        {{- if semverCompare ">=0.14.6" .Values.version }}
        {{- include "statusWriter" . | nindent 8 }}
        {{- end }}
        {{- if $hasFrrK8s }}
        {{- include "frrConfigurationWriter" . | nindent 8 }}
        {{- else if not .Values.native }}
        {{- include "frr" . | nindent 8 }}
        {{- end }}
      volumes:
        - {name: memberlist, secret: {secretName: metallb-memberlist}}
        - {name: derived, emptyDir: {}}
        - {name: objects, configMap: {name: old-objects}}
        {{- if .Values.native }}
        - {name: native, configMap: {name: native-bgp}}
        {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: metallb-excludel2}
data: {excludel2.yaml: "announcedInterfacesToExclude: [^docker.*]"}
---
apiVersion: v1
kind: Secret
metadata: {name: {{ $cert }}}
---
apiVersion: v1
kind: Service
metadata: {name: metallb-webhook-service}
spec:
  ports: [{port: 443, targetPort: 9443}]
  selector: {{ include "selector" (list "metallb" "controller") | nindent 4 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: metallb-webhook-configuration}
webhooks:
  {{- range $name, $version := dict "bfdprofile" "v1beta1" "bgpadvertisement" "v1beta1" "bgppeer" "v1beta2" "community" "v1beta1" "ipaddresspool" "v1beta1" "l2advertisement" "v1beta1" }}
  - name: {{ $name }}validationwebhook.metallb.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    clientConfig:
      service: {name: metallb-webhook-service, namespace: metallb-system, path: /validate-metallb-io-{{ $version }}-{{ $name }}}
    rules:
      - {apiGroups: [metallb.io], apiVersions: [{{ $version }}], operations: [CREATE, UPDATE], resources: [{{ eq $name "community" | ternary "communities" (printf "%ss" $name) }}]}
  {{- end }}
{{- /*
A script that gives the speaker the memberlist key of this version of MetalLB as its secret. A secret of 32 bytes is its
own padded key, so the speaker uses that key, and cannot read the other version's. Like MetalLB, it misses later changes.
MetalLB 0.13 cuts the key to 16 bytes, which our speaker cannot imitate.
*/}}
{{- define "deriveKey" }}
import { createHash } from 'node:crypto'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
const secret = readFileSync('/etc/ml_secret_key/secretkey')
{{- if semverCompare ">=0.16.2" .Values.version }}
const key = createHash('sha256').update(secret).digest()
{{- else }}
const key = Buffer.concat([secret, createHash('sha256').digest()]).subarray(0, 32)
{{- end }}
writeFileSync('/derived/next', key)
renameSync('/derived/next', '/derived/secretkey')
{{- end }}
