apiVersion: networking.istio.io/v1beta1
kind: DestinationRule
metadata: { name: demo-app-global, namespace: default }
spec:
  host: demo-app.default.svc.cluster.local
  trafficPolicy:
    connectionPool:
      tcp: { maxConnections: 1000 }
      http: { h2UpgradePolicy: UPGRADE, http1MaxPendingRequests: 1000, http2MaxRequests: 1000 }
    loadBalancer:
      simple: ROUND_ROBIN
      localityLbSetting:
        enabled: true
        failover: [{ from: us-east-1, to: us-west-2 }, { from: us-west-2, to: eu-west-1 }]
    outlierDetection:
      consecutive5xxErrors: 5
      interval: 10s
      baseEjectionTime: 30s
      maxEjectionPercent: 50
      minHealthPercent: 30
---
apiVersion: networking.istio.io/v1beta1
kind: VirtualService
metadata: { name: demo-app-routing, namespace: default }
spec:
  hosts: [demo-app.default.svc.cluster.local, demo.example.com]
  http:
    - match: [{ headers: { x-cluster-override: { exact: cluster-b } } }]
      route: [{ destination: { host: demo-app.default.svc.cluster.local, subset: cluster-b } }]
    - route:
        - { destination: { host: demo-app.default.svc.cluster.local, subset: cluster-a }, weight: 70 }
        - { destination: { host: demo-app.default.svc.cluster.local, subset: cluster-b }, weight: 20 }
        - { destination: { host: demo-app.default.svc.cluster.local, subset: cluster-c }, weight: 10 }
---
apiVersion: networking.istio.io/v1beta1
kind: DestinationRule
metadata: { name: demo-app-subsets, namespace: default }
spec:
  host: demo-app.default.svc.cluster.local
  subsets:
    - { name: cluster-a, labels: { topology.kubernetes.io/zone: us-east-1 } }
    - { name: cluster-b, labels: { topology.kubernetes.io/zone: us-west-2 } }
    - { name: cluster-c, labels: { topology.kubernetes.io/zone: eu-west-1 } }
