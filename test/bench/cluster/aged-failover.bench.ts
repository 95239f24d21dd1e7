// SPDX-License-Identifier: Apache-2.0
/**
 * Compares a failover of 5,000 addresses between speakers that have run for 20 minutes, beside a busy API server, with
 * one between fresh speakers, beside an idle API server. METALLB_AGE_SECONDS shortens the 20 minutes.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../../framework/netns/run-script-in-sandbox.ts'
import { buildTemporaryBundle } from '../failover-runner.ts'
import { buildRatio, type Measurement, median } from '../measurement.ts'
import type { AgedFailoverOptions, AgedFailoverResult } from './aged-failover-worker.ts'

const AGE_SECONDS = Number(process.env['METALLB_AGE_SECONDS'] ?? 1200)
/** The time for everything but the aging. */
const WORKER_TIMEOUT_MS = 1_200_000
const MAX_RATIO = 2

export async function bench(): Promise<readonly Measurement[]> {
  const options: AgedFailoverOptions = { launcher: await buildTemporaryBundle(), ageMs: AGE_SECONDS * 1000 }
  const command = [join(import.meta.dirname, 'aged-failover-worker.ts'), JSON.stringify(options)]
  const output = await runScriptInSandbox(command, options.ageMs + WORKER_TIMEOUT_MS)
  const { agedMs, freshMs }: AgedFailoverResult = JSON.parse(output)

  // The name has the age, so that a shortened run is not recorded in place of a full one.
  const name = `5,000 addresses move on one CPU: after ${AGE_SECONDS / 60} minutes and beside a busy API server, against fresh and idle`
  return [buildRatio(name, { ms: agedMs, baselineMs: median(freshMs) }, MAX_RATIO)]
}
