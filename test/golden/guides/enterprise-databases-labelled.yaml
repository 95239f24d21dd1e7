apiVersion: v1
kind: Service
metadata: { name: postgresql-primary-lb, labels: { metallb.io/class: internal }, annotations: { metallb.io/address-pool: internal-pool, metallb.io/loadBalancerIPs: 10.0.3.110 } }
spec: { type: LoadBalancer, externalTrafficPolicy: Local, ports: [{ port: 5432 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: postgresql-primary-lb-1, labels: { kubernetes.io/service-name: postgresql-primary-lb } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }]
---
apiVersion: v1
kind: Service
metadata: { name: postgresql-readonly-lb, labels: { metallb.io/class: internal }, annotations: { metallb.io/address-pool: internal-pool, metallb.io/loadBalancerIPs: 10.0.3.111 } }
spec: { type: LoadBalancer, ports: [{ port: 5432 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: postgresql-readonly-lb-1, labels: { kubernetes.io/service-name: postgresql-readonly-lb } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
