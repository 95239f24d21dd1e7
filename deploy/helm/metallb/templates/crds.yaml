{{- include "metallb.defaults" . }}
{{- if .Values.crds.enabled }}
{{- if not .Values.crds.allowPruning }}{{ include "metallb.requireNoPruning" . }}{{ end }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- $crd := $.Files.Get $path | fromYaml }}
{{- if not $.Values.plainManifests }}
{{- $_ := set $crd.metadata "labels" (include "metallb.labels" $ | fromYaml) }}
{{- $_ := set $crd.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- end }}
{{- with $crd.spec.conversion }}
{{- $_ := set .webhook.clientConfig.service "namespace" $.Release.Namespace }}
{{- end }}
---
{{ toYaml $crd }}
{{- end }}
{{- end }}
