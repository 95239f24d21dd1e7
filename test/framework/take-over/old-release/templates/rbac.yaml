# SPDX-License-Identifier: Apache-2.0
# The permissions of MetalLB 0.16, whichever version this chart stands in for. The remaining Pods of metallb-ts get them
# too during a revert: their leader loses its Lease and reports an error, and their speakers cannot update
# BGPSessionStates.
{{- range $name := list "controller" "speaker" }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: metallb-{{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "metallb:{{ $name }}"}
rules:
  - {apiGroups: [""], resources: [services, namespaces], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [metallb.io], resources: [configurationstates, configurationstates/status], verbs: ["*"]}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  - {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
  {{- if eq $name "controller" }}
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
  - {apiGroups: [""], resources: [services/status], verbs: [update]}
  - apiGroups: [admissionregistration.k8s.io, apiextensions.k8s.io]
    resources: [validatingwebhookconfigurations, customresourcedefinitions]
    verbs: [list, watch]
  - apiGroups: [admissionregistration.k8s.io, apiextensions.k8s.io]
    resources: [validatingwebhookconfigurations, customresourcedefinitions]
    resourceNames:
      - metallb-webhook-configuration
      {{- range list "bfdprofiles" "bgpadvertisements" "bgppeers" "communities" "configurationstates" "ipaddresspools" "l2advertisements" }}
      - {{ . }}.metallb.io
      {{- end }}
    verbs: ["*"]
  {{- else }}
  - {apiGroups: ["", discovery.k8s.io], resources: [nodes, endpoints, endpointslices], verbs: [get, list, watch]}
  - {apiGroups: [metallb.io], resources: [servicel2statuses, servicel2statuses/status], verbs: ["*"]}
  {{- if and (semverCompare ">=0.16.0" $.Values.version) (not $.Values.native) }}
  - {apiGroups: [frrk8s.metallb.io], resources: [frrconfigurations], verbs: [get, list, watch, create, update, delete]}
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "metallb:{{ $name }}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "metallb:{{ $name }}"}
subjects: [{kind: ServiceAccount, name: metallb-{{ $name }}, namespace: metallb-system}]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: metallb-controller}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: ["*"]}
  - {apiGroups: [apps], resources: [deployments], resourceNames: [metallb-controller], verbs: [get]}
  - {apiGroups: [metallb.io], resources: [ipaddresspools/status], verbs: [update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: metallb-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: metallb-controller}
subjects: [{kind: ServiceAccount, name: metallb-controller}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: metallb-pod-lister}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
  - {apiGroups: [""], resources: [secrets, configmaps], verbs: [get, list, watch]}
  - apiGroups: [metallb.io]
    resources: [ipaddresspools, l2advertisements, bgpadvertisements, bgppeers, bfdprofiles, communities]
    verbs: [get, list, watch]
  - {apiGroups: [metallb.io], resources: [servicebgpstatuses, servicebgpstatuses/status], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: metallb-pod-lister}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: metallb-pod-lister}
subjects: [{kind: ServiceAccount, name: metallb-controller}, {kind: ServiceAccount, name: metallb-speaker}]
