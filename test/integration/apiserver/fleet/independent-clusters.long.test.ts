// SPDX-License-Identifier: Apache-2.0
/** Tests two clusters that share routers but form no fleet, as an external load balancer or DNS service sees them. */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import type { FleetCluster } from '../../../framework/fleet/fleet-cluster.ts'
import { buildDemoObjects } from '../../../framework/fleet/fleet-manifests.ts'
import { applyToAllClusters, formatClusterMarker } from '../../../framework/fleet/fleet-traffic.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { GuideClusterFixture } from '../guides/guide-fixture.ts'
import { startFleet, TIMEOUT_MS } from './start-fleet.ts'

const { client, clusters, routers } = await startFleet(2)
const [a, b] = clusters
assert.ok(a && b)
const apiOfA = new GuideClusterFixture(a.server)
const FIRST_ADDRESSES = { a: '203.0.113.32', b: '203.0.113.64' }
const REQUESTED_ADDRESSES = { a: '203.0.113.37', b: '203.0.113.71' }
/** Directly follows the pool of cluster a. */
const LAYER2_ADDRESS = '203.0.113.40'

type AddressesByCluster = Readonly<Record<string, string>>

/** Builds a Service with one annotation under the deprecated prefix. */
function buildAnnotatedService(name: string, annotation: string, value: string): Manifest {
  return buildService(name, {}, { annotations: { [`metallb.universe.tf/${annotation}`]: value } })
}

async function waitForResponse(cluster: FleetCluster, address: string): Promise<void> {
  await eventually(async () => {
    const response = await client.fetch(`http://${address}/`)
    assert.ok(response.ok && response.body.includes(formatClusterMarker(cluster.name)), JSON.stringify(response))
  }, TIMEOUT_MS)
}

/** Waits until both routers have routes to only these addresses, and the client reaches each in its cluster. */
async function waitForAnnouncements(addresses: AddressesByCluster): Promise<void> {
  const announcing = clusters.filter(({ name }) => name in addresses)
  const expected = announcing.flatMap(({ config: { name, asn, nodes } }) =>
    nodes.map(({ address }) => `${addresses[name]}/32 ${address} ${asn} ${asn}:7`),
  )
  for (const { router } of routers) {
    await eventually(async () => {
      const routes = await router.listRoutes()
      const lines = routes.map(({ prefix, peer, asPath, communities }) =>
        [prefix, peer, ...asPath, ...communities].join(' '),
      )
      assert.deepEqual(lines.toSorted(), expected.toSorted())
    }, TIMEOUT_MS)
  }
  for (const cluster of announcing) await waitForResponse(cluster, addresses[cluster.name] ?? '')
}

test('clusters without a fleet controller announce their own addresses to shared routers', async (t) => {
  await a.installServiceRules(FIRST_ADDRESSES.a, REQUESTED_ADDRESSES.a, LAYER2_ADDRESS)
  await b.installServiceRules(FIRST_ADDRESSES.b, REQUESTED_ADDRESSES.b)

  await t.test(
    'both routers have BFD with every node, although the BFDProfile is applied after its BGPPeers',
    async () => {
      for (const kind of ['BGPPeer', 'BFDProfile']) {
        await applyToAllClusters(clusters, (config) =>
          buildDemoObjects(config).filter((object) => object.kind === kind),
        )
      }
      const nodes = new Set(clusters.flatMap(({ config }) => config.nodes.map(({ address }) => address)))
      for (const router of routers) {
        await eventually(async () => assert.deepEqual(new Set(await router.listBfdPeers()), nodes), TIMEOUT_MS)
      }
    },
  )

  await t.test(
    'each cluster announces the first address of its pool with its own AS number and community',
    async () => {
      await a.server.client.apply(buildPool('routed', `${FIRST_ADDRESSES.a}/29`))
      await b.server.client.apply(buildPool('routed', `${FIRST_ADDRESSES.b}/29`))
      await apiOfA.waitForAvailableAddresses({ routed: 8 })
      await applyToAllClusters(clusters, ({ asn }) => [
        buildMetallbObject('BGPAdvertisement', 'routed', { ipAddressPools: ['routed'], communities: [`${asn}:7`] }),
        buildAnnotatedService('shop', 'address-pool', 'routed'),
      ])
      await apiOfA.waitForEvents('shop', ['Normal IPAllocated 1', 'Warning deprecatedAnnotation 1'])
      await applyToAllClusters(clusters, ({ name }) => [buildEndpointSlice('shop', [`${name}-1`])])
      await waitForAnnouncements(FIRST_ADDRESSES)
    },
  )

  await t.test('kubectl get ipaddresspools shows the settings and the usage of a pool', async () => {
    await apiOfA.waitForAvailableAddresses({ routed: 7 })
    const table = await a.kubectl(['get', 'ipaddresspools', '-n', 'metallb-system'])
    assert.match(table, /^NAME +AUTO ASSIGN +AVOID BUGGY IPS +ADDRESSES +IN USE +FREE +RETAINED$/m)
    assert.match(table, /^routed +true +false +\["203\.0\.113\.32\/29"\] +1 +7\b/m)
  })

  await t.test('the routes and the client follow a Service that requests another address', async () => {
    await a.server.client.apply(buildAnnotatedService('shop', 'loadBalancerIPs', REQUESTED_ADDRESSES.a))
    await b.server.client.apply(buildAnnotatedService('shop', 'loadBalancerIPs', REQUESTED_ADDRESSES.b))
    await apiOfA.waitForSpecificAddress('shop', REQUESTED_ADDRESSES.a)
    await waitForAnnouncements(REQUESTED_ADDRESSES)
  })

  await t.test('a node of one cluster reaches the Service of the other', async () => {
    const body = await run(['ip', 'netns', 'exec', 'b-2', 'curl', '-sSm5', '--noproxy', '*', REQUESTED_ADDRESSES.a])
    assert.ok(body.includes(formatClusterMarker('a')), body)
  })

  await t.test(
    'a cluster withdraws its routes while the Service has no endpoints, and the other keeps serving',
    async () => {
      await a.server.client.delete(buildEndpointSlice('shop', []))
      await waitForAnnouncements({ b: REQUESTED_ADDRESSES.b })
      await a.server.client.apply(buildEndpointSlice('shop', ['a-2']))
      await waitForAnnouncements(REQUESTED_ADDRESSES)
    },
  )

  await t.test(
    'a request for an address outside all pools is reported, and granted once a pool contains it',
    async () => {
      await a.server.client.apply(buildAnnotatedService('proxy', 'loadBalancerIPs', LAYER2_ADDRESS))
      await apiOfA.waitForAssignedCondition('proxy', 'False AddressInNoPool')
      await apiOfA.waitForEvents('proxy', ['Warning AllocationFailed 1'])
      await a.server.client.apply(buildPool('on-link', `${LAYER2_ADDRESS}/32`))
      await apiOfA.waitForAssignedCondition('proxy', 'True Assigned')
      await apiOfA.waitForEvents('proxy', [
        'Warning AllocationFailed 1',
        'Normal IPAllocated 1',
        'Warning deprecatedAnnotation 1',
      ])
    },
  )

  await t.test('the client reaches a Layer 2 address through routers that have an on-link route to it', async () => {
    await a.server.client.apply(buildEndpointSlice('proxy', ['a-1']))
    await a.server.client.apply(buildMetallbObject('L2Advertisement', 'on-link', { ipAddressPools: ['on-link'] }))
    for (const { router } of routers) await router.host.run(['ip', 'route', 'add', LAYER2_ADDRESS, 'dev', 'eth0'])
    await waitForResponse(a, LAYER2_ADDRESS)
  })
})
