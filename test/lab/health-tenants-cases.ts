// SPDX-License-Identifier: Apache-2.0
/**
 * Tests tenant isolation: one namespace requests hundreds of health checks, many of which hang, and another has a
 * single Service. health.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { addressOf } from '../../lab/observe.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { HealthScene } from './health-scene.ts'

const directory = sandboxDirectory()
assert(directory, 'this file is run by health.long.test.ts, in a sandbox')
await settleIn()
// The launcher may wait for this process, but the IPC channel must not keep this process alive.
process.channel?.unref()

const PORT = 8081
/** Ports of the greedy tenant. The first ones respond on one node only, and the rest hang on every node. */
const [FIRST, ANSWERED, HANGING] = [20_000, 180, 150]
/** Three probes at 2 s intervals, the first within one interval, plus slack for a loaded machine. */
const FALLS_MS = 3 * 2000 + 2000

test("330 health checks in one namespace neither move another namespace's address nor delay its failover", async () => {
  const scene = await HealthScene.build(directory)
  const { nodes } = scene.stage
  await Promise.all(nodes.map((node) => scene.answer(node, PORT)))
  scene.serveAnother('checked', PORT)
  const ip = await addressOf(scene.stage, 'checked')
  const [owner, next] = scene.orderFor(ip)
  assert(owner && next)
  const prober = await scene.watch(ip)
  await prober.settled(owner.plan.mac)
  for (const node of nodes) await scene.speaker(node).said(`health check on port ${PORT} is passing`, FALLS_MS)

  const fromMs = monotonicMs()
  await scene.answer(owner, FIRST, { count: ANSWERED })
  await Promise.all(nodes.map((node) => scene.answer(node, FIRST + ANSWERED, { count: HANGING, mute: true })))
  scene.serveTenant(
    'greedy',
    Array.from({ length: ANSWERED + HANGING }, (_, at) => FIRST + at),
  )
  const last = `health check on port ${FIRST + ANSWERED - 1}`
  await scene.speaker(owner).said(`${last} is passing`, 2 * FALLS_MS)
  await scene.speaker(next).said(`${last} fails here`, 2 * FALLS_MS)
  await prober.caughtUp()
  const claimants = prober.record.claimants(ip, { fromMs, toMs: monotonicMs() })
  assert.deepEqual([...claimants], [owner.plan.mac], "the healthy Service's address did not move")

  const hushedMs = monotonicMs()
  await scene.hush(owner, PORT)
  const tookMs = (await prober.takenOver(owner.plan.mac, hushedMs)) - hushedMs
  assert.ok(tookMs <= FALLS_MS, `${tookMs} ms`)
  await prober.settled(next.plan.mac)
  await prober.stop()
})
