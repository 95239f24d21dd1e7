apiVersion: v1
kind: ConfigMap
metadata:
  name: metallb-multicluster-dashboard
  namespace: monitoring
  labels: { grafana_dashboard: "1" }
data:
  metallb-multicluster.json: |
    {
      "dashboard": {
        "title": "MetalLB Multi-Cluster Overview",
        "uid": "metallb-multicluster",
        "panels": [
          {
            "title": "Active Clusters",
            "type": "stat",
            "gridPos": {"x": 0, "y": 0, "w": 6, "h": 4},
            "targets": [
              {
                "expr": "count(up{job='metallb'} == 1)",
                "legendFormat": "Active Clusters"
              }
            ]
          },
          {
            "title": "Total IPs Allocated",
            "type": "stat",
            "gridPos": {"x": 6, "y": 0, "w": 6, "h": 4},
            "targets": [
              {
                "expr": "sum(metallb_allocator_addresses_in_use_total)",
                "legendFormat": "IPs in Use"
              }
            ]
          },
          {
            "title": "BGP Sessions by Cluster",
            "type": "graph",
            "gridPos": {"x": 0, "y": 4, "w": 12, "h": 8},
            "targets": [
              {
                "expr": "metallb_bgp_session_up",
                "legendFormat": "{{ cluster }} - {{ peer }}"
              }
            ]
          },
          {
            "title": "IP Pool Usage by Cluster",
            "type": "gauge",
            "gridPos": {"x": 0, "y": 12, "w": 12, "h": 6},
            "targets": [
              {
                "expr": "metallb_allocator_addresses_in_use_total / metallb_allocator_addresses_total * 100",
                "legendFormat": "{{ cluster }}"
              }
            ]
          }
        ]
      }
    }
