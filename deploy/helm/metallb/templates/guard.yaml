{{/* `yes` if the policies of this file are installed. */}}
{{- define "metallb.hasGuard" -}}
{{- if and .Values.rbac.create (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}yes{{ end }}
{{- end }}

{{/*
CEL: whether the changes of labels and annotations may come from a mutating webhook. A webhook adds or changes keys of other
domains than ours. On a Service, whose keys instruct many programs, the request itself must not have set them: the API server
records that in managedFields before it calls the webhooks. Takes the keys that the controllers do write, as a CEL list.
*/}}
{{- define "metallb.keepsLabelsAndAnnotations" -}}
['labels', 'annotations'].all(field, [variables.both.map(o, o.metadata[?field].orValue({}))].all(pair,
pair.all(keys, keys.all(key, pair[0][?key] == pair[1][?key] || key in {{ . }} ||
key in pair[0] && !key.contains('metallb.') &&
(request.kind.kind != 'Service' || !variables.both[0].metadata.?managedFields.orValue([]).exists(entry,
entry.?subresource.orValue('') == 'status' && entry.?fieldsV1[?'f:metadata'][?('f:' + field)][?('f:' + key)].hasValue()))))))
{{- end }}

{{- include "metallb.defaults" . }}
{{- if include "metallb.hasGuard" . }}
{{- $name := include "metallb.clusterObject" (list . "guard") | replace ":" "-" }}
{{- $user := printf "system:serviceaccount:%s:" .Release.Namespace }}
{{- $controller := printf "'%s%s'" $user (include "metallb.serviceAccount" (list . "controller")) }}
{{- $fleet := printf "'%s%s'" $user (include "metallb.serviceAccount" (list . "fleet")) }}
{{- $marker := "authorizer.group('metallb.io').resource('guardedaccounts')" }}
{{- $hasMarker := printf "request.userInfo.username.startsWith('system:serviceaccount:') && %[1]s.name('guard').check('use').allowed() && !%[1]s.check('use').allowed()" $marker }}
{{- $stolen := "metallb-ts never does this, so somebody else may have the token of this account (SECURITY.md)" }}
# RBAC limits which objects the controllers may change. This policy also limits which fields, in case an attacker steals a
# token. Kubernetes before 1.30 cannot check it (SECURITY.md).
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  # With the defaults of the API server. Without them, kubectl and GitOps tools always find a difference.
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [admissionregistration.k8s.io, apiextensions.k8s.io]
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [validatingwebhookconfigurations, customresourcedefinitions]
        scope: '*'
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [UPDATE]
        resources: [services/status]
        scope: '*'
      - apiGroups: ['', metallb.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [secrets, communities]
        scope: '*'
      - apiGroups: [ipam.metallb.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE, DELETE]
        resources: [addressreservations]
        scope: '*'
  # kustomize renames accounts in role bindings, but not in CEL. So the controllers' ClusterRoles also have a marker: a
  # permission for one name of a resource that does not exist. An account with a wildcard has it for all names.
  matchConditions:
    - name: controllers
      expression: >-
        request.userInfo.username in [{{ $controller }}, {{ $fleet }}] ||
        {{ $hasMarker }}
  variables:
    - {name: both, expression: '[dyn(object), dyn(oldObject)]'}
    - name: conversions
      expression: variables.both.map(o, o.?spec.?conversion.?webhook.orValue({}))
    # The new and the old version of each webhook.
    - name: webhooks
      expression: >-
        variables.both[0].?webhooks.orValue([]).map(now,
        [now, (variables.both[1].webhooks.filter(old, old.name == now.name) + [{}])[0]])
    # Parts of the object: the new value, the old value, and the fields that may change. Further rules restrict those fields.
    - name: parts
      expression: >-
        [variables.both + [dyn(['metadata', 'webhooks', 'spec', 'status', 'data'])],
        variables.both.map(o, o.metadata) + [dyn(['labels', 'annotations', 'generation', 'managedFields', 'resourceVersion'])],
        variables.both.map(o, o.?spec.orValue({})) + [dyn(['conversion'])],
        variables.both.map(o, o.?spec.?conversion.orValue({})) + [dyn(['webhook'])],
        variables.conversions + [dyn(['clientConfig'])],
        variables.conversions.map(c, c.?clientConfig.orValue({})) + [dyn(['caBundle'])]]
        + variables.webhooks.map(pair, pair + [dyn(['clientConfig'])])
        + variables.webhooks.map(pair, pair.map(w, w.?clientConfig.orValue({})) + [dyn(['caBundle', 'service'])])
        + variables.webhooks.map(pair, pair.map(w, w.?clientConfig.?service.orValue({})) + [dyn(['path'])])
  validations:
    # The controller's dry run (src/controller/report/guard-probe.ts). RBAC never denies with this reason.
    - expression: request.kind.kind != 'Community' || request.name != 'metallb-guard-probe'
      message: this is the expected result of the dry run with which the controller checks that this policy applies to it
      reason: Invalid
    - expression: >-
        oldObject == null || object == null ||
        {{- include "metallb.keepsLabelsAndAnnotations" "['metallb.io/ip-allocated-from-pool', 'metallb.universe.tf/ip-allocated-from-pool', 'fleet.metallb.io/address', 'fleet.metallb.io/rank']" | nindent 8 }}
      message: {{ $stolen }}
      reason: Forbidden
    - expression: >-
        oldObject == null || object == null || size(variables.webhooks) == size(variables.both[1].?webhooks.orValue([])) &&
        variables.parts.all(part, part[0].all(key, key in part[2] || key in part[1] && part[0][key] == part[1][key])
        && part[1].all(key, key in part[2] || key in part[0]))
      message: {{ $stolen }}
      reason: Forbidden
    - expression: >-
        oldObject == null || request.kind.kind == 'AddressReservation' || variables.both[0].?status == variables.both[1].?status ||
        (request.userInfo.username == {{ $controller }} ||
        request.userInfo.username != {{ $fleet }} && {{ $marker }}.name('guard').check('allocate').allowed()) &&
        variables.both[0].?status.?loadBalancer.?ingress.orValue([]).all(one, !has(one.hostname))
      message: only the controller gives a Service addresses, and never a hostname (SECURITY.md)
      reason: Forbidden
    # Kubernetes would fill in a token of any ServiceAccount. With this label, the fleet controller would treat a Secret as the
    # credentials of another cluster.
    - expression: >-
        oldObject != null || object.kind == 'AddressReservation' || (object.kind == 'Community' ? request.dryRun : object.type == 'Opaque' &&
        object.metadata.name in ['{{ include "metallb.memberlistSecret" . }}', 'metallb-webhook-cert', 'metallb-bgp-passwords'
        {{- if include "metallb.servers" . }}, '{{ include "metallb.controlSecret" . }}'{{ end }}] &&
        !('fleet.metallb.io/cluster' in object.metadata.?labels.orValue({})))
      message: {{ $stolen }}
      reason: Forbidden
    # Helm would treat such a Secret as a release, whose values the next upgrade keeps.
    - expression: request.kind.kind != 'Secret' || variables.both[0].metadata.?labels[?'owner'].orValue('') != 'helm'
      message: {{ $stolen }}
      reason: Forbidden
    # Only administrators create and delete reservations. The controller's retention records have no spec.
    - expression: >-
        request.kind.kind != 'AddressReservation' || request.operation == 'UPDATE' ||
        request.name.startsWith('service.') && (object == null || !has(variables.both[0].spec))
      message: {{ $stolen }}
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- if include "metallb.addresses" . }}
---
# With the value `addresses`, the controller may write one field of the two objects that it has created, and no other
# pool or advertisement. This holds even for a user's object that is also named `default`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}-default-pool
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: [metallb.io]
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [ipaddresspools, l2advertisements]
        scope: '*'
  matchConditions:
    - name: controller
      expression: >-
        request.userInfo.username == {{ $controller }} ||
        {{ $hasMarker }}
  variables:
    - {name: both, expression: "[dyn(object), oldObject == null ? dyn({'metadata': {}}) : dyn(oldObject)]"}
    - {name: new, expression: dyn(object)}
    - {name: old, expression: dyn(oldObject)}
    - {name: field, expression: "request.kind.kind == 'IPAddressPool' ? 'addresses' : 'ipAddressPools'"}
  validations:
    - expression: >-
        variables.new.metadata.name == 'default' &&
        [variables.new, variables.old].all(o, o == null || o.metadata.?labels[?'app.kubernetes.io/managed-by'].orValue('') == 'metallb-controller')
      message: {{ $stolen }}
      reason: Forbidden
    # One of our annotations would let the pool replace another one.
    - expression: >-
        {{- include "metallb.keepsLabelsAndAnnotations" "['app.kubernetes.io/managed-by']" | nindent 8 }}
      message: {{ $stolen }}
      reason: Forbidden
    - expression: >-
        oldObject != null ||
        variables.new.?spec.orValue({}).all(key, key in [variables.field, 'autoAssign', 'avoidBuggyIPs'])
      message: {{ $stolen }}
      reason: Forbidden
    # Each part is the new value, the old value, and the fields that may change.
    - expression: >-
        oldObject == null ||
        [[variables.new.metadata, variables.old.metadata, dyn(['labels', 'annotations', 'generation', 'managedFields', 'resourceVersion'])],
        [variables.new.?spec.orValue({}), variables.old.?spec.orValue({}), dyn([variables.field])]].all(part,
        part[0].all(key, key in part[2] || key in part[1] && part[0][key] == part[1][key])
        && part[1].all(key, key in part[2] || key in part[0]))
      message: {{ $stolen }}
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}-default-pool
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}-default-pool
  validationActions: [Deny]
{{- end }}
{{- end }}
