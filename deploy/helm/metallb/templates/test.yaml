{{- include "metallb.defaults" . }}
{{- if and .Values.tests.enabled (not .Values.plainManifests) .Values.controller.enabled (ne .Values.controller.webhookMode "disabled") }}
{{- $controller := list . "controller" }}
# `helm test` checks that a Pod can reach a controller as the API server does, which often fails in a new network.
# It waits for the controllers, because `helm template | kubectl apply` starts it together with them.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "metallb.object" (list . "test") }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.componentLabels" (list . "test") | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- /* Its user is one that this account may use on OpenShift. */}}
  serviceAccountName: {{ include "metallb.serviceAccount" $controller }}
  automountServiceAccountToken: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    {{- include "metallb.securityContext" $controller | nindent 4 }}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations:
    - {operator: Exists}
  containers:
    - name: test
      image: {{ include "metallb.image" $controller }}
      imagePullPolicy: {{ .Values.controller.image.pullPolicy | default .Values.image.pullPolicy }}
      command:
        - /usr/lib/metallb/node
        - --eval
        - |
          const host = process.env.METALLB_WEBHOOK_SERVICE_SERVICE_HOST ?? 'metallb-webhook-service.{{ .Release.Namespace }}.svc'
          const port = process.env.METALLB_WEBHOOK_SERVICE_SERVICE_PORT ?? 443
          const limitSeconds = 240 // `helm test` itself gives up after 300 s, without this reason.
          function connect(onError) {
            require('node:https')
              .get({ host, port, rejectUnauthorized: false, timeout: 10_000 }, () => process.exit(0))
              .on('timeout', function () { this.destroy(new Error('no response within 10 s')) })
              .on('error', onError)
          }
          connect(function retry({ message }) {
            const where = `at ${host}:${port} (metallb-webhook-service)`
            if (performance.now() >= limitSeconds * 1000) {
              console.error(`no controller answered ${where} within ${limitSeconds} s: ${message}`)
              process.exit(1)
            }
            console.log(`waiting for a controller ${where}: ${message}`)
            setTimeout(connect, 1000, retry)
          })
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
{{- end }}
