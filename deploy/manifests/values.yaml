# SPDX-License-Identifier: Apache-2.0
# The values of the chart from which `make generate` writes metallb-native.yaml, for installations without Helm.
plainManifests: true
prometheus:
  scrapeAnnotations: true
  metricsPort: 7472
speaker:
  secretName: memberlist
  # MetalLB's manifests have no NET_ADMIN, and users' patches of resources name only the container speaker.
  connectionForwarding: false
