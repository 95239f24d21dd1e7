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
  controlPlanePeers: {
    description: 'peers for each node, and a control plane',
    largeSize: 50,
    build: buildControlPlanePeers,
  },
  misspeltAdvertisements: {
    description: 'misspelt advertisements',
    largeSize: 200,
    build: buildMisspeltAdvertisements,
  },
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
  ciliumTenants: { description: 'tenants with Cilium', largeSize: 200, build: buildCiliumTenants },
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
  return [
    ...repeat(size, buildNode),
    buildPool(0, 16),
    ...repeat(2 * size, buildOwnPeer),
    ...repeat(Math.ceil(size / NODES_PER_RACK), buildRackAdvertisement),
    ...repeat(size, (index) => buildServed(index, { nodes: size })),
  ]
}

function buildOwnPeer(index: number): ShapeObject {
  const matchLabels = { 'kubernetes.io/hostname': `node-${Math.floor(index / 2)}` }
  return buildPeer(index, { nodeSelectors: [{ matchLabels }] })
}

function buildRackAdvertisement(index: number): ShapeObject {
  const rack = `rack-${index}`
  const spec = { nodeSelectors: [{ matchLabels: { rack } }], communities: [`64512:${index}`] }
  return buildMetallbObject('BGPAdvertisement', rack, spec)
}

/** Builds the shape `nodePeers`, in which three nodes have kubeadm's labels and so leave their routes to others. */
function buildControlPlanePeers(size: number): ShapeObject[] {
  const controlPlane = repeat(3, (index) => buildNode(index).metadata.name)
  return buildNodePeers(size).map((object) => {
    if (!controlPlane.includes(object.metadata.name)) return object

    const labels = {
      ...object.metadata.labels,
      'node-role.kubernetes.io/control-plane': '',
      'node.kubernetes.io/exclude-from-external-load-balancers': '',
    }
    return { ...object, metadata: { ...object.metadata, labels } }
  })
}

/** Builds the shape `tenants`, in which each advertisement names its pool with one letter missing. */
function buildMisspeltAdvertisements(size: number): ShapeObject[] {
  const others = buildTenants(size, 'L2Advertisement').filter(({ kind }) => kind !== 'L2Advertisement')
  const advertisements = repeat(size, (index) =>
    buildMetallbObject('L2Advertisement', `tenant-${index}`, { ipAddressPools: [`pol-${index}`] }),
  )

  return [...others, ...advertisements]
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
  const services = repeat(size, (index) =>
    buildServed(index, { annotations: { 'metallb.io/address-pool': `pools-${Math.floor(index / 5)}` } }),
  )

  const pools = repeat(Math.ceil(size / 5), (index) => buildPool(index))
  return [...SMALL_CLUSTER, ...pools, ...services]
}

/** Builds `size` Services that ask for 10.0.0.7 and do not share it. */
function buildOneAddress(size: number): ShapeObject[] {
  const services = repeat(size, (index) => buildServed(index, { annotations: REQUEST_ONE_ADDRESS }))
  return [...SMALL_CLUSTER, buildPool(0), ...services]
}

/** Builds `size` ClusterIP Services with their EndpointSlices, beside five LoadBalancers. */
function buildClusterIps(size: number): ShapeObject[] {
  const loadBalancers = 5
  const indexes = repeat(size, (index) => loadBalancers + index)
  const others = indexes.flatMap((index) => [buildClusterIpService(index), buildEndpointSlice(index)])
  return [...buildUsual(loadBalancers), ...others]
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

function buildNodeWithImages(index: number): ShapeObject {
  const node = buildNode(index)
  const images = repeat(30, (image) => ({
    names: [`example.org/app-${image}@sha256:${'a'.repeat(64)}`, `example.org/app-${image}:1.0`],
    sizeBytes: 100_000_000,
  }))
  return { ...node, status: { ...node.status, images } }
}

/** Builds the usual cluster with Cilium's pools and policy, and with the addresses that Cilium has assigned. */
function buildCilium(size: number): ShapeObject[] {
  const nodes = countNodes(size)
  const buildAssigned = (index: number) => {
    const offset = 256 * Math.floor(index / SERVICES_PER_POOL) + (index % SERVICES_PER_POOL)
    return [assignAddress(buildService(index), offset), buildEndpointSlice(index, { nodes })]
  }

  return [
    ...repeat(nodes, buildNode),
    buildCiliumPolicy('all'),
    ...repeat(Math.ceil(size / SERVICES_PER_POOL), (index) => buildCiliumPool(index, 24)),
    ...repeat(size, buildAssigned),
  ]
}

/** Builds `size` namespaces on 50 nodes. Each has a Service, and a pool and a policy of Cilium that select it. */
function buildCiliumTenants(size: number): ShapeObject[] {
  const buildTenant = (index: number) => {
    const namespace = `tenant-${index}`
    const serviceSelector = { matchLabels: { 'io.kubernetes.service.namespace': namespace } }
    return [
      buildCiliumPool(index, 28, { serviceSelector }),
      buildCiliumPolicy(namespace, { serviceSelector }),
      assignAddress(buildService(index, { namespace }), 16 * index),
      buildEndpointSlice(index, { namespace, nodes: TENANT_NODES }),
    ]
  }

  return [...repeat(TENANT_NODES, buildNode), ...repeat(size, buildTenant)]
}

function buildCiliumPool(index: number, prefixBits: number, fields: object = {}): ShapeObject {
  const spec = { blocks: [{ cidr: formatPoolCidr(index, prefixBits) }], ...fields }
  return { apiVersion: 'cilium.io/v2', kind: 'CiliumLoadBalancerIPPool', metadata: { name: `pool-${index}` }, spec }
}

function buildCiliumPolicy(name: string, fields: object = {}): ShapeObject {
  const spec = { loadBalancerIPs: true, ...fields }
  return { apiVersion: 'cilium.io/v2alpha1', kind: 'CiliumL2AnnouncementPolicy', metadata: { name }, spec }
}

/** Returns the Service with the address that lies `offset` addresses after 10.0.0.1. */
function assignAddress(service: ShapeObject, offset: number): ShapeObject {
  return { ...service, status: { loadBalancer: { ingress: [{ ip: formatAddress('10.0.0.1', offset) }] } } }
}
