// SPDX-License-Identifier: Apache-2.0
/** Tests faults during the maintenance of one of three clusters. The tests run in order. */
import '../../../framework/netns/enter-sandbox.ts'
import { afterEach, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { ANYCAST_ADDRESS, BALANCER, GLOBAL_HOSTNAME } from '../../../framework/fleet/fleet-manifests.ts'
import { GLOBAL_SERVICES_PATH } from '../../../framework/fleet/fleet-traffic.ts'
import { FleetTrafficMonitor } from '../../../framework/fleet/traffic-paths.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import {
  a,
  applyToClusters,
  b,
  buildGlobalServices,
  c,
  fixture,
  SERVED_BY_A,
  waitForGlobalServiceStatus,
  waitForHealthyFleet,
  waitForTrafficTarget,
} from './fleet-faults-shared-fixture.ts'
import type { ExpectedStatus } from './global-service-status.ts'
import { TIMEOUT_MS } from './start-fleet.ts'

/** Long enough for several evaluations by each fleet controller. */
const SETTLE_MS = 3000
const FAILED_OVER_TO_B: ExpectedStatus = {
  traffic: ['b'],
  standby: ['c'],
  message: mention('cluster b serves', 'cluster a fails', 'HTTP status 500'),
}

await applyToClusters(fixture.clusters, buildGlobalServices([a, b, c]))
await waitForHealthyFleet()
let clients: FleetTrafficMonitor
beforeEach(async () => void (clients = await FleetTrafficMonitor.start(fixture)))
afterEach(async () => await clients.stop())

/** Waits until the Ready condition in cluster b has this reason. */
async function waitForReadyReasonInB(reason: string): Promise<void> {
  const holds = (object: unknown) =>
    getNestedString(getNestedList(object, 'status', 'conditions')[0], 'reason') === reason
  await waitForObject(b.server.client, { path: GLOBAL_SERVICES_PATH, name: 'site' }, holds, `b reports ${reason}`)
}

async function returnsServfail(): Promise<true | undefined> {
  return (
    (await fixture.client.run(['dig', `@${c.config.address}`, GLOBAL_HOSTNAME])).includes('status: SERVFAIL') ||
    undefined
  )
}

test('routes, DNS and balancers stay with the active cluster while its API server is unavailable and its application works', async () => {
  await clients.waitForCluster(a)
  await clients.assertServedOnlyBy([a], async () => {
    await a.server.kill()
    await waitForReadyReasonInB('ClusterUnreachable')
    await sleep(SETTLE_MS)
    await waitForTrafficTarget(a)
  })
  await waitForGlobalServiceStatus(b, SERVED_BY_A)
})

test('traffic moves to the next cluster when the application fails during an API server outage, and the other clusters report it', async () => {
  a.toggleFailure()
  await waitForTrafficTarget(b)
  for (const cluster of [b, c]) await waitForGlobalServiceStatus(cluster, FAILED_OVER_TO_B)
  await clients.waitForCluster(b)
})

test('the fleet ignores the stale status of a recovered API server that shows a failed cluster as active', async () => {
  await clients.assertServedOnlyBy([b], async () => {
    await a.server.start()
    await waitForGlobalServiceStatus(a, FAILED_OVER_TO_B)
    await waitForReadyReasonInB('Ready')
    await sleep(SETTLE_MS)
  })
  a.toggleFailure()
  await waitForHealthyFleet()
})

/** Shuts down or restores the BGP sessions of cluster a on both routers. */
async function setSessionsOfA(state: 'up' | 'down'): Promise<void> {
  const lines = a.config.nodes.map(({ address }) => `${state === 'up' ? 'no ' : ''}neighbor ${address} shutdown`)
  for (const { router, config } of fixture.routers) {
    await router.runCommand(['configure terminal', `router bgp ${config.asn}`, ...lines].join('\n'))
  }
}

const tryDrainA = () => a.kubectl(['metallb', 'fleet', 'drain', 'a']).catch(() => undefined)

test('no request reaches a returning cluster that is kept away as the guide shows, until it is undrained', async () => {
  await a.powerOff()
  await setSessionsOfA('down')
  await clients.waitForCluster(b)

  // The booting cluster refuses probes, and c may notice that before b does: see docs/dev/design/multi-cluster.md.
  await clients.assertServedOnlyBy([b, c], async () => {
    await a.powerOn()
    await pollUntil(tryDrainA, () => 'fleet drain does not exit with 0', TIMEOUT_MS)
    await clients.waitForCluster(b) // This outlasts the TTL.

    await setSessionsOfA('up')
    for (const { name, router } of fixture.routers) {
      const findRoute = async () => (await router.listRoutes()).find(({ asPath }) => asPath.includes(a.config.asn))
      await pollUntil(findRoute, () => `${name} has no route through a`, TIMEOUT_MS)
    }

    await waitForGlobalServiceStatus(
      b,
      { traffic: ['b'], standby: ['c'], message: mention('cluster b serves', 'a is drained') },
      'site',
    )
    await sleep(SETTLE_MS)
  })

  await a.kubectl(['metallb', 'fleet', 'undrain', 'a'])
  await waitForHealthyFleet()
  await clients.waitForCluster(a)
})

/** Clients reach the HAProxy of any cluster, so one response from a does not show that all of them have switched. */
async function waitForBalancersOnA(): Promise<void> {
  for (const cluster of fixture.clusters) {
    const isOnA = async () => {
      const active = (await cluster.readBalancerServers()).filter(({ name, isUp }) => isUp && name.startsWith('active'))
      return (active.length === 1 && active[0]?.name === 'active1') || undefined
    }
    await pollUntil(isOnA, () => `the HAProxy of ${cluster.name} does not send all clients to a`, TIMEOUT_MS)
  }
}

test('a cluster that is removed as documented stops announcing while its DNS server keeps answering', async () => {
  await waitForBalancersOnA()
  await clients.waitForCluster(a)

  await clients.assertServedOnlyBy([a], async () => {
    await applyToClusters(fixture.clusters, buildGlobalServices([a, b]))
    for (const { name, router } of fixture.routers) {
      const isGone = async () => {
        const routes = await router.listRoutes()
        return (
          !routes.some(({ prefix, asPath }) => prefix === `${ANYCAST_ADDRESS}/32` && asPath.includes(c.config.asn)) ||
          undefined
        )
      }
      await pollUntil(isGone, () => `${name} still has a route through c`, TIMEOUT_MS)
    }

    await c.kubectl(['delete', 'globalservices', 'demo-app', 'site'])
    // The HAProxy of c is no longer updated. If it kept its routes, it would still send clients to a after the drain below.
    await waitForGlobalServiceStatus(
      b,
      { traffic: ['a', 'b'], message: mention('a and b', 'serve', 'cluster c fails') },
      BALANCER.name,
    )

    await sleep(SETTLE_MS)
    await waitForTrafficTarget(a)
  })
})

test('traffic returns to a drained cluster whose API server is down when the only other member is lost', async () => {
  await a.kubectl(['metallb', 'fleet', 'drain', 'a'])
  await waitForTrafficTarget(b)
  await a.server.kill()
  await clients.waitForCluster(b)
  await b.powerOff()
  await waitForTrafficTarget(a, [a])
  // Cluster c is not a member and can read neither a nor b. It must not guess, and SERVFAIL makes resolvers query the
  // DNS server of a.
  await pollUntil(returnsServfail, () => 'the DNS server of cluster c does not answer SERVFAIL', TIMEOUT_MS)
  await clients.waitForCluster(a)
  await clients.assertServedOnlyBy([a])
})
