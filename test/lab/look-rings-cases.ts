// SPDX-License-Identifier: Apache-2.0
/** Tests L2 probes when two nodes announce one address on a real link. l2-probe.long.test.ts runs this file. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { someAddresses } from '../../lab/failover-objects.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { LAUNCHER_FOR_SERF, Serf } from './failover-serf.ts'
import { secretDirectory } from './failover-start.ts'
import { buildLookScene, giveAddresses, SAID_MS, warningsOf } from './look-scene.ts'

const nodes = ['node-1', 'node-2']

test('with different gossip keys, L2 probes report the other node instead of an external host', async () => {
  const scene = await buildLookScene({ nodes, addresses: ['198.18.0.1'] })
  await Promise.all(nodes.map((node) => scene.start(node, { secret: secretDirectory(`the secret of ${node}`) })))
  for (const node of nodes) await scene.speaker(node).said('"event":"otherNodeAnswers"', SAID_MS)
  assert.deepEqual(warningsOf(scene, 'node-1'), [
    'otherNodeAnswers 198.18.0.1: node-1 answers, and node-2 answers, too: its speaker is in another ring, with another key; restart the speakers that have the former key',
  ])
})

test('with the gossip port blocked between two speakers, L2 probes name the port to open', async () => {
  const scene = await buildLookScene({ nodes, addresses: ['198.18.0.1'] })
  await scene.startAll()
  const rule = 'meta l4proto { tcp, udp } th dport { 7946, 7947 } drop'
  const wall = `table inet cut { chain in { type filter hook input priority 0; ${rule}; }; }`
  for (const node of nodes) await scene.host(node).run(['nft', '-f', '-'], wall)
  await scene.speaker('node-2').said('node-1 answers, too: its speaker is in another ring; open port 7946', SAID_MS)
})

test('L2 probes report a MetalLB speaker that disagrees on ownership, and an IPv6 address conflict', async () => {
  const all = ['node-1', 'node-2', 'node-3']
  const ownerOf = (ip: string) => rankingOf({ candidates: all, ads: [], ip })[0]
  const [agreed = '', dark = ''] = someAddresses(60).filter((ip) => ownerOf(ip) === 'node-3')
  const doubled = someAddresses(60).find((ip) => ownerOf(ip) === 'node-1') ?? ''
  const ipv6 =
    someAddresses(10)
      .map((_, at) => `2001:db8:1::1${at}`)
      .find((ip) => ownerOf(ip) === 'node-1') ?? ''
  const scene = await buildLookScene({ addresses: [agreed, dark, doubled, ipv6], launcher: LAUNCHER_FOR_SERF })
  // serf stands in for the memberlist of MetalLB's speaker, and the kernel stands in for its responder.
  await new Serf(scene, 'node-3').program.said('Serf agent running')
  await giveAddresses(scene, 'node-3', [agreed, doubled])
  await giveAddresses(scene, 'visitor', [ipv6])
  await Promise.all(nodes.map((node) => scene.start(node)))
  const asker = rankingOf({ candidates: nodes, ads: [], ip: dark })[0] ?? ''
  await scene.speaker(asker).said(`${dark}: node-3 should answer`, SAID_MS)
  await scene.speaker('node-2').said(`${doubled}: node-1 answers, and node-3 answers, too: MetalLB's speaker`, SAID_MS)
  await scene.speaker('node-2').said(`${ipv6}: station ${scene.macOf('visitor')} answers`, SAID_MS)
  const others = nodes.flatMap((node) => warningsOf(scene, node)).filter((line) => line.includes(` ${agreed}:`))
  assert.deepEqual(others, [])
})
