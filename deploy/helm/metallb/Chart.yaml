# SPDX-License-Identifier: Apache-2.0
apiVersion: v2
name: metallb
description: A load balancer for bare-metal Kubernetes. It uses MetalLB's objects and announces addresses by ARP, NDP and BGP.
type: application
version: 0.2.0
appVersion: v0.2.0
kubeVersion: ">=1.28.0-0" # matchConditions of webhooks
keywords: [load-balancer, metallb, bgp, arp, bare-metal]
annotations:
  artifacthub.io/category: networking
  artifacthub.io/license: Apache-2.0
