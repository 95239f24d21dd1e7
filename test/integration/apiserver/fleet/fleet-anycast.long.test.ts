// SPDX-License-Identifier: Apache-2.0
/**
 * Tests one anycast address in three clusters with fleet controllers, routers and a client: all clusters active, a
 * different problem in each, and a cut link.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedField, getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { buildPool } from '../../../framework/apiserver/object-builders.ts'
import type { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import { healPartitions, partitionClusters } from '../../../framework/fleet/fleet-fixture.ts'
import {
  ANYCAST_ADDRESS,
  buildAnycastGlobalService,
  buildDemoObjects,
} from '../../../framework/fleet/fleet-manifests.ts'
import { applyToAllClusters } from '../../../framework/fleet/fleet-traffic.ts'
import { waitForRouterNextHops } from '../../../framework/fleet/traffic-paths.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { type ExpectedStatus, formatExpectedStatus, hasStatus } from './global-service-status.ts'
import { startFleet, TIMEOUT_MS } from './start-fleet.ts'

const fixture = await startFleet()
const { client, clusters, routers } = fixture
const [a, b, c] = clusters
assert.ok(a && b && c)
const SERVICE_URL = `http://${ANYCAST_ADDRESS}/`
const REQUEST_INTERVAL_MS = 20
/** Long enough for several evaluations by each fleet controller. */
const SETTLE_MS = 3000
/** Command prefix that runs a component with its clock an hour ahead. */
const AN_HOUR_AHEAD = [
  'env',
  'NODE_OPTIONS=--import="data:text/javascript,const now = Date.now; Date.now = () => now() + 3_600_000"',
]
const SERVED_BY_ALL: ExpectedStatus = { traffic: ['a', 'b', 'c'], message: mention('clusters a b', 'and c serve') }
const SERVED_BY_A: ExpectedStatus = { traffic: ['a'], standby: ['b'], message: mention('cluster a serves') }

/** Applies the demo application without BFD, which could drop a session and move routes on a busy machine. */
async function applyApplication(): Promise<void> {
  await applyToAllClusters(clusters, (config) =>
    buildDemoObjects(config).map(({ spec, ...object }) => {
      const { bfdProfile: _, ...rest } = Object(spec)
      return { ...object, ...(spec !== undefined && { spec: rest }) }
    }),
  )
}

/** Applies the same GlobalService with these spec fields to all clusters. */
async function applyGlobalService(spec: object): Promise<void> {
  const { spec: common, ...object } = buildAnycastGlobalService([])
  const { address, healthCheck } = Object(common)
  await applyToAllClusters(clusters, () => [{ ...object, spec: { address, healthCheck, ...spec } }])
}

/** Waits until the GlobalService has this status in each of the clusters. */
async function waitForStatus(expected: ExpectedStatus, observers: readonly FleetCluster[] = clusters): Promise<void> {
  for (const cluster of observers) {
    let seen = ''
    const probe = async () => {
      seen = await cluster.kubectl(['get', 'globalservice', 'demo-app', '-o', 'json'])
      return hasStatus(JSON.parse(seen), expected) ? true : undefined
    }
    const describe = () => `cluster ${cluster.name} does not report ${formatExpectedStatus(expected)}:\n${seen}`
    await pollUntil(probe, describe, TIMEOUT_MS)
  }
}

/** Returns the responding cluster. One request may be lost by a reset, and the next must then succeed. */
async function fetchRespondingCluster(): Promise<string> {
  for (let attempt = 1; ; attempt++) {
    const response = await client.fetch(SERVICE_URL, TIMEOUT_MS)
    if (response.ok) return getNestedString(JSON.parse(response.body), 'node').slice(0, 1)
    // Allow one reset, because a change in the number of ECMP paths moves open connections to nodes that do not know
    // them.
    assert.ok(attempt === 1 && response.interruption === 'reset', response.reason)
  }
}

/**
 * Sends requests continuously while `work` runs, then waits until each of `servers` has responded. Returns the clusters
 * that responded during `work`.
 */
async function runWithTraffic(
  servers: readonly FleetCluster[],
  work: () => Promise<void>,
): Promise<ReadonlySet<string>> {
  const responders = new Set<string>()
  const stopRequests = new AbortController()
  const sendRequests = async () => {
    while (!stopRequests.signal.aborted) {
      responders.add(await fetchRespondingCluster())
      await sleep(REQUEST_INTERVAL_MS)
    }
  }
  const runWork = async () => await work().finally(() => stopRequests.abort())
  await Promise.all([sendRequests(), runWork()])
  const missing = new Set(servers.map(({ name }) => name))
  const probe = async () => (missing.delete(await fetchRespondingCluster()), missing.size === 0 || undefined)
  await pollUntil(probe, () => `clients do not reach ${[...missing].join()}`, TIMEOUT_MS)
  return responders
}

type MemberHealth = Readonly<Record<'health' | 'code' | 'message', unknown>>

/** Waits until the predicate holds for the observer's view of another member. */
async function waitForMemberHealth(
  [observer, member]: readonly [FleetCluster, FleetCluster],
  holds: (observedHealth: MemberHealth) => boolean,
): Promise<void> {
  let status: unknown
  const probe = async () => {
    const object: unknown = JSON.parse(await observer.kubectl(['get', 'globalservice', 'demo-app', '-o', 'json']))
    status = getNestedField(object, 'status')
    const found = getNestedList(status, 'members').find((one) => getNestedField(one, 'cluster') === member.name)
    const [health, code, message] = ['health', 'code', 'message'].map((field) => getNestedField(found, field))
    return holds({ health, code, message }) ? true : undefined
  }
  await pollUntil(probe, () => `cluster ${observer.name} reports ${JSON.stringify(status)}`, TIMEOUT_MS)
}

const isHealthUnknown = ({ health }: MemberHealth) => health === 'Unknown'

/** Starts fleet controllers in all clusters, joins them, and deploys an application behind the shared address. */
const setUp = async () => {
  for (const { router, config } of routers) {
    await router.runCommand(`configure terminal\nrouter bgp ${config.asn}\nbgp bestpath as-path multipath-relax`)
  }
  await applyToAllClusters(clusters, () => [buildPool('lan', '198.51.100.0/24')])
  await applyApplication()
  await Promise.all(clusters.map((cluster) => cluster.installServiceRules(ANYCAST_ADDRESS)))
  const secrets = await Promise.all(clusters.map((cluster) => cluster.joinFleet()))
  await Promise.all(clusters.map((cluster) => cluster.kubectl(['apply', '-f', '-'], secrets.join('---\n'))))
}

test('a GlobalService keeps its anycast address reachable through faults in three clusters', async (t) => {
  await setUp()

  await t.test(
    'with the GlobalService policy "all", routers spread clients over all clusters except one that fails its health check',
    async () => {
      await applyGlobalService({})
      await waitForStatus(SERVED_BY_ALL)
      await waitForRouterNextHops(fixture, [a, b, c])
      await runWithTraffic([a, b, c], async () => await sleep(SETTLE_MS / 3))

      b.toggleFailure()
      await waitForRouterNextHops(fixture, [a, c])
      await waitForStatus({
        traffic: ['a', 'c'],
        message: mention('a and c', 'serve', 'cluster b fails', 'HTTP status 500'),
      })

      await runWithTraffic([a, c], async () => {
        b.toggleFailure()
        await waitForRouterNextHops(fixture, [a, b, c])
      })
    },
  )

  await t.test(
    'the fleet reports clock skew, a missing Service and a missing pool while traffic continues',
    async () => {
      await runWithTraffic([a], async () => {
        await b.kubectl(['delete', 'service', 'demo-app'])
        await c.kubectl(['delete', 'ipaddresspool', 'all-clusters', '-n', 'metallb-system'])
        await a.restartFleetController(AN_HOUR_AHEAD)

        await waitForStatus({
          traffic: ['a'],
          message: mention('cluster a serves', 'cluster b', 'no such Service', 'cluster c', 'no pool'),
        })
        await waitForMemberHealth([a, b], ({ code }) => code === 'memberMissing')
        await waitForMemberHealth([b, c], ({ code }) => code === 'addressInNoPool')
        await waitForMemberHealth([c, a], ({ code, message }) => {
          return code === 'clockSkew' && mention('cluster a', '60 min ahead').test(String(message))
        })
      })

      await a.restartFleetController()
      await applyApplication()
      await waitForStatus(SERVED_BY_ALL)
    },
  )

  await t.test('a cut link between two clusters moves no traffic', async () => {
    await applyGlobalService({ clusters: [{ name: 'a' }, { name: 'b' }], policy: 'failover' })
    await waitForStatus(SERVED_BY_A, [a, b])
    await waitForRouterNextHops(fixture, [a])
    await sleep(SETTLE_MS)

    const responders = await runWithTraffic([a], async () => {
      await partitionClusters(a, b)
      await waitForMemberHealth([a, b], isHealthUnknown)
      await waitForMemberHealth([b, a], isHealthUnknown)
      await sleep(SETTLE_MS)
      await healPartitions()
    })

    assert.deepEqual([...responders], ['a'])
    await waitForStatus(SERVED_BY_A, [a, b])
  })
})
