// SPDX-License-Identifier: Apache-2.0
/**
 * Follows docs/guides/at-most-one.md with clusters a and b, and the API server of c as the witness. The tests run in
 * order;
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { LEASE_DURATION_MS } from '../../../src/features/fleet/policy/single-active-lease-election.ts'
import { getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import { NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../framework/apiserver/wait-for-objects.ts'
import type { FleetCluster } from '../../framework/fleet/fleet-cluster.ts'
import { healPartitions, partitionClusters } from '../../framework/fleet/fleet-fixture.ts'
import {
  ANYCAST_ADDRESS,
  buildBalancerObjects,
  GLOBAL_HOSTNAME,
  getSiteAddress,
} from '../../framework/fleet/fleet-manifests.ts'
import {
  ANYCAST_URL,
  formatClusterMarker,
  GLOBAL_SERVICES_PATH,
  startFleetTraffic,
} from '../../framework/fleet/fleet-traffic.ts'
import { ROUTERS } from '../../framework/fleet/topology.ts'
import { FleetTrafficMonitor } from '../../framework/fleet/traffic-paths.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import {
  a,
  applyToClusters,
  b,
  buildGlobalServices,
  c,
  waitForGlobalServiceMessage,
  waitForTrafficTarget,
} from './fleet-faults-shared-fixture.ts'
import { fixture } from './routers-fleet-shared-fixture.ts'

const LEASES = join(import.meta.dirname, '../../../deploy/manifests/leases.yaml')
/** If the Leases did not protect their holder, the other cluster would be serving after this time. */
const BEYOND_LEASE_MS = LEASE_DURATION_MS + 4000
/** Allows for one Lease duration, two election rounds, one permit request by the speakers, and a busy machine. */
const SWITCH_MS = LEASE_DURATION_MS + 12_000

const strict = buildGlobalServices([a, b]).map((one) => {
  return { ...one, spec: { ...Object(one['spec']), strict: true, failback: 'manual' } }
})

/**
 * Without the GlobalService `site`, the balancer of c fails its readiness probe. There is no kubelet here to mark it
 * unready.
 */
const unreadyBalancer = buildBalancerObjects(c.config).flatMap((object) =>
  object.kind === 'EndpointSlice' ? { ...object, endpoints: [] } : [],
)

/**
 * The slowest BFD profile that `strict` allows, so that a busy machine drops no session. The fixture starts without
 * BFD.
 */
const BFD_PROFILE = 'four-seconds'
const BFD_TIMERS = { transmitInterval: 1000, detectMultiplier: 4, receiveInterval: 2000 }

async function setBfdProfile(cluster: FleetCluster, peer: string, bfdProfile: string | null): Promise<void> {
  const patch = JSON.stringify({ spec: { bfdProfile } })
  await cluster.kubectl(['-n', NAMESPACE, 'patch', 'bgppeer', peer, '--type=merge', '-p', patch])
}

async function holdsLeaseInC(): Promise<true | undefined> {
  return /^default\.site +a /m.test(await c.kubectl(['get', 'leases', '-n', 'metallb-leases'])) || undefined
}

/** Resolves when the API server of this cluster has completed a write. */
async function completeWrite({ server }: FleetCluster): Promise<void> {
  const metadata = { name: 'progress', namespace: 'default' }
  await server.client.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { time: `${Date.now()}` } })
}

async function waitForReadyReason({ server, name }: FleetCluster, reason: string): Promise<void> {
  const holds = (object: unknown) =>
    getNestedString(getNestedList(object, 'status', 'conditions')[0], 'reason') === reason
  await waitForObject(server.client, { path: GLOBAL_SERVICES_PATH, name: 'site' }, holds, `${name} reports ${reason}`)
}

/** Waits until the controller of a reports this reason why no node announces the two Services. */
async function waitForNotAnnouncedInA(reason: string): Promise<void> {
  const holds = (object: unknown) =>
    getNestedList(object, 'status', 'conditions').some((one) => getNestedString(one, 'reason') === reason)
  for (const name of ['demo-app', 'site']) {
    await waitForObject(
      a.server.client,
      { path: '/api/v1/namespaces/default/services', name },
      holds,
      `${name}: ${reason}`,
    )
  }
}

/**
 * Returns the clusters, joined by '+', from which the first router has a route to the shared or the cluster-specific
 * address.
 */
async function getAnnouncingClusters(): Promise<string> {
  const routes = (await fixture.routers[0]?.router.listRoutes()) ?? []
  const announces = ({ config }: FleetCluster) => {
    const prefixes = new Set([`${ANYCAST_ADDRESS}/32`, `${getSiteAddress(config)}/32`])
    return routes.some(({ prefix, asPath }) => prefixes.has(prefix) && asPath.includes(config.asn))
  }
  return [a, b].flatMap((cluster) => (announces(cluster) ? cluster.name : [])).join('+')
}

/** The sequence of announcing clusters that the router has seen since route polling began. */
const announcerHistory: string[] = []
const watching = new AbortController()
after(() => watching.abort())
async function watchRoutes(): Promise<void> {
  while (!watching.signal.aborted) {
    const now = await getAnnouncingClusters().catch(() => announcerHistory.at(-1) ?? '') // The router stops when the fixture is closed.
    if (announcerHistory.at(-1) !== now) announcerHistory.push(now)
    await sleep(400)
  }
}

/** Runs `work`, and fails if a client reaches another cluster or the routes change in that time. */
async function assertTrafficStays(cluster: FleetCluster, work: () => Promise<void>): Promise<void> {
  const [before, clients] = [announcerHistory.length, await FleetTrafficMonitor.start(fixture)]
  try {
    await clients.assertServedOnlyBy([cluster], work)
  } finally {
    await clients.stop()
  }
  assert.deepEqual(announcerHistory.slice(before - 1), [cluster.name])
}

/** Runs `work`, and returns a message with the time until this cluster responded on the shared address. */
async function measureFailover(cluster: FleetCluster, work: () => Promise<unknown>): Promise<string> {
  const [traffic, sinceMs] = [await startFleetTraffic(fixture, ANYCAST_URL, 100), performance.now()]
  const [afterMs] = await Promise.all([
    traffic.waitForResponseContaining(formatClusterMarker(cluster.name), sinceMs, SWITCH_MS),
    work(),
  ])
  await traffic.stop()
  await waitForTrafficTarget(cluster, [cluster])
  return `${cluster.name} responds after ${Math.round(afterMs)} ms`
}

test('no cluster serves a single-active GlobalService without the Lease Secrets, and the status reports what is missing', async () => {
  await applyToClusters([a, b], [buildMetallbObject('BFDProfile', BFD_PROFILE, BFD_TIMERS)])
  for (const cluster of [a, b]) for (const { name } of ROUTERS) await setBfdProfile(cluster, name, BFD_PROFILE)
  await applyToClusters([c], unreadyBalancer)
  await applyToClusters([a, b], strict)
  await waitForReadyReason(b, 'NoQuorum')
  await waitForGlobalServiceMessage(
    a,
    'no cluster serves; a and b cannot use two Leases; the Leases have no holder yet',
  )
})

test('with the Lease Secrets, only the first cluster announces a single-active GlobalService and all DNS servers return its address', async () => {
  for (const leaseCluster of [a, b, c]) {
    await leaseCluster.kubectl(['apply', '-f', LEASES])
    await leaseCluster.populateTokenSecret('metallb-leases', 'metallb-leases')
    const secret = await leaseCluster.kubectl(['metallb', 'fleet', 'secret', leaseCluster.name, '--leases'])
    for (const cluster of [a, b]) await cluster.kubectl(['apply', '-f', '-'], secret)
  }
  await waitForTrafficTarget(a)
  for (const cluster of [a, b]) await waitForGlobalServiceMessage(cluster, 'a serves; b is on standby', 'site')
  await waitForReadyReason(b, 'Ready')
  // Two Leases are a majority, so a serves before it holds the Lease in c, which was created last.
  await pollUntil(holdsLeaseInC, () => 'a does not hold the Lease default.site in cluster c', SWITCH_MS)
  assert.equal((await fixture.client.fetch(`http://${getSiteAddress(b.config)}/`)).ok, false)
  void watchRoutes()
})

test('for a single-active GlobalService, the active cluster keeps serving while its API server is upgraded', async () => {
  await assertTrafficStays(a, async () => {
    await a.server.kill()
    await sleep(BEYOND_LEASE_MS)
    await a.server.start()
    await waitForReadyReason(a, 'Ready')
  })
})

test("a single-active GlobalService stays served when the active cluster's API server and the witness stall for 2.7 s of every 3 s", async (t) => {
  let longestRunMs = 0
  await assertTrafficStays(a, async () => {
    for (let passedMs = 0; passedMs < BEYOND_LEASE_MS; passedMs += 3000) {
      for (const { server } of [a, c]) server.pause()
      await sleep(2700)
      for (const { server } of [a, c]) server.resume()
      // On a busy machine an API server may get no CPU time within 0.3 s. It would then be down rather than slow.
      const resumedMs = performance.now()
      await Promise.all([sleep(300), ...[a, c].map(async (cluster) => await completeWrite(cluster))])
      longestRunMs = Math.max(longestRunMs, performance.now() - resumedMs)
    }
    await waitForReadyReason(a, 'Ready')
  })
  t.diagnostic(`the API servers ran for at most ${Math.round(longestRunMs)} ms at a time`)
})

test('both clusters of a single-active GlobalService report slowWithdrawal and name the BGPPeer while a peer of the standby has no BFD', async () => {
  const peer = ROUTERS[0]?.name ?? ''
  await setBfdProfile(b, peer, null)
  for (const cluster of [b, a]) await waitForReadyReason(cluster, 'SlowWithdrawal')
  const described = await a.kubectl(['get', 'globalservice', 'site', '-o', 'jsonpath={.status.conditions[0].message}'])
  assert.match(
    described,
    new RegExp(
      `cluster b reports: .* speaker of this cluster hangs: BGPPeer ${peer} of node \\S+ keeps its routes for \\d+ s`,
    ),
  )
  await setBfdProfile(b, peer, BFD_PROFILE)
  for (const cluster of [b, a]) await waitForReadyReason(cluster, 'Ready')
})

test('for a single-active GlobalService, the active cluster keeps serving and the standby stays passive when their link is cut', async () => {
  await assertTrafficStays(a, async () => {
    await partitionClusters(a, b)
    await sleep(BEYOND_LEASE_MS)
    await waitForReadyReason(a, 'ClusterUnreachable')
  })
})

test('a standby takes over a single-active GlobalService only after a partitioned cluster without a fleet controller has stopped announcing and resolving it', async (t) => {
  t.diagnostic(await measureFailover(b, async () => await a.killFleetController()))
  assert.match(await fixture.client.run(['dig', `@${a.config.address}`, GLOBAL_HOSTNAME]), /status: SERVFAIL/)
  assert.equal((await fixture.client.fetch(`http://${getSiteAddress(a.config)}/`)).ok, false)
})

test('for a single-active GlobalService, a recovered cluster waits for manual failback, and takes over when the active one is drained', async (t) => {
  await healPartitions()
  await waitForNotAnnouncedInA('NoSpeakerOnEligibleNodes')
  await a.restartFleetController()
  await waitForNotAnnouncedInA('ClusterWithdrawn') // With the previous reason, cluster a would be treated as unable to serve.
  for (const name of ['demo-app', 'site'])
    await waitForGlobalServiceMessage(b, 'b serves; a can serve again and waits for its failback', name)
  await waitForTrafficTarget(b)
  t.diagnostic(await measureFailover(a, async () => await b.kubectl(['metallb', 'fleet', 'drain', 'b'])))
})

test('for a single-active GlobalService, the router never has routes from both clusters at once', () => {
  assert.deepEqual(announcerHistory, ['a', '', 'b', '', 'a'])
})

const readMessage = () => a.kubectl(['get', 'globalservice', 'site', '-o', 'jsonpath={.status.conditions[0].message}'])
const waitForMessage = (text: string) =>
  pollUntil(
    async () => [await readMessage()].find((message) => message.includes(text)),
    () => `a does not report "${text}"`,
    SWITCH_MS,
  )

test('without BFD, the standby of a single-active GlobalService waits until the routers have dropped the routes of frozen speakers', async (t) => {
  // Routes stay for at least 50 s, whereas Leases of the minimum duration would pass to b within 30 s.
  const patch = JSON.stringify({ spec: { bfdProfile: null, holdTime: '51s', keepaliveTime: '1s' } })
  await b.kubectl(['metallb', 'fleet', 'undrain', 'b'])
  // One router keeps BFD, so the slowest session must decide.
  await a.kubectl(['-n', NAMESPACE, 'patch', 'bgppeer', ROUTERS[0]?.name ?? '', '--type=merge', '-p', patch])
  await waitForMessage('keeps its routes for 51 s')
  await waitForTrafficTarget(a)
  await pollUntil(
    async () => announcerHistory.at(-1) === 'a' || undefined,
    () => announcerHistory.join(),
  )
  const [before, frozenMs] = [announcerHistory.length, performance.now()]
  for (const speaker of a.speakers) speaker.pause()
  t.after(() => {
    for (const speaker of a.speakers) speaker.resume()
  })
  const advice = await waitForMessage('no speaker has requested a permit')
  await pollUntil(
    async () => announcerHistory.at(-1)?.includes('b') || undefined,
    () => 'b announces nothing',
    120_000,
  )
  t.diagnostic(`b announces after ${Math.round(performance.now() - frozenMs)} ms`)
  assert.deepEqual(announcerHistory.slice(before), ['', 'b'])
  assert.doesNotMatch(advice, /upgrade/)
  await waitForTrafficTarget(b, [b])
})
