{{- include "metallb.defaults" . }}
{{- if and .Values.fleet.enabled .Values.fleet.externalDNS.enabled .Values.rbac.create }}
{{- $name := printf "%s-external-dns" (include "metallb.clusterObject" (list . "fleet")) }}
# Lets the fleet controller publish hostnames through ExternalDNS.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [externaldns.k8s.io]
    resources: [dnsendpoints]
    verbs: [list, create, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "metallb.serviceAccount" (list . "fleet") }}, namespace: {{ .Release.Namespace }}}
{{- end }}
