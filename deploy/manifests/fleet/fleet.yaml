# SPDX-License-Identifier: Apache-2.0
# Generated from deploy/helm/metallb and values.yaml: do not edit. Change those and run `make generate`.
---
# Source: metallb/templates/fleet-rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: metallb-fleet-reader
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
automountServiceAccountToken: false
---
# Source: metallb/templates/rbac.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: fleet
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
---
# Source: metallb/templates/fleet-rbac.yaml
# Kubernetes fills in a token, which is valid until this Secret is deleted.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: metallb-fleet-reader
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
  annotations: {kubernetes.io/service-account.name: metallb-fleet-reader}
---
# Source: metallb/templates/fleet-rbac.yaml
# RBAC permissions of the fleet controller in its own cluster. Its ServiceAccount and bindings are in rbac.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-system:fleet
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
rules:
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices]
    verbs: [list, watch]
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices/status]
    verbs: [patch]
  - apiGroups: [""]
    resources: [services, nodes]
    verbs: [list, watch]
  # This grants nothing. The admission policies in guard.yaml recognize the account by it.
  - apiGroups: [metallb.io]
    resources: [guardedaccounts]
    resourceNames: [guard]
    verbs: [use]
  # To tell the controller and the speakers how to announce a Service.
  - apiGroups: [""]
    resources: [services/status]
    verbs: [patch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list, watch]
  # To determine the addresses that other clusters may not report.
  - apiGroups: [networking.k8s.io]
    resources: [servicecidrs]
    verbs: [list, watch]
  # To distinguish the deletion of an object from the deletion of its CRD.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [globalservices.fleet.metallb.io, ipaddresspools.metallb.io]
    verbs: [get]
  # To report missing permissions. The Role has the same rule, so that the loss of either role can be reported.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # To authorise clients that read metrics by HTTPS.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
# Source: metallb/templates/fleet-rbac.yaml
# Permissions of remote fleet controllers in this cluster. `kubectl metallb fleet join` gives them this ServiceAccount.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: metallb-fleet-reader
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
rules:
  - apiGroups: [fleet.metallb.io]
    resources: [globalservices]
    verbs: [list, watch]
---
# Source: metallb/templates/fleet-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: metallb-fleet-reader
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metallb-fleet-reader}
subjects:
  - {kind: ServiceAccount, name: metallb-fleet-reader, namespace: metallb-system}
---
# Source: metallb/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: metallb-system:fleet
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: metallb-system:fleet}
subjects:
  - {kind: ServiceAccount, name: fleet, namespace: metallb-system}
---
# Source: metallb/templates/fleet-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: fleet
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
rules:
  - apiGroups: [metallb.io]
    resources: [ipaddresspools]
    verbs: [list, watch]
  # To distinguish the deletion of a pool from the deletion of the namespace.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [metallb-system]
    verbs: [get]
  # The kubeconfigs of the other clusters.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [list, watch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [metallb-fleet]
    verbs: [get, watch, update]
  # To publish which clusters it can read, for `kubectl metallb fleet status`.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [metallb-fleet-report]
    verbs: [create, patch]
  # To report pools that overlap with those of other clusters.
  - apiGroups: [metallb.io]
    resources: [configurationstates]
    verbs: [create]
  - apiGroups: [metallb.io]
    resources: [configurationstates]
    resourceNames: [fleet]
    verbs: [list, watch]
  - apiGroups: [metallb.io]
    resources: [configurationstates/status]
    resourceNames: [fleet]
    verbs: [patch]
  # To report missing permissions, also after the loss of the ClusterRole.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # The controller's Pod owns the ConfigurationState. The PowerDNS and HAProxy Pods are listed in order to configure them.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
---
# Source: metallb/templates/fleet-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: metallb-fleet-reader
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
rules:
  - apiGroups: [metallb.io]
    resources: [ipaddresspools]
    verbs: [list, watch]
  # The Lease shows that this cluster's fleet controller is running.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [metallb-fleet]
    verbs: [get]
---
# Source: metallb/templates/fleet-rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: metallb-fleet-reader
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: metallb-fleet-reader}
subjects:
  - {kind: ServiceAccount, name: metallb-fleet-reader, namespace: metallb-system}
---
# Source: metallb/templates/rbac.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: fleet
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/name: metallb
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: fleet}
subjects:
  - {kind: ServiceAccount, name: fleet, namespace: metallb-system}
---
# Source: metallb/templates/monitoring.yaml
# Lets Prometheus find the metrics. There is no cluster IP, because each process has its own metrics.
apiVersion: v1
kind: Service
metadata:
  name: fleet
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/component: fleet
    app.kubernetes.io/name: metallb
    component: fleet
spec:
  clusterIP: None
  selector:
    app: metallb
    component: fleet
  ports:
    - {name: monitoring, port: 7472, targetPort: monitoring}
---
# Source: metallb/templates/fleet.yaml
# Decides, together with the other clusters, which of them serves a GlobalService. Only the elected leader decides.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: fleet
  namespace: metallb-system
  labels:
    app: metallb
    app.kubernetes.io/component: fleet
    app.kubernetes.io/name: metallb
    component: fleet
spec:
  replicas: 2
  revisionHistoryLimit: 3
  selector:
    matchLabels:
      app: metallb
      component: fleet
  template:
    metadata:
      labels:
        app: metallb
        app.kubernetes.io/component: fleet
        app.kubernetes.io/name: metallb
        component: fleet
      annotations:
        kubectl.kubernetes.io/default-container: fleet
        prometheus.io/port: "7472"
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: fleet
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
        - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
        - {key: CriticalAddonsOnly, operator: Exists} # servers of k3s and RKE2
      affinity:
        podAntiAffinity: # preferred only, so that all replicas can run in a cluster of one node
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app: metallb
                    component: fleet
      # Only the container `fleet` gets the token, and none of `extraContainers`.
      automountServiceAccountToken: false
      volumes:
        - name: token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3607} # as Kubernetes does it
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]}
      containers:
        - name: fleet
          image: localhost/metallb-ts/controller:v0.2.0
          imagePullPolicy: IfNotPresent
          command: [/metallb, fleet-controller]
          args:
            - --port=7472
            - --log-level=info
          env:
            - name: METALLB_NAMESPACE
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
            - name: METALLB_POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
          ports:
            - {name: monitoring, containerPort: 7472}
          livenessProbe:
            httpGet:
              path: /healthz
              port: 17472
            failureThreshold: 3
            initialDelaySeconds: 10
            periodSeconds: 10
            successThreshold: 1
            timeoutSeconds: 10
          readinessProbe:
            httpGet:
              path: /readyz
              port: 17472
            failureThreshold: 3
            initialDelaySeconds: 1
            periodSeconds: 5
            successThreshold: 1
            timeoutSeconds: 1
          startupProbe:
            httpGet:
              path: /healthz
              port: 17472
            failureThreshold: 60
            periodSeconds: 5
            timeoutSeconds: 10
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 20m
              memory: 96Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
