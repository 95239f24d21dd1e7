apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: { name: metallb, namespace: monitoring, labels: { app: metallb } }
spec:
  jobLabel: app
  namespaceSelector: { matchNames: [metallb-system] }
  selector: { matchLabels: { app: metallb } }
  endpoints: [{ port: monitoring, interval: 30s, path: /metrics, honorLabels: true }]
