# What the Job may do: drain nodes, see who announces, and have a speaker probe the Service through the live API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: failover-test
  namespace: metallb-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-failover-test
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, patch]}
  - {apiGroups: [""], resources: [services], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: metallb-failover-test
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metallb-failover-test}
subjects:
  - {kind: ServiceAccount, name: failover-test, namespace: metallb-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: failover-test
  namespace: metallb-system
rules:
  - {apiGroups: [""], resources: [pods, services], verbs: [list]}
  - {apiGroups: [""], resources: [serviceaccounts/token], resourceNames: [metallb-cli], verbs: [create]}
  - apiGroups: [""]
    resources: [services/proxy]
    # The controller's Service without Helm, and with a Helm release named metallb.
    resourceNames: ["https:controller:metricshttps", "https:metallb-controller:metricshttps"]
    verbs: [get]
  - {apiGroups: [metallb.io], resources: [configurationstates], verbs: [get]}
  - {apiGroups: [metallb.io], resources: [servicel2statuses, servicebgpstatuses], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: failover-test
  namespace: metallb-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: failover-test}
subjects:
  - {kind: ServiceAccount, name: failover-test, namespace: metallb-system}
