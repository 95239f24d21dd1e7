// SPDX-License-Identifier: Apache-2.0
/**
 * Tests faults during the maintenance of one of three clusters. The tests run in order;
 * fleet-faults-upgrade.long.test.ts runs this file.
 */
import { afterEach, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { observed } from '../../lab/cluster/observe.ts'
import { ADDRESS, HOSTNAME } from '../../lab/fleet/objects.ts'
import { GLOBAL_SERVICES } from '../../lab/fleet/watching.ts'
import { Visitors } from '../../lab/fleet/ways.ts'
import { until } from '../../lab/wait.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { a, allIsWell, allLeadTo, applyTo, b, c, globalServices, says } from './fleet-faults-open.ts'
import { PATIENCE_MS, scene } from './routers-fleet-open.ts'

/** Long enough for several evaluations by each fleet controller. */
const CALM_MS = 3000
const FAILS = 'b serves; a fails the health check (the answer has status 500); c stands by'

await applyTo(scene.clusters, globalServices([a, b, c]))
await allIsWell()
let visitors: Visitors
beforeEach(async () => void (visitors = await Visitors.start(scene)))
afterEach(async () => await visitors.stop())

/** Waits until the Ready condition in cluster b has this reason. */
async function bSees(reason: string): Promise<void> {
  const holds = (object: unknown) => textAt(listAt(object, 'status', 'conditions')[0], 'reason') === reason
  await observed(b.server.client, { path: GLOBAL_SERVICES, name: 'site' }, holds, `b reports ${reason}`)
}

async function answersServfail(): Promise<true | undefined> {
  return (await scene.client.run(['dig', `@${c.plan.address}`, HOSTNAME])).includes('status: SERVFAIL') || undefined
}

test('routes, DNS and balancers stay with the active cluster while its API server is unavailable and its application works', async () => {
  await visitors.reach(a)
  await visitors.stayWith([a], async () => {
    await a.server.kill()
    await bSees('clusterUnreachable')
    await sleep(CALM_MS)
    await allLeadTo(a)
  })
  await says(b, 'a serves; b and c stand by')
})

test('traffic moves to the next cluster when the application fails during an API server outage, and the other clusters report it', async () => {
  a.toggleFailure()
  await allLeadTo(b)
  for (const cluster of [b, c]) await says(cluster, FAILS)
  await visitors.reach(b)
})

test('the fleet ignores the stale status of a recovered API server that shows a failed cluster as active', async () => {
  await visitors.stayWith([b], async () => {
    await a.server.start()
    await says(a, FAILS)
    await bSees('Ready')
    await sleep(CALM_MS)
  })
  a.toggleFailure()
  await allIsWell()
})

test('a cluster that is removed as documented stops announcing while its DNS server keeps answering', async () => {
  await visitors.reach(a)
  await visitors.stayWith([a], async () => {
    await applyTo(scene.clusters, globalServices([a, b]))
    for (const { name, router } of scene.routers) {
      const isGone = async () => {
        const routes = await router.routes()
        return (
          !routes.some(({ prefix, asPath }) => prefix === `${ADDRESS}/32` && asPath.includes(c.plan.asn)) || undefined
        )
      }
      await until(isGone, () => `${name} still has a route through c`, PATIENCE_MS)
    }
    await c.kubectl(['delete', 'globalservices', 'demo-app', 'site'])
    await sleep(CALM_MS)
    await allLeadTo(a)
  })
})

test('traffic returns to a drained cluster whose API server is down when the only other member is lost', async () => {
  await a.kubectl(['metallb', 'fleet', 'drain', 'a'])
  await allLeadTo(b)
  await a.server.kill()
  await visitors.reach(b)
  await b.lose()
  await allLeadTo(a, [a])
  // Cluster c is not a member and can read neither a nor b. It must not guess, and SERVFAIL makes resolvers query the
  // DNS server of a.
  await until(answersServfail, () => 'the DNS server of cluster c does not answer SERVFAIL', PATIENCE_MS)
  await visitors.reach(a)
  await visitors.stayWith([a])
})
