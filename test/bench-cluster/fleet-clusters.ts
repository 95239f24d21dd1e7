// SPDX-License-Identifier: Apache-2.0
/**
 * Runs several clusters, each with an API server and the same GlobalServices. Only the first cluster gets a fleet
 * controller. This fixture writes what the fleet controllers of the other clusters would write.
 */
import type { ApiClient, Manifest } from '../../lab/cluster/api-client.ts'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds, inParallel, readManifests } from '../../lab/cluster/apply.ts'
import { NAMESPACE, serviceAccount } from '../../lab/cluster/credentials.ts'
import { fleetSecret } from '../../lab/cluster/fleet-secret.ts'
import { createNode, endpointSlice, namespace, pool, service } from '../../lab/cluster/objects.ts'

const READER = 'metallb-fleet-reader'
export const ACCOUNT = 'fleet'
const INSTALLATION = new URL('../../deploy/manifests/fleet/fleet.yaml', import.meta.url).pathname
const NODES = [1, 2, 3]
const FIRST_NODE_PORT = 30_001
/** Number of API servers that are started or populated concurrently. Each keeps a CPU busy for several seconds. */
const STARTS = 3
/** Number of concurrent clients per API server. */
const CLIENTS = 8
const SHARED = { 'fleet.metallb.io/shared': 'true' }
/** Matches the Lease renewal interval of the fleet controller. */
const RENEWAL_MS = 1000

export type FleetPlan = Readonly<{ services: number; clusters: number }>

export class FleetClusters {
  /** The API servers. The first belongs to the local cluster. */
  readonly servers: readonly ApiServer[]
  readonly #plan: FleetPlan
  #renewal: NodeJS.Timeout | undefined

  /** Use `start` instead of calling the constructor. */
  constructor(servers: readonly ApiServer[], plan: FleetPlan) {
    this.servers = servers
    this.#plan = plan
  }

  /** Starts the clusters and creates all objects except those that the first cluster's fleet controller writes. */
  static async start(plan: FleetPlan): Promise<FleetClusters> {
    const servers: ApiServer[] = []
    const clusters = new FleetClusters(servers, plan)
    const users = [ACCOUNT, READER].map((name) => serviceAccount(name))
    const numbers = Array.from({ length: plan.clusters }, (_, cluster) => cluster)
    try {
      await inParallel(numbers, STARTS, async () => void servers.push(await startApiServer({ users, audit: false })))
      await inParallel(servers.entries(), STARTS, async ([at, { client }]) => await clusters.#furnish(at, client))
      await clusters.#renewLeases()
      clusters.#renewal = setInterval(() => void clusters.#renewLeases(), RENEWAL_MS)
      const secrets = servers.map((server, at) => fleetSecret(nameOf(at), server, server.tokenFor(READER)))
      await apply(clusters.own.client, secrets)
      return clusters
    } catch (thrown) {
      await clusters.stop()
      throw thrown
    }
  }

  get own(): ApiServer {
    const [own] = this.servers
    if (!own) throw new Error('there is no cluster')
    return own
  }

  async stop(): Promise<void> {
    clearInterval(this.#renewal)
    await Promise.all(this.servers.map(async (server) => await server.stop()))
  }

  async #furnish(cluster: number, client: ApiClient): Promise<void> {
    await applyCrds(client)
    const shared = pool('shared', '203.0.113.0/24')
    const pools = [{ ...shared, metadata: { ...shared.metadata, annotations: SHARED } }]
    await apply(client, [namespace(), ...RIGHTS, ...pools])
    if (cluster === 0) for (const node of NODES) await createNode(client, `n${node}`, { address: addressOf(0, node) })
    const all = Array.from({ length: this.#plan.services }, (_, at) => at)
    await inParallel(all, CLIENTS, async (at) => {
      if (cluster === 0) await createMember(client, at)
      await client.create(globalService(at))
      if (cluster > 0) await client.patchStatus(globalService(at), this.#statusOf(cluster, at))
    })
  }

  /**
   * Returns the GlobalService status that the fleet controller of `cluster` would report when all members are healthy.
   */
  #statusOf(cluster: number, at: number): object {
    const since = new Date().toISOString().replace(/\.\d+/, '')
    const names = Array.from({ length: this.#plan.clusters }, (_, index) => nameOf(index))
    return {
      cluster: nameOf(cluster),
      traffic: names.join(','),
      message: `${names.slice(0, -1).join(', ')} and ${names.at(-1)} serve`,
      endpoints: NODES.length,
      drained: false,
      announces: true,
      rank: 0,
      connected: true,
      probeAt: NODES.map((node) => `${addressOf(cluster, node)}:${nodePortOf(at)}`),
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

const RIGHTS = readManifests(INSTALLATION).filter(({ kind }) => /^(?:Cluster)?Role(?:Binding)?$/.test(kind))

/** Name of the local cluster, in which the fleet controller under test runs. */
export const OWN = nameOf(0)

function nameOf(cluster: number): string {
  return `cluster-${cluster + 1}`
}

/** Returns the address of a node. It is a loopback address, so it reaches this machine. */
function addressOf(cluster: number, node: number): string {
  return `127.0.${cluster + 1}.${node}`
}

/**
 * Returns the value for --cluster-node-networks. Without that flag, health checks to loopback addresses are not
 * allowed.
 */
export function nodeNetworks(clusters: number): string {
  return Array.from({ length: clusters }, (_, at) => `${nameOf(at)}=${addressOf(at, 0)}/24`).join(',')
}

/** Returns the node port of the GlobalService with this index, which is the same in all clusters. */
export function nodePortOf(at: number): number {
  return FIRST_NODE_PORT + at
}

function globalService(at: number): Manifest {
  const metadata = { name: `app-${at}`, namespace: 'default' }
  const spec = { address: serviceAddress(at), healthCheck: { http: { path: '/health' }, interval: '5s' } }
  return { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata, spec }
}

function serviceAddress(at: number): string {
  return `203.0.113.${at + 1}`
}

/** Creates the Service, its EndpointSlice, and the address that the controller would have assigned. */
async function createMember(client: ApiClient, at: number): Promise<void> {
  const ports = [{ name: 'http', protocol: 'TCP', port: 80, nodePort: nodePortOf(at) }]
  const member = service(`app-${at}`, { allocateLoadBalancerNodePorts: true, ports })
  await client.create(member)
  await client.patchStatus(member, { loadBalancer: { ingress: [{ ip: serviceAddress(at) }] } })
  const nodes = NODES.map((node) => `n${node}`)
  await client.create(endpointSlice(`app-${at}`, nodes))
}
