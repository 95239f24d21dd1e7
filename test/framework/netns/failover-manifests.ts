// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the manifests that speakers read in failover tests: Nodes, a pool, and Services with addresses already
 * assigned.
 */

export type FailoverManifestOptions = Readonly<{
  nodes: readonly Readonly<{ name: string; address: string }>[]
  /** One Service is created for each address. */
  addresses: readonly string[]
  /** Node that announces all addresses while it is eligible. If absent, the election spreads them across nodes. */
  preferred?: string
  /** Value of `spec.interfaces` in the L2Advertisement. */
  interfaces?: readonly string[]
  /** Node that is NotReady and has the out-of-service taint. */
  outOfService?: string
}>

type Manifest = Readonly<Record<string, unknown>>

const POOL = ['198.18.0.0/15', '10.0.0.0/8', '2001:db8:1::/64']
const ROLE = 'example.com/role'

/** Returns `count` consecutive Service addresses from 198.18.0.0/16 (at most 65,536). */
export function generateServiceAddresses(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `198.18.${index >> 8}.${index & 255}`)
}

/**
 * Returns all failover test objects as one JSON List. Service statuses are prefilled, because no controller is running.
 */
export function renderFailoverManifests({
  nodes,
  addresses,
  preferred,
  interfaces,
  outOfService,
}: FailoverManifestOptions): string {
  const items = [
    ...nodes.map(({ name, address }) => ({
      ...buildNode(name, address, name === preferred),
      ...(name === outOfService && OUT_OF_SERVICE),
    })),
    buildMetallbObject('IPAddressPool', { addresses: POOL }),
    buildMetallbObject('L2Advertisement', { ...(preferred !== undefined && PREFERENCE), interfaces }),
  ]
  return serializeList([...items, ...buildServices(addresses)])
}

/** Returns a JSON List with one Service and its EndpointSlice for each address. */
export function renderServiceManifests(addresses: readonly string[]): string {
  return serializeList(buildServices(addresses))
}

function serializeList(items: readonly Manifest[]): string {
  return JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
}

function buildServices(addresses: readonly string[]): Manifest[] {
  return addresses.flatMap((ip) => {
    const name = `service-${ip.replaceAll(/[.:]/g, '-')}`
    return [buildService(name, ip), buildEndpointSlice(name)]
  })
}

const PREFERENCE = {
  preferredNodeSelectors: [{ weight: 100, preference: { matchLabels: { [ROLE]: 'preferred' } } }],
}

const OUT_OF_SERVICE = {
  spec: { taints: [{ key: 'node.kubernetes.io/out-of-service', effect: 'NoExecute' }] },
  status: { conditions: [{ type: 'Ready', status: 'Unknown' }] },
}

function buildNode(name: string, address: string, isPreferred: boolean): Manifest {
  const labels = isPreferred ? { [ROLE]: 'preferred' } : {}
  const status = { addresses: [{ type: 'InternalIP', address }] }
  return { apiVersion: 'v1', kind: 'Node', metadata: { name, labels }, status }
}

function buildMetallbObject(kind: string, spec: object): Manifest {
  return { apiVersion: 'metallb.io/v1beta1', kind, metadata: { name: 'lab', namespace: 'metallb-system' }, spec }
}

function buildService(name: string, ip: string): Manifest {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default' },
    spec: { type: 'LoadBalancer', ports: [{ name: 'http', protocol: 'TCP', port: 80 }] },
    status: { loadBalancer: { ingress: [{ ip }] } },
  }
}

function buildEndpointSlice(name: string): Manifest {
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: {
      name,
      namespace: 'default',
      labels: { 'kubernetes.io/service-name': name },
    },
    addressType: 'IPv4',
    ports: [{ name: 'http', protocol: 'TCP', port: 80 }],
    endpoints: [{ addresses: ['10.244.1.10'], nodeName: 'elsewhere', conditions: { ready: true } }],
  }
}
