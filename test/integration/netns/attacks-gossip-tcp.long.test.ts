// SPDX-License-Identifier: Apache-2.0
/** Tests TCP attacks on the speakers' memberlist port by a host without the gossip key. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ResourceCgroup } from '../../framework/apiserver/cgroup-limits.ts'
import { normalizeCpuMs } from '../../framework/cpu-budget.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { assertSoleOwner, createFailoverFixture, createSecretDirectory, startArpProber } from './failover-setup.ts'

/** A typical memory limit for a speaker Pod. CPU is not the constraint under test. */
const POD_LIMITS = { cores: 2, memoryBytes: 128 * 2 ** 20 }
const PORT = '7946'
const SECRET = 'a-secret-of-22-letters'
const ADDRESSES = generateServiceAddresses(10)
/** More than the connection limit of any speaker listener. */
const IDLE_CONNECTIONS = 300
/** Number of concurrent large frames. Even a single one used to be too much. */
const FRAMES_AT_ONCE = 6
const ATTACK_MS = 6000
const MAX_CPU_MS = ATTACK_MS / 5
/** Maximum time for which an address may have two owners during a planned move. */
const MAX_OVERLAP_MS = 2000

type Attack = Readonly<{ mode: 'idle' | 'frames'; count: number; from?: string }>

/** Starts an attacker that keeps `count` connections open to the memberlist port of each speaker on another host. */
async function startAttack(fixture: FailoverFixture, { mode, count, from = 'visitor' }: Attack): Promise<void> {
  const script = [process.execPath, join(import.meta.dirname, 'gossip-attacker-process.ts')]
  const targets = fixture.nodes.filter((node) => node !== from).map((node) => fixture.host(node).config.address)
  const attacker = fixture.startProcess(from, `attacker-${mode}`, [...script, mode, String(count), PORT, ...targets])
  await attacker.waitForLog('attacking')
}

type ResourceUsage = Readonly<{ residentBytes: number; cpuMs: number }>

/** Returns a process's resident memory and consumed CPU time, from proc(5). */
function readResourceUsage(pid: number): ResourceUsage {
  const [, rest = ''] = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')
  const readField = (number: number): number => Number(rest.split(' ')[number - 3])
  return { residentBytes: readField(24) * 4096, cpuMs: (readField(14) + readField(15)) * 10 }
}

/** Returns a process's peak resident memory and its CPU time over the given period. */
async function measureResourceUsage(pid: number, durationMs: number): Promise<ResourceUsage> {
  const before = readResourceUsage(pid)
  let residentBytes = 0
  for (const endMs = monotonicMs() + durationMs; monotonicMs() < endMs; await sleep(20)) {
    residentBytes = Math.max(residentBytes, readResourceUsage(pid).residentBytes)
  }
  return { residentBytes, cpuMs: readResourceUsage(pid).cpuMs - before.cpuMs }
}

for (const { source, from } of [
  { source: 'an external host', from: 'visitor' },
  // Many cluster networks masquerade a Pod's traffic to other nodes with the address of its node.
  { source: "the starting node's own address", from: 'node-3' },
] as const) {
  test(`a speaker joins the memberlist despite ${IDLE_CONNECTIONS} idle connections from ${source}, and every address has one owner`, async (context) => {
    const fixture = await createFailoverFixture({ addresses: ADDRESSES })
    const plan = { secret: createSecretDirectory(SECRET) }
    await Promise.all(['node-1', 'node-2'].map((node) => fixture.start(node, plan)))
    await startAttack(fixture, { mode: 'idle', count: IDLE_CONNECTIONS, from })
    const prober = await startArpProber(fixture, fixture.addresses)
    await fixture.start('node-3', plan)
    const readyMs = monotonicMs()
    const { cpuMs } = await measureResourceUsage(fixture.speaker('node-2').pid, ATTACK_MS)
    context.diagnostic(`${cpuMs} ms of CPU time in ${ATTACK_MS} ms`)
    await assertSoleOwner(prober, readyMs, MAX_OVERLAP_MS)
    assert.ok(normalizeCpuMs(cpuMs) < MAX_CPU_MS, `${cpuMs} ms of CPU time in ${ATTACK_MS} ms`)
  })
}

test('a speaker limited to 128 MiB survives unauthenticated 20 MiB gossip frames with little extra memory', async (context) => {
  const fixture = await createFailoverFixture({ addresses: ADDRESSES })
  const secret = createSecretDirectory(SECRET)
  const quota = new ResourceCgroup(POD_LIMITS)
  await fixture.start('node-1', { secret, wrapperCommand: quota.wrapperCommand })
  await Promise.all(['node-2', 'node-3'].map((node) => fixture.start(node, { secret })))
  const prober = await startArpProber(fixture, fixture.addresses)
  const { pid } = fixture.speaker('node-1')
  await sleep(3000) // Let the speaker release its startup memory.
  const baseline = readResourceUsage(pid)
  const attackedMs = monotonicMs()
  await startAttack(fixture, { mode: 'frames', count: FRAMES_AT_ONCE })
  const attacked = await measureResourceUsage(pid, ATTACK_MS)
  const [before, then] = [baseline, attacked].map(({ residentBytes }) => residentBytes / 2 ** 20)
  const spent = `${attacked.cpuMs} ms of CPU time in ${ATTACK_MS} ms`
  context.diagnostic(`${before?.toFixed(0)} MiB, then ${then?.toFixed(0)}; ${spent}`)
  assert.ok(attacked.residentBytes < baseline.residentBytes + 24 * 2 ** 20)
  assert.ok(normalizeCpuMs(attacked.cpuMs) < MAX_CPU_MS, spent)
  await assertSoleOwner(prober, attackedMs, 0)
  assert.equal(quota.countOomKills(), 0, 'number of OOM-killed speakers')
})
