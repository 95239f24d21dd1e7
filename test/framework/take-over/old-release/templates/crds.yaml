# SPDX-License-Identifier: Apache-2.0
# The definitions belong to the release: a chart without them deletes them, and every object with them.
{{- $since := dict
  "bfdprofiles" (list "BFDProfile" "0.13.0")
  "bgpadvertisements" (list "BGPAdvertisement" "0.13.0")
  "bgppeers" (list "BGPPeer" "0.13.0")
  "communities" (list "Community" "0.13.0")
  "ipaddresspools" (list "IPAddressPool" "0.13.0")
  "l2advertisements" (list "L2Advertisement" "0.13.0")
  "servicel2statuses" (list "ServiceL2Status" "0.14.0")
  "configurationstates" (list "ConfigurationState" "0.15.0")
  "servicebgpstatuses" (list "ServiceBGPStatus" "0.15.0")
}}
{{- if semverCompare "<0.14.0" .Values.version }}{{ $_ := set $since "addresspools" (list "AddressPool" "0.13.0") }}{{ end }}
{{- range $plural, $what := $since }}
{{- if semverCompare (printf ">=%s" (last $what)) $.Values.version }}
{{- $versions := list "v1beta1" }}
{{- if eq $plural "bgppeers" }}{{ $versions = list "v1beta1" "v1beta2" }}{{ end }}
{{- if eq $plural "addresspools" }}{{ $versions = list "v1alpha1" "v1beta1" }}{{ end }}
---
{{ include "crd" (dict "group" "metallb.io" "plural" $plural "kind" (first $what) "version" $.Values.version "versions" $versions) }}
{{- end }}
{{- end }}
{{- if and (semverCompare ">=0.16.0" .Values.version) (not .Values.native) }}
{{- range $plural, $kind := dict "frrconfigurations" "FRRConfiguration" "frrnodestates" "FRRNodeState" "bgpsessionstates" "BGPSessionState" "frrk8sconfigurations" "FRRK8sConfiguration" }}
---
{{ include "crd" (dict "group" "frrk8s.metallb.io" "plural" $plural "kind" $kind "versions" (list "v1beta1")) }}
{{- end }}
{{- end }}
{{- define "crd" -}}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: {{ .plural }}.{{ .group }}
spec:
  group: {{ .group }}
  scope: Namespaced
  names: {plural: {{ .plural }}, singular: {{ lower .kind }}, kind: {{ .kind }}, listKind: {{ .kind }}List}
  {{- if eq .plural "bgppeers" }}
  conversion:
    strategy: Webhook
    webhook:
      conversionReviewVersions: [v1beta1, v1beta2]
      clientConfig:
        service: {name: metallb-webhook-service, namespace: metallb-system, path: /convert}
        {{- if semverCompare "<0.15.0" .version }}{{/* a placeholder, which the controller replaces and then owns */}}
        caBundle: {{ (genCA "placeholder" 1).Cert | b64enc }}
        {{- end }}
  {{- end }}
  versions:
    {{- range $version := .versions }}
    - name: {{ $version }}
      served: true
      storage: {{ eq $version (last $.versions) }}
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          x-kubernetes-preserve-unknown-fields: true
          {{- if eq $.plural "bgpadvertisements" }}
          # MetalLB has the same defaults as we do, so an object reads the same before and after a revert.
          properties:
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                aggregationLength: {type: integer, default: 32}
                aggregationLengthV6: {type: integer, default: 128}
          {{- end }}
          {{- if eq $.plural "configurationstates" }}
          # Our daemons write to this schema during a revert, and server-side apply depends on the list's type.
          properties:
            status:
              type: object
              properties:
                result: {type: string}
                errorSummary: {type: string}
                conditions:
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items: {type: object, required: [type], properties: {type: {type: string}}, x-kubernetes-preserve-unknown-fields: true}
          {{- end }}
    {{- end }}
{{- end }}
