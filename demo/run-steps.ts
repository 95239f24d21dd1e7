// SPDX-License-Identifier: Apache-2.0
/** Runs a demo scenario step by step. Each step logs its progress and returns a summary of what it observed. */
import { OperationalError } from '../src/lib/errors.ts'
import type { StepResult } from './result-table.ts'

/** Prints one line of demo output, prefixed with the elapsed time. */
export type DemoLogger = (line: string) => void

/** One step of a demo. It resolves to a summary of what it observed, and throws if an expectation is not met. */
export type DemoStep<Fixture> = Readonly<{ name: string; run(fixture: Fixture, log: DemoLogger): Promise<string> }>

/**
 * Runs the steps in order and returns one result row per step. Steps after a failure are skipped, because they depend
 * on it.
 */
export async function runSteps<Fixture>(
  steps: readonly DemoStep<Fixture>[],
  fixture: Fixture,
  log: DemoLogger,
): Promise<StepResult[]> {
  const rows: StepResult[] = []
  for (const step of steps) {
    const hasFailed = rows.some(({ outcome }) => outcome !== 'ok')
    if (hasFailed) rows.push({ name: step.name, observed: '', ms: 0, outcome: 'skipped' })
    else rows.push(await runStep(step, fixture, log))
  }
  return rows
}

async function runStep<Fixture>(
  { name, run }: DemoStep<Fixture>,
  fixture: Fixture,
  log: DemoLogger,
): Promise<StepResult> {
  const startMs = performance.now()
  try {
    const observed = await run(fixture, log)
    return { name, observed, ms: performance.now() - startMs, outcome: 'ok' }
  } catch (error) {
    if (!(error instanceof OperationalError)) throw error
    log(`FAILED: ${name}. ${error.message}`)
    return { name, observed: 'failed, see above', ms: performance.now() - startMs, outcome: 'FAILED' }
  }
}

export function createDemoLogger(): DemoLogger {
  const startMs = performance.now()
  return (line) => {
    const elapsedS = (performance.now() - startMs) / 1000
    process.stdout.write(`${elapsedS.toFixed(3).padStart(7)} s  ${line}\n`)
  }
}
