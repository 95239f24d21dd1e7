// SPDX-License-Identifier: Apache-2.0
/**
 * Soak test, part of `make soak`. Creates and deletes Services for an hour (SOAK_SECONDS) next to 2,000 stable ones,
 * against a real API server that is down for 90 seconds before the measurement starts. Exits with status 1 if a
 * daemon's memory or open files grow (as defined in ../leak-detection.ts), if an address was
 * duplicated or lost, or if a daemon logged an error. Runs shorter than five minutes, such as in CI, use 200 Services
 * and no API server outage.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { MetallbProcess } from '../../framework/apiserver/metallb-process.ts'
import { computeSlope, isRising } from '../leak-detection.ts'
import { AddressOwnershipChecker } from './address-ownership-checker.ts'
import { AllocationWatcher } from './allocation-watcher.ts'
import { type BenchClusterFixture, createBenchCluster, startController, startSpeaker } from './cluster-fixture.ts'
import { ResourceUsageRecorder, SOAK_METRICS } from './resource-usage-recorder.ts'
import { createEndpoints, createServices, quantile, runChurn, waitForAllAssigned } from './service-churn.ts'

const LONG_RUN_SECONDS = 300
/** Each phase starts a new watch, because the API server may close a watch after half an hour. */
const PHASE_MS = 300_000
const MAX_WORKING_SET_MB = 90

const seconds = Number(process.env['SOAK_SECONDS'] ?? 3600)
const isLong = seconds >= LONG_RUN_SECONDS
const options = { services: isLong ? 2000 : 200, warmUpMs: isLong ? 60_000 : 10_000, outageMs: isLong ? 90_000 : 0 }

type Daemons = Readonly<{ controller: MetallbProcess; speaker: MetallbProcess }>

/** Runs the soak test and returns one message per failure. */
async function soak(fixture: BenchClusterFixture): Promise<readonly string[]> {
  const { client } = fixture.server
  const ownership = new AddressOwnershipChecker()
  const controller = await startController(fixture)
  await createServices(client, 0, options.services)
  await createEndpoints(client, 0, options.services)
  const programs = { controller, speaker: await startSpeaker(fixture) }
  ownership.start(client)
  await runChurnPhase(fixture, options.warmUpMs)
  if (options.outageMs > 0) await simulateApiOutage(fixture)
  const growthFailures = await measureGrowth(fixture, programs)
  await sleep(1000) // Wait for the last deletions to arrive.
  const held = ownership.count
  ownership.stop()
  if (held !== options.services) {
    ownership.violations.push(`${held} of ${options.services} Services hold an address at the end`)
  }
  return [...growthFailures, ...ownership.violations, ...(await stopAndCollectErrors(programs))]
}

/** Runs Service churn for `durationMs` and returns the allocation latencies. Every Service must get an address. */
async function runChurnPhase({ server }: BenchClusterFixture, durationMs: number): Promise<readonly number[]> {
  const assignments = new AllocationWatcher()
  try {
    await assignments.start(server.client)
    await waitForAllAssigned(assignments, 0, options.services)
    return (await runChurn(server.client, { assignments, programs: [] }, durationMs)).latenciesMs
  } finally {
    assignments.stop()
  }
}

async function simulateApiOutage({ server }: BenchClusterFixture): Promise<void> {
  await server.kill()
  await sleep(options.outageMs)
  await server.start()
}

async function measureGrowth(fixture: BenchClusterFixture, programs: Daemons): Promise<readonly string[]> {
  const recorders: [string, ResourceUsageRecorder][] = []
  for (const [name, program] of Object.entries(programs)) {
    recorders.push([name, await ResourceUsageRecorder.start(program)])
  }
  const latenciesMs: number[] = []
  for (let leftMs = seconds * 1000; leftMs > 0; leftMs -= PHASE_MS) {
    latenciesMs.push(...(await runChurnPhase(fixture, Math.min(leftMs, PHASE_MS))))
  }
  for (const [, recorder] of recorders) recorder.stop()
  latenciesMs.sort((a, b) => a - b)
  const [p50, p99] = [quantile(latenciesMs, 0.5), quantile(latenciesMs, 0.99)]
  printLine(
    `${latenciesMs.length} Services created; create to address p50 ${p50.toFixed(0)} ms, p99 ${p99.toFixed(0)} ms`,
  )
  return recorders.flatMap(([name, recorder]) => checkGrowth(name, recorder))
}

/** Prints the trend of each metric, and returns a message for each one that grows or exceeds its limit. */
function checkGrowth(component: string, { samples }: ResourceUsageRecorder): string[] {
  const failures: string[] = []
  for (const key of ['workingSet', 'files', 'loopIteration'] as const) {
    const { name, unit, allowance } = SOAK_METRICS[key]
    const slope = computeSlope(samples[key])
    const [first, last] = [samples[key][0]?.value ?? Number.NaN, samples[key].at(-1)?.value ?? Number.NaN]
    const trend = `${slope.perHour.toFixed(1)} ± ${slope.noisePerHour.toFixed(1)} ${unit} an hour in the later half`
    const summary = `${component}, ${name}: ${first.toFixed(1)} to ${last.toFixed(1)} ${unit}, ${trend}`
    printLine(summary)
    if (allowance !== null && isRising(slope, allowance)) {
      failures.push(`growth detected: ${summary}; the limit is ${allowance.perHour} per hour`)
    }
    if (key === 'workingSet' && !(last <= MAX_WORKING_SET_MB)) {
      failures.push(`more than ${MAX_WORKING_SET_MB} MB: ${summary}`)
    }
  }
  return failures
}

async function stopAndCollectErrors(programs: Daemons): Promise<readonly string[]> {
  const failures: string[] = []
  for (const [name, program] of Object.entries(programs)) {
    if (program.hasExited) failures.push(`the ${name} exited: ${program.formatLogTail()}`)
    else if ((await program.stop()) !== 0) {
      failures.push(`the ${name} did not shut down cleanly: ${program.formatLogTail()}`)
    }
    const errors = program.lines.filter(({ level }) => level === 'error')
    for (const error of errors) failures.push(`the ${name} logged an error: ${JSON.stringify(error)}`)
  }
  return failures
}

function printLine(line: string): void {
  process.stdout.write(`${line}\n`)
}

const fixture = await createBenchCluster()
try {
  const failures = await soak(fixture)
  for (const failure of failures) printLine(`FAIL: ${failure}`)
  if (failures.length > 0) process.exitCode = 1
} finally {
  await fixture.server.stop()
}
