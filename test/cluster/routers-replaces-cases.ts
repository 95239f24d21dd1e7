// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates a GitOps tool that applies first and prunes later, splitting a pool and renaming a BGPPeer while FRR has
 * sessions with BFD.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fieldAt } from '../../lab/cluster/field.ts'
import { observed, observedAll } from '../../lab/cluster/observe.ts'
import { scene } from './routers-open.ts'
import { NODES } from './routers-scene.ts'
import { bfdIsUp, kubectl, routesAre, sessionsAre } from './routers-sights.ts'
import * as worlds from './routers-worlds.ts'

const { world } = scene
const { SYSTEM } = worlds
const OURS = '/apis/metallb.io/v1beta1/namespaces/metallb-system'

function object(kind: string, name: string, spec: object, replaces?: string): string {
  const apiVersion = `metallb.io/${kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1'}`
  const annotations = replaces === undefined ? {} : { 'metallb.io/replaces': replaces }
  return `${JSON.stringify({ apiVersion, kind, metadata: { name, namespace: 'metallb-system', annotations }, spec })}\n`
}

const pool = (name: string, range: string, replaces?: string) =>
  object('IPAddressPool', name, { addresses: [range] }, replaces)
const PEER = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.168.1.1', bfdProfile: 'slow' }
const advertisement = (peer: string, ...pools: readonly string[]) =>
  object('BGPAdvertisement', 'all', { peers: [peer], ipAddressPools: pools })
const pathsTo = (...addresses: readonly string[]) =>
  addresses.flatMap((address) => NODES.map((node) => `${address}/32 ${node} [64500]`))

/** Returns the start time of each session and the number of UPDATEs that the router has received in it. */
async function sessions(): Promise<readonly string[]> {
  const seen = await Promise.all(NODES.map((node) => scene.router('router-1').session(scene.addressOf(node))))
  return seen.map(({ upSince, updates }) => `${upSince} ${updates}`)
}

async function isInPool(service: string, name: string): Promise<void> {
  const holds = (one: unknown) => fieldAt(one, 'metadata', 'annotations', 'metallb.io/ip-allocated-from-pool') === name
  await observed(
    world.client,
    { path: '/api/v1/namespaces/default/services', name: service },
    holds,
    `${service} is in ${name}`,
  )
}

/** Waits until each speaker has exactly one established session, under this BGPPeer name. */
async function sessionsAreOf(peer: string): Promise<void> {
  const isUp = (state: unknown) =>
    fieldAt(state, 'status', 'bgpPeer') === peer && fieldAt(state, 'status', 'bgpStatus') === 'Established'
  await observedAll(world.client, `${OURS}/bgpsessionstates`, {
    holds: (all) => all.size === NODES.length && all.values().every(isUp),
    what: `all sessions belong to ${peer}`,
  })
}

test('splitting a pool and renaming a BGPPeer with metallb.io/replaces causes no session reset and no UPDATE', async () => {
  await world.clear()
  await scene.move(worlds.LAN)
  await scene.startRouter('router-1', { ...worlds.CLUSTER, bfd: { intervalMs: 1000, multiplier: 5 } })
  const profile = object('BFDProfile', 'slow', { receiveInterval: 1000, transmitInterval: 1000, detectMultiplier: 5 })
  await world.applied(
    [pool('lan', '192.0.2.2-192.0.2.254'), profile, object('BGPPeer', 'tor', PEER), advertisement('tor', 'lan')].join(
      '',
    ),
  )
  await worlds.addPlain('gw', '{ metallb.io/loadBalancerIPs: 192.0.2.129 }')
  await sessionsAre(scene, { 'router-1': NODES })
  await bfdIsUp(scene, 'router-1', NODES)
  await routesAre(scene, { 'router-1': pathsTo('192.0.2.129') })
  await sessionsAreOf('tor')
  const before = await sessions()

  const { stderr } = await world.apply(pool('lan-gateway', '192.0.2.129/32') + object('BGPPeer', 'rack', PEER))
  assert.match(stderr, /give lan-gateway the annotation metallb\.io\/replaces: lan \(poolOverlap\)/)
  assert.match(stderr, /give rack the annotation metallb\.io\/replaces: tor \(peersShareAddress\)/)

  await world.applied(pool('lan-gateway', '192.0.2.129/32', 'lan') + object('BGPPeer', 'rack', PEER, 'tor'))
  await isInPool('gw', 'lan-gateway')
  await sessionsAreOf('rack')
  await world.applied(
    advertisement('rack', 'lan-gateway', 'lan-rest') + pool('lan-rest', '192.0.2.130-192.0.2.254', 'lan'),
  )
  await kubectl(scene, 'delete', ...SYSTEM, 'ipaddresspool/lan', 'bgppeer/tor')
  await world.available({ 'lan-gateway': 0, 'lan-rest': 125 })
  assert.deepEqual(await sessions(), before, 'the sessions are unchanged and no UPDATE was sent')

  assert.equal(await worlds.addPlain('later'), '192.0.2.130')
  await routesAre(scene, { 'router-1': pathsTo('192.0.2.129', '192.0.2.130') })
  const oneMore = before.map((session) => session.replace(/\d+$/, (updates) => String(Number(updates) + 1)))
  assert.deepEqual(await sessions(), oneMore)
  await bfdIsUp(scene, 'router-1', NODES)
})
