# Gets 198.51.100.240, the first address of the pool. All nodes announce it, because externalTrafficPolicy is Cluster.
apiVersion: v1
kind: Service
metadata:
  name: downloads
  annotations:
    metallb.io/address-pool: routed
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: downloads}
  ports:
    - {port: 80, targetPort: 8080}
