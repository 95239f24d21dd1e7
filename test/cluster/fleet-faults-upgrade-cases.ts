// SPDX-License-Identifier: Apache-2.0
/** Faults during the maintenance of one of three clusters. The tests are one story, which fleet-faults-upgrade.long.test.ts runs. */
import { afterEach, beforeEach, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { observed } from '../../lab/cluster/observe.ts'
import { ADDRESS, BALANCER, HOSTNAME } from '../../lab/fleet/objects.ts'
import { GLOBAL_SERVICES } from '../../lab/fleet/watching.ts'
import { Visitors } from '../../lab/fleet/ways.ts'
import { until } from '../../lab/wait.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { a, allIsWell, allLeadTo, applyTo, b, c, globalServices, says } from './fleet-faults-open.ts'
import { PATIENCE_MS, scene } from './routers-fleet-open.ts'

/** Several decisions of each fleet controller. */
const CALM_MS = 3000
const FAILS = 'b serves; a fails the health check (the answer has status 500); c stands by'

await applyTo(scene.clusters, globalServices([a, b, c]))
await allIsWell()
let visitors: Visitors
beforeEach(async () => void (visitors = await Visitors.start(scene)))
afterEach(async () => await visitors.stop())

/** Waits until the condition Ready has this reason in b. */
async function bSees(reason: string): Promise<void> {
  const holds = (object: unknown) => textAt(listAt(object, 'status', 'conditions')[0], 'reason') === reason
  await observed(b.server.client, { path: GLOBAL_SERVICES, name: 'site' }, holds, `b sees ${reason}`)
}

async function answersServfail(): Promise<true | undefined> {
  return (await scene.client.run(['dig', `@${c.plan.address}`, HOSTNAME])).includes('status: SERVFAIL') || undefined
}

test('the API server of a is away and its application works: all ways go on leading to a', async () => {
  await visitors.reach(a)
  await visitors.stayWith([a], async () => {
    await a.server.kill()
    await bSees('clusterUnreachable')
    await sleep(CALM_MS)
    await allLeadTo(a)
  })
  await says(b, 'a serves; b and c stand by')
})

test('its application fails meanwhile: all ways lead to b, and all who can say so do', async () => {
  a.toggleFailure()
  await allLeadTo(b)
  for (const cluster of [b, c]) await says(cluster, FAILS)
  await visitors.reach(b)
})

test('the API server comes back with a status in which a serves: nobody believes it', async () => {
  await visitors.stayWith([b], async () => {
    await a.server.start()
    await says(a, FAILS)
    await bSees('Ready')
    await sleep(CALM_MS)
  })
  a.toggleFailure()
  await allIsWell()
})

test('c is taken out, as the guide says: it stops announcing, and its DNS server goes on answering', async () => {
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
      await until(isGone, () => `${name} still has a route by c`, PATIENCE_MS)
    }
    await c.kubectl(['delete', 'globalservices', 'demo-app', 'site'])
    // The HAProxy of c is no longer updated. If it kept its routes, it would go on sending clients to a after the drain below.
    await says(b, 'a and b serve; c fails the health check', BALANCER.name)
    await sleep(CALM_MS)
    await allLeadTo(a)
  })
})

test('a is drained and its API server is upgraded, and then b is lost: all ways lead to a', async () => {
  await a.kubectl(['metallb', 'fleet', 'drain', 'a'])
  await allLeadTo(b)
  await a.server.kill()
  await visitors.reach(b)
  await b.lose()
  await allLeadTo(a, [a])
  // c is no member and can read neither a nor b. It must not guess, and SERVFAIL makes resolvers ask a's DNS server.
  await until(answersServfail, () => 'the DNS server of cluster c does not answer SERVFAIL', PATIENCE_MS)
  await visitors.reach(a)
  await visitors.stayWith([a])
})
