apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: { name: metallb-alerts, namespace: monitoring }
spec:
  groups:
    - name: metallb
      rules:
        - alert: MetalLBControllerDown
          expr: up{job="metallb-controller"} == 0
          for: 5m
          labels: { severity: critical }
          annotations: { description: "{{ $labels.instance }} has been down for more than 5 minutes" }
        - alert: MetalLBSpeakerDown
          expr: up{job="metallb-speaker"} == 0
          for: 2m
          labels: { severity: warning }
          annotations: { description: "{{ $labels.instance }} has been down for more than 2 minutes" }
        - alert: MetalLBBGPSessionDown
          expr: metallb_bgp_session_up == 0
          for: 1m
          labels: { severity: critical }
          annotations: { description: "no session with {{ $labels.peer }} from {{ $labels.instance }}" }
        - alert: MetalLBIPPoolExhausted
          expr: (metallb_ip_addresses_in_use_total / metallb_ip_addresses_total) > 0.9
          for: 5m
          labels: { severity: warning }
          annotations: { description: "{{ $value | humanizePercentage }} of pool {{ $labels.pool }} are in use" }
        - alert: MetalLBHighServiceAllocations
          expr: rate(metallb_allocator_addresses_allocated_total[5m]) > 0.1
          for: 2m
          labels: { severity: info }
          annotations: { description: "{{ $value }} addresses per second" }
