apiVersion: v1
kind: ConfigMap
metadata: { name: prometheus-config, namespace: monitoring }
data:
  prometheus.yml: |
    global:
      scrape_interval: 15s
      evaluation_interval: 15s

    scrape_configs:
      - job_name: 'metallb'
        kubernetes_sd_configs:
          - role: pod
            namespaces:
              names:
                - metallb-system
        relabel_configs:
          - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape]
            action: keep
            regex: true
          - source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_port]
            action: replace
            target_label: __address__
            regex: (.+)
            replacement: ${1}:7472

      - job_name: 'federation-cluster-b'
        honor_labels: true
        metrics_path: '/federate'
        params:
          'match[]':
            - '{job="metallb"}'
            - '{__name__=~"metallb.*"}'
        static_configs:
          - targets:
              - 'prometheus-cluster-b.monitoring.svc:9090'
        relabel_configs:
          - target_label: cluster
            replacement: cluster-b

      - job_name: 'federation-cluster-c'
        honor_labels: true
        metrics_path: '/federate'
        params:
          'match[]':
            - '{job="metallb"}'
            - '{__name__=~"metallb.*"}'
        static_configs:
          - targets:
              - 'prometheus-cluster-c.monitoring.svc:9090'
        relabel_configs:
          - target_label: cluster
            replacement: cluster-c

    alerting:
      alertmanagers:
        - static_configs:
            - targets:
                - alertmanager:9093

    rule_files:
      - /etc/prometheus/rules/*.yml
---
apiVersion: v1
kind: ConfigMap
metadata: { name: prometheus-rules, namespace: monitoring }
data:
  metallb-alerts.yml: |
    groups:
      - name: metallb-multi-cluster
        rules:
          - alert: MetalLBClusterDown
            expr: up{job="metallb"} == 0
            for: 2m
            labels:
              severity: critical
            annotations:
              summary: "MetalLB is down on cluster {{ $labels.cluster }}"
              description: "MetalLB speaker has been down for more than 2 minutes."

          - alert: MetalLBNoActiveEndpoints
            expr: metallb_bgp_session_up == 0
            for: 5m
            labels:
              severity: warning
            annotations:
              summary: "No active BGP sessions on {{ $labels.cluster }}"
              description: "MetalLB has no active BGP sessions for 5 minutes."

          - alert: MetalLBIPPoolExhausted
            expr: metallb_allocator_addresses_in_use_total / metallb_allocator_addresses_total > 0.9
            for: 10m
            labels:
              severity: warning
            annotations:
              summary: "IP pool nearly exhausted on {{ $labels.cluster }}"
              description: "MetalLB IP pool usage is above 90%."
