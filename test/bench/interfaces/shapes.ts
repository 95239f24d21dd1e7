// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the inputs of the benchmark `interfaces`. A shape is a kind of cluster that can be built in any size. All
 * kinds of objects that grow with it grow together, which exposes a cost that is the product of two of them.
 */
import {
  buildClusterIpService,
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildNode,
  buildPeer,
  buildPool,
  buildService,
  formatAddress,
  formatPoolCidr,
  NODES_PER_RACK,
  repeat,
  type ServiceOptions,
  type ShapeObject,
} from './objects.ts'

export type Shape = Readonly<{
  /** Names the shape in a row. */
  description: string
  /** The size of a large cluster. The benchmark compares it with ten times this size. */
  largeSize: number
  build: (size: number) => ShapeObject[]
}>

export type ShapeName = keyof typeof SHAPES

export const SERVICES_PER_POOL = 25
const SERVICES_PER_NODE = 10
const MIN_NODES = 3
const TENANT_NODES = 50

const ADVERTISE_ALL_POOLS = buildMetallbObject('L2Advertisement', 'all', {})
const SMALL_CLUSTER = [...repeat(MIN_NODES, buildNode), ADVERTISE_ALL_POOLS]
const REQUEST_ONE_ADDRESS = { 'metallb.io/loadBalancerIPs': '10.0.0.7' }

export const SHAPES = {
  usual: { description: 'usual cluster', largeSize: 500, build: buildUsual },
  noEndpoints: {
    description: 'no endpoints',
    largeSize: 500,
    build: (size) => buildUsual(size).filter(({ kind }) => kind !== 'EndpointSlice'),
  },
  unadvertised: {
    description: 'no advertisement',
    largeSize: 500,
    build: (size) => buildUsual(size).filter(({ kind }) => kind !== 'L2Advertisement'),
  },
  tenants: { description: 'tenants', largeSize: 200, build: (size) => buildTenants(size, 'L2Advertisement') },
  bgpTenants: {
    description: 'tenants with BGP',
    largeSize: 200,
    build: (size) => [buildPeer(0), ...buildTenants(size, 'BGPAdvertisement')],
  },
  singleAddresses: { description: 'one pool of single addresses', largeSize: 500, build: buildSingleAddresses },
  nodePeers: { description: 'two peers for each node', largeSize: 50, build: buildNodePeers },
  sharedAddress: { description: 'all Services share one address', largeSize: 200, build: buildSharedAddress },
  exhaustedPool: {
    description: 'exhausted pool',
    largeSize: 500,
    build: (size) => [...SMALL_CLUSTER, buildPool(0, 28), ...repeat(size, (index) => buildServed(index))],
  },
  missingPools: { description: 'misspelt pool names', largeSize: 500, build: buildMissingPools },
  oneAddress: { description: 'all Services compete for one address', largeSize: 500, build: buildOneAddress },
  clusterIps: { description: 'ClusterIP Services', largeSize: 5000, build: buildClusterIps },
  bigSlices: { description: 'EndpointSlices of 1,000 endpoints', largeSize: 5, build: buildBigSlices },
  exported: { description: "kubectl's export", largeSize: 500, build: buildExport },
  cilium: { description: 'usual cluster with Cilium', largeSize: 500, build: buildCilium },
} satisfies Record<string, Shape>

/** Builds a Service and its EndpointSlice. */
function buildServed(index: number, options: ServiceOptions & Readonly<{ nodes?: number }> = {}): ShapeObject[] {
  return [buildService(index, options), buildEndpointSlice(index, options)]
}

function countNodes(services: number): number {
  return Math.max(MIN_NODES, Math.floor(services / SERVICES_PER_NODE))
}

/** Builds `size` Services, with a node for each 10 and a pool for each 25 of them. */
function buildUsual(size: number): ShapeObject[] {
  const nodes = countNodes(size)
  return [
    ...repeat(nodes, buildNode),
    ADVERTISE_ALL_POOLS,
    ...repeat(Math.ceil(size / SERVICES_PER_POOL), (index) => buildPool(index)),
    ...repeat(size, (index) => buildServed(index, { nodes })),
  ]
}

/** Builds `size` namespaces on 50 nodes. Each has a Service, and a pool and an advertisement that select by label. */
function buildTenants(size: number, kind: 'L2Advertisement' | 'BGPAdvertisement'): ShapeObject[] {
  const buildTenant = (index: number) => {
    const tenant = `tenant-${index}`
    const selectors = [{ matchLabels: { tenant } }]
    // Advertisements with different local preferences must be checked for conflicts.
    const attributes = kind === 'BGPAdvertisement' ? { localPref: index % 2 === 0 ? 100 : 200 } : {}
    return [
      buildNamespace(tenant, { tenant }),
      buildPool(index, 28, { serviceAllocation: { namespaceSelectors: selectors } }),
      buildMetallbObject(kind, tenant, { ipAddressPoolSelectors: selectors, ...attributes }),
      ...buildServed(index, { namespace: tenant, nodes: TENANT_NODES }),
    ]
  }

  return [...repeat(TENANT_NODES, buildNode), ...repeat(size, buildTenant)]
}

/** Builds `size` Services, and one pool with as many /32 entries. The gaps keep the entries from being merged. */
function buildSingleAddresses(size: number): ShapeObject[] {
  const addresses = repeat(size, (index) => `${formatAddress('10.0.0.1', 2 * index)}/32`)
  return [...SMALL_CLUSTER, buildPool(0, 32, { addresses }), ...repeat(size, (index) => buildServed(index))]
}

/** Builds `size` nodes and as many Services. Each node has two peers of its own, and each rack an advertisement. */
function buildNodePeers(size: number): ShapeObject[] {
  const buildOwnPeer = (index: number) => {
    const matchLabels = { 'kubernetes.io/hostname': `node-${Math.floor(index / 2)}` }
    return buildPeer(index, { nodeSelectors: [{ matchLabels }] })
  }
  const buildRackAdvertisement = (index: number) => {
    const rack = `rack-${index}`
    const spec = { nodeSelectors: [{ matchLabels: { rack } }], communities: [`64512:${index}`] }
    return buildMetallbObject('BGPAdvertisement', rack, spec)
  }

  return [
    ...repeat(size, buildNode),
    buildPool(0, 16),
    ...repeat(2 * size, buildOwnPeer),
    ...repeat(Math.ceil(size / NODES_PER_RACK), buildRackAdvertisement),
    ...repeat(size, (index) => buildServed(index, { nodes: size })),
  ]
}

/** Builds `size` Services that share 10.0.0.7, each with a port of its own. */
function buildSharedAddress(size: number): ShapeObject[] {
  const annotations = { ...REQUEST_ONE_ADDRESS, 'metallb.io/allow-shared-ip': 'games' }
  const buildSharer = (index: number) =>
    buildServed(index, { annotations, spec: { ports: [{ protocol: 'TCP', port: 1000 + index }] } })

  return [...SMALL_CLUSTER, buildPool(0), ...repeat(size, buildSharer)]
}

/** Builds `size` Services and a pool for each five of them. Each Service asks for its pool with one letter too many. */
function buildMissingPools(size: number): ShapeObject[] {
  const buildRequester = (index: number) =>
    buildServed(index, { annotations: { 'metallb.io/address-pool': `pools-${Math.floor(index / 5)}` } })

  const pools = repeat(Math.ceil(size / 5), (index) => buildPool(index))
  return [...SMALL_CLUSTER, ...pools, ...repeat(size, buildRequester)]
}

/** Builds `size` Services that ask for 10.0.0.7 and do not share it. */
function buildOneAddress(size: number): ShapeObject[] {
  const services = repeat(size, (index) => buildServed(index, { annotations: REQUEST_ONE_ADDRESS }))
  return [...SMALL_CLUSTER, buildPool(0), ...services]
}

/** Builds `size` ClusterIP Services with their EndpointSlices, beside five LoadBalancers. */
function buildClusterIps(size: number): ShapeObject[] {
  const loadBalancers = 5
  const buildPair = (index: number) => [buildClusterIpService(index), buildEndpointSlice(index)]
  return [...buildUsual(loadBalancers), ...repeat(size, (index) => buildPair(loadBalancers + index))]
}

/** Builds `size` Services with the traffic policy Local and 1,000 endpoints each, on 50 nodes. */
function buildBigSlices(size: number): ShapeObject[] {
  const nodes = 50
  const buildPair = (index: number) => [
    buildService(index, { spec: { externalTrafficPolicy: 'Local' } }),
    buildEndpointSlice(index, { nodes, endpoints: 1000 }),
  ]

  return [...repeat(nodes, buildNode), ADVERTISE_ALL_POOLS, buildPool(0, 16), ...repeat(size, buildPair)]
}

/**
 * Builds what `kubectl get` prints for `size` Services with four Pods each, of which every fiftieth is a LoadBalancer.
 * The objects have the fields that Kubernetes adds, which make up most of the text.
 */
function buildExport(size: number): ShapeObject[] {
  const nodes = countNodes(size)
  const uid = '00000000-0000-4000-8000-000000000000'

  const buildNodeWithImages = (index: number): ShapeObject => {
    const node = buildNode(index)
    const images = repeat(30, (image) => ({
      names: [`example.org/app-${image}@sha256:${'a'.repeat(64)}`, `example.org/app-${image}:1.0`],
      sizeBytes: 100_000_000,
    }))
    return { ...node, status: { ...node.status, images } }
  }
  const buildApplication = (index: number): ShapeObject[] => {
    const service = index % 50 === 0 ? buildService(index) : buildClusterIpService(index)
    const clusterIP = formatAddress('10.96.0.1', index)
    const defaults = { clusterIP, clusterIPs: [clusterIP], ipFamilies: ['IPv4'], ipFamilyPolicy: 'SingleStack' }
    const endpointFields = {
      conditions: { ready: true, serving: true, terminating: false },
      targetRef: { kind: 'Pod', name: `app-${index}-5f6c8d9b7-abcde`, namespace: 'default', uid },
    }
    return [
      { ...service, spec: { ...service.spec, ...defaults, sessionAffinity: 'None' }, status: { loadBalancer: {} } },
      buildEndpointSlice(index, { nodes, endpoints: 4, endpointFields }),
    ]
  }

  const storedFields = { creationTimestamp: '2026-01-01T00:00:00Z', resourceVersion: '1234567', uid }
  const addStoredFields = (object: ShapeObject) => ({ ...object, metadata: { ...object.metadata, ...storedFields } })
  const objects = [...repeat(nodes, buildNodeWithImages), ...repeat(size, buildApplication)]
  return [...objects, ADVERTISE_ALL_POOLS, buildPool(0)].map(addStoredFields)
}

/** Builds the usual cluster with Cilium's pools and policy, and with the addresses that Cilium has assigned. */
function buildCilium(size: number): ShapeObject[] {
  const nodes = countNodes(size)
  const policy = {
    apiVersion: 'cilium.io/v2alpha1',
    kind: 'CiliumL2AnnouncementPolicy',
    metadata: { name: 'all' },
    spec: { loadBalancerIPs: true },
  }

  const buildCiliumPool = (index: number): ShapeObject => ({
    apiVersion: 'cilium.io/v2',
    kind: 'CiliumLoadBalancerIPPool',
    metadata: { name: `pool-${index}` },
    spec: { blocks: [{ cidr: formatPoolCidr(index, 24) }] },
  })
  const buildAssigned = (index: number): ShapeObject[] => {
    const ip = formatAddress('10.0.0.1', 256 * Math.floor(index / SERVICES_PER_POOL) + (index % SERVICES_PER_POOL))
    const status = { loadBalancer: { ingress: [{ ip }] } }
    return [{ ...buildService(index), status }, buildEndpointSlice(index, { nodes })]
  }

  const pools = repeat(Math.ceil(size / SERVICES_PER_POOL), buildCiliumPool)
  return [...repeat(nodes, buildNode), policy, ...pools, ...repeat(size, buildAssigned)]
}
