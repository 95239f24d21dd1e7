{{- include "metallb.defaults" . }}
{{- if and .Values.fleet.enabled .Values.rbac.create }}
{{- $fleet := list . "fleet" }}
# RBAC permissions of the fleet controller in its own cluster. Its ServiceAccount and bindings are in rbac.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "metallb.clusterObject" $fleet }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices]
    verbs: [list, watch]
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [services, nodes]
    verbs: [list, watch]
  {{- if include "metallb.hasGuard" . }}
  # This grants nothing. The admission policies in guard.yaml recognize the account by it.
  - apiGroups: [metallb.io]
    resources: [guardedaccounts]
    resourceNames: [guard]
    verbs: [use]
  {{- end }}
  # To tell the controller and the speakers how to announce a Service.
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # To determine the addresses that other clusters may not report.
  - apiGroups: [networking.k8s.io]
    resources: [servicecidrs]
    verbs: [list, watch]
  # To distinguish the deletion of an object from the deletion of its CRD.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [globalservices.fleet.metallb.io, ipaddresspools.metallb.io]
    verbs: [get]
  # To report missing permissions. The Role has the same rule, so that the loss of either role can be reported.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # To authorise clients that read metrics by HTTPS.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "metallb.object" $fleet }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [metallb.io]
    resources: [ipaddresspools]
    verbs: [list, watch]
  # To distinguish the deletion of a pool from the deletion of the namespace.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [{{ .Release.Namespace }}]
    verbs: [get]
  # The kubeconfigs of the other clusters.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [metallb-fleet]
    verbs: [get, watch, update]
  # To publish which clusters it can read, for `kubectl metallb fleet status`.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [metallb-fleet-report]
    verbs: [create, patch]
  # To report pools that overlap with those of other clusters.
  - apiGroups: [metallb.io]
    resources: [configurationstates]
    verbs: [create]
  - apiGroups: [metallb.io]
    resources: [configurationstates]
    resourceNames: [fleet]
    verbs: [list, watch]
  - apiGroups: [metallb.io]
    resources: [configurationstates/status]
    resourceNames: [fleet]
    verbs: [patch]
  # To report missing permissions, also after the loss of the ClusterRole.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # The controller's Pod owns the ConfigurationState. The PowerDNS and HAProxy Pods are listed in order to configure them.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
---
# Permissions of remote fleet controllers in this cluster. `kubectl metallb fleet join` gives them this ServiceAccount.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-fleet-reader
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices]
    verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: metallb-fleet-reader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [metallb.io]
    resources: [ipaddresspools]
    verbs: [list, watch]
  # The Lease shows that this cluster's fleet controller is running.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [metallb-fleet]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: metallb-fleet-reader
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metallb-fleet-reader}
subjects:
  - {kind: ServiceAccount, name: metallb-fleet-reader, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: metallb-fleet-reader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: metallb-fleet-reader}
subjects:
  - {kind: ServiceAccount, name: metallb-fleet-reader, namespace: {{ .Release.Namespace }}}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: metallb-fleet-reader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
# Kubernetes fills in a token, which is valid until this Secret is deleted.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: metallb-fleet-reader
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
  annotations: {kubernetes.io/service-account.name: metallb-fleet-reader}
{{- end }}
