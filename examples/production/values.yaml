# SPDX-License-Identifier: Apache-2.0
# Helm values to use together with ../high-availability/values.yaml.
networkpolicies:
  enabled: true
  defaultDeny: true
  # The port that `kubectl -n default get endpointslice kubernetes` shows.
  apiPort: 6443

speaker:
  # `kubectl drain` then also moves the node's addresses and routes. Helm replaces this list, so add your own arguments.
  extraArgs: [--drain-on-cordon]
