# A web server that replies with the name of its Pod and the source address of the request.
apiVersion: apps/v1
kind: Deployment
metadata: {name: whoami}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: whoami}
  replicas: 3
  template:
    metadata:
      labels: {app.kubernetes.io/name: whoami}
    spec:
      # Pods on several nodes keep the Service up when one node fails.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: whoami}
      containers:
        - name: server
          image: docker.io/traefik/whoami:v1.10
          # The address is only announced while a Pod is ready.
          readinessProbe:
            tcpSocket: {port: 80}
