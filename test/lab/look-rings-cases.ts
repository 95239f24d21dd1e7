// SPDX-License-Identifier: Apache-2.0
/** Two nodes answer for one address, on a real link. Run by look.long.test.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { someAddresses } from '../../lab/failover-objects.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { LAUNCHER_FOR_SERF, Serf } from './failover-serf.ts'
import { secretDirectory } from './failover-start.ts'
import { buildLookScene, giveAddresses, SAID_MS, warningsOf } from './look-scene.ts'

const nodes = ['node-1', 'node-2']

test('a speaker gets another key: both name the other node, and nobody blames a stranger', async () => {
  const scene = await buildLookScene({ nodes, addresses: ['198.18.0.1'] })
  await Promise.all(nodes.map((node) => scene.start(node, { secret: secretDirectory(`the secret of ${node}`) })))
  for (const node of nodes) await scene.speaker(node).said('"event":"otherNodeAnswers"', SAID_MS)
  assert.deepEqual(warningsOf(scene, 'node-1'), [
    'otherNodeAnswers 198.18.0.1: node-1 answers, and node-2 answers, too: its speaker is in another ring, with another key; restart the speakers that have the former key',
  ])
})

test('the ports between two speakers are closed: the port is named', async () => {
  const scene = await buildLookScene({ nodes, addresses: ['198.18.0.1'] })
  await scene.startAll()
  const rule = 'meta l4proto { tcp, udp } th dport { 7946, 7947 } drop'
  const wall = `table inet cut { chain in { type filter hook input priority 0; ${rule}; }; }`
  for (const node of nodes) await scene.host(node).run(['nft', '-f', '-'], wall)
  await scene.speaker('node-2').said('node-1 answers, too: its speaker is in another ring; open port 7946', SAID_MS)
})

test('a member that is not ours answers by its own rule; and a silent machine has an IPv6 address', async () => {
  const all = ['node-1', 'node-2', 'node-3']
  const ownerOf = (ip: string) => rankingOf({ candidates: all, ads: [], ip })[0]
  const [agreed = '', dark = ''] = someAddresses(60).filter((ip) => ownerOf(ip) === 'node-3')
  const doubled = someAddresses(60).find((ip) => ownerOf(ip) === 'node-1') ?? ''
  const ipv6 =
    someAddresses(10)
      .map((_, at) => `2001:db8:1::1${at}`)
      .find((ip) => ownerOf(ip) === 'node-1') ?? ''
  const scene = await buildLookScene({ addresses: [agreed, dark, doubled, ipv6], launcher: LAUNCHER_FOR_SERF })
  // serf is the member list of MetalLB's speaker, and the kernel answers in its place.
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
