# Use this file instead of ../basics/service.yaml. A node only announces the address while its port 8080 answers 200.
# Each node probes GET http://<its address>:8080/. A node that fails is not chosen while another node passes. If the
# port has never answered on any node, the annotation is ignored with the warning healthCheckNeverPassed.
# spec.healthCheckNodePort does not work for this, because Kubernetes only accepts it with externalTrafficPolicy: Local
# and within the range of node ports. The annotation has neither limit.
apiVersion: v1
kind: Service
metadata:
  name: whoami
  annotations:
    metallb.io/healthCheckNodePort: "8080"
spec:
  type: LoadBalancer
  selector: {app.kubernetes.io/name: whoami}
  ports:
    - port: 80
