// SPDX-License-Identifier: Apache-2.0
/** Builds the manifests for the three clusters of the third-party multi-cluster guide. */
import { readGuideBlock, replaceOrFail } from './guide-text.ts'

/**
 * Per-cluster values of the multi-cluster guide. The guide repeats its manifests for each cluster; the files hold those
 * of cluster a.
 */
export const GUIDE_CLUSTERS = [
  { letter: 'a', range: '1-192.168.100.50', asn: '64500', localPref: '100', first: '1', chosen: '10' },
  { letter: 'b', range: '51-192.168.100.100', asn: '64502', localPref: '90', first: '51', chosen: '60' },
  { letter: 'c', range: '101-192.168.100.150', asn: '64503', localPref: '80', first: '101', chosen: '110' },
] as const
export type GuideClusterParameters = (typeof GUIDE_CLUSTERS)[number]

/** Returns the YAML of a cluster's IPAddressPool and L2Advertisement. */
export const buildPoolYaml = ({ letter, range }: GuideClusterParameters): string =>
  readGuideBlock('0.5-clusters-pool.yaml')
    .replaceAll('cluster-a', `cluster-${letter}`)
    .replace('1-192.168.100.50', range)

/** Returns the YAML of a cluster's BGPPeers, BGPAdvertisement and BFDProfile. */
export const buildBgpYaml = ({ letter, asn, localPref }: GuideClusterParameters): string =>
  readGuideBlock('0.9-clusters-bgp.yaml')
    .replaceAll('cluster-a', `cluster-${letter}`)
    .replaceAll('64500', asn)
    .replace('localPref: 100', `localPref: ${localPref}`)

/** Returns the YAML of a cluster's demo application, which requests `address` or else gets the first free address. */
export function buildDemoAppYaml({ letter }: GuideClusterParameters, address?: string): string {
  const text = readGuideBlock('0.16-demo-app.yaml').replaceAll('cluster-a-pool', `cluster-${letter}-pool`)
  if (address === undefined) return text
  const choice = `$&\n    metallb.universe.tf/loadBalancerIPs: ${address}`
  return replaceOrFail(text, /^ {4}metallb\.universe\.tf\/address-pool: .*/m, choice)
}

/** A pool for the address of the global load balancer in front of the clusters, which the guide omits. */
export const GLOBAL_POOL_YAML = `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: global-lb-pool, namespace: metallb-system }
spec: { addresses: [192.168.100.200/32] }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: global-lb, namespace: metallb-system }
spec: { ipAddressPools: [global-lb-pool] }
`
