apiVersion: v1
kind: Service
metadata: { name: web-frontend-lb, labels: { metallb.io/class: external }, annotations: { metallb.io/address-pool: external-pool, metallb.io/loadBalancerIPs: 192.168.1.100, metallb.io/allow-shared-ip: web-frontend } }
spec:
  type: LoadBalancer
  loadBalancerClass: metallb.io/external
  externalTrafficPolicy: Local
  ports: [{ port: 443 }]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: web-frontend-lb-1, labels: { kubernetes.io/service-name: web-frontend-lb } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: west }]
---
apiVersion: v1
kind: Service
metadata: { name: api-gateway-lb, labels: { metallb.io/class: internal }, annotations: { metallb.io/address-pool: internal-pool, metallb.io/allow-shared-ip: api-services } }
spec: { type: LoadBalancer, loadBalancerClass: metallb.io/internal, ports: [{ port: 8080 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: api-gateway-lb-1, labels: { kubernetes.io/service-name: api-gateway-lb } }
addressType: IPv4
endpoints: [{ addresses: [10.244.0.5], nodeName: east }, { addresses: [10.244.0.6], nodeName: west }]
