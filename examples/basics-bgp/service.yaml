# Gets 198.51.100.0, the first address of the pool. With avoidBuggyIPs: true, the pool would skip .0 and .255.
apiVersion: v1
kind: Service
metadata:
  name: whoami
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: whoami}
  ports:
    - port: 80
