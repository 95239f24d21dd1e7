// SPDX-License-Identifier: Apache-2.0
/** The faults, with the bounds that docs/guides/multi-cluster/choose.md promises. */
import { getNestedString } from '../../../src/lib/unstructured.ts'
import type { FleetCluster } from '../../framework/fleet/fleet-cluster.ts'
import { healPartitions, partitionClusters } from '../../framework/fleet/fleet-fixture.ts'
import { buildDemoObjects, buildSiteObjects } from '../../framework/fleet/fleet-manifests.ts'
import { applyToAllClusters, GLOBAL_SERVICES_PATH } from '../../framework/fleet/fleet-traffic.ts'
import { SLOW_POLLING, waitUntil } from '../../framework/netns/poll.ts'
import type { Expectation } from './figures.ts'
import { type Fleet, GLOBAL_SERVICES, type MemberStatus } from './fleet.ts'

export type Fault = Expectation &
  Readonly<{
    inject: (fleet: Fleet) => unknown
    /** What the other cluster must report afterwards, which shows that the fault happened. */
    evidence: MemberStatus
  }>

/** Faults that hit a healthy fleet one after the other, and what makes it healthy again. */
type Scenario = Readonly<{ name: string; faults: readonly Fault[]; repair?: (fleet: Fleet) => unknown }>

const NO_OUTAGE = { anycast: 0, DNS: 0, balancer: 0 }

const HTTP_500: Fault = {
  name: 'application answers 500',
  inject: ({ a }) => a.toggleFailure(),
  evidence: { cluster: 'a', state: 'Failing' },
  serving: ['a', 'b'],
  maxOutageSeconds: { anycast: 17, DNS: 28, balancer: 20 },
}

export const SCENARIOS: readonly Scenario[] = [
  {
    name: 'scale',
    faults: [
      {
        name: 'Pods scaled to zero',
        async inject({ a }) {
          a.killPods()
          await applyEndpointSlices(a, { endpoints: [] })
        },
        evidence: { cluster: 'a', state: 'NoEndpoints' },
        serving: ['a', 'b'],
        maxOutageSeconds: { anycast: 2, DNS: 12, balancer: 2 },
      },
      {
        name: 'Pods return',
        async inject({ a }) {
          await a.startPods()
          await applyEndpointSlices(a)
        },
        evidence: { cluster: 'a', state: 'Available' },
        serving: ['b', 'a'],
        maxOutageSeconds: NO_OUTAGE,
      },
    ],
  },
  { name: 'http-500', faults: [HTTP_500], repair: ({ a }) => a.toggleFailure() },
  {
    name: 'restart',
    faults: [
      {
        name: 'fleet controllers restarted',
        inject: async ({ clusters }) => await Promise.all(clusters.map(replaceLeader)),
        evidence: { cluster: 'a', state: 'Available' },
        serving: ['a'],
        maxOutageSeconds: NO_OUTAGE,
      },
    ],
  },
  {
    name: 'api-server',
    faults: [
      {
        name: 'API server lost',
        inject: async ({ a }) => await a.server.stop(),
        evidence: { cluster: 'a', code: 'clusterUnreachable' },
        serving: ['a'],
        maxOutageSeconds: NO_OUTAGE,
      },
    ],
    repair: async ({ a }) => await a.server.start(),
  },
  {
    name: 'http-500-api-server',
    faults: [
      {
        ...HTTP_500,
        name: 'application answers 500, API server down',
        async inject({ a }) {
          a.toggleFailure()
          await a.server.kill()
        },
      },
    ],
    async repair({ a }) {
      a.toggleFailure()
      await a.server.start()
    },
  },
  {
    name: 'delete',
    faults: [
      {
        name: "standby's GlobalService deleted",
        async inject({ b }) {
          for (const object of GLOBAL_SERVICES) await b.server.client.delete(object)
        },
        evidence: { cluster: 'b', code: 'notApplied' },
        serving: ['a'],
        maxOutageSeconds: NO_OUTAGE,
      },
    ],
    repair: async ({ b }) => await applyToAllClusters([b], () => GLOBAL_SERVICES),
  },
  {
    name: 'link-cut',
    faults: [
      {
        name: 'link cut',
        inject: async ({ a, b }) => await partitionClusters(a, b),
        evidence: { cluster: 'a', state: 'Unknown' },
        serving: ['a'],
        splitPaths: ['DNS', 'balancer'],
        maxOutageSeconds: { anycast: 0, DNS: 0, balancer: 3 },
      },
    ],
    repair: healPartitions,
  },
  {
    name: 'drain',
    faults: [
      {
        name: 'drain',
        inject: async ({ a }) => await a.kubectl(['metallb', 'fleet', 'drain', 'a']),
        evidence: { cluster: 'a', state: 'Drained' },
        serving: ['a', 'b'],
        maxOutageSeconds: NO_OUTAGE,
      },
    ],
    repair: async ({ a }) => await a.kubectl(['metallb', 'fleet', 'undrain', 'a']),
  },
  {
    name: 'power-loss', // Comes last, so it needs no repair.
    faults: [
      {
        name: 'cluster lost',
        inject: async ({ a }) => await a.powerOff(),
        evidence: { cluster: 'a', code: 'clusterUnreachable' },
        serving: ['a', 'b'],
        maxOutageSeconds: { anycast: 2, DNS: 20, balancer: 5 },
      },
    ],
  },
]

async function applyEndpointSlices({ config, server }: FleetCluster, overrides = {}): Promise<void> {
  const slices = [...buildDemoObjects(config), ...buildSiteObjects(config)].filter(
    ({ kind }) => kind === 'EndpointSlice',
  )
  await Promise.all(slices.map(async (slice) => await server.client.apply({ ...slice, ...overrides })))
}

/** Restarts the fleet controller, and throws unless a new leader then writes the status. */
async function replaceLeader(cluster: FleetCluster): Promise<void> {
  const readLeaderSince = async () =>
    getNestedString(await cluster.server.client.get(`${GLOBAL_SERVICES_PATH}/demo-app`), 'status', 'leaderSince')
  const before = await readLeaderSince()
  await cluster.restartFleetController()
  await waitUntil(
    async () => (await readLeaderSince()) !== before,
    `cluster ${cluster.name} has a new leader`,
    SLOW_POLLING,
  )
}
