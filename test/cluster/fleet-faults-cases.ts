// SPDX-License-Identifier: Apache-2.0
/**
 * Tests faults in three clusters with routers, DNS servers and balancers. The tests run in order;
 * fleet-faults.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BALANCER } from '../../lab/fleet/objects.ts'
import { cutOff } from '../../lab/fleet/scene.ts'
import { namesLeadTo, routersUse, Visitors } from '../../lab/fleet/ways.ts'
import { until } from '../../lab/wait.ts'
import { a, allIsWell, allLeadTo, applyTo, b, c, globalServices, says } from './fleet-faults-open.ts'
import { PATIENCE_MS, scene } from './routers-fleet-open.ts'

test('a cluster without the GlobalService still answers DNS queries for its hostname', async () => {
  await applyTo([a, b], globalServices([a, b, c]))
  await allLeadTo(a)
  await says(b, 'a serves; b stands by; c lacks the GlobalService', 'site')
  await applyTo([c], globalServices([a, b, c]))
  await allIsWell()
})

test('the other clusters report that a partitioned cluster may still announce, which it does', async () => {
  await cutOff(scene, a)
  const message = 'b serves; a cannot be reached and may still announce; c stands by'
  await says(b, message)
  await routersUse(scene, [a])
  assert.ok((await b.kubectl(['get', 'globalservices', 'demo-app'])).includes(message))
  assert.match(await b.fleetStatus(), /^ +a may still announce/m)
})

test('routes, DNS and balancers move to the other clusters when the application of a partitioned cluster fails', async (t) => {
  const visitors = await Visitors.start(scene)
  t.after(async () => await visitors.stop())
  a.toggleFailure()
  await allLeadTo(b, [b, c])
  await namesLeadTo(scene, [b, c], [a]) // Cluster a has no information about b or c.
  const fails = 'a fails the health check (the answer has status 500)'
  await says(a, `no cluster is known to serve; ${fails}; b and c cannot be reached and may still announce`)
  // The balancer of a reaches no other cluster, so its route must be longer. Routers choose arbitrarily among equal
  // routes.
  for (const { name, router } of scene.routers) {
    const isLonger = async () => {
      const routes = (await router.routes()).filter(({ prefix }) => prefix === `${BALANCER.address}/32`)
      const ofA = routes.filter(({ asPath }) => asPath.includes(a.plan.asn))
      return (ofA.length > 0 && ofA.every(({ asPath }) => asPath.length > 1)) || undefined
    }
    await until(isLonger, () => `${name} has no route with a longer AS path to the balancer of a`, PATIENCE_MS)
  }
  await visitors.reach(b)
  await visitors.stayWith([b, c])
})
