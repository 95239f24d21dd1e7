apiVersion: apps/v1
kind: DaemonSet
metadata: { name: speaker, namespace: metallb-system }
spec:
  template:
    spec:
      containers:
        - name: speaker
          env:
            - { name: METALLB_ML_BIND_PORT, value: "7946" }
            - { name: MEMBERLIST_TCP_TIMEOUT, value: "10s" }
            - { name: MEMBERLIST_PUSH_PULL_INTERVAL, value: "30s" }
            - { name: MEMBERLIST_GOSSIP_INTERVAL, value: "200ms" }
            - { name: MEMBERLIST_SUSPICION_MULT, value: "4" }
