// SPDX-License-Identifier: Apache-2.0
/**
 * Runs several clusters, each with an API server and the same GlobalServices. Only the first cluster gets a fleet
 * controller. This fixture writes what the fleet controllers of the other clusters would write.
 */
import type { ApiClient, Manifest } from '../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import {
  applyCrds,
  applyManifests,
  forEachConcurrently,
  readManifests,
} from '../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser, NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { buildFleetSecret } from '../../framework/apiserver/fleet-secret.ts'
import {
  buildEndpointSlice,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../framework/apiserver/object-builders.ts'

const READER = 'metallb-fleet-reader'
export const ACCOUNT = 'fleet'
const INSTALLATION = new URL('../../../deploy/manifests/fleet/fleet.yaml', import.meta.url).pathname
const NODES = [1, 2, 3]
const FIRST_NODE_PORT = 30_001
/** Number of API servers that are started or populated concurrently. Each keeps a CPU busy for several seconds. */
const MAX_CONCURRENT_STARTS = 3
/** Number of concurrent clients per API server. */
const CLIENTS = 8
const SHARED = { 'fleet.metallb.io/shared': 'true' }
/** Matches the Lease renewal interval of the fleet controller. */
const LEASE_RENEW_INTERVAL_MS = 1000

export type FleetClustersOptions = Readonly<{ services: number; clusters: number }>

export class FleetClusters {
  /** The API servers. The first belongs to the local cluster. */
  readonly servers: readonly ApiServer[]
  readonly #options: FleetClustersOptions
  #renewalTimer: NodeJS.Timeout | undefined

  /** Use `start` instead of calling the constructor. */
  constructor(servers: readonly ApiServer[], options: FleetClustersOptions) {
    this.servers = servers
    this.#options = options
  }

  /** Starts the clusters and creates all objects except those that the first cluster's fleet controller writes. */
  static async start(options: FleetClustersOptions): Promise<FleetClusters> {
    const servers: ApiServer[] = []
    const clusters = new FleetClusters(servers, options)
    const users = [ACCOUNT, READER].map((name) => createServiceAccountUser(name))
    const numbers = Array.from({ length: options.clusters }, (_, cluster) => cluster)
    try {
      await forEachConcurrently(
        numbers,
        MAX_CONCURRENT_STARTS,
        async () => void servers.push(await startApiServer({ users, audit: false })),
      )
      await forEachConcurrently(
        servers.entries(),
        MAX_CONCURRENT_STARTS,
        async ([index, { client }]) => await clusters.#populate(index, client),
      )
      await clusters.#renewLeases()
      clusters.#renewalTimer = setInterval(() => void clusters.#renewLeases(), LEASE_RENEW_INTERVAL_MS)
      const secrets = servers.map((server, index) =>
        buildFleetSecret(formatClusterName(index), server, server.getToken(READER)),
      )
      await applyManifests(clusters.local.client, secrets)
      return clusters
    } catch (error) {
      await clusters.stop()
      throw error
    }
  }

  get local(): ApiServer {
    const [local] = this.servers
    if (!local) throw new Error('there is no cluster')
    return local
  }

  async stop(): Promise<void> {
    clearInterval(this.#renewalTimer)
    await Promise.all(this.servers.map(async (server) => await server.stop()))
  }

  async #populate(cluster: number, client: ApiClient): Promise<void> {
    await applyCrds(client)
    const shared = buildPool('shared', '203.0.113.0/24')
    const pools = [{ ...shared, metadata: { ...shared.metadata, annotations: SHARED } }]
    await applyManifests(client, [buildNamespace(), ...RBAC_OBJECTS, ...pools])
    if (cluster === 0)
      for (const node of NODES) await createNode(client, `n${node}`, { address: getNodeAddress(0, node) })
    const all = Array.from({ length: this.#options.services }, (_, index) => index)
    await forEachConcurrently(all, CLIENTS, async (index) => {
      if (cluster === 0) await createMemberService(client, index)
      await client.create(buildGlobalService(index))
      if (cluster > 0) await client.patchStatus(buildGlobalService(index), this.#buildStatus(cluster, index))
    })
  }

  /**
   * Returns the GlobalService status that the fleet controller of `cluster` would report when all members are healthy.
   */
  #buildStatus(cluster: number, serviceIndex: number): object {
    const since = new Date().toISOString().replace(/\.\d+/, '')
    const names = Array.from({ length: this.#options.clusters }, (_, index) => formatClusterName(index))
    return {
      cluster: formatClusterName(cluster),
      traffic: names.join(','),
      message: `${names.slice(0, -1).join(', ')} and ${names.at(-1)} serve`,
      endpoints: NODES.length,
      drained: false,
      announces: true,
      rank: 0,
      connected: true,
      probeAt: NODES.map((node) => `${getNodeAddress(cluster, node)}:${getNodePort(serviceIndex)}`),
      members: names.map((name) => ({ cluster: name, health: 'Up', since })),
      conditions: [{ type: 'Ready', status: 'True', reason: 'Ready', message: '', lastTransitionTime: since }],
    }
  }

  async #renewLeases(): Promise<void> {
    const renewTime = new Date().toISOString().replace('Z', '000Z')
    const metadata = { name: 'metallb-fleet', namespace: NAMESPACE }
    const spec = { holderIdentity: 'fleet', leaseDurationSeconds: 4, renewTime }
    const lease = { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata, spec }
    await Promise.all(this.servers.slice(1).map(async ({ client }) => void (await client.apply(lease))))
  }
}

const RBAC_OBJECTS = readManifests(INSTALLATION).filter(({ kind }) => /^(?:Cluster)?Role(?:Binding)?$/.test(kind))

/** Name of the local cluster, in which the fleet controller under test runs. */
export const LOCAL_CLUSTER = formatClusterName(0)

function formatClusterName(cluster: number): string {
  return `cluster-${cluster + 1}`
}

/** Returns the address of a node. It is a loopback address, so it reaches this machine. */
function getNodeAddress(cluster: number, node: number): string {
  return `127.0.${cluster + 1}.${node}`
}

/**
 * Returns the value for --cluster-node-networks. Without that flag, health checks to loopback addresses are not
 * allowed.
 */
export function formatNodeNetworks(clusters: number): string {
  return Array.from(
    { length: clusters },
    (_, index) => `${formatClusterName(index)}=${getNodeAddress(index, 0)}/24`,
  ).join(',')
}

/** Returns the node port of the GlobalService with this index, which is the same in all clusters. */
export function getNodePort(index: number): number {
  return FIRST_NODE_PORT + index
}

function buildGlobalService(index: number): Manifest {
  const metadata = { name: `app-${index}`, namespace: 'default' }
  const spec = { address: getServiceAddress(index), healthCheck: { http: { path: '/health' }, interval: '5s' } }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

function getServiceAddress(index: number): string {
  return `203.0.113.${index + 1}`
}

/** Creates the Service, its EndpointSlice, and the address that the controller would have assigned. */
async function createMemberService(client: ApiClient, index: number): Promise<void> {
  const ports = [{ name: 'http', protocol: 'TCP', port: 80, nodePort: getNodePort(index) }]
  const member = buildService(`app-${index}`, { allocateLoadBalancerNodePorts: true, ports })
  await client.create(member)
  await client.patchStatus(member, { loadBalancer: { ingress: [{ ip: getServiceAddress(index) }] } })
  const nodes = NODES.map((node) => `n${node}`)
  await client.create(buildEndpointSlice(`app-${index}`, nodes))
}
