# SPDX-License-Identifier: Apache-2.0
{{- if and (semverCompare ">=0.16.0" .Values.version) (not .Values.native) }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: metallb-frr-k8s
  labels: {{ include "labels" "frr-k8s" | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "selector" (list "frr-k8s" "frr-k8s") | nindent 6 }}
  updateStrategy: {type: RollingUpdate}
  template:
    metadata:
      labels: {{ include "selector" (list "frr-k8s" "frr-k8s") | nindent 8 }}
    spec:
      serviceAccountName: metallb-frr-k8s-controller
      terminationGracePeriodSeconds: 0
      hostNetwork: true
      initContainers:
        # The real Pod copies files and starts several programs: 20 to 60 s on a busy machine.
        - {name: slow-start, image: "localhost/metallb-lab/frr:1", command: [sleep, "20"]}
      containers:
        {{- include "frrConfigurationReader" . | nindent 8 }}
          volumeMounts: [{name: shared, mountPath: /shared}]
        {{- include "bfd" . | nindent 8 }}
          volumeMounts: [{name: shared, mountPath: /shared}]
        {{- include "frr" . | nindent 8 }}
          volumeMounts: [{name: shared, mountPath: /shared}]
      volumes: [{name: shared, emptyDir: {}}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: metallb-frr-k8s-statuscleaner
  labels: {{ include "labels" "frr-k8s" | nindent 4 }}
spec:
  selector: {matchLabels: {app.kubernetes.io/component: statuscleaner}}
  template:
    metadata: {labels: {app.kubernetes.io/component: statuscleaner}}
    spec:
      serviceAccountName: metallb-frr-k8s-controller
      containers: [{name: frr-k8s-statuscleaner, image: "localhost/metallb-lab/pause:1"}]
      volumes: [{name: cert, secret: {secretName: frr-k8s-webhook-server-cert}}]
---
apiVersion: v1
kind: Secret
metadata: {name: frr-k8s-webhook-server-cert}
---
apiVersion: v1
kind: Service
metadata: {name: frr-k8s-webhook-service}
spec: {ports: [{port: 443, targetPort: 9443}], selector: {app.kubernetes.io/component: statuscleaner}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: frr-k8s-validating-webhook-configuration}
webhooks:
  - name: frrconfigurationsvalidationwebhook.metallb.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    clientConfig: {service: {name: frr-k8s-webhook-service, namespace: metallb-system, path: /validate}}
    rules: [{apiGroups: [frrk8s.metallb.io], apiVersions: [v1beta1], operations: [CREATE, UPDATE], resources: [frrconfigurations]}]
    # Nobody answers here, so what the speakers write must pass.
    matchConditions: [{name: of-others, expression: "!object.metadata.name.startsWith('metallb-')"}]
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: metallb-frr-k8s-controller}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: metallb-frr-k8s-frr-startup}
data: {daemons: bgpd=yes}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: metallb-frr-k8s-controller}
rules:
  - {apiGroups: [frrk8s.metallb.io], resources: [frrconfigurations], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: metallb-frr-k8s-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metallb-frr-k8s-controller}
subjects: [{kind: ServiceAccount, name: metallb-frr-k8s-controller, namespace: metallb-system}]
{{- end }}
