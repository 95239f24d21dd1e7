// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how memberlist membership determines the layer 2 owner: the election order, a third-party member, and
 * encryption keys. failover.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { ringKey } from '../../src/gossip/crypto.ts'
import { LAUNCHER_FOR_SERF, Serf } from './failover-serf.ts'
import { buildScene, probe, secretDirectory } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

const SECRET = 'a-secret-of-22-letters'

type Order = Readonly<{ name: string; ip: string; preferred?: string; order: readonly string[] }>

/** Test vectors of the election. The preferred node is selected by a Node label. */
const ORDERS: readonly Order[] = [
  { name: 'hash order', ip: '10.0.0.1', order: ['node-b', 'node-a', 'node-c'] },
  { name: 'hash order of another address', ip: '10.0.0.2', order: ['node-b', 'node-c', 'node-a'] },
  { name: 'preferred', ip: '10.20.30.1', preferred: 'edge-a', order: ['edge-a', 'edge-b', 'worker-a', 'worker-b'] },
]

for (const { name, ip, preferred, order } of ORDERS) {
  test(`after each crash, the next node in the election order takes over (${name})`, async () => {
    const nodes = order.toSorted()
    const scene = await buildScene({ nodes, addresses: [ip], ...(preferred !== undefined && { preferred }) })
    await scene.startAll()
    const prober = await probe(scene, [ip])
    for (const node of order) {
      await prober.settled(scene.macOf(node))
      await sleep(1000) // By then the other speakers have their BFD mesh sessions up.
      scene.speaker(node).signal('SIGKILL')
    }
  })
}

for (const secret of ['', SECRET]) {
  const how = secret === '' ? 'unencrypted' : 'encrypted'
  test(`a serf agent takes part in the election like a speaker, and each side detects the other's failure (${how})`, async () => {
    const scene = await buildScene({ launcher: LAUNCHER_FOR_SERF })
    const serf = new Serf(scene, 'node-3', secret === '' ? undefined : ringKey(Buffer.from(secret)))
    await serf.program.said('agent: Serf agent starting')
    const plan = secret === '' ? {} : { secret: secretDirectory(secret) }
    await Promise.all(['node-1', 'node-2'].map((node) => scene.start(node, plan)))
    await serf.sees('node-1', 'alive', 5000)
    await serf.sees('node-2', 'alive', 5000)
    const ours = await probe(scene, scene.addressesOf(['node-1', 'node-2'], 2))
    const theirs = await probe(scene, scene.addressesOf(['node-3', 'node-2'], 2), 'visitor')
    await ours.settled(scene.macOf('node-1'))
    const joinedMs = monotonicMs()
    await sleep(1000)
    for (const ip of theirs.ips)
      assert.deepEqual(theirs.record.of(ip, joinedMs), [], 'serf owns the address, so no node replies for it')

    const crashedMs = monotonicMs()
    scene.speaker('node-1').signal('SIGKILL')
    const tookMs = (await ours.takenOver(scene.macOf('node-1'), crashedMs)) - crashedMs
    assert.ok(tookMs <= 2000, `${tookMs} ms`)
    await serf.sees('node-1', 'failed', 3000)

    serf.program.signal('SIGKILL')
    await theirs.settled(scene.macOf('node-2'))
  })
}

test('a speaker with a different gossip key forms a memberlist of its own', async () => {
  const scene = await buildScene()
  const [ours, another] = [secretDirectory(SECRET), secretDirectory('another-secret')]
  await Promise.all([
    scene.start('node-1', { secret: ours }),
    scene.start('node-2', { secret: ours }),
    scene.start('node-3', { secret: another }),
  ])
  const prober = await probe(scene, scene.addressesOf(['node-3', 'node-2', 'node-1'], 3))
  await sleep(2500)
  const fromMs = monotonicMs()
  await sleep(500)
  await prober.caughtUp()
  for (const ip of prober.ips) {
    const owners = prober.record.claimants(ip, { fromMs, toMs: monotonicMs() })
    assert.deepEqual(
      [...owners].toSorted(),
      [scene.macOf('node-2'), scene.macOf('node-3')],
      'the winner of each memberlist announces the address',
    )
  }
})
