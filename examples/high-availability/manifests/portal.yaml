apiVersion: v1
kind: Service
metadata:
  name: portal
  annotations:
    # A static address keeps DNS records valid if the Service is recreated.
    metallb.io/loadBalancerIPs: 192.0.2.70
spec:
  type: LoadBalancer
  # Only nodes with a ready Pod announce the address, and they send no traffic to the Pods of a failed node.
  externalTrafficPolicy: Local
  selector: {app.kubernetes.io/name: portal}
  ports:
    - {name: http, port: 80, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: portal
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: portal}
  template:
    metadata:
      labels: {app.kubernetes.io/name: portal}
    spec:
      # The address can only move to a node with a Pod. If your nodes have zones, repeat the constraint
      # for topology.kubernetes.io/zone.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor # Cordoned and failed nodes do not count.
          matchLabelKeys: [pod-template-hash] # Nor do the old Pods during an update.
          labelSelector:
            matchLabels: {app.kubernetes.io/name: portal}
      containers:
        - name: nginx
          image: nginx:stable
          ports:
            - {name: http, containerPort: 80}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          readinessProbe:
            httpGet: {port: http}
            periodSeconds: 2
          lifecycle:
            # Keeps accepting connections until the address has moved.
            preStop:
              sleep: {seconds: 5}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: portal
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: portal}
