# Names are in the other order than the work: `z-keeps` stays, `y-moves` must move, `old` is older than `a-new`.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.1-192.0.2.3] }
---
apiVersion: v1
kind: Service
metadata: { name: a-new, creationTimestamp: "2026-01-02T00:00:00Z" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: old, creationTimestamp: "2026-01-01T00:00:00Z" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: y-moves, creationTimestamp: "2026-01-03T00:00:00Z" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 198.51.100.1 }] } }
---
apiVersion: v1
kind: Service
metadata: { name: z-keeps, creationTimestamp: "2026-01-04T00:00:00Z" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 192.0.2.1 }] } }
