// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the layer 2 example of the zones guide: which node announces an address as nodes fail and return. zones.test.ts
 * runs this file.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import { readServiceStatus } from '../../lab/status.ts'
import { until } from '../../lab/wait.ts'
import type { Prober } from './failover-prober.ts'
import { buildScene, probe } from './failover-start.ts'

const ROOT = join(import.meta.dirname, '../..')
const NODES = ['node-1', 'node-2', 'node-3', 'node-4']
const ZONES = { 'zone-a': ['node-1', 'node-2'], 'zone-b': ['node-3', 'node-4'] }

/** Starts the controller and all speakers on the example's manifests. */
async function startExample(): Promise<FailoverScene> {
  const scene = await buildScene({ nodes: NODES, example: join(ROOT, 'examples/zones') })
  const place = ['--manifests', scene.manifests, '--run-dir', join(scene.manifests, '../run-controller')]
  scene.startOther('visitor', 'controller', [join(ROOT, 'bin/metallb'), 'controller', ...place])
  await scene.startAll()
  return scene
}

async function addressOf(scene: FailoverScene, service: string): Promise<string> {
  const read = () => readServiceStatus(scene.manifests, 'default', service).addresses[0]
  return await until(read, () => `${service} got no address`, 20_000)
}

/** Waits until the prober's address has a sole owner and returns that node. */
async function answererAt(scene: FailoverScene, prober: Prober): Promise<string> {
  const mac = await until(
    () => prober.record.latestAnswer(prober.ips[0] ?? '')?.mac,
    () => 'no node replies',
  )
  await prober.settled(mac)
  return NODES.find((node) => scene.macOf(node) === mac) ?? mac
}

/** Simulates a power failure of a node and returns the node that takes over. */
async function die(scene: FailoverScene, node: string, { prober, t }: { prober: Prober; t: TestContext }) {
  const diedMs = monotonicMs()
  await scene.setCable(node, 'down')
  scene.speaker(node).signal('SIGKILL')
  const tookMs = (await prober.takenOver(scene.macOf(node), diedMs)) - diedMs
  const next = await answererAt(scene, prober)
  t.diagnostic(`${next} answered after ${Math.round(tookMs)} ms`)
  return next
}

test('an address stays in its zone while a node there is alive, then moves to the other zone and fails back', async (t) => {
  const scene = await startExample()
  const prober = await probe(scene, [await addressOf(scene, 'shop')])
  const other = await probe(scene, [await addressOf(scene, 'blog')], 'visitor')
  const first = await answererAt(scene, prober)
  assert.ok(ZONES['zone-a'].includes(first), `${first} announces the address while all nodes are alive`)
  const blogAt = await answererAt(scene, other)
  assert.ok(ZONES['zone-b'].includes(blogAt), `${blogAt} announces the other zone's address`)

  const second = await die(scene, first, { prober, t })
  assert.deepEqual([first, second].toSorted(), ZONES['zone-a'])
  const third = await die(scene, second, { prober, t })
  assert.ok(ZONES['zone-b'].includes(third), `${third} announces the address while its zone is down`)

  await scene.setCable(second, 'up')
  await scene.start(second)
  await prober.settled(scene.macOf(second))
  assert.equal(await answererAt(scene, other), blogAt, "the other zone's address did not move")
})
