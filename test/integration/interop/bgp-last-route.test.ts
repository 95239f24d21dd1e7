// SPDX-License-Identifier: Apache-2.0
/** Tests which routes a drained node keeps at two routers while the sessions of the only other node come and go. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import { eventually } from '../../framework/netns/poll.ts'
import { formatBirdProtocolName } from '../../framework/routers/bird-config.ts'
import type { TestRouter } from '../../framework/routers/router.ts'

const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]
const NODES = ['node-a', 'node-b']
const ROUTERS = ['inner', 'outer']
const SESSION_OF_B = formatBirdProtocolName(NODES.indexOf('node-b'))

const fixture = await BgpFixture.build([...NODES, ...ROUTERS])
const inner = fixture.createRouter('bird', 'inner')
const outer = fixture.createRouter('bird', 'outer')

async function startRouter(router: TestRouter): Promise<void> {
  const localAddress = router.host.config.address
  const session = { localAddress, remoteAs: NODE_ASN, families: ['ipv4' as const, 'ipv6' as const] }
  const neighbors = NODES.map((node) => ({ ...session, address: fixture.ipv4(node) }))
  await router.start({ asn: ROUTER_ASN, routerId: localAddress, neighbors })
}

function buildPeer(name: string) {
  const spec = { myASN: NODE_ASN, peerASN: ROUTER_ASN, peerAddress: fixture.ipv4(name), connectTime: '1s' }
  return buildBgpPeerManifest(name, { ...spec, dualStackAddressFamily: true })
}

/** Formats each of a router's routes as the node's letter and the IP version, such as `a4 b6`. */
async function describeRoutes(router: TestRouter): Promise<string> {
  const routes = (await router.listRoutes()).map(({ prefix, nextHops }) => {
    const node = NODES.find((name) => nextHops.includes(fixture.ipv4(name)) || nextHops.includes(fixture.ipv6(name)))
    return `${node?.at(-1)}${prefix.includes(':') ? 6 : 4}`
  })
  return routes.toSorted().join(' ')
}

async function waitForRoutes(expected: Readonly<{ inner: string; outer: string }>): Promise<void> {
  await eventually(async () => {
    assert.deepEqual({ inner: await describeRoutes(inner), outer: await describeRoutes(outer) }, expected)
  })
}

async function waitForClosedSessions(): Promise<void> {
  await eventually(async () => {
    for (const router of [inner, outer]) assert.equal((await router.getSession(fixture.ipv4('node-a'))).isUp, false)
  })
}

test('a drained node withdraws only the routes that the other node delivers', async (t) => {
  const nodeA = buildNode('node-a', fixture.ipv4('node-a'))
  const nodeB = buildNode('node-b', fixture.ipv4('node-b'))
  fixture.write('nodes', [nodeA, nodeB])
  fixture.write('config', [buildAddressPool(), buildBgpAdvertisement('all'), ...ROUTERS.map(buildPeer)])
  fixture.write('service', buildServiceWithEndpoint('web', ['198.51.100.1', 'fd11::1']))

  const startSpeaker = (node: string) =>
    fixture.startSpeaker(node, { flags: ['--ml-bindaddr', fixture.ipv4(node), '--bgp-drain-time', '0s'] })
  await Promise.all([startRouter(inner), startRouter(outer)])
  await Promise.all(NODES.map(startSpeaker))
  await waitForRoutes({ inner: 'a4 a6 b4 b6', outer: 'a4 a6 b4 b6' })

  await t.test('it withdraws all routes and closes its sessions while all sessions work', async () => {
    const metadata = { name: 'node-a', annotations: { 'metallb.io/drain': 'reboot' } }
    fixture.write('nodes', [{ ...nodeA, metadata }, nodeB])

    await waitForRoutes({ inner: 'b4 b6', outer: 'b4 b6' })
    await waitForClosedSessions()
  })

  await t.test('it returns at the router whose session the other node loses, until that session is back', async () => {
    await outer.runCommand(`disable ${SESSION_OF_B}`)
    await waitForRoutes({ inner: 'b4 b6', outer: 'a4 a6' })

    await outer.runCommand(`enable ${SESSION_OF_B}`)
    await waitForRoutes({ inner: 'b4 b6', outer: 'b4 b6' })
    await waitForClosedSessions()
  })

  await t.test('it returns for IPv6 when the other node has no IPv6 next hop', async () => {
    await fixture.host('node-b').run(['ip', '-6', 'address', 'flush', 'dev', 'eth0', 'scope', 'global'])

    await waitForRoutes({ inner: 'a6 b4', outer: 'a6 b4' })
  })
})
