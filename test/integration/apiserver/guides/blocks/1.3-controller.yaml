apiVersion: apps/v1
kind: Deployment
metadata:
  name: controller
  namespace: metallb-system
  labels: { app: metallb, component: controller }
spec:
  replicas: 3
  revisionHistoryLimit: 3
  selector: { matchLabels: { app: metallb, component: controller } }
  strategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 1, maxSurge: 1 } }
  template:
    metadata:
      labels: { app: metallb, component: controller }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "7472" }
    spec:
      serviceAccountName: controller
      terminationGracePeriodSeconds: 30
      securityContext: { runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534 }
      nodeSelector: { kubernetes.io/os: linux }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchExpressions:
                  - { key: app, operator: In, values: [metallb] }
                  - { key: component, operator: In, values: [controller] }
              topologyKey: kubernetes.io/hostname
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: { matchExpressions: [{ key: node-role.kubernetes.io/infra, operator: Exists }] }
      tolerations:
        - { key: "node-role.kubernetes.io/master", operator: "Exists", effect: "NoSchedule" }
        - { key: "node-role.kubernetes.io/control-plane", operator: "Exists", effect: "NoSchedule" }
      containers:
        - name: controller
          image: quay.io/metallb/controller:v0.14.8
          args: [--log-level=info, --port=7472, --webhook-mode=enabled]
          ports: [{ name: monitoring, containerPort: 7472 }, { name: webhook, containerPort: 9443 }]
          livenessProbe:
            httpGet: { path: /metrics, port: monitoring }
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: { path: /metrics, port: monitoring }
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          resources: { limits: { cpu: 200m, memory: 256Mi }, requests: { cpu: 50m, memory: 64Mi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
