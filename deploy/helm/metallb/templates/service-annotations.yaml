{{- include "metallb.defaults" . }}
{{- if and .Values.rbac.create (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
{{- $name := include "metallb.clusterObject" (list . "service-annotations") | replace ":" "-" }}
# Speakers and controllers act on the address and the rank that the fleet controller writes to Services, so tenants must not set them.
# Any user may keep or remove them. Administrators and backup tools may set them, because they have the permission checked here.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "metallb.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
    resourceRules:
      - apiGroups: ['']
        apiVersions: ['*']
        operations: [CREATE, UPDATE]
        resources: [services, services/status]
        scope: '*'
  matchConditions:
    - name: sets-annotation
      expression: >-
        has(object.metadata.annotations) &&
        ['fleet.metallb.io/address', 'fleet.metallb.io/rank'].exists(key,
        key in object.metadata.annotations && (oldObject == null || !has(oldObject.metadata.annotations) ||
        !(key in oldObject.metadata.annotations) || oldObject.metadata.annotations[key] != object.metadata.annotations[key]))
  validations:
    - expression: >-
        authorizer.group('fleet.metallb.io').resource('globalservices').subresource('status')
        .namespace(request.namespace).check('patch').allowed()
      message: >-
        only the fleet controller sets the annotations fleet.metallb.io/address and fleet.metallb.io/rank;
        remove them from the manifest of this Service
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
{{- end }}
