// SPDX-License-Identifier: Apache-2.0
/** Builds the manifests that the multi-cluster tests and demo apply to each cluster. */
import type { Manifest } from '../apiserver/api-client.ts'
import { buildEndpointSlice, buildMetallbObject, buildService } from '../apiserver/object-builders.ts'
import {
  BFD_TIMERS,
  BGP_PASSWORD,
  type FleetClusterConfig,
  NODE_PORT,
  POD_PORT,
  ROUTERS,
  SITE_NODE_PORT,
} from './topology.ts'

export const ANYCAST_ADDRESS = '203.0.113.10'
const APP = 'demo-app'
const HEALTH_CHECK = {
  http: { path: '/health' },
  interval: '1s',
  timeout: '1s',
  successThreshold: 2,
  failureThreshold: 3,
}
/**
 * Maximum time for which clients may still reach a member that fails its health checks: interval × failure threshold +
 * timeout + 1 s.
 */
export const MAX_FAILURE_DETECTION_MS = 5000

/** Builds the application's EndpointSlice, with one ready Pod on each node. */
function buildDemoEndpointSlice({ nodes }: FleetClusterConfig): Manifest {
  const slice = buildEndpointSlice(APP, [])
  const conditions = { ready: true, serving: true, terminating: false }
  const endpoints = nodes.map(({ name, podAddress }) => ({ addresses: [podAddress], conditions, nodeName: name }))
  return { ...slice, ports: [{ name: '', protocol: 'TCP', port: POD_PORT }], endpoints }
}

/**
 * Builds a cluster's base objects: BGPPeers with BFD, a pool with the anycast address, and the application. Only the AS
 * number and endpoints differ between clusters.
 */
export function buildDemoObjects(cluster: FleetClusterConfig): Manifest[] {
  const { intervalMs, multiplier: detectMultiplier } = BFD_TIMERS
  const peers = ROUTERS.map(({ name, address, asn }) => {
    const spec = { myASN: cluster.asn, peerASN: asn, peerAddress: address, password: BGP_PASSWORD, bfdProfile: 'fast' }
    return buildMetallbObject('BGPPeer', name, spec, 'v1beta2')
  })

  const pool = buildMetallbObject('IPAddressPool', 'all-clusters', {
    addresses: [`${ANYCAST_ADDRESS}/32`],
    autoAssign: false,
  })

  const annotations = { 'fleet.metallb.io/shared': 'true' }
  const ports = [{ protocol: 'TCP', port: 80, targetPort: POD_PORT, nodePort: NODE_PORT }]

  return [
    buildMetallbObject('BFDProfile', 'fast', {
      receiveInterval: intervalMs,
      transmitInterval: intervalMs,
      detectMultiplier,
    }),
    ...peers,
    { ...pool, metadata: { ...pool.metadata, annotations } },
    buildMetallbObject('BGPAdvertisement', 'all-clusters', { ipAddressPools: ['all-clusters'] }),
    buildService(APP, { allocateLoadBalancerNodePorts: true, ports }),
    buildDemoEndpointSlice(cluster),
  ]
}

/** DNS zone that the name servers of all clusters serve. */
export const DNS_ZONE = 'example.com'
export const GLOBAL_HOSTNAME = `demo.${DNS_ZONE}`
/** Name of the Service and GlobalService that have a different address in each cluster. */
export const SITE_SERVICE = 'site'
/** Name and anycast address of the HAProxy balancer, its container port and its node port. */
export const BALANCER = { name: 'metallb-balancer', address: '198.51.100.80', port: 8080, nodePort: 30_082 }
/** Range of each cluster's local pool, and the address that the `site` Service requests from it. */
const LOCAL_POOLS: Readonly<Record<string, Readonly<{ range: string; address: string }>>> = {
  a: { range: '198.51.100.16/28', address: '198.51.100.21' },
  b: { range: '198.51.100.32/28', address: '198.51.100.37' },
  c: { range: '198.51.100.48/28', address: '198.51.100.53' },
}

/** Returns the address of the `site` Service in a cluster. */
export function getSiteAddress({ name }: Pick<FleetClusterConfig, 'name'>): string {
  return LOCAL_POOLS[name]?.address ?? ''
}

/**
 * Builds the objects that expose the application as the `site` Service, with an address from the cluster's local pool.
 */
export function buildSiteObjects(cluster: FleetClusterConfig): Manifest[] {
  const annotations = { 'metallb.io/loadBalancerIPs': getSiteAddress(cluster) }
  const slice = buildDemoEndpointSlice(cluster)
  const labels = { 'kubernetes.io/service-name': SITE_SERVICE }
  const ports = [{ protocol: 'TCP', port: 80, targetPort: POD_PORT, nodePort: SITE_NODE_PORT }]
  return [
    buildMetallbObject('IPAddressPool', 'own', { addresses: [LOCAL_POOLS[cluster.name]?.range ?? ''] }),
    buildMetallbObject('BGPAdvertisement', 'own', { ipAddressPools: ['own'] }),
    buildService(SITE_SERVICE, { allocateLoadBalancerNodePorts: true, ports }, { annotations }),
    { ...slice, metadata: { ...slice.metadata, name: SITE_SERVICE, labels } },
  ]
}

/** Builds the balancer's objects as the Helm chart does. All clusters announce its address. */
export function buildBalancerObjects(cluster: FleetClusterConfig): Manifest[] {
  const { name, address, port, nodePort } = BALANCER

  const pool = buildMetallbObject('IPAddressPool', name, { addresses: [`${address}/32`], autoAssign: false })
  const ports = [{ protocol: 'TCP', port: 80, targetPort: port, nodePort }]

  const slice = buildDemoEndpointSlice(cluster)
  const [firstNode] = cluster.nodes
  const conditions = { ready: true, serving: true, terminating: false }

  return [
    { ...pool, metadata: { ...pool.metadata, annotations: { 'fleet.metallb.io/shared': 'true' } } },
    buildMetallbObject('BGPAdvertisement', name, { ipAddressPools: [name] }),
    buildService(name, { ports }),
    {
      ...slice,
      metadata: { ...slice.metadata, name, labels: { 'kubernetes.io/service-name': name } },
      endpoints: [{ addresses: [cluster.address], conditions, nodeName: firstNode?.name ?? '' }],
    },
    {
      apiVersion: 'fleet.metallb.io/v1alpha1',
      kind: 'GlobalService',
      metadata: {
        name,
        namespace: 'default',
        annotations: { 'fleet.metallb.io/leads-to': `default/${SITE_SERVICE}` },
      },
      spec: { address },
    },
  ]
}

/** Builds the GlobalService that publishes one hostname for all clusters, with the given policy. */
export function buildDnsGlobalService(clusters: readonly object[], policy: 'failover' | 'weighted'): Manifest {
  const spec = { hostnames: [GLOBAL_HOSTNAME], ttl: '1s', clusters, policy, healthCheck: HEALTH_CHECK }
  const metadata = { name: SITE_SERVICE, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

/** Builds the GlobalService for the anycast address. The first healthy cluster in the list receives the traffic. */
export function buildAnycastGlobalService(clusters: readonly FleetClusterConfig[]): Manifest {
  const order = clusters.map(({ name }) => ({ name }))
  const spec = { address: ANYCAST_ADDRESS, clusters: order, policy: 'failover', healthCheck: HEALTH_CHECK }
  const metadata = { name: APP, namespace: 'default' }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}
