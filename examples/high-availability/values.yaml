# SPDX-License-Identifier: Apache-2.0
# Helm values for a cluster of at least three nodes. The memory requests cover a large cluster.
podDisruptionBudget:
  enabled: true

controller:
  # One replica remains if a node fails while another is in maintenance.
  replicas: 3
  resources:
    requests: {cpu: 20m, memory: 160Mi}
  # Never two replicas on a node, and in different zones where possible.
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: &controllers
            matchLabels: {app.kubernetes.io/name: metallb, app.kubernetes.io/component: controller}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: topology.kubernetes.io/zone
            labelSelector: *controllers

speaker:
  # No CPU limit, because a low one slows the failover.
  resources:
    requests: {cpu: 100m, memory: 160Mi}
  layer2:
    # Stops a flapping node from taking its addresses back each time.
    failback: 10m
