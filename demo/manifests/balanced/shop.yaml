# A Service with externalTrafficPolicy Local whose Pods are spread unevenly. The demo then changes spec.loadBalancing.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: shop
  namespace: metallb-system
spec:
  addresses:
    - 192.168.1.230/32
  autoAssign: false
  loadBalancing: None
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata:
  name: shop
  namespace: metallb-system
spec:
  ipAddressPools:
    - shop
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  annotations:
    metallb.io/address-pool: shop
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app: shop
  ports:
    - protocol: TCP
      port: 80
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: shop-1
  labels:
    kubernetes.io/service-name: shop
addressType: IPv4
ports:
  - protocol: TCP
    port: 80
endpoints:
  - { addresses: [10.244.1.61], nodeName: node-1 }
  - { addresses: [10.244.2.62], nodeName: node-2 }
  - { addresses: [10.244.2.63], nodeName: node-2 }
  - { addresses: [10.244.3.64], nodeName: node-3 }
  - { addresses: [10.244.3.65], nodeName: node-3 }
  - { addresses: [10.244.3.66], nodeName: node-3 }
  - { addresses: [10.244.3.67], nodeName: node-3 }
  - { addresses: [10.244.3.68], nodeName: node-3 }
