// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the third-party multi-cluster guide with all three clusters running, as seen by their routers and a client.
 * Titles start with the block numbers. routers-fleet.ts imports this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { demoEndpoints } from '../../lab/fleet/objects.ts'
import { until } from '../../lab/wait.ts'
import { bgpOf, demoOf, poolOf } from './guide-clusters.ts'
import { answererOf, inEach, members, PATIENCE_MS, pathsTo, routesAre, scene } from './routers-fleet-open.ts'

const [primary] = members
assert.ok(primary)

test('0.5, 0.6, 0.7, 0.8: each of three running clusters has its own pool of 50 addresses', async () => {
  await inEach(async (member) => {
    await member.world.applied(poolOf(member))
    await member.world.available({ [`cluster-${member.letter}-pool`]: 50 })
  })
})

test('0.9, 0.10, 0.11, 0.12: both routers have sessions with all nodes of all clusters, with passwords and BFD', async () => {
  await inEach(async (member) => void (await member.world.applied(bgpOf(member))))
  const nodes = members.flatMap(({ cluster }) => cluster.plan.nodes)
  const wanted = nodes.map(({ address }) => address).toSorted()
  for (const uplink of scene.routers) {
    const withoutSession = async () => {
      const sessions = await Promise.all(wanted.map(async (address) => await uplink.router.session(address)))
      return wanted.filter((_, index) => !sessions[index]?.isUp)
    }
    await until(
      async () => ((await withoutSession()).length === 0 ? true : undefined),
      async () => `${uplink.name} has no session with ${(await withoutSession()).join(', ')}`,
      PATIENCE_MS,
    )
    await until(
      async () => ((await uplink.bfdPeers()).toSorted().join() === wanted.join() ? true : undefined),
      async () => `${uplink.name} has BFD with ${(await uplink.bfdPeers()).join(', ')} only`,
      PATIENCE_MS,
    )
  }
})

test('0.16, 0.17: the application of each cluster has an address there, and the client reaches all three', async () => {
  await inEach(async (member) => {
    await member.world.client.apply(demoEndpoints(member.cluster.plan))
    await member.world.applied(demoOf(member))
    assert.equal(await member.world.addressOf('demo-app'), `192.168.100.${member.first}`)
    await member.cluster.forward(`192.168.100.${member.first}`)
  })
  await routesAre(pathsTo(({ first }) => `192.168.100.${first}`))
  for (const { letter, first } of members) assert.equal(await answererOf(`192.168.100.${first}`), letter)
})

test('0.16, 0.17: the client reaches the application of each cluster at the address that it requests', async () => {
  await inEach(async (member) => {
    const address = `192.168.100.${member.chosen}`
    await member.world.applied(demoOf(member, address))
    await member.world.holds('demo-app', address)
    await member.cluster.forward(address)
  })
  await routesAre(pathsTo(({ chosen }) => `192.168.100.${chosen}`))
  for (const { letter, chosen } of members) assert.equal(await answererOf(`192.168.100.${chosen}`), letter)
})

test('0.25: kubectl shows the address of the Service in each cluster', async () => {
  const template =
    '{range .items[?(@.spec.type=="LoadBalancer")]}{.metadata.namespace}/{.metadata.name}: {.status.loadBalancer.ingress[0].ip}{"\\n"}{end}'
  await inEach(async ({ world, chosen }) => {
    const { stdout } = await world.kubectl('get', 'services', '-A', '-o', `jsonpath=${template}`)
    assert.equal(stdout, `default/demo-app: 192.168.100.${chosen}\n`)
  })
})

test('0.26: a node of one cluster reaches the application of another one', async () => {
  const asked = ['nc', '-w', '5', '-zv', '192.168.100.60', '80']
  const { status, stderr } = await primary.world.run(['ip', 'netns', 'exec', 'a-1', ...asked])
  assert.equal(status, 0, stderr)
  assert.match(stderr, /192\.168\.100\.60.* 80 .*(?:succeeded|open)/)
})
