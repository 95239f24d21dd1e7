// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the third-party multi-cluster guide with all three clusters running, as seen by their routers and a client.
 * Titles start with the block numbers. routers-fleet.long.test.ts imports this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildDemoEndpointSlice } from '../../../framework/fleet/fleet-manifests.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { buildBgpYaml, buildDemoAppYaml, buildPoolYaml } from '../guides/guide-multi-cluster-manifests.ts'
import {
  fetchRespondingCluster,
  fixture,
  forEachMember,
  formatExpectedRoutes,
  members,
  TIMEOUT_MS,
  waitForFleetRoutes,
} from './routers-fleet-shared-fixture.ts'

const [primary] = members
assert.ok(primary)

test("0.5, 0.6, 0.7, 0.8: in a third-party guide's setup, each of three running clusters has its own pool of 50 addresses", async () => {
  await forEachMember(async (member) => {
    await member.guideCluster.applyOrFail(buildPoolYaml(member))
    await member.guideCluster.waitForAvailableAddresses({ [`cluster-${member.letter}-pool`]: 50 })
  })
})

test("0.9, 0.10, 0.11, 0.12: in a third-party guide's setup, both routers have sessions with all nodes of all clusters, with passwords and BFD", async () => {
  await forEachMember(async (member) => void (await member.guideCluster.applyOrFail(buildBgpYaml(member))))
  const nodes = members.flatMap(({ cluster }) => cluster.config.nodes)
  const wanted = nodes.map(({ address }) => address).toSorted()
  for (const uplink of fixture.routers) {
    const listMissingSessions = async () => {
      const sessions = await Promise.all(wanted.map(async (address) => await uplink.router.getSession(address)))
      return wanted.filter((_, index) => !sessions[index]?.isUp)
    }
    await pollUntil(
      async () => ((await listMissingSessions()).length === 0 ? true : undefined),
      async () => `${uplink.name} has no session with ${(await listMissingSessions()).join(', ')}`,
      TIMEOUT_MS,
    )
    await pollUntil(
      async () => ((await uplink.listBfdPeers()).toSorted().join() === wanted.join() ? true : undefined),
      async () => `${uplink.name} has BFD with ${(await uplink.listBfdPeers()).join(', ')} only`,
      TIMEOUT_MS,
    )
  }
})

test("0.16, 0.17: a third-party guide's application gets an address in each of three clusters, and the client reaches all three", async () => {
  await forEachMember(async (member) => {
    await member.guideCluster.client.apply(buildDemoEndpointSlice(member.cluster.config))
    await member.guideCluster.applyOrFail(buildDemoAppYaml(member))
    assert.equal(await member.guideCluster.waitForAddress('demo-app'), `192.168.100.${member.first}`)
    await member.cluster.installServiceRules(`192.168.100.${member.first}`)
  })
  await waitForFleetRoutes(formatExpectedRoutes(({ first }) => `192.168.100.${first}`))
  for (const { letter, first } of members) assert.equal(await fetchRespondingCluster(`192.168.100.${first}`), letter)
})

test("0.16, 0.17: in a third-party guide's setup, the client reaches the application of each cluster at the address that it requests", async () => {
  await forEachMember(async (member) => {
    const address = `192.168.100.${member.chosen}`
    await member.guideCluster.applyOrFail(buildDemoAppYaml(member, address))
    await member.guideCluster.waitForSpecificAddress('demo-app', address)
    await member.cluster.installServiceRules(address)
  })
  await waitForFleetRoutes(formatExpectedRoutes(({ chosen }) => `192.168.100.${chosen}`))
  for (const { letter, chosen } of members) assert.equal(await fetchRespondingCluster(`192.168.100.${chosen}`), letter)
})

test("0.25: in a third-party guide's setup, kubectl shows the address of the Service in each cluster", async () => {
  const template =
    '{range .items[?(@.spec.type=="LoadBalancer")]}{.metadata.namespace}/{.metadata.name}: {.status.loadBalancer.ingress[0].ip}{"\\n"}{end}'
  await forEachMember(async ({ guideCluster, chosen }) => {
    const { stdout } = await guideCluster.kubectl('get', 'services', '-A', '-o', `jsonpath=${template}`)
    assert.equal(stdout, `default/demo-app: 192.168.100.${chosen}\n`)
  })
})

test("0.26: in a third-party guide's setup, a node of one cluster reaches the application of another one", async () => {
  const command = ['nc', '-w', '5', '-zv', '192.168.100.60', '80']
  const { status, stderr } = await primary.guideCluster.run(['ip', 'netns', 'exec', 'a-1', ...command])
  assert.equal(status, 0, stderr)
  assert.match(stderr, /192\.168\.100\.60.* 80 .*(?:succeeded|open)/)
})
