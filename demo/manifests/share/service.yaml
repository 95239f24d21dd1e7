# examples/basics/service.yaml with the key of those who may share its address.
apiVersion: v1
kind: Service
metadata:
  name: whoami
  annotations:
    metallb.io/allow-shared-ip: whoami
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: whoami}
  ports:
    - port: 80
