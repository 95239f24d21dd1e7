# One address for many web sites: only the ingress controller needs a Service of type LoadBalancer.
# Its chart usually creates that Service. Otherwise, adapt the namespace, the selector and the target ports.
# docs/guides/ingress.md has the steps for an installed controller, and for DNS.
apiVersion: v1
kind: Namespace
metadata: {name: edge}
---
apiVersion: v1
kind: Service
metadata:
  name: proxy
  namespace: edge
  annotations:
    # DNS records point here, so the address must stay the same if the Service is created again.
    metallb.io/loadBalancerIPs: 192.168.1.241
spec:
  type: LoadBalancer
  # The ingress controller sees the addresses of the clients.
  externalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: traefik}
  ports:
    - {name: web, port: 80, targetPort: web}
    - {name: websecure, port: 443, targetPort: websecure}
---
# Sends all requests to the Service of ../basics. The ingress controller reads this object, metallb-ts does not.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: whoami}
spec:
  defaultBackend:
    service: {name: whoami, port: {number: 80}}
