apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: { name: metallb-controller, namespace: monitoring }
spec:
  namespaceSelector: { matchNames: [metallb-system] }
  selector: { matchLabels: { app.kubernetes.io/component: controller } }
  endpoints: [{ port: metrics, interval: 30s, path: /metrics, scrapeTimeout: 10s }]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: { name: metallb-speaker, namespace: monitoring }
spec:
  namespaceSelector: { matchNames: [metallb-system] }
  selector: { matchLabels: { app.kubernetes.io/component: speaker } }
  endpoints:
    - port: metrics
      interval: 30s
      path: /metrics
      scrapeTimeout: 10s
      metricRelabelings: [{ sourceLabels: [__name__], regex: 'metallb_.*', targetLabel: __name__, replacement: '${1}' }]
