// SPDX-License-Identifier: Apache-2.0
/**
 * Benchmarks BFD against third-party routers: failure detection time at both ends, stability under CPU load, and the
 * cost of many sessions. The routers get real-time priority, as if they ran on separate machines.
 */
import { join } from 'node:path'
import { ResourceCgroup } from '../framework/apiserver/cgroup-limits.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { selectByScale } from './bench-scale.ts'
import type { BfdDetectionOptions, BfdDetectionResult } from './bfd-detection-worker.ts'
import type { BfdRerouteOptions } from './bfd-reroute-worker.ts'
import type { BfdScaleOptions, BfdScaleResult } from './bfd-scale-worker.ts'
import type { BfdFlapCounts, BfdStabilityOptions } from './bfd-stability-worker.ts'
import { buildTemporaryBundle, formatRunTimes } from './failover-runner.ts'
import type { Measurement } from './measurement.ts'

const WORKER_TIMEOUT_MS = 300_000
const SMALL_POD_LIMITS = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }
const STABILITY_SECONDS = selectByScale({ test: 20, bench: 60, record: 60 })
/** Every round must meet the threshold. The rounds rotate through four routers. */
const DETECTION_ROUNDS = selectByScale({ test: 8, bench: 20, record: 20 })
const REROUTE_ROUNDS = selectByScale({ test: 2, bench: 3, record: 10 })
const SCALE_SECONDS = selectByScale({ test: 10, bench: 10, record: 60 })

/** Runs a script of this directory in a new sandbox and returns its output, a JSON result. */
export async function runBenchWorker(script: string, options: object, timeoutMs = WORKER_TIMEOUT_MS): Promise<string> {
  return await runScriptInSandbox([join(import.meta.dirname, script), JSON.stringify(options)], timeoutMs)
}

export async function bench(): Promise<readonly Measurement[]> {
  const launcher = await buildTemporaryBundle()
  return [
    ...(await measureDetection(launcher)),
    ...(await measureReroute(launcher)),
    ...(await measureScale(launcher)),
    ...(await measureStability(launcher)),
  ]
}

async function measureDetection(launcher: string): Promise<readonly Measurement[]> {
  const options: BfdDetectionOptions = { launcher, rounds: DETECTION_ROUNDS, intervalMs: 50 }
  const { link, silence }: BfdDetectionResult = JSON.parse(await runBenchWorker('bfd-detection-worker.ts', options))
  const name = 'BFD at 50 ms × 3'
  return [
    buildDetectionMeasurement(`${name}, a router's link goes down: session closed, worst`, link.speaker),
    buildDetectionMeasurement(`${name}, a router's link goes down: its route gone, worst`, link.router),
    buildDetectionMeasurement(`${name}, nothing comes through any more: session closed, worst`, silence.speaker),
    buildDetectionMeasurement(
      `${name}, nothing comes through any more: its route gone at the router, worst`,
      silence.router,
    ),
  ]
}

function buildDetectionMeasurement(name: string, times: readonly number[]): Measurement {
  return {
    name,
    value: Math.max(...times),
    unit: 'ms',
    threshold: 271,
    timer: 'BFD detection time',
    note: formatRunTimes(times),
  }
}

async function measureReroute(launcher: string): Promise<readonly Measurement[]> {
  const options: BfdRerouteOptions = { launcher, rounds: REROUTE_ROUNDS, intervalMs: 300 }
  const times: readonly number[] = JSON.parse(await runBenchWorker('bfd-reroute-worker.ts', options))
  const name = 'BFD at 300 ms × 3 (FRR), a node dies: last request that a client loses, worst'
  return [
    {
      name,
      value: Math.max(...times),
      unit: 'ms',
      threshold: 1130,
      timer: 'BFD detection time',
      note: formatRunTimes(times),
    },
  ]
}

async function measureScale(launcher: string): Promise<readonly Measurement[]> {
  const options: BfdScaleOptions = { launcher, sessions: 100, intervalMs: 100, seconds: SCALE_SECONDS }
  const { cores, intervals, downs }: BfdScaleResult = JSON.parse(await runBenchWorker('bfd-scale-worker.ts', options))
  const { count, shortest, mean, longest, outOfRange } = intervals
  const spread = `${shortest.toFixed(1)} to ${longest.toFixed(1)} ms, mean ${mean.toFixed(1)} ms, of ${count}`
  const name = 'BFD, 100 sessions at 100 ms (FRR)'
  return [
    { name: `${name}: processor time`, value: 100 * cores, unit: '% of a core', threshold: null },
    {
      name: `${name}: intervals below 75 % or above 100 %`,
      value: (100 * outOfRange) / count,
      unit: '%',
      threshold: 0.1,
      note: spread,
    },
    { name: `${name}: sessions that ended`, value: downs, unit: '', threshold: 0 },
  ]
}

async function measureStability(launcher: string): Promise<readonly Measurement[]> {
  const { wrapperCommand } = new ResourceCgroup(SMALL_POD_LIMITS)
  const options: BfdStabilityOptions = { launcher, seconds: STABILITY_SECONDS, wrapperCommand }
  const { fifo, plain, quota }: BfdFlapCounts = JSON.parse(await runBenchWorker('bfd-stability-worker.ts', options))
  const name = `BFD, main thread and all processors busy, sessions that ended in ${STABILITY_SECONDS} s`
  return [
    { name: `${name}: SCHED_FIFO, 50 ms × 3`, value: fifo, unit: '', threshold: 0 },
    { name: `${name}: without, 300 ms × 3`, value: plain, unit: '', threshold: 0 },
    { name: `${name}: 20 % of a core, 300 ms × 3`, value: quota, unit: '', threshold: 0 },
  ]
}
