apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.10-192.0.2.13] }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: LoadBalancer, loadBalancerIP: 192.0.2.10, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: LoadBalancer, loadBalancerIP: 192.0.2.11, ports: [{ port: 80 }] }
