apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: { name: metallb-alerts, namespace: monitoring, labels: { app: metallb, prometheus: k8s, role: alert-rules } }
spec:
  groups:
    - name: metallb.rules
      rules:
        - alert: MetalLBControllerDown
          expr: |
            kube_deployment_status_replicas_available{deployment="controller", namespace="metallb-system"}
            <
            kube_deployment_spec_replicas{deployment="controller", namespace="metallb-system"}
          for: 5m
          labels: { severity: warning }
          annotations: { description: "{{ $value }} replicas are available, expected {{ $labels.replicas }}" }
        - alert: MetalLBControllerCritical
          expr: kube_deployment_status_replicas_available{deployment="controller", namespace="metallb-system"} == 0
          for: 1m
          labels: { severity: critical }
        - alert: MetalLBSpeakerDown
          expr: kube_daemonset_status_number_unavailable{daemonset="speaker", namespace="metallb-system"} > 0
          for: 5m
          labels: { severity: warning }
          annotations: { description: "{{ $value }} speakers are unavailable" }
        - alert: MetalLBBGPSessionDown
          expr: metallb_bgp_session_up == 0
          for: 2m
          labels: { severity: critical }
          annotations: { description: "no session with {{ $labels.peer }}" }
        - alert: MetalLBBFDSessionDown
          expr: metallb_bfd_session_up == 0
          for: 1m
          labels: { severity: critical }
          annotations: { description: "no BFD session with {{ $labels.peer }}" }
        - alert: MetalLBPoolExhaustion
          expr: metallb_allocator_addresses_in_use_total / metallb_allocator_addresses_total * 100 > 80
          for: 10m
          labels: { severity: warning }
          annotations: { description: "{{ $value }}% of pool {{ $labels.pool }} are in use" }
        - alert: MetalLBAllocationFailure
          expr: increase(metallb_allocator_allocation_failures_total[5m]) > 0
          for: 5m
          labels: { severity: warning }
          annotations: { description: "{{ $value }} failures in the last 5 minutes" }
