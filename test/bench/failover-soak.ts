// SPDX-License-Identifier: Apache-2.0
/**
 * Failover soak test, part of `make soak`. Runs speakers next to two busy processes per CPU for ten minutes
 * (SOAK_BUSY_SECONDS). Exits with status 1 if any node took over an address whose owner was still replying.
 */
import { buildTemporaryBundle, runFailoverRounds } from './failover-runner.ts'

const seconds = Number(process.env['SOAK_BUSY_SECONDS'] ?? 600)

const launcher = await buildTemporaryBundle()
const { takeoversUnderLoad, longestOutageUnderLoadMs } = await runFailoverRounds(
  { launcher, busyMs: seconds * 1000 },
  seconds * 1000 + 120_000,
)
const outageSummary = `the longest time without a reply was ${longestOutageUnderLoadMs.toFixed(0)} ms`
process.stdout.write(`${seconds} s under CPU load: ${takeoversUnderLoad} addresses were taken over; ${outageSummary}\n`)
if (takeoversUnderLoad > 0) process.exitCode = 1
