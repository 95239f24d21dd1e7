// SPDX-License-Identifier: Apache-2.0
/** Tests faults in three clusters with routers, DNS servers and balancers. The tests run in order. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isolateCluster } from '../../../framework/fleet/fleet-fixture.ts'
import { BALANCER } from '../../../framework/fleet/fleet-manifests.ts'
import {
  FleetTrafficMonitor,
  waitForDnsTargets,
  waitForRouterNextHops,
} from '../../../framework/fleet/traffic-paths.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import {
  a,
  applyToClusters,
  b,
  buildGlobalServices,
  c,
  fixture,
  waitForGlobalServiceStatus,
  waitForHealthyFleet,
  waitForTrafficTarget,
} from './fleet-faults-shared-fixture.ts'
import { TIMEOUT_MS } from './start-fleet.ts'

test('a cluster without the GlobalService still answers DNS queries for its hostname', async () => {
  await applyToClusters([a, b], buildGlobalServices([a, b, c]))
  await waitForTrafficTarget(a)
  await waitForGlobalServiceStatus(
    b,
    { traffic: ['a'], standby: ['b'], message: mention('cluster a serves', 'cluster c lacks') },
    'site',
  )
  await applyToClusters([c], buildGlobalServices([a, b, c]))
  await waitForHealthyFleet()
})

test('the other clusters report that a partitioned cluster may still announce, which it does', async () => {
  await isolateCluster(fixture, a)

  const message = mention('cluster b serves', 'cluster a cannot', 'may still announce')
  await waitForGlobalServiceStatus(b, { traffic: ['b'], standby: ['c'], message })
  await waitForRouterNextHops(fixture, [a])
  assert.match(await b.kubectl(['get', 'globalservices', 'demo-app']), message)
  assert.match(await b.readFleetStatus(), mention('a may still', 'announce'))
})

test('routes, DNS and balancers move to the other clusters when the application of a partitioned cluster fails', async (t) => {
  const clients = await FleetTrafficMonitor.start(fixture)
  t.after(async () => await clients.stop())

  a.toggleFailure()

  await waitForTrafficTarget(b, [b, c])
  await waitForDnsTargets(fixture, [b, c], [a]) // Cluster a has no information about b or c.
  await waitForGlobalServiceStatus(a, {
    traffic: [],
    message: mention('known to serve', 'cluster a fails', 'HTTP status 500', 'b and c', 'may still announce'),
  })

  // The balancer of a reaches no other cluster, so its route must be longer. Routers choose arbitrarily among equal
  // routes.
  for (const { name, router } of fixture.routers) {
    const isLonger = async () => {
      const routes = (await router.listRoutes()).filter(({ prefix }) => prefix === `${BALANCER.address}/32`)
      const ofA = routes.filter(({ asPath }) => asPath.includes(a.config.asn))
      return (ofA.length > 0 && ofA.every(({ asPath }) => asPath.length > 1)) || undefined
    }
    await pollUntil(isLonger, () => `${name} has no route with a longer AS path to the balancer of a`, TIMEOUT_MS)
  }

  await clients.waitForCluster(b)
  await clients.assertServedOnlyBy([b, c])
})
