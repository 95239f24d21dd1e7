{{/*
SPDX-License-Identifier: Apache-2.0
Helpers for the value `objects`, whose items are called entries. docs/dev/design/chart.md gives the reasons.
*/}}

{{/* The supported kinds as YAML. A kind refers only to kinds before it. */}}
{{- define "metallb.objectKinds" -}}
- {kind: BFDProfile, apiVersion: metallb.io/v1beta1, resource: bfdprofiles.metallb.io}
- {kind: Community, apiVersion: metallb.io/v1beta1, resource: communities.metallb.io}
- {kind: BGPPeer, apiVersion: metallb.io/v1beta2, resource: bgppeers.metallb.io}
- {kind: IPAddressPool, apiVersion: metallb.io/v1beta1, resource: ipaddresspools.metallb.io}
- {kind: BGPAdvertisement, apiVersion: metallb.io/v1beta1, resource: bgpadvertisements.metallb.io}
- {kind: L2Advertisement, apiVersion: metallb.io/v1beta1, resource: l2advertisements.metallb.io}
{{- end }}

{{/* Why an entry cannot be rendered, or nothing. Takes the context, the entry, and the apiVersion of each kind. */}}
{{- define "metallb.objectMistake" -}}
{{- $ := first . }}
{{- $entry := include "metallb.section" (index . 1) | fromYaml }}
{{- $metadata := include "metallb.section" $entry.metadata | fromYaml }}
{{- $apiVersion := get (last .) (toString $entry.kind) }}
{{- if not $entry.kind -}}
the kind is missing; write a whole object, with apiVersion, kind, metadata and spec
{{- else if not $apiVersion -}}
the kind {{ $entry.kind }} is not supported; apply it with kubectl
{{- else if ne (toString $entry.apiVersion) $apiVersion -}}
{{- /* A BGPPeer of v1beta1 would need the conversion webhook, which does not run yet during an installation. */ -}}
the apiVersion is {{ $entry.apiVersion | default "missing" }}; write {{ $apiVersion }} for this {{ $entry.kind }}
{{- else if not $metadata.name -}}
metadata.name is missing; give this {{ $entry.kind }} a name
{{- else if not (kindIs "string" $metadata.name) -}}
metadata.name is {{ toJson $metadata.name }}, which is not a string; put it in quotes
{{- else if ne (toString ($metadata.namespace | default $.Release.Namespace)) $.Release.Namespace -}}
the namespace is {{ $metadata.namespace }}, but the object takes effect only in {{ $.Release.Namespace }}; remove metadata.namespace
{{- else if not (and (kindIs "map" ($metadata.labels | default dict)) (kindIs "map" ($metadata.annotations | default dict))) -}}
metadata.labels and metadata.annotations must be maps, such as {team: shop}
{{- else if ($metadata.annotations | default dict | keys | has "helm.sh/hook") -}}
Helm deletes a hook each time before it creates it; remove the annotation helm.sh/hook
{{- else if and (compact $.Values.addresses) (eq $metadata.name "default") (has $entry.kind (list "IPAddressPool" "L2Advertisement")) -}}
the controller creates the {{ $entry.kind }} default from the value addresses; choose another name, or empty that value
{{- end }}
{{- end }}

{{/* A JSON list with KIND/NAME of each entry. Fails for an entry that cannot be rendered. */}}
{{- define "metallb.objectNames" -}}
{{- $apiVersions := dict }}
{{- range include "metallb.objectKinds" . | fromYamlArray }}{{ $_ := set $apiVersions .kind .apiVersion }}{{ end }}
{{- $indexes := dict }}
{{- range $index, $entry := .Values.objects }}
{{- if $entry }}{{/* --set 'objects={}' yields one empty string */}}
{{- with include "metallb.objectMistake" (list $ $entry $apiVersions) }}
{{- fail (printf "objects[%d]: %s" $index .) }}
{{- end }}
{{- $name := print .kind "/" .metadata.name }}
{{- if hasKey $indexes $name }}
{{- fail (printf "objects[%d]: %s %s is already objects[%d]; remove or rename one of them" $index .kind .metadata.name (get $indexes $name)) }}
{{- end }}
{{- $_ := set $indexes $name $index }}
{{- end }}
{{- end }}
{{- keys $indexes | sortAlpha | toJson }}
{{- end }}

{{/* `yes` while Helm installs into a cluster. `helm template`, and thus Argo CD, finds no namespace. */}}
{{- define "metallb.isInstallingIntoCluster" -}}
{{- if and .Release.IsInstall (lookup "v1" "Namespace" "" "default") }}yes{{ end }}
{{- end }}

{{/* A JSON list of the kinds whose entries are hooks, because Helm cannot create a CRD and its objects in one step. */}}
{{- define "metallb.hookKinds" -}}
{{- $missing := list }}
{{- range include "metallb.objectKinds" . | fromYamlArray }}
{{- if not ($.Capabilities.APIVersions.Has (print .apiVersion "/" .kind)) }}{{ $missing = append $missing .kind }}{{ end }}
{{- end }}
{{- if and $missing .Values.crds.enabled (compact .Values.objects) (include "metallb.isInstallingIntoCluster" .) }}
{{- toJson $missing }}
{{- else -}}
[]
{{- end }}
{{- end }}

{{/*
KIND/NAME of the entries that are no hooks, separated by spaces. The webhook's Service carries them in an annotation,
because a template cannot read the manifest of the previous revision.
*/}}
{{- define "metallb.objectsInManifest" -}}
{{- $hookKinds := include "metallb.hookKinds" . | fromJsonArray }}
{{- $names := list }}
{{- range include "metallb.objectNames" . | fromJsonArray }}
{{- if not (has (dir .) $hookKinds) }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- join " " $names }}
{{- end }}

{{/*
What Helm would not write to an existing object, as an instruction, or nothing. Without server-side apply, Helm adopts a
custom resource as it is, and later sends only what changes between revisions. Takes the context, the object and its CRD's name.
*/}}
{{- define "metallb.changeLostByAdoption" -}}
{{- $ := first . }}
{{- $object := index . 1 }}
{{- $resource := last . }}
{{- with $live := lookup $object.apiVersion $object.kind $.Release.Namespace $object.metadata.name }}
{{- $schema := dict }}
{{- range ($.Files.Get (printf "files/crds/%s.yaml" $resource) | fromYaml).spec.versions }}
{{- if .storage }}{{ $schema = .schema.openAPIV3Schema.properties.spec }}{{ end }}
{{- end }}
{{- $labels := list }}
{{- range list $live $object }}
{{- $labels = append $labels (omit (.metadata.labels | default dict) "app.kubernetes.io/managed-by" "helm.toolkit.fluxcd.io/name" "helm.toolkit.fluxcd.io/namespace") }}
{{- end }}
{{- $annotations := list }}
{{- range $key, $value := $object.metadata.annotations }}
{{- if ne (dig "metadata" "annotations" $key "" $live) (toString $value) }}
{{- $annotations = append $annotations (printf "%s=%v" $key $value | replace "'" `'\''` | squote) }}
{{- end }}
{{- end }}
{{- $isSpecChanged := include "metallb.differsFromDefault" (list ($live.spec | default dict) ($object.spec | default dict) $schema) }}
{{- if or $isSpecChanged (not (deepEqual (first $labels) (last $labels))) -}}
First run Helm with the spec and the labels that the cluster has, for example with --reuse-values and no other values. Then make your change
{{- else if $annotations -}}
Run this command, and then Helm again:

kubectl -n {{ $.Release.Namespace }} annotate --overwrite {{ $resource }} {{ $object.metadata.name }} {{ join " " $annotations }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The note about the objects that were entries of this release, and are none now. It lists an object before those that it
refers to. Without rbac.create, the lookups may be forbidden, which would end the installation.
*/}}
{{- define "metallb.formerObjectsNotice" -}}
{{- $names := include "metallb.objectNames" . | fromJsonArray }}
{{- $commands := list }}
{{- range $type := include "metallb.objectKinds" . | fromYamlArray | reverse }}
{{- if and (or $names $.Values.rbac.create) ($.Capabilities.APIVersions.Has (print .apiVersion "/" .kind)) }}
{{- range (lookup .apiVersion .kind $.Release.Namespace "").items }}
{{- $release := dig "metadata" "annotations" "helm.metallb.io/release" "" . }}
{{- if and (eq $release $.Release.Name) (not (has (print $type.kind "/" .metadata.name) $names)) }}
{{- $commands = append $commands (printf "kubectl -n %s delete %s %s" $.Release.Namespace $type.resource .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with $commands }}

The objects below have left the value objects, but stay in effect. If you have dropped them by mistake, add them again. To keep
one without this note, remove its annotation helm.metallb.io/release. To delete them, run:

{{ join "\n" . }}
{{- end }}
{{- end }}
