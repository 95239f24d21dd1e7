{{/*
SPDX-License-Identifier: Apache-2.0
Helm deletes what an earlier release rendered and a later one does not. What must survive an upgrade over MetalLB's chart
is therefore rendered here as it is in the cluster. Without a cluster, as in `helm template`, this renders nothing.
*/}}

{{/* `yes` for an object that belongs to this release. Takes the context and the object. */}}
{{- define "metallb.isOfRelease" -}}
{{- $annotations := (last .).metadata.annotations | default dict }}
{{- $owner := list (get $annotations "meta.helm.sh/release-namespace") (get $annotations "meta.helm.sh/release-name") }}
{{- deepEqual $owner (list (first .).Release.Namespace (first .).Release.Name) | ternary "yes" "" }}
{{- end }}

{{/* The object without the fields that were filled in later, such as Secret data. Takes the object, its kind, and annotations. */}}
{{- define "metallb.asItIs" -}}
{{- $object := index . 0 }}
{{- $metadata := pick $object.metadata "name" "namespace" "labels" }}
{{- with index . 2 }}{{ $_ := set $metadata "annotations" . }}{{ end }}
{{- $what := dict "apiVersion" (index . 1 | splitList " " | first) "kind" (index . 1 | splitList " " | last) }}
{{- $filledIn := eq $what.kind "Secret" | ternary "data" "status" }}
{{- merge $what (dict "metadata" $metadata) (omit $object "metadata" "status" "secrets" $filledIn) | toYaml }}
{{- end }}

{{/* The name of the DaemonSet in which MetalLB 0.16 has its BGP sessions, if this release still has it. */}}
{{- define "metallb.oldFrr" -}}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apps/v1" "DaemonSet" .Release.Namespace "").items }}
{{- if and (hasSuffix "frr-k8s" .metadata.name) (include "metallb.isOfRelease" (list $ .)) }}{{ .metadata.name }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The name from "metallb.oldFrr", if the controllers should remove that DaemonSet. They must not if users have their own
FRRConfigurations. An FRRConfiguration counts as MetalLB's only if it is named `metallb-NODE` and selects that node.
*/}}
{{- define "metallb.retiredFrr" -}}
{{- with include "metallb.oldFrr" . }}
{{- $own := list }}
{{- range (lookup "frrk8s.metallb.io/v1beta1" "FRRConfiguration" $.Release.Namespace "").items }}
{{- $node := dig "spec" "nodeSelector" "matchLabels" "kubernetes.io/hostname" "" . }}
{{- if ne .metadata.name (print "metallb-" $node) }}{{ $own = append $own .metadata.name }}{{ end }}
{{- end }}
{{- if not $own }}{{ . }}{{ end }}
{{- end }}
{{- end }}

{{/*
Not empty if the speakers' DaemonSet, or a Pod with their account, is still MetalLB's. The speakers of both charts have
the label `app.kubernetes.io/component`, but only ours also have `component`.
*/}}
{{- define "metallb.hasOldSpeaker" -}}
{{- if .Release.IsUpgrade }}
{{- $account := include "metallb.serviceAccount" (list . "speaker") }}
{{- $daemonSet := lookup "apps/v1" "DaemonSet" .Release.Namespace (include "metallb.object" (list . "speaker")) }}
{{- $pods := (lookup "v1" "Pod" .Release.Namespace "").items | default list }}
{{- range append $pods (dig "spec" "template" dict $daemonSet) }}
{{- $labels := dig "metadata" "labels" dict . }}
{{- $isOld := and (eq (get $labels "app.kubernetes.io/component") "speaker") (not (hasKey $labels "component")) }}
{{- if and $isOld (eq (dig "spec" "serviceAccountName" "" .) $account) }}yes{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Binds the Role and the ClusterRole of one name to a component. Takes the context, the name and the component. */}}
{{- define "metallb.bindRoles" -}}
{{- $context := first . }}
{{- $name := index . 1 }}
{{- $account := include "metallb.serviceAccount" (list $context (last .)) }}
{{- range list "" "Cluster" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ . }}RoleBinding
metadata:
  name: {{ $name }}
  {{- if not . }}
  namespace: {{ $context.Release.Namespace }}
  {{- end }}
  labels: {{ include "metallb.labels" $context | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ . }}Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ $context.Release.Namespace }}}
{{- end }}
{{- end }}

{{- include "metallb.defaults" . }}
{{- if .Release.IsUpgrade }}
{{- range (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "").items }}
{{- $isRendered := and $.Values.crds.enabled ($.Files.Get (printf "files/crds/%s.yaml" .metadata.name)) }}
{{- if and (has .spec.group (list "metallb.io" "frrk8s.metallb.io")) (include "metallb.isOfRelease" (list $ .)) (not $isRendered) }}
---
{{ include "metallb.asItIs" (list . "apiextensions.k8s.io/v1 CustomResourceDefinition" (dict "helm.sh/resource-policy" "keep")) }}
{{- end }}
{{- end }}
{{- end }}
{{- with include "metallb.oldFrr" . }}
---
{{ include "metallb.asItIs" (list (lookup "apps/v1" "DaemonSet" $.Release.Namespace .) "apps/v1 DaemonSet" (dict "metallb.io/retired-by" $.Chart.Name)) }}
{{- range $what := list
  "v1 ConfigMap" "v1 Secret" "v1 Service" "v1 ServiceAccount" "apps/v1 Deployment"
  "rbac.authorization.k8s.io/v1 Role" "rbac.authorization.k8s.io/v1 RoleBinding"
  "rbac.authorization.k8s.io/v1 ClusterRole" "rbac.authorization.k8s.io/v1 ClusterRoleBinding"
  "admissionregistration.k8s.io/v1 ValidatingWebhookConfiguration"
}}
{{- $isGlobal := regexMatch "Cluster|Configuration" $what }}
{{- $kind := splitList " " $what }}
{{- range (lookup (first $kind) (last $kind) ($isGlobal | ternary "" $.Release.Namespace) "").items }}
{{- if and (contains "frr-k8s" .metadata.name) (include "metallb.isOfRelease" (list $ .)) }}
---
{{ include "metallb.asItIs" (list . $what dict) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with include "metallb.retiredFrr" . }}
{{- $name := printf "%s-retire-frr" (include "metallb.fullname" $) }}
---
# RBAC permissions that the leading controller needs to remove the old FRR from the nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels: {{ include "metallb.labels" $ | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [daemonsets]
    resourceNames: [{{ . }}]
    verbs: [get, patch, delete]
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [{{ . }}-statuscleaner]
    verbs: [delete]
  - apiGroups: [frrk8s.metallb.io]
    resources: [frrconfigurations] # those that MetalLB's speakers wrote
    verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{ include "metallb.labels" $ | nindent 4 }}
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [validatingwebhookconfigurations]
    resourceNames: [frr-k8s-validating-webhook-configuration]
    verbs: [delete]
{{- include "metallb.bindRoles" (list $ $name "controller") }}
{{- end }}
{{- if and .Values.rbac.create (include "metallb.hasOldSpeaker" .) }}
{{- $name := printf "%s-take-over" (include "metallb.fullname" .) }}
---
# The permissions that MetalLB's speakers would otherwise lose before they are replaced. Those for Secrets, and for
# reads that their caches answer, are left out. Our speakers share the account, so the first upgrade that finds no
# speaker of MetalLB removes these roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{ include "metallb.labels" . | nindent 4 }}
rules:
  # These hold the nodes' routes. The rule is cluster-wide, because an external frr-k8s has them in another namespace.
  - apiGroups: [frrk8s.metallb.io]
    resources: [frrconfigurations]
    verbs: [get, list, watch, create, update, delete]
  - apiGroups: [""]
    resources: [services, endpoints, nodes, namespaces]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{ include "metallb.labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, watch]
  - apiGroups: [metallb.io]
    resources:
      {{- range list "servicel2statuses" "servicebgpstatuses" "configurationstates" }}
      - {{ . }}
      - {{ . }}/status
      {{- end }}
    verbs: [get, update, patch]
{{- include "metallb.bindRoles" (list . $name "speaker") }}
{{- end }}
