// SPDX-License-Identifier: Apache-2.0
/** Runs a demo scenario step by step. Each step logs its progress and returns a summary of what it observed. */
import { Fault } from '../src/lib/fault.ts'
import type { Row } from './table.ts'

/** Prints one line of demo output, prefixed with the elapsed time. */
export type Tell = (line: string) => void

/** One step of a demo. It resolves to a summary of what it observed, and throws if an expectation is not met. */
export type Step<Scene> = Readonly<{ name: string; play(scene: Scene, tell: Tell): Promise<string> }>

/**
 * Runs the steps in order and returns one result row per step. Steps after a failure are skipped, because they depend
 * on it.
 */
export async function play<Scene>(story: readonly Step<Scene>[], scene: Scene, tell: Tell): Promise<Row[]> {
  const rows: Row[] = []
  for (const step of story) {
    const failed = rows.some(({ outcome }) => outcome !== 'ok')
    rows.push(
      failed ? { name: step.name, observed: '', ms: 0, outcome: 'not tried' } : await playStep(step, scene, tell),
    )
  }
  return rows
}

async function playStep<Scene>({ name, play: playIt }: Step<Scene>, scene: Scene, tell: Tell): Promise<Row> {
  const startMs = performance.now()
  try {
    const observed = await playIt(scene, tell)
    return { name, observed, ms: performance.now() - startMs, outcome: 'ok' }
  } catch (error) {
    if (!(error instanceof Fault)) throw error
    tell(`FAILED: ${name}. ${error.message}`)
    return { name, observed: 'not that, see above', ms: performance.now() - startMs, outcome: 'FAILED' }
  }
}

export function teller(): Tell {
  const startMs = performance.now()
  return (line) => process.stdout.write(`${((performance.now() - startMs) / 1000).toFixed(3).padStart(7)} s  ${line}\n`)
}
