apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: nginx-ingress }
spec:
  ingressClassName: nginx
  rules:
    - host: app.example.com
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: { service: { name: nginx-service, port: { number: 80 } } }
---
apiVersion: v1
kind: Service
metadata: { name: nginx-ingress, namespace: ingress-nginx }
spec:
  type: LoadBalancer
  ports:
    - { port: 80, targetPort: 80, protocol: TCP, name: http }
    - { port: 443, targetPort: 443, protocol: TCP, name: https }
  selector: { app.kubernetes.io/name: ingress-nginx }
