# SPDX-License-Identifier: Apache-2.0
# For GlobalServices with `strict: true` (docs/guides/at-most-one.md). Apply this file to each of the three API servers that
# keep their Leases. Nothing else of metallb-ts has to be installed there.
apiVersion: v1
kind: Namespace
metadata:
  name: metallb-leases
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: metallb-leases, namespace: metallb-leases}
automountServiceAccountToken: false
---
# Kubernetes fills in a token, which is valid until this Secret is deleted.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: metallb-leases
  namespace: metallb-leases
  annotations: {kubernetes.io/service-account.name: metallb-leases}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: metallb-leases, namespace: metallb-leases}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, create, update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: metallb-leases, namespace: metallb-leases}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: metallb-leases}
subjects:
  - {kind: ServiceAccount, name: metallb-leases, namespace: metallb-leases}
---
# One Lease for each strict GlobalService. Whoever steals the token cannot fill etcd.
apiVersion: v1
kind: ResourceQuota
metadata: {name: metallb-leases, namespace: metallb-leases}
spec:
  hard: {count/leases.coordination.k8s.io: "100"}
