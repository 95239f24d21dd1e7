# `held` has .12 already; headless; the second of two sharers; another class inside the pool.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: a }
spec: { addresses: [192.0.2.10-192.0.2.13] }
---
apiVersion: v1
kind: Service
metadata: { name: held, annotations: { metallb.io/ip-allocated-from-pool: a } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 192.0.2.12 }] } }
---
apiVersion: v1
kind: Service
metadata: { name: strange }
spec: { type: LoadBalancer, loadBalancerClass: example.com/other, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 192.0.2.13 }] } }
---
apiVersion: v1
kind: Service
metadata: { name: headless }
spec: { type: LoadBalancer, clusterIP: None, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Service
metadata: { name: asks, annotations: { metallb.universe.tf/loadBalancerIPs: not-an-address } }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
status: { loadBalancer: { ingress: [{ ip: 192.0.2.11 }] } }
