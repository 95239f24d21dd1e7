{{/*
SPDX-License-Identifier: Apache-2.0
Stops a take-over that would lose settings. The API server prunes each field that a CRD lacks, and a newer MetalLB can
have fields that our CRDs lack. `metallb check` applies the same rule in src/manifests/installed-crds.ts.
*/}}

{{/*
Not empty if a value is not the default. Takes the value, the default and their schema. The API server completes an
object's default with the defaults of its fields.
*/}}
{{- define "metallb.differsFromDefault" -}}
{{- $value := index . 0 }}
{{- $default := index . 1 }}
{{- $schema := index . 2 }}
{{- if and (kindIs "map" $value) (kindIs "map" $default) }}
{{- range $key := keys $value $default | uniq }}
{{- $field := dig "properties" $key dict $schema }}
{{- $inner := hasKey $default $key | ternary (index $default $key) (index $field "default") }}
{{- include "metallb.differsFromDefault" (list (index $value $key) $inner $field) }}
{{- end }}
{{- else if ne (toJson $value) (toJson $default) }}yes{{ end }}
{{- end }}

{{/* One line for each field of a value that we would prune. Takes the value, our schema, the installed one, and a path. */}}
{{- define "metallb.prunedFields" -}}
{{- $value := index . 0 }}
{{- $ours := index . 1 }}
{{- $installed := index . 2 }}
{{- $path := index . 3 }}
{{- if kindIs "slice" $value }}
{{- range $index, $item := $value }}
{{- include "metallb.prunedFields" (list $item (dig "items" dict $ours) (dig "items" dict $installed) (printf "%s[%d]" $path $index)) }}
{{- end }}
{{- else if kindIs "map" $value }}
{{- range $key, $inner := $value }}
{{- $innerPath := print $path "." (regexReplaceAll "[^ -~]" $key "?") }}
{{- $ourField := dig "properties" $key (get $ours "additionalProperties") $ours }}
{{- $field := dig "properties" $key (get $installed "additionalProperties") $installed }}
{{- $field = kindIs "map" $field | ternary $field dict }}
{{- if $ourField }}
{{- include "metallb.prunedFields" (list $inner $ourField $field $innerPath) }}
{{- else if include "metallb.differsFromDefault" (list $inner (index $field "default") $field) }}
{{ $innerPath }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
One line for each field that the cluster's objects of one kind would lose. Takes our CRD and the installed one. It reads
the stored version, because any other needs MetalLB's conversion webhook.
*/}}
{{- define "metallb.prunedFieldsOfKind" -}}
{{- $crd := first . }}
{{- $installed := last . }}
{{- range $version := $installed.spec.versions }}
{{- if and $version.storage $version.served }}
{{- $ours := dict }}
{{- range $crd.spec.versions }}
{{- if eq .name $version.name }}{{ $ours = dig "schema" "openAPIV3Schema" "properties" "spec" dict . }}{{ end }}
{{- end }}
{{- $theirs := dig "schema" "openAPIV3Schema" "properties" "spec" dict $version }}
{{- $kind := $installed.spec.names.kind }}
{{- range (lookup (print $installed.spec.group "/" $version.name) $kind "" "").items }}
{{- $path := printf "  %s %s/%s: spec" $kind (get .metadata "namespace") .metadata.name }}
{{- include "metallb.prunedFields" (list (get . "spec") $ours $theirs $path) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fails if our CRDs would prune a field. A CRD with the marks of crds.yaml is ours, so its objects are not read. */}}
{{- define "metallb.requireNoPruning" -}}
{{- $text := "" }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
{{- with $installed := lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" (base $path | trimSuffix ".yaml") }}
{{- $marks := list (dig "metadata" "labels" "app" "" .) (dig "metadata" "annotations" "helm.sh/resource-policy" "" .) }}
{{- if not (deepEqual $marks (list "metallb" "keep")) }}
{{- $text = print $text (include "metallb.prunedFieldsOfKind" (list ($.Files.Get $path | fromYaml) $installed)) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $lines := splitList "\n" $text | compact }}
{{- if gt (len $lines) 20 }}{{ $lines = append (slice $lines 0 20) (printf "  and %d more" (sub (len $lines) 20)) }}{{ end }}
{{- fail (printf "the CRDs of metallb-ts lack these fields, so your objects would lose them:\n\n%s\n\nNothing was changed. Use a release of metallb-ts that has the fields. If you can do without them, remove them, or set crds.allowPruning=true" (join "\n" $lines)) }}
{{- end }}
{{- end }}
