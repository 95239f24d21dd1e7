// SPDX-License-Identifier: Apache-2.0
/**
 * Tests TCP attacks on the speakers' memberlist port by a host without the gossip key. attacks.test.ts runs this file.
 * To run it by hand, use `node test/lab/failover-sandbox.ts $PWD/test/integration/netns/attacks-gossip-tcp-cases.ts
 * '[]'`, where the argument is a wrapper command that limits a speaker's memory.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { someAddresses } from '../../lab/failover-objects.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import { assertSoleOwner, buildScene, probe, secretDirectory } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

const WITHIN_SMALL: readonly string[] = JSON.parse(process.argv[2] ?? '[]')
const PORT = '7946'
const SECRET = 'a-secret-of-22-letters'
const ADDRESSES = someAddresses(10)
/** More than the connection limit of any speaker listener. */
const IDLE = 300
/** Number of concurrent large frames. Even a single one used to be too much. */
const FRAMES_AT_ONCE = 6
const ATTACK_MS = 6000
const MOST_PROCESSOR_MS = ATTACK_MS / 5
/** Maximum time for which an address may have two owners during a handover. */
const HANDOVER_MS = 2000

type Attack = Readonly<{ what: 'idle' | 'frames'; count: number; from?: string }>

/** Starts an attacker that keeps `count` connections open to the memberlist port of each speaker on another host. */
async function attack(scene: FailoverScene, { what, count, from = 'visitor' }: Attack): Promise<void> {
  const script = [process.execPath, join(import.meta.dirname, 'attacks-stranger.ts')]
  const targets = scene.nodes.filter((node) => node !== from).map((node) => scene.host(node).plan.address)
  const stranger = scene.startOther(from, `stranger-${what}`, [...script, what, String(count), PORT, ...targets])
  await stranger.said('attacking')
}

type Costs = Readonly<{ residentBytes: number; processorMs: number }>

/** Returns a process's resident memory and consumed CPU time, from proc(5). */
function costsOf(pid: number): Costs {
  const [, rest = ''] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')
  const field = (number: number): number => Number(rest.split(' ')[number - 3])
  return { residentBytes: field(24) * 4096, processorMs: (field(14) + field(15)) * 10 }
}

/** Returns a process's peak resident memory and its CPU time over the given period. */
async function costsDuring(pid: number, forMs: number): Promise<Costs> {
  const before = costsOf(pid)
  let residentBytes = 0
  for (const endMs = monotonicMs() + forMs; monotonicMs() < endMs; await sleep(20)) {
    residentBytes = Math.max(residentBytes, costsOf(pid).residentBytes)
  }
  return { residentBytes, processorMs: costsOf(pid).processorMs - before.processorMs }
}

for (const [who, from] of [
  ['an external host', 'visitor'],
  // Many cluster networks masquerade a Pod's traffic to other nodes with the address of its node.
  ["the starting node's own address", 'node-3'],
] as const) {
  test(`a speaker joins despite ${IDLE} idle connections from ${who}, and every address has one owner`, async (context) => {
    const scene = await buildScene({ addresses: ADDRESSES })
    const plan = { secret: secretDirectory(SECRET) }
    await Promise.all(['node-1', 'node-2'].map((node) => scene.start(node, plan)))
    await attack(scene, { what: 'idle', count: IDLE, from })
    const prober = await probe(scene, scene.addresses)
    await scene.start('node-3', plan)
    const readyMs = monotonicMs()
    const { processorMs } = await costsDuring(scene.speaker('node-2').pid, ATTACK_MS)
    context.diagnostic(`${processorMs} ms of CPU time in ${ATTACK_MS} ms`)
    await assertSoleOwner(prober, readyMs, HANDOVER_MS)
    assert.ok(processorMs < MOST_PROCESSOR_MS, `${processorMs} ms of CPU time in ${ATTACK_MS} ms`)
  })
}

test('a speaker limited to 128 MiB survives unauthenticated 20 MiB gossip frames with little extra memory', async (context) => {
  const scene = await buildScene({ addresses: ADDRESSES })
  const secret = secretDirectory(SECRET)
  await scene.start('node-1', { secret, within: WITHIN_SMALL })
  await Promise.all(['node-2', 'node-3'].map((node) => scene.start(node, { secret })))
  const prober = await probe(scene, scene.addresses)
  const { pid } = scene.speaker('node-1')
  await sleep(3000) // Let the speaker release its startup memory.
  const usual = costsOf(pid)
  const attackedMs = monotonicMs()
  await attack(scene, { what: 'frames', count: FRAMES_AT_ONCE })
  const attacked = await costsDuring(pid, ATTACK_MS)
  const [before, then] = [usual, attacked].map(({ residentBytes }) => residentBytes / 2 ** 20)
  const spent = `${attacked.processorMs} ms of CPU time in ${ATTACK_MS} ms`
  context.diagnostic(`${before?.toFixed(0)} MiB, then ${then?.toFixed(0)}; ${spent}`)
  assert.ok(attacked.residentBytes < usual.residentBytes + 24 * 2 ** 20)
  assert.ok(attacked.processorMs < MOST_PROCESSOR_MS, spent)
  await assertSoleOwner(prober, attackedMs, 0)
})
