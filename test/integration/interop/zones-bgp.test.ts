// SPDX-License-Identifier: Apache-2.0
/** Tests the BGP example of the zones guide: which nodes each zone's router forwards to as speakers stop and return. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { RouterNeighborConfig, TestRouter } from '../../framework/routers/router.ts'

const ROOT = join(import.meta.dirname, '../../..')
const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]
/** The first address of the example's pool. */
const PREFIX = '198.51.100.0'
const ROUTERS = { 'router-a': '192.168.1.1', 'router-b': '192.168.1.2' } as const
const ZONES = { 'router-a': ['node-1', 'node-2'], 'router-b': ['node-3', 'node-4'] } as const
type RouterName = keyof typeof ROUTERS
const NAMES: readonly RouterName[] = ['router-a', 'router-b']
const [NODES_A, NODES_B] = [ZONES['router-a'], ZONES['router-b']]

const fixture = await BgpFixture.build([...NODES_A, ...NODES_B, ...NAMES])
cpSync(join(ROOT, 'examples/zones-bgp'), fixture.getManifestDirectory(), { recursive: true })

/** Starts a zone's router, which peers with the nodes of its zone and with the other router. */
async function startRouter(name: RouterName): Promise<TestRouter> {
  const localAddress = ROUTERS[name]
  await fixture.host(name).run(['ip', 'address', 'add', `${localAddress}/24`, 'dev', 'eth0'])
  const common = { localAddress, families: ['ipv4' as const] }
  const nodes = ZONES[name].map(
    (node): RouterNeighborConfig => ({ ...common, address: fixture.ipv4(node), remoteAs: NODE_ASN }),
  )
  const others = NAMES.filter((other) => other !== name)
  const peers = others.map(
    (other): RouterNeighborConfig => ({ ...common, address: ROUTERS[other], remoteAs: ROUTER_ASN }),
  )
  const router = fixture.createRouter('frr', name, ['zebra'])
  const extra = [' address-family ipv4 unicast', '  maximum-paths 4', ' exit-address-family']
  await router.start({ asn: ROUTER_ASN, routerId: localAddress, neighbors: [...nodes, ...peers], extra })
  return router
}

/** Returns the nodes to which a router's kernel forwards the Service address. */
async function listNextHopNodes(name: RouterName): Promise<readonly string[]> {
  const route = await fixture.host(name).run(['ip', 'route', 'show', PREFIX])
  return [...NODES_A, ...NODES_B].filter((node) => route.includes(`via ${fixture.ipv4(node)} `))
}

/** Waits until both routers forward only to these nodes, and the given router forwards to all of them. */
async function waitForNextHops(router: RouterName, nodes: readonly string[]): Promise<void> {
  let seen: readonly (readonly string[])[] = []
  const check = async () => {
    seen = await Promise.all(NAMES.map(listNextHopNodes))
    const isWithin = seen.every((found) => found.length > 0 && found.every((node) => nodes.includes(node)))
    return isWithin && seen[NAMES.indexOf(router)]?.length === nodes.length ? true : undefined
  }
  await pollUntil(
    check,
    () => `the routers forward to ${JSON.stringify(seen)}, and not to ${nodes.join(', ')}`,
    SLOW_POLLING,
  )
}

test("both routers prefer the home zone's nodes, fail over to the other zone, and fail back", async () => {
  const controller = [
    join(ROOT, 'bin/metallb'),
    'controller',
    '--manifests',
    fixture.getManifestDirectory(),
    '--run-dir',
    '/run',
  ]
  fixture.start('router-a', 'controller', controller)
  const all = [...NODES_A, ...NODES_B]
  const started = await Promise.all([...NAMES.map(startRouter), ...all.map((node) => fixture.startSpeaker(node))])
  const speakers = started.slice(NAMES.length)
  await waitForNextHops('router-a', NODES_A)

  const [first, second] = speakers
  assert.ok(first && second)
  first.signal('SIGKILL')
  await waitForNextHops('router-a', ['node-2'])

  second.signal('SIGKILL')
  await waitForNextHops('router-b', NODES_B)

  await fixture.startSpeaker('node-1')
  await waitForNextHops('router-a', ['node-1'])
})
