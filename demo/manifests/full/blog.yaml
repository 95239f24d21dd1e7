# A third Service, which shares with nobody.
apiVersion: v1
kind: Service
metadata:
  name: blog
spec:
  type: LoadBalancer
  selector:
    app: blog
  ports:
    - protocol: TCP
      port: 80
      targetPort: 8080
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: blog-1
  labels:
    kubernetes.io/service-name: blog
addressType: IPv4
ports:
  - protocol: TCP
    port: 8080
endpoints:
  - addresses: [10.244.2.20]
    nodeName: node-2
    conditions: { ready: true }
    targetRef: { kind: Pod, name: blog-1 }
