// SPDX-License-Identifier: Apache-2.0
/** Runs the lifecycle test for one seed (README.md). */
import assert from 'node:assert/strict'
import { cpSync, globSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runDoctor } from './doctor.ts'
import { findDisagreements, listFailingServices, SETTLED_MS } from './doctor-oracle.ts'
import { ACTIONS } from './events.ts'
import { FAULTS } from './faults.ts'
import {
  createLifecycleFixture,
  isOnLink,
  type LifecycleFixture,
  WEB_REPLICAS,
  WORKLOADS,
  waitForRollout,
  waitForSpeakerProcess,
} from './fixture.ts'
import { REQUEST_TIMEOUT_MS, type ServiceObserver } from './observer.ts'
import { type EventRecord, findViolations, formatTime, RECOVERY_MS, summarizeFailures } from './oracle.ts'
import { drawFaults, drawSchedule, formatEvent, type LifecycleFault, type Round } from './schedule.ts'

type Log = (message: string) => void

const LOG_DIRECTORY = join(import.meta.dirname, '../../../build/test')
/**
 * Time without a problem after which a new or repaired cluster is ready for a round. After a round, it is `SETTLED_MS`,
 * in which a split brain that comes and goes shows too.
 */
const READY_MS = 3000
const CHECK_INTERVAL_MS = 500
/** A failed request that was sent at most this long ago is a current problem. */
const RECENT_MS = REQUEST_TIMEOUT_MS + 2000
/** Time for 100 requests, which do not miss one of three Pods by chance. */
const SPREAD_MS = 10_000

/**
 * Builds a cluster and takes it through the first `roundCount` rounds of the seed, or until it does not settle. Throws
 * an error with the seed, the violations and the events. It can be called only once in a sandbox. `isBalanced` turns on
 * connection forwarding, and spec.loadBalancing of both pools.
 */
export async function runLifecycle(seed: number, roundCount: number, { isBalanced = false } = {}): Promise<void> {
  const rounds = drawSchedule(seed, roundCount)
  const hasSpareNode = rounds.flat().some(({ kind }) => kind === 'add-node')
  const fixture = await createLifecycleFixture({ hasSpareNode, isBalanced })
  const lines: string[] = []
  const log: Log = (message) => {
    lines.push(`${new Date().toISOString().slice(11, 21)} ${formatTime(performance.now()).padStart(7)}  ${message}`)
    process.stdout.write(`${lines.at(-1)}\n`)
  }
  const violations: string[] = []
  const report: Log = (violation) => {
    violations.push(violation)
    log(`violation: ${violation}`)
  }
  try {
    await waitUntilSettled(fixture, READY_MS, log)
    const faults = [undefined, ...drawFaults(seed)]
    for (const [index, round] of rounds.entries()) {
      await runRound(fixture, round, log, report)
      for (const ip of listUnbalancedAddresses(fixture)) report(`requests to ${ip} do not reach all Pods`)
      await compareDoctorWithClient(fixture, log, report)
      const fault = faults[index]
      if (fault) await runFault(fixture, fault, log, report)
    }
  } catch (error) {
    report(formatError(error))
  }
  log(`the logs are in ${saveLogs(fixture, seed)}`)
  if (violations.length > 0) throw new Error([`seed ${seed} failed: ${violations[0]}`, ...lines].join('\n'))
}

/** Reports the round's violations, and throws if the cluster does not settle. */
async function runRound(fixture: LifecycleFixture, round: Round, log: Log, report: Log): Promise<void> {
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
  try {
    await waitUntilSettled(fixture, SETTLED_MS, log)
  } finally {
    const { samples, failures } = fixture.observer
    const record = { fromMs, toMs: performance.now(), events, samples, failures, isValid: fixture.pools.isValid }
    for (const violation of findViolations(record)) report(violation)
    for (const summary of summarizeFailures(record)) log(summary)
  }
}

/** Balancing fails safe, so the client's failures would not show that it has stopped. */
function listUnbalancedAddresses({ observer, pools }: LifecycleFixture): string[] {
  const missesPod = (ip: string) => observer.countPods(ip, performance.now() - SPREAD_MS) < WEB_REPLICAS
  return pools.isBalanced ? observer.listAddresses().filter(missesPod) : []
}

/** Breaks the owner of an address, asks `doctor` when the fault has lasted `SETTLED_MS`, and repairs the node. */
async function runFault(
  fixture: LifecycleFixture,
  { kind, address }: LifecycleFault,
  log: Log,
  report: Log,
): Promise<void> {
  const ips = fixture.observer.listAddresses().filter(isOnLink)
  const [mac] = await fixture.observer.listResponders(ips[address % ips.length] ?? '')
  const node = fixture.members.values().find(({ host }) => host.config.mac === mac?.toLowerCase())
  assert(node, `no node has the MAC address ${mac}`)
  await FAULTS[kind].inject(node)
  log(`${kind} ${node.name} begins`)
  await sleep(SETTLED_MS)
  const failing = await compareDoctorWithClient(fixture, log, report)
  if (failing.length === 0 && !FAULTS[kind].mayHeal) report(`${kind} did not affect the client, so it tests nothing`)
  await FAULTS[kind].repair(node)
  log(`${kind} ${node.name} ends`)
  await waitUntilSettled(fixture, READY_MS, log)
}

/** Reports where `doctor --probe` and the client disagree, and returns the Services that fail for the client. */
async function compareDoctorWithClient(fixture: LifecycleFixture, log: Log, report: Log): Promise<string[]> {
  const fromMs = performance.now() - SETTLED_MS
  const verdict = await runDoctor(fixture)
  const { observer } = fixture
  const client = {
    fromMs,
    toMs: performance.now(),
    addresses: observer.mapAddresses(),
    failures: observer.failures,
    unbalancedIps: listUnbalancedAddresses(fixture),
  }
  const failing = listFailingServices(client)
  log(`doctor exits with ${verdict.exitStatus}, and the client fails for ${failing.join(', ') || 'no Service'}`)
  for (const message of verdict.messages) log(`  ${message}`)
  for (const disagreement of findDisagreements(verdict, client)) report(disagreement)
  return failing
}

/** Waits until all Pods are ready, and `findProblem` has then found nothing for `stableMs`. */
async function waitUntilSettled(fixture: LifecycleFixture, stableMs: number, log: Log): Promise<void> {
  // The status of a workload lags behind a crash or a reboot.
  for (const node of fixture.members.values()) await waitForSpeakerProcess(node)
  for (const workload of Object.values(WORKLOADS)) await waitForRollout(fixture, workload)
  const deadlineMs = performance.now() + RECOVERY_MS + RECENT_MS
  for (let sinceMs = performance.now(); performance.now() - sinceMs < stableMs; await sleep(CHECK_INTERVAL_MS)) {
    const problem = await findProblem(fixture.observer)
    if (problem === undefined) continue
    sinceMs = performance.now()
    if (sinceMs > deadlineMs) throw new Error(`the cluster did not settle: ${problem}`)
  }
  log('the cluster has settled')
}

/** Checks that every Service has its addresses and answers, and that exactly one node replies for each Layer 2 address. */
async function findProblem(observer: ServiceObserver): Promise<string | undefined> {
  const pending = observer.samples.find(({ name }) => !observer.hasAddresses(name))
  if (pending) return `${pending.name} lacks an address`
  const failure = observer.failures.findLast(({ atMs }) => atMs > performance.now() - RECENT_MS)
  if (failure) return `requests to ${failure.ip} fail: ${failure.reason}`
  // This comes last, because the replies would repair the client's neighbor cache.
  const ips = observer.listAddresses().filter(isOnLink)
  const responders = await Promise.all(ips.map(async (ip) => ({ ip, macs: await observer.listResponders(ip) })))
  const wrong = responders.find(({ macs }) => macs.length !== 1)
  return wrong && `${wrong.macs.length} nodes answer for ${wrong.ip}: ${wrong.macs.join(', ')}`
}

/** Copies the logs of all Pods and daemons out of the sandbox, and returns their directory. */
function saveLogs({ directory, pools }: LifecycleFixture, seed: number): string {
  const target = join(LOG_DIRECTORY, `lifecycle-${seed}${pools.isBalanced ? '-balanced' : ''}`)
  rmSync(target, { recursive: true, force: true })
  for (const file of globSync(['*/*.log', '*/logs/**/*.log'], { cwd: directory })) {
    cpSync(join(directory, file), join(target, file))
  }
  return target
}

function formatError(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}
