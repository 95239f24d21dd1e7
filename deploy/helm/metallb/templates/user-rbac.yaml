{{- include "metallb.defaults" . }}
{{- /* The rules that read the installation and expose no credentials. BGPPeers are missing: they can hold passwords. */}}
{{- define "metallb.stateRules" -}}
- apiGroups: [metallb.io]
  resources:
    - ipaddresspools
    - l2advertisements
    - bgpadvertisements
    - bfdprofiles
    - communities
    - configurationstates
    - servicel2statuses
    - servicebgpstatuses
    - bgpsessionstates
  verbs: [get, list, watch]
- apiGroups: [ipam.metallb.io]
  resources: [addressreservations]
  verbs: [get, list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [metallb-controller, metallb-fleet]
  verbs: [get]
{{- end }}
{{- define "metallb.clusterStateRules" -}}
- apiGroups: [fleet.metallb.io]
  resources: [globalservices]
  verbs: [get, list, watch]
# The CLI finds the namespace of the installation in this CRD.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [bgppeers.metallb.io]
  verbs: [get]
{{- end }}
{{- define "metallb.operatorMarkerRule" -}}
# This resource does not exist. The admission policy recognizes the holders of this role by it.
- apiGroups: [metallb.io]
  resources: [operators]
  verbs: [use]
{{- end }}
{{- if .Values.rbac.create }}
{{- $hasPolicy := semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
# Roles for the users of kubectl metallb (docs/guides/cli.md). The chart binds them to nobody.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-aggregate-to-view
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  {{- include "metallb.stateRules" . | nindent 2 }}
  {{- include "metallb.clusterStateRules" . | nindent 2 }}
{{- range $role := list "viewer" "operator" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-{{ $role }}
  labels:
    {{- include "metallb.labels" $ | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [services, nodes, namespaces, events]
    verbs: [get, list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [get, list]
  - apiGroups: [networking.k8s.io]
    resources: [servicecidrs, networkpolicies]
    verbs: [get, list]
  # For fleet check, which finds the pools in any namespace.
  - apiGroups: [metallb.io]
    resources: [ipaddresspools]
    verbs: [get, list]
  {{- include "metallb.clusterStateRules" $ | nindent 2 }}
  {{- if and (eq $role "operator") $hasPolicy }}
  # To set annotations. Whoever can change a Node's labels can attract Pods to it, so these rules exist only together
  # with the admission policy below.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices]
    verbs: [patch]
  {{- include "metallb.operatorMarkerRule" $ | nindent 2 }}
  {{- end }}
---
# Pods and their logs can contain credentials, so they are readable only in this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: metallb-{{ $role }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "metallb.labels" $ | nindent 4 }}
rules:
  {{- include "metallb.stateRules" $ | nindent 2 }}
  - apiGroups: [""]
    resources: [pods, serviceaccounts]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [get, list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [metallb-controller-report, metallb-fleet-report, metallb-last-valid]
    verbs: [get]
  {{- if eq $role "operator" }}
  # For move.
  - apiGroups: [ipam.metallb.io]
    resources: [addressreservations]
    verbs: [create, patch, delete]
  # For the live API: the proxy to one port of the controller, and tokens of an account without permissions.
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:{{ include "metallb.service" (list $ "controller") }}:metricshttps"]
    verbs: [get]
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: [metallb-cli]
    verbs: [create]
  {{- include "metallb.operatorMarkerRule" $ | nindent 2 }}
  {{- end }}
{{- end }}
{{- if $hasPolicy }}
---
# Narrows the writes of the role metallb-operator to what the CLI needs. RBAC cannot limit fields.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: metallb-operator
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: ['', fleet.metallb.io]
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [nodes, globalservices]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE]
        resources: [serviceaccounts/token]
        resourceNames: [metallb-cli]
        scope: '*'
  # The role does not grant update, so a user who has it, such as an administrator or a kubelet, has it from elsewhere.
  # The second check names the request's namespace, so that it also finds a role that is bound only there.
  matchConditions:
    - name: operators
      expression: >-
        !authorizer.requestResource.check('update').allowed() &&
        authorizer.group('metallb.io').resource('operators')
        .namespace(has(request.namespace) ? request.namespace : '').check('use').allowed()
  variables:
    - {name: both, expression: '[dyn(object), dyn(oldObject)]'}
    # Parts of the object: the new value, the old value, and the fields that may change.
    - name: parts
      expression: >-
        [variables.both + [dyn(['metadata'])],
        variables.both.map(o, o.metadata) + [dyn(['annotations', 'managedFields', 'resourceVersion'])],
        variables.both.map(o, o.metadata.?annotations.orValue({}))
        + [dyn(['metallb.io/drain', 'metallb.io/failback', 'fleet.metallb.io/drain', 'fleet.metallb.io/switched-to'])]]
  validations:
    - expression: >-
        request.operation != 'UPDATE' ||
        variables.parts.all(part, part[0].all(key, key in part[2] || key in part[1] && part[0][key] == part[1][key])
        && part[1].all(key, key in part[2] || key in part[0]))
      message: the role metallb-operator may only change the annotations that kubectl metallb sets
      reason: Forbidden
    # A token for the API server would have the permissions of the group system:serviceaccounts.
    - expression: >-
        request.operation != 'CREATE' || variables.both[0].spec.expirationSeconds <= 600 &&
        size(variables.both[0].spec.audiences) > 0 &&
        variables.both[0].spec.audiences.all(audience, audience.startsWith('metallb.io/'))
      message: the role metallb-operator may only request tokens for the metallb-ts daemons, for at most 10 minutes
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: metallb-operator
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  policyName: metallb-operator
  validationActions: [Deny]
{{- end }}
{{- end }}
