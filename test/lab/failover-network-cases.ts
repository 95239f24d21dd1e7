// SPDX-License-Identifier: Apache-2.0
/**
 * Tests layer 2 failover when the network fails between healthy speakers: link loss and partitions.
 * failover.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { assertSoleOwner, buildScene, probe, startRing } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

const TAKEN_OVER_MS = 2000
const ONE_OWNER_MS = 2000

test("other nodes take over while the owner's link is down, and it is the sole owner again afterwards", async () => {
  const { scene, prober, owner } = await startRing()
  const pulledMs = monotonicMs()
  await scene.setCable('node-1', 'down')
  const tookMs = (await prober.takenOver(owner, pulledMs)) - pulledMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
  await sleep(500)
  const pluggedMs = monotonicMs()
  await scene.setCable('node-1', 'up')
  await sleep(ONE_OWNER_MS + 1000)
  await assertSoleOwner(prober, pluggedMs, ONE_OWNER_MS)
  await prober.settled(owner)
})

test('both sides of a partition announce every address, and the split brain ends within 2 s of healing', async () => {
  const { scene, prober, owner } = await startRing()
  const beyond = await probe(scene, prober.ips, 'visitor')
  const away = ['node-2', 'node-3', 'visitor']
  const cutMs = monotonicMs()
  await scene.cut(away)
  const tookMs = (await beyond.takenOver(owner, cutMs)) - cutMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
  await sleep(1500)
  await prober.settled(owner)
  const others = new Set(['node-2', 'node-3'].map((node) => scene.macOf(node)))
  for (const ip of beyond.ips) assert.ok(others.has(beyond.record.latestAnswer(ip)?.mac ?? 'nobody'))
  const healedMs = monotonicMs()
  await scene.heal(away)
  await sleep(ONE_OWNER_MS + 1000)
  for (const station of [prober, beyond]) {
    await assertSoleOwner(station, healedMs, ONE_OWNER_MS)
    await station.settled(owner)
  }
})

test('speakers rejoin after a partition that outlasts the suspicion timeout', async () => {
  const { scene, prober, owner } = await startRing()
  const beyond = await probe(scene, prober.ips, 'visitor')
  const away = ['node-2', 'node-3', 'visitor']
  await scene.cut(away)
  await sleep(7000) // The suspicion timeout for three members has expired by then.
  const healedMs = monotonicMs()
  await scene.heal(away)
  await sleep(ONE_OWNER_MS + 1000)
  await assertSoleOwner(beyond, healedMs, ONE_OWNER_MS)
  await prober.settled(owner)
})

test("another node takes over when the owner's advertised interface becomes a bridge port, and the log names the bridge", async () => {
  const scene = await buildScene({ interfaces: ['eth0'] })
  await scene.startAll({})
  const prober = await probe(scene, scene.addressesOf(['node-1'], 3))
  await prober.settled(scene.macOf('node-1'))
  const host = scene.host('node-1')
  const changedMs = monotonicMs()
  // The bridge gets the node's address first, so that the memberlist stays connected.
  const commands = [
    `link add br0 address ${host.plan.mac} up type bridge`,
    `address add ${host.plan.address}/24 dev br0`,
    'link set eth0 master br0',
    'address flush dev eth0',
  ]
  await host.run(['sh', '-ec', commands.map((command) => `ip ${command}`).join('; ')])
  await prober.takenOver(host.plan.mac, changedMs)
  await scene.speaker('node-1').said('eth0 is a port of br0; name br0')
  await scene.speaker('node-1').said('node-1 has no usable interface')
  await sleep(ONE_OWNER_MS + 1000)
  await assertSoleOwner(prober, changedMs, ONE_OWNER_MS)
})
