{{- include "metallb.defaults" . }}
{{- if .Values.podDisruptionBudget.enabled }}
{{- range print (include "metallb.components" .) (include "metallb.servers" .) | fromYamlArray }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "metallb.object" (list $ .) }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.componentLabels" (list $ .) | nindent 4 }}
spec:
  {{- if eq . "speaker" }}
  minAvailable: 1 # Kubernetes supports nothing else for the Pods of a DaemonSet
  {{- else }}
  maxUnavailable: 1
  {{- end }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "metallb.selector" (list $ .) | nindent 6 }}
{{- end }}
{{- end }}
