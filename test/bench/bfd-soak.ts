// SPDX-License-Identifier: Apache-2.0
/**
 * BFD soak test, part of `make soak`. Runs BFD sessions for ten minutes (SOAK_BUSY_SECONDS) while the speakers' main
 * threads and all CPUs are busy. Exits with status 1 if any session went down.
 */
import { ResourceCgroup } from '../framework/apiserver/cgroup-limits.ts'
import { runBenchWorker } from './bfd.bench.ts'
import type { BfdFlapCounts, BfdStabilityOptions } from './bfd-stability-worker.ts'
import { buildTemporaryBundle } from './failover-runner.ts'

const seconds = Number(process.env['SOAK_BUSY_SECONDS'] ?? 600)

const launcher = await buildTemporaryBundle()
const { wrapperCommand } = new ResourceCgroup({ cores: 0.2, memoryBytes: 128 * 2 ** 20 })
const timeoutMs = seconds * 1000 + 120_000
const options: BfdStabilityOptions = { launcher, seconds, wrapperCommand }
const flaps: BfdFlapCounts = JSON.parse(await runBenchWorker('bfd-stability-worker.ts', options, timeoutMs))
const counts = Object.entries(flaps).map(([name, count]) => `${name} ${count}`)
process.stdout.write(`${seconds} s of BFD under CPU load, session failures: ${counts.join(', ')}\n`)
if (Object.values(flaps).some((count) => count !== 0)) process.exitCode = 1
