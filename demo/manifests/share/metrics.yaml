# A second Service on the same address: same key, another port.
apiVersion: v1
kind: Service
metadata:
  name: whoami-metrics
  annotations:
    metallb.io/allow-shared-ip: whoami
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: whoami
  ports:
    - protocol: TCP
      port: 9113
      targetPort: 9113
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: whoami-metrics-1
  labels:
    kubernetes.io/service-name: whoami-metrics
addressType: IPv4
ports:
  - protocol: TCP
    port: 9113
endpoints:
  - addresses: [10.244.1.10]
    nodeName: node-1
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-1 }
  - addresses: [10.244.2.10]
    nodeName: node-2
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-2 }
  - addresses: [10.244.3.10]
    nodeName: node-3
    conditions: { ready: true }
    targetRef: { kind: Pod, name: whoami-3 }
