apiVersion: v1
kind: ConfigMap
metadata: { name: health-check-script, namespace: global-lb }
data:
  health-check.sh: |
    #!/bin/bash

    CLUSTERS=("192.168.100.10" "192.168.100.60" "192.168.100.110")
    CLUSTER_NAMES=("cluster-a" "cluster-b" "cluster-c")
    HEALTH_ENDPOINT="/health"
    TIMEOUT=5

    check_cluster_health() {
        local ip=$1
        local name=$2

        response=$(curl -s -o /dev/null -w "%{http_code}" \
            --connect-timeout $TIMEOUT \
            "http://${ip}${HEALTH_ENDPOINT}")

        if [ "$response" = "200" ]; then
            echo "HEALTHY: $name ($ip)"
            return 0
        else
            echo "UNHEALTHY: $name ($ip) - Response: $response"
            return 1
        fi
    }

    update_dns_weight() {
        local name=$1
        local healthy=$2

        if [ "$healthy" = "true" ]; then
            # Restore normal weight
            echo "Restoring DNS weight for $name"
        else
            # Set weight to 0 for unhealthy cluster
            echo "Setting DNS weight to 0 for $name"
        fi
    }

    while true; do
        echo "=== Health Check $(date) ==="

        for i in "${!CLUSTERS[@]}"; do
            if check_cluster_health "${CLUSTERS[$i]}" "${CLUSTER_NAMES[$i]}"; then
                update_dns_weight "${CLUSTER_NAMES[$i]}" "true"
            else
                update_dns_weight "${CLUSTER_NAMES[$i]}" "false"
            fi
        done

        sleep 10
    done
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: health-check-controller, namespace: global-lb }
spec:
  replicas: 1
  selector: { matchLabels: { app: health-check-controller } }
  template:
    metadata: { labels: { app: health-check-controller } }
    spec:
      containers:
        - name: health-check
          image: curlimages/curl:8.5.0
          command: ["/bin/sh", "-c"]
          args:
            - |
              chmod +x /scripts/health-check.sh
              /scripts/health-check.sh
          volumeMounts: [{ name: scripts, mountPath: /scripts }]
          resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { cpu: 100m, memory: 128Mi } }
      volumes: [{ name: scripts, configMap: { name: health-check-script, defaultMode: 0755 } }]
