// SPDX-License-Identifier: Apache-2.0
/** Runs the lifecycle test for one seed (docs/dev/testing.md#the-lifecycle-test). */
import assert from 'node:assert/strict'
import { cpSync, globSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ACTIONS } from './events.ts'
import {
  createLifecycleFixture,
  isOnLink,
  type LifecycleFixture,
  retry,
  WORKLOADS,
  waitForRollout,
  waitForSpeakerProcess,
} from './fixture.ts'
import { REQUEST_TIMEOUT_MS } from './observer.ts'
import { type EventRecord, findViolations, formatTime, RECOVERY_MS } from './oracle.ts'
import { drawSchedule, formatEvent, type Round } from './schedule.ts'

type Log = (message: string) => void

const LOG_DIRECTORY = join(import.meta.dirname, '../../../build/test')
/** Time without a failed request after which the cluster counts as settled. */
const QUIET_MS = 3000

/**
 * Builds a cluster and takes it through the first `roundCount` rounds of the seed. After the first round with a
 * violation, it throws an error with the seed and the events so far. It can be called only once in a sandbox.
 */
export async function runLifecycle(seed: number, roundCount: number): Promise<void> {
  const rounds = drawSchedule(seed, roundCount)
  const fixture = await createLifecycleFixture(rounds.flat().some(({ kind }) => kind === 'add-node'))
  const lines: string[] = []
  const log: Log = (message) => {
    lines.push(`${new Date().toISOString().slice(11, 21)} ${formatTime(performance.now()).padStart(7)}  ${message}`)
    process.stdout.write(`${lines.at(-1)}\n`)
  }
  try {
    await waitUntilSettled(fixture, log)
    for (const round of rounds) await runRound(fixture, round, log)
  } catch (error) {
    const report = [
      `seed ${seed} failed: ${formatError(error)}`,
      ...lines,
      `The logs are in ${saveLogs(fixture, seed)}.`,
    ]
    throw new Error(report.join('\n'), { cause: error })
  }
}

async function runRound(fixture: LifecycleFixture, round: Round, log: Log): Promise<void> {
  const fromMs = performance.now()
  const events = await Promise.all(
    round.map(async (event): Promise<EventRecord> => {
      await sleep(event.delayMs)
      log(`${formatEvent(event)} begins`)
      const startMs = performance.now()
      await ACTIONS[event.kind](fixture, event)
      log(`${formatEvent(event)} ends`)
      return { kind: event.kind, fromMs: startMs, toMs: performance.now() }
    }),
  )
  const unsettled = await waitUntilSettled(fixture, log).then(
    () => [],
    (error: unknown) => [`the cluster did not settle: ${formatError(error)}`],
  )
  const { samples, failures } = fixture.observer
  const record = { fromMs, toMs: performance.now(), events, samples, failures, isValid: fixture.pools.isValid }
  const violations = [...findViolations(record), ...unsettled]
  if (violations.length > 0) throw new Error(violations.join('\n'))
}

/** Waits until all Pods are ready, every Service answers, and exactly one node replies for each Layer 2 address. */
async function waitUntilSettled(fixture: LifecycleFixture, log: Log): Promise<void> {
  const { members, observer } = fixture
  // The status of a workload lags behind a crash or a reboot.
  for (const node of members.values()) await waitForSpeakerProcess(node)
  for (const workload of Object.values(WORKLOADS)) await waitForRollout(fixture, workload)
  const readyMs = performance.now()
  await retry(
    async () => {
      for (const { name } of observer.samples) assert(observer.hasAddresses(name), `${name} lacks an address`)
      const quietSinceMs = performance.now() - REQUEST_TIMEOUT_MS - QUIET_MS
      const failure = observer.failures.findLast(({ atMs }) => atMs > quietSinceMs)
      assert(!failure, `requests to ${failure?.ip} fail: ${failure?.reason}`)
      assert(quietSinceMs > readyMs, 'the Pods have only just become ready')
      // This comes last, because the replies would repair the client's neighbor cache.
      const ips = observer.listAddresses().filter(isOnLink)
      for (const [index, macs] of (await Promise.all(ips.map((ip) => observer.listResponders(ip)))).entries())
        assert(macs.length === 1, `${macs.length} nodes answer for ${ips[index]}: ${macs.join(', ')}`)
    },
    RECOVERY_MS + REQUEST_TIMEOUT_MS + QUIET_MS,
  )
  log('the cluster has settled')
}

/** Copies the logs of all Pods and daemons out of the sandbox, and returns their directory. */
function saveLogs({ directory }: LifecycleFixture, seed: number): string {
  const target = join(LOG_DIRECTORY, `lifecycle-${seed}`)
  rmSync(target, { recursive: true, force: true })
  for (const file of globSync(['*/*.log', '*/logs/**/*.log'], { cwd: directory }))
    cpSync(join(directory, file), join(target, file))
  return target
}

function formatError(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
