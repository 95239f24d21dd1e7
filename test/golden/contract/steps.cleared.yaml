# A status of its own says what it holds: nothing.
apiVersion: v1
kind: Service
metadata: { name: first, creationTimestamp: "2026-01-01T00:00:00Z" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: {} }
