apiVersion: apps/v1
kind: DaemonSet
metadata: { name: metallb-speaker-hardened, namespace: metallb-system }
spec:
  template:
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: { type: RuntimeDefault }
        supplementalGroups: []
      containers:
        - name: speaker
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [NET_RAW, NET_ADMIN] }
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: memberlist, mountPath: /etc/ml_secret_key, readOnly: true }
            - { name: frr-sockets, mountPath: /var/run/frr }
      volumes:
        - { name: tmp, emptyDir: { medium: Memory } }
        - { name: memberlist, secret: { secretName: memberlist } }
        - { name: frr-sockets, emptyDir: { medium: Memory } }
