apiVersion: apps/v1
kind: DaemonSet
metadata: { name: metallb-speaker-optimized }
spec:
  template:
    spec:
      priorityClassName: system-node-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      containers:
        - name: speaker
          resources: { requests: { cpu: 200m, memory: 200Mi }, limits: { cpu: 1000m, memory: 512Mi } }
          env:
            - { name: METALLB_NODE_NAME, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
            - { name: METALLB_HOST, valueFrom: { fieldRef: { fieldPath: status.hostIP } } }
            - { name: FRR_CONFIG_FILE, value: /etc/frr/frr.conf }
            - { name: FRR_LOGGING_LEVEL, value: informational }
      nodeSelector: { metallb.io/speaker: "enabled" }
      tolerations:
        - { effect: NoSchedule, key: node-role.kubernetes.io/master, operator: Exists }
        - { effect: NoSchedule, key: node-role.kubernetes.io/control-plane, operator: Exists }
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 60
