apiVersion: v1
kind: ServiceAccount
metadata: { name: external-dns, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: external-dns }
rules:
  - { apiGroups: [""], resources: ["services", "endpoints", "pods"], verbs: ["get", "watch", "list"] }
  - { apiGroups: ["extensions", "networking.k8s.io"], resources: ["ingresses"], verbs: ["get", "watch", "list"] }
  - { apiGroups: [""], resources: ["nodes"], verbs: ["list", "watch"] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: external-dns-viewer }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: external-dns }
subjects: [{ kind: ServiceAccount, name: external-dns, namespace: kube-system }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: external-dns, namespace: kube-system }
spec:
  replicas: 1
  selector: { matchLabels: { app: external-dns } }
  template:
    metadata: { labels: { app: external-dns } }
    spec:
      serviceAccountName: external-dns
      containers:
        - name: external-dns
          image: registry.k8s.io/external-dns/external-dns:v0.14.0
          args:
            - --source=service
            - --source=ingress
            - --provider=aws
            - --policy=sync
            - --aws-zone-type=public
            - --registry=txt
            - --txt-owner-id=my-identifier
            - --domain-filter=example.com
          env: [{ name: AWS_DEFAULT_REGION, value: us-east-1 }]
