// SPDX-License-Identifier: Apache-2.0
/** Tests two speakers that probe each other's addresses on a real link. l2-probe.test.ts runs this file. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { run } from '../../lab/command.ts'
import { someAddresses } from '../../lab/failover-objects.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { buildLookScene, giveAddresses, SAID_MS, warningsOf } from './look-scene.ts'

const nodes = ['node-1', 'node-2']
const ownedBy = (node: string) =>
  someAddresses(60).filter((ip) => rankingOf({ candidates: nodes, ads: [], ip })[0] === node)

test('L2 probes distinguish a conflicting host, a switch filter, kube-proxy without strictARP and proxy ARP', async () => {
  const [taken = '', dark = '', healthy = '', bound = ''] = ownedBy('node-1')
  const proxied = ownedBy('node-2').slice(0, 4)
  const scene = await buildLookScene({ nodes, addresses: [healthy, taken, dark, bound, ...proxied] })
  await giveAddresses(scene, 'visitor', [taken])
  await giveAddresses(scene, 'node-2', [bound]) // kube-proxy does this in IPVS mode.
  // With local routes, the kernel replies immediately and only for these addresses.
  await scene.host('client').run(['ip', '-batch', '-'], proxied.map((ip) => `route add local ${ip} dev lo`).join('\n'))
  const filter = `chain in { type filter hook ingress device node-1 priority 0; arp saddr ip ${dark} drop; }`
  await run(['nft', '-f', '-'], `table netdev switch { ${filter}; }`)
  await scene.startAll()
  await scene.speaker('node-1').said('"event":"proxyArp"', SAID_MS)
  for (const event of ['addressConflict', 'addressDark', 'otherNodeAnswers'])
    await scene.speaker('node-2').said(`"event":"${event}"`, SAID_MS)
  assert.match(warningsOf(scene, 'node-1').join('\n'), new RegExp(`^proxyArp station ${scene.macOf('client')} [^\n]+$`))
  assert.deepEqual(
    warningsOf(scene, 'node-2').map((line) => line.split(';')[0]),
    [
      `addressConflict ${taken}: station ${scene.macOf('visitor')} answers for the address on interface eth0 of node-2`,
      `addressDark ${dark}: node-1 should answer, but node-2 hears only the node's own address on interface eth0`,
      `otherNodeAnswers ${bound}: node-1 answers, and node-2 answers, too: its kernel does`,
    ],
  )
  const learnt = await scene.host('visitor').run(['ip', '-4', 'neighbour'])
  // node-1 also probes the address if it starts well before node-2. Each neighbor entry must be correct, whichever node
  // caused it.
  const entries = learnt.match(/^\S+ dev eth0 lladdr \S+/gm) ?? []
  const [first, second] = nodes.map((node, at) => `198.18.255.${at + 1} dev eth0 lladdr ${scene.macOf(node)}`)
  assert.deepEqual(
    entries.filter((entry) => entry !== first),
    [second],
  )
})
