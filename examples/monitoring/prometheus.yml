# The part of prometheus.yml that finds the Pods without the Prometheus operator.
scrape_configs:
  - job_name: metallb
    honor_labels: true # keeps the namespace of a Service or GlobalService
    kubernetes_sd_configs: [{role: pod, namespaces: {names: [metallb-system]}}]
    relabel_configs:
      - {source_labels: [__meta_kubernetes_pod_annotation_prometheus_io_scrape], action: keep, regex: "true"}
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        regex: ([^:]+);(.+)
        replacement: $1:$2
        target_label: __address__
      - source_labels: [__meta_kubernetes_pod_ip, __meta_kubernetes_pod_annotation_prometheus_io_port]
        regex: (.+:.+);(.+) # an IPv6 address
        replacement: "[$1]:$2"
        target_label: __address__
      - {source_labels: [__meta_kubernetes_pod_name], target_label: pod}
      - {source_labels: [__meta_kubernetes_namespace], target_label: namespace}
