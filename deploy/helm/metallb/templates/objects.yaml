{{/*
SPDX-License-Identifier: Apache-2.0
The pools, advertisements and peers of the value `objects`.
*/}}
{{- include "metallb.defaults" . }}
{{- if include "metallb.objectNames" . | fromJsonArray }}
{{- $types := dict }}
{{- range $position, $type := include "metallb.objectKinds" . | fromYamlArray }}
{{- $_ := set $types .kind (set $type "position" $position) }}
{{- end }}
{{- $hookKinds := include "metallb.hookKinds" . | fromJsonArray }}

{{- /* The webhook's Service tells how Helm has applied the previous revision, and which entries its manifest had. */}}
{{- $service := lookup "v1" "Service" .Release.Namespace "metallb-webhook-service" }}
{{- $previous := dig "metadata" "annotations" "helm.metallb.io/objects" "" $service | splitList " " }}
{{- $isServerSide := empty $service }}
{{- range dig "metadata" "managedFields" list $service }}{{ $isServerSide = or $isServerSide (eq .operation "Apply") }}{{ end }}
{{- $isServerSide = and $isServerSide (not (hasPrefix "v3." .Capabilities.HelmVersion.Version)) }}
{{- /* A failed upgrade has changed that Service too, but Helm still compares with the installation. */}}
{{- $haveUpgradesFailed := false }}
{{- if and (not $isServerSide) (gt .Release.Revision 2) }}
{{- $first := lookup "v1" "Secret" .Release.Namespace (printf "sh.helm.release.v1.%s.v1" .Release.Name) }}
{{- $haveUpgradesFailed = eq (dig "metadata" "labels" "status" "" $first) "deployed" }}
{{- end }}

{{- range $index, $entry := .Values.objects }}
{{- if $entry }}
{{- $type := get $types .kind }}
{{- $object := omit (deepCopy $entry) "status" }}
{{- $metadata := omit $object.metadata "creationTimestamp" "generation" "managedFields" "resourceVersion" "uid" }}
{{- $annotations := $metadata.annotations | default dict }}
{{- $_ := set $metadata "namespace" $.Release.Namespace }}
{{- $_ := set $metadata "annotations" $annotations }}
{{- $_ := set $object "metadata" $metadata }}

{{- /* No tool may delete an object because it has left the list. Each has its own annotation for that. */}}
{{- $syncOptions := get $annotations "argocd.argoproj.io/sync-options" | toString | nospace | splitList "," }}
{{- $_ := set $annotations "argocd.argoproj.io/sync-options" (prepend $syncOptions "Prune=false" | compact | uniq | join ",") }}
{{- $_ := set $annotations "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- $_ := set $annotations "helm.sh/resource-policy" "keep" }}
{{- /* Helm's own annotations would not tell an entry from an object of a parent chart. */}}
{{- $_ := set $annotations "helm.metallb.io/release" $.Release.Name }}

{{- if has .kind $hookKinds }}
{{- $_ := set $annotations "helm.sh/hook" "post-install" }}
{{- $_ := set $annotations "helm.sh/hook-weight" (toString $type.position) }}
{{- /* With these, the first upgrade adopts the object. */}}
{{- $_ := set $annotations "meta.helm.sh/release-name" $.Release.Name }}
{{- $_ := set $annotations "meta.helm.sh/release-namespace" $.Release.Namespace }}
{{- $_ := set $metadata "labels" (set ($metadata.labels | default dict) "app.kubernetes.io/managed-by" "Helm") }}
{{- else if and (not $isServerSide) ($.Capabilities.APIVersions.Has (print .apiVersion "/" .kind)) }}
{{- $isStillHook := and $haveUpgradesFailed (dig "metadata" "annotations" "helm.sh/hook" "" (lookup .apiVersion .kind $.Release.Namespace .metadata.name)) }}
{{- if or $isStillHook (not (has (print .kind "/" .metadata.name) $previous)) }}
{{- with include "metallb.changeLostByAdoption" (list $ $object $type.resource) }}
{{- fail (printf "objects[%d]: without server-side apply, Helm cannot change the existing %s %s while it adopts it. Nothing was changed. %s" $index $entry.kind $entry.metadata.name .) }}
{{- end }}
{{- end }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
