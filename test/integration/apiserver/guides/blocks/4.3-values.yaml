# SPDX-License-Identifier: Apache-2.0
speaker:
  enabled: true
  image: {repository: quay.io/metallb/speaker, tag: v0.13.12, pullPolicy: IfNotPresent}
  resources:
    requests: {cpu: 100m, memory: 100Mi}
    limits: {cpu: 500m, memory: 256Mi}
  nodeSelector: {node-role.kubernetes.io/worker: "true"}
  tolerations:
    - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions:
              - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
  frr:
    enabled: true
    image: {repository: quay.io/frrouting/frr, tag: "9.0.2"}
  runtimeClassName: ""
  secretName: memberlist
  logLevel: info
  securityContext: {runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534}
  prometheus: {enabled: true, port: 7472, metricsPort: 7472}
controller:
  enabled: true
  image: {repository: quay.io/metallb/controller, tag: v0.13.12, pullPolicy: IfNotPresent}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {cpu: 500m, memory: 512Mi}
  nodeSelector: {node-role.kubernetes.io/control-plane: "true"}
  tolerations:
    - {key: node-role.kubernetes.io/master, operator: Exists, effect: NoSchedule}
    - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
  securityContext: {runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534}
  logLevel: info
replicaCount:
  controller: 2
networkPolicy:
  enabled: true
serviceMonitor:
  enabled: true
  namespace: monitoring
  labels: {app.kubernetes.io/name: metallb}
  annotations: {}
  interval: 30s
  scrapeTimeout: 10s
