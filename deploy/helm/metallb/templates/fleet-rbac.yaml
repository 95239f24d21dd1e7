{{- include "metallb.defaults" . }}
{{- if and .Values.fleet.enabled .Values.rbac.create }}
{{- $fleet := list . "fleet" }}
# The rights of the fleet controller in its own cluster. rbac.yaml has its account and the bindings.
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
  # To tell the controller and the speakers how to announce a Service.
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # To know the addresses that other clusters may not name.
  - apiGroups: [networking.k8s.io]
    resources: [servicecidrs]
    verbs: [list, watch]
  # To find out whether an object was deleted, or disappeared together with its definition.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [globalservices.fleet.metallb.io, ipaddresspools.metallb.io, bgpadvertisements.metallb.io]
    verbs: [get]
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
  # To check that routers drop the routes of strict GlobalServices in time.
  - apiGroups: [metallb.io]
    resources: [bgpadvertisements, bgpsessionstates]
    verbs: [list, watch]
  # To find out whether a pool disappeared together with the namespace.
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
  # To tell the speakers which replica issues the permits of strict GlobalServices.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [metallb-permit-issuer]
    verbs: [list, watch, create, patch]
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
  # The own Pod owns the ConfigurationState. Those of PowerDNS and HAProxy are told where to send clients.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
---
# What the fleet controllers of other clusters may do here. `kubectl metallb fleet join` gives them this account.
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
  # It shows that the fleet controller of this cluster runs.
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
