// SPDX-License-Identifier: Apache-2.0
/** What users apply to each of several clusters, so that all of them announce one address. */
import type { Manifest } from '../cluster/api-client.ts'
import { endpointSlice, metallb, service } from '../cluster/objects.ts'
import { BFD, type ClusterPlan, NODE_PORT, PASSWORD, POD_PORT, ROUTERS, SITE_NODE_PORT } from './plans.ts'

export const ADDRESS = '203.0.113.10'
const APP = 'demo-app'
const HEALTH_CHECK = { http: { path: '/health' }, interval: '1s', timeout: '1s', passes: 2, fails: 3 }
/** How long clients may reach a member that fails its checks: interval × fails + timeout + 1 s. */
export const FAILURE_MS = 5000

/** A ready Pod of the application on each node. */
export function demoEndpoints({ nodes }: ClusterPlan): Manifest {
  const slice = endpointSlice(APP, [])
  const conditions = { ready: true, serving: true, terminating: false }
  const endpoints = nodes.map(({ name, podAddress }) => ({ addresses: [podAddress], conditions, nodeName: name }))
  return { ...slice, ports: [{ name: '', protocol: 'TCP', port: POD_PORT }], endpoints }
}

/** The same in all clusters but for their AS: routers with BFD, a pool with the common address, and the application. */
export function demoObjects(plan: ClusterPlan): Manifest[] {
  const { intervalMs, multiplier: detectMultiplier } = BFD
  const peers = ROUTERS.map(({ name, address, asn }) => {
    const spec = { myASN: plan.asn, peerASN: asn, peerAddress: address, password: PASSWORD, bfdProfile: 'fast' }
    return metallb('BGPPeer', name, spec, 'v1beta2')
  })
  const pool = metallb('IPAddressPool', 'all-clusters', { addresses: [`${ADDRESS}/32`], autoAssign: false })
  const annotations = { 'fleet.metallb.io/shared': 'true' }
  const ports = [{ protocol: 'TCP', port: 80, targetPort: POD_PORT, nodePort: NODE_PORT }]
  return [
    metallb('BFDProfile', 'fast', { receiveInterval: intervalMs, transmitInterval: intervalMs, detectMultiplier }),
    ...peers,
    { ...pool, metadata: { ...pool.metadata, annotations } },
    metallb('BGPAdvertisement', 'all-clusters', { ipAddressPools: ['all-clusters'] }),
    service(APP, { allocateLoadBalancerNodePorts: true, ports }),
    demoEndpoints(plan),
  ]
}

/** The name that stands for all clusters, in the zone that their DNS servers have. */
export const ZONE = 'example.com'
export const HOSTNAME = `demo.${ZONE}`
/** Also of a GlobalService: each cluster has an address of its own for it. */
export const SITE = 'site'
/** The balancer of all clusters, and where it listens in its Pod. */
export const BALANCER = { name: 'metallb-balancer', address: '192.168.100.200', port: 8080 }
/** By cluster: what its own pool has, and the address that `site` asks for. */
const OWN: Readonly<Record<string, Readonly<{ range: string; address: string }>>> = {
  a: { range: '192.168.100.1-192.168.100.50', address: '192.168.100.10' },
  b: { range: '192.168.100.51-192.168.100.100', address: '192.168.100.60' },
  c: { range: '192.168.100.101-192.168.100.150', address: '192.168.100.110' },
}

/** The address of `site` in this cluster. */
export function ownAddress({ name }: Pick<ClusterPlan, 'name'>): string {
  return OWN[name]?.address ?? ''
}

/** The application once more, with an address from the cluster's own pool. */
export function siteObjects(plan: ClusterPlan): Manifest[] {
  const annotations = { 'metallb.io/loadBalancerIPs': ownAddress(plan) }
  const slice = demoEndpoints(plan)
  const labels = { 'kubernetes.io/service-name': SITE }
  const ports = [{ protocol: 'TCP', port: 80, targetPort: POD_PORT, nodePort: SITE_NODE_PORT }]
  return [
    metallb('IPAddressPool', 'own', { addresses: [OWN[plan.name]?.range ?? ''] }),
    metallb('BGPAdvertisement', 'own', { ipAddressPools: ['own'] }),
    service(SITE, { allocateLoadBalancerNodePorts: true, ports }, { annotations }),
    { ...slice, metadata: { ...slice.metadata, name: SITE, labels } },
  ]
}

/** The balancer, as the chart makes it: all clusters announce its address. */
export function balancerObjects(plan: ClusterPlan): Manifest[] {
  const { name, address, port } = BALANCER
  const pool = metallb('IPAddressPool', name, { addresses: [`${address}/32`], autoAssign: false })
  const slice = demoEndpoints(plan)
  const [first] = plan.nodes
  const conditions = { ready: true, serving: true, terminating: false }
  const ports = [{ protocol: 'TCP', port: 80, targetPort: port }]
  return [
    { ...pool, metadata: { ...pool.metadata, annotations: { 'fleet.metallb.io/shared': 'true' } } },
    metallb('BGPAdvertisement', name, { ipAddressPools: [name] }),
    service(name, { ports }),
    {
      ...slice,
      metadata: { ...slice.metadata, name, labels: { 'kubernetes.io/service-name': name } },
      endpoints: [{ addresses: [plan.address], conditions, nodeName: first?.name ?? '' }],
    },
    {
      apiVersion: 'fleet.metallb.io/v1alpha1',
      kind: 'GlobalService',
      metadata: {
        name,
        namespace: 'default',
        annotations: { 'fleet.metallb.io/leads-to': `default/${SITE}`, 'fleet.metallb.io/switch-order': 'never' },
      },
      spec: { address },
    },
  ]
}

/** One name for all, with this policy. */
export function namedService(clusters: readonly object[], policy: 'failover' | 'weighted'): Manifest {
  const spec = { hostnames: [HOSTNAME], ttl: '1s', clusters, policy, healthCheck: HEALTH_CHECK }
  const metadata = { name: SITE, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

/** One address for all: the first of these clusters that can serve gets the traffic. */
export function globalService(clusters: readonly ClusterPlan[]): Manifest {
  const order = clusters.map(({ name }) => ({ name }))
  const spec = { address: ADDRESS, clusters: order, policy: 'failover', healthCheck: HEALTH_CHECK }
  const metadata = { name: APP, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}
