# SPDX-License-Identifier: Apache-2.0
# The values of the chart from which `make generate` writes metallb-native.yaml, for installations without Helm.
plainManifests: true
prometheus:
  scrapeAnnotations: true
  metricsPort: 7472
# Installers and patches that are written for MetalLB's manifests wait for one replica, move it to the host network, where
# sysctls are forbidden, and set memory limits below the chart's request.
controller:
  replicas: 1
  # The only webhook stays up. With just the type, each kubectl apply would report a change.
  strategy: {rollingUpdate: {maxUnavailable: 0}}
  securityContext: {sysctls: null}
  resources: {requests: {cpu: 20m}}
speaker:
  resources: {requests: {cpu: 20m}}
  secretName: memberlist
  # MetalLB's manifests have no NET_ADMIN, and users' patches of resources name only the container speaker.
  # with-agent/ is rendered from the same values, but with the chart's default for this one.
  connectionForwarding: false
