// SPDX-License-Identifier: Apache-2.0
/** Builds the manifests that the multi-cluster tests and demo apply to each cluster. */
import type { Manifest } from '../cluster/api-client.ts'
import { endpointSlice, metallb, service } from '../cluster/objects.ts'
import { BFD, type ClusterPlan, NODE_PORT, PASSWORD, POD_PORT, ROUTERS, SITE_NODE_PORT } from './plans.ts'

export const ADDRESS = '203.0.113.10'
const APP = 'demo-app'
const HEALTH_CHECK = { http: { path: '/health' }, interval: '1s', timeout: '1s', passes: 2, fails: 3 }
/**
 * Maximum time for which clients may still reach a member that fails its health checks: interval × failure threshold +
 * timeout + 1 s.
 */
export const FAILURE_MS = 5000

/** Builds the application's EndpointSlice, with one ready Pod on each node. */
export function demoEndpoints({ nodes }: ClusterPlan): Manifest {
  const slice = endpointSlice(APP, [])
  const conditions = { ready: true, serving: true, terminating: false }
  const endpoints = nodes.map(({ name, podAddress }) => ({ addresses: [podAddress], conditions, nodeName: name }))
  return { ...slice, ports: [{ name: '', protocol: 'TCP', port: POD_PORT }], endpoints }
}

/**
 * Builds a cluster's base objects: BGPPeers with BFD, a pool with the anycast address, and the application. Only the AS
 * number and endpoints differ between clusters.
 */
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

/** DNS zone that the name servers of all clusters serve. */
export const ZONE = 'example.com'
export const HOSTNAME = `demo.${ZONE}`
/** Name of the Service and GlobalService that have a different address in each cluster. */
export const SITE = 'site'
/** Name and anycast address of the HAProxy balancer, and its container port. */
export const BALANCER = { name: 'metallb-balancer', address: '192.168.100.200', port: 8080 }
/** Range of each cluster's local pool, and the address that the `site` Service requests from it. */
const OWN: Readonly<Record<string, Readonly<{ range: string; address: string }>>> = {
  a: { range: '192.168.100.1-192.168.100.50', address: '192.168.100.10' },
  b: { range: '192.168.100.51-192.168.100.100', address: '192.168.100.60' },
  c: { range: '192.168.100.101-192.168.100.150', address: '192.168.100.110' },
}

/** Returns the address of the `site` Service in a cluster. */
export function ownAddress({ name }: Pick<ClusterPlan, 'name'>): string {
  return OWN[name]?.address ?? ''
}

/**
 * Builds the objects that expose the application as the `site` Service, with an address from the cluster's local pool.
 */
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

/** Builds the balancer's objects as the Helm chart does. All clusters announce its address. */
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

/** Builds the GlobalService that publishes one hostname for all clusters, with the given policy. */
export function namedService(clusters: readonly object[], policy: 'failover' | 'weighted'): Manifest {
  const spec = { hostnames: [HOSTNAME], ttl: '1s', clusters, policy, healthCheck: HEALTH_CHECK }
  const metadata = { name: SITE, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

/** Builds the GlobalService for the anycast address. The first healthy cluster in the list receives the traffic. */
export function globalService(clusters: readonly ClusterPlan[]): Manifest {
  const order = clusters.map(({ name }) => ({ name }))
  const spec = { address: ADDRESS, clusters: order, policy: 'failover', healthCheck: HEALTH_CHECK }
  const metadata = { name: APP, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}
