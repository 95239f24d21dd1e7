// SPDX-License-Identifier: Apache-2.0
/** The benchmark's fleet, with the default timers: cluster a serves, and b is on standby. */
import assert from 'node:assert/strict'
import { getNestedList } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import type { FleetCluster } from '../../framework/fleet/fleet-cluster.ts'
import { buildFleetFixture, type FleetFixture } from '../../framework/fleet/fleet-fixture.ts'
import { ANYCAST_ADDRESS, BALANCER, GLOBAL_HOSTNAME, SITE_SERVICE } from '../../framework/fleet/fleet-manifests.ts'
import { applyToAllClusters, GLOBAL_SERVICES_PATH } from '../../framework/fleet/fleet-traffic.ts'
import { CLUSTERS } from '../../framework/fleet/topology.ts'
import { setUpTrafficPaths } from '../../framework/fleet/traffic-paths.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import { recordRequests } from './client.ts'

export type Fleet = FleetFixture & Readonly<{ a: FleetCluster; b: FleetCluster }>

/** Some fields of an entry in `status.members` of a GlobalService. */
export type MemberStatus = Readonly<{ cluster: 'a' | 'b'; state?: string; health?: string; code?: string | undefined }>

/** Flap damping delays the return of a cluster that has failed repeatedly. */
const RECOVERY_POLLING = { timeoutMs: 120_000, intervalMs: 500 }
const BASELINE_MS = 2000

export const GLOBAL_SERVICES = [
  buildGlobalService('demo-app', { address: ANYCAST_ADDRESS }),
  buildGlobalService(SITE_SERVICE, { hostnames: [GLOBAL_HOSTNAME] }),
]

function buildGlobalService(name: string, fields: object): Manifest {
  const clusters = [{ name: 'a' }, { name: 'b' }]
  const spec = { ...fields, clusters, policy: 'failover', healthCheck: { http: { path: '/health' } } }
  return {
    apiVersion: 'fleet.metallb.io/v1alpha1',
    kind: 'GlobalService',
    metadata: { name, namespace: 'default' },
    spec,
  }
}

/** Gives BFD its default of 3 × 300 ms, to which the routers slow down, and the balancer the chart's health check. */
function applyDefaults(object: Manifest): Manifest {
  if (object.kind === 'BFDProfile') return { ...object, spec: {} }
  if (object.kind !== 'GlobalService') return object
  return {
    ...object,
    spec: { address: BALANCER.address, healthCheck: { tcp: {}, interval: '2s', failureThreshold: 2 } },
  }
}

/** Creates the fleet in the current sandbox. */
export async function createFleet(directory: string): Promise<Fleet> {
  // Unlike FRR by default, BIRD spreads connections over the balancers of both clusters.
  const fixture = await buildFleetFixture(directory, 'bird', CLUSTERS.slice(0, 2))
  const [a, b] = fixture.clusters
  assert.ok(a && b)
  await setUpTrafficPaths(fixture, applyDefaults)
  await applyToAllClusters(fixture.clusters, () => GLOBAL_SERVICES)
  return { ...fixture, a, b }
}

/** Returns whether the other cluster reports this status of a member in both GlobalServices. */
export async function isReported({ a, b }: Fleet, expected: MemberStatus): Promise<boolean> {
  const { client } = (expected.cluster === 'a' ? b : a).server
  const matches = (member: unknown) => Object.entries(expected).every(([key, value]) => Object(member)[key] === value)
  for (const { metadata } of GLOBAL_SERVICES) {
    const { body } = await client.send('GET', `${GLOBAL_SERVICES_PATH}/${metadata.name}`)
    if (!getNestedList(body, 'status', 'members').some(matches)) return false
  }
  return true
}

/** Waits until both clusters are healthy, all nodes have BFD sessions, and cluster a answers on all paths. */
export async function waitForHealthyFleet(fleet: Fleet): Promise<void> {
  for (const cluster of ['a', 'b'] as const) {
    const isHealthy = async () =>
      await isReported(fleet, { cluster, state: 'Available', health: 'Up', code: undefined })
    await waitUntil(isHealthy, `cluster ${cluster} is healthy`, RECOVERY_POLLING)
  }
  const nodes = fleet.clusters.flatMap(({ config }) => config.nodes)
  for (const router of fleet.routers) {
    const hasSessions = async () => (await router.listBfdPeers()).length === nodes.length
    await waitUntil(hasSessions, `${router.name} has a BFD session with each node`, RECOVERY_POLLING)
  }
  const isServed = async () => (await recordRequests(fleet.client, BASELINE_MS)).every(({ outcome }) => outcome === 'a')
  await waitUntil(isServed, 'cluster a answers all requests', RECOVERY_POLLING)
}
