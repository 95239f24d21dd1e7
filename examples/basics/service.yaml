# A Service of type LoadBalancer gets the first free address of the pool.
apiVersion: v1
kind: Service
metadata:
  name: whoami
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: whoami}
  ports:
    - port: 80
