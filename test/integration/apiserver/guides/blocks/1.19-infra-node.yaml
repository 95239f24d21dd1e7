apiVersion: v1
kind: Node
metadata: { name: infra-1, labels: { node-role.kubernetes.io/infra: "" } }
spec: { taints: [{ key: "node-role.kubernetes.io/infra", value: "", effect: "NoSchedule" }] }
