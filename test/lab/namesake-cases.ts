// SPDX-License-Identifier: Apache-2.0
/**
 * Tests two speakers with the same node name: a cloned machine, and a node that returns with a new address.
 * node-name-conflict.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { assertSoleOwner, buildScene, probe } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

/** A process takes seconds to start on a loaded machine. */
const STARTED_MS = 20_000

test('the speaker of a cloned machine logs the name conflict and announces nothing until the original is gone', async () => {
  const scene = await buildScene()
  await scene.startAll()
  const prober = await probe(scene, scene.addressesOf(['node-1'], 3))
  await prober.settled(scene.macOf('node-1'))
  const copiedMs = monotonicMs()
  const copy = scene.launch('visitor', { as: 'node-1' })
  await copy.said('"event":"nameInUse"', STARTED_MS)
  await sleep(3000)
  await prober.caughtUp()
  const span = { fromMs: copiedMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.claimants(ip, span)], [scene.macOf('node-1')])
  scene.speaker('node-1').signal('SIGKILL')
  await prober.settled(scene.macOf('visitor'), 1000)
})

test('a crashed node that returns with a new IP address rejoins the memberlist promptly', async () => {
  const scene = await buildScene()
  await scene.startAll()
  const prober = await probe(scene, scene.addressesOf(['node-1'], 3))
  const owner = scene.macOf('node-1')
  await prober.settled(owner)
  scene.speaker('node-1').signal('SIGKILL')
  await prober.takenOver(owner, monotonicMs())
  const move = 'address flush dev eth0\naddress add 192.168.1.31/24 dev eth0'
  await scene.host('node-1').run(['ip', '-batch', '-'], move)
  await scene.start('node-1', { address: '192.168.1.31' })
  const backMs = monotonicMs()
  await sleep(3000)
  await assertSoleOwner(prober, backMs, 2000)
  await prober.settled(owner)
})
