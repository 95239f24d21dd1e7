# A new label, no status: the address carries over.
apiVersion: v1
kind: Service
metadata: { name: first, labels: { tier: gold } }
spec: { type: LoadBalancer, ports: [{ port: 81 }] }
