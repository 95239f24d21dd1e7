# examples/basics/service.yaml with the key of those who may share its address.
apiVersion: v1
kind: Service
metadata:
  name: nginx-service
  annotations:
    metallb.io/allow-shared-ip: nginx
spec:
  type: LoadBalancer
  selector:
    app: nginx
  ports:
    - protocol: TCP
      port: 80
      targetPort: 80
