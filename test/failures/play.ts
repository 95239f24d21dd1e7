// SPDX-License-Identifier: Apache-2.0
/**
 * Runs all failure scenarios sequentially in a sandbox, and prints the client impact as JSON. It stops at the first
 * scenario that fails, because the remaining state is unknown. Command-line arguments select scenarios by title.
 */
import { reasonOf } from '../../src/lib/fault.ts'
import { FailureScene } from './failure-scene.ts'
import type { Notice } from './notice.ts'
import { play, SCENARIOS, type Scenario } from './scenarios.ts'

export type Played = Readonly<{ title: string; seconds: number; notice: Notice } | { title: string; failure: string }>

async function attempt(scene: FailureScene, scenario: Scenario): Promise<Played> {
  const { title } = scenario
  const startMs = performance.now()
  try {
    const notice = await play(scene, scenario)
    return { title, seconds: (performance.now() - startMs) / 1000, notice }
  } catch (error) {
    const said = scene.programs.map((program) => program.lastWords()).join('\n')
    return { title, failure: `${reasonOf(error)}\n${said}` }
  }
}

const words = process.argv.slice(2)
const scene = await FailureScene.open()
const played: Played[] = []
for (const scenario of SCENARIOS) {
  if (words.length > 0 && !words.some((word) => scenario.title.includes(word))) continue
  const latest = await attempt(scene, scenario)
  played.push(latest)
  if ('failure' in latest) break
}
process.stdout.write(JSON.stringify(played), () => process.exit()) // Exiting also ends the sandbox.
