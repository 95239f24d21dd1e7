apiVersion: apps/v1
kind: DaemonSet
metadata: { name: speaker, namespace: metallb-system, labels: { app: metallb, component: speaker } }
spec:
  selector: { matchLabels: { app: metallb, component: speaker } }
  updateStrategy: { type: RollingUpdate, rollingUpdate: { maxUnavailable: 1 } }
  template:
    metadata:
      labels: { app: metallb, component: speaker }
      annotations: { prometheus.io/scrape: "true", prometheus.io/port: "7472" }
    spec:
      serviceAccountName: speaker
      terminationGracePeriodSeconds: 30
      hostNetwork: true
      nodeSelector: { kubernetes.io/os: linux }
      tolerations:
        - { key: "node-role.kubernetes.io/master", operator: "Exists", effect: "NoSchedule" }
        - { key: "node-role.kubernetes.io/control-plane", operator: "Exists", effect: "NoSchedule" }
        - { key: "node.kubernetes.io/not-ready", operator: "Exists", effect: "NoSchedule" }
        - { key: "node.kubernetes.io/unreachable", operator: "Exists", effect: "NoSchedule" }
      containers:
        - name: speaker
          image: quay.io/metallb/speaker:v0.14.8
          args: [--log-level=info, --port=7472]
          env:
            - { name: METALLB_NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: METALLB_HOST, valueFrom: { fieldRef: { fieldPath: status.hostIP } } }
            - { name: METALLB_ML_BIND_ADDR, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: METALLB_ML_LABELS, value: "app=metallb,component=speaker" }
            - { name: METALLB_ML_SECRET_KEY_PATH, value: "/etc/ml_secret_key" }
          ports:
            - { name: monitoring, containerPort: 7472, hostPort: 7472 }
            - { name: memberlist-tcp, containerPort: 7946, hostPort: 7946, protocol: TCP }
            - { name: memberlist-udp, containerPort: 7946, hostPort: 7946, protocol: UDP }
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
          resources: { limits: { cpu: 200m, memory: 128Mi }, requests: { cpu: 50m, memory: 32Mi } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [NET_RAW] }
          volumeMounts: [{ name: memberlist, mountPath: /etc/ml_secret_key, readOnly: true }]
      volumes: [{ name: memberlist, secret: { secretName: memberlist, defaultMode: 0400 } }]
