// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb simulate`, which shows the effect of manifests by running the controller and speaker logic
 * without a cluster.
 */
import { once } from 'node:events'
import { writeText } from '../../../lib/output.ts'
import { gather } from '../../../manifests/objects.ts'
import { list } from '../../../model/wording.ts'
import type { Values } from '../../flags/read-flags.ts'
import { rivalFolders } from '../check/clusters.ts'
import { EXIT, usage } from '../exit.ts'
import { readFiles } from '../paths.ts'
import { parseArguments } from './arguments.ts'
import type { SIMULATE_FLAGS } from './flags.ts'
import { jsonOf } from './json.ts'
import { type Result, type SimulationStep, simulate } from './simulation.ts'
import { tableOf } from './table.ts'

/** Approximate size of each write to stdout. One write per Service would take longer than planning the Service. */
const PIECE_CHARS = 256 * 1024

export async function main(values: Values<typeof SIMULATE_FLAGS>, args: readonly string[]): Promise<void> {
  const { pieces, status } = await answer(values, args)
  await print(pieces)
  process.exitCode = status
}

/**
 * Runs the simulation and returns its lazily generated output chunks and the exit code. Throws an OperationalError for
 * invalid arguments or unreadable files (exit code 2).
 */
export async function answer(
  values: Values<typeof SIMULATE_FLAGS>,
  args: readonly string[],
): Promise<{ pieces: Iterable<string>; status: number }> {
  const { steps: given, output, ...settings } = parseArguments(values, args)
  const asTable = output === 'table'
  const steps: SimulationStep[] = []
  for (const { paths, deletions } of given) {
    const { files } = await readFiles(paths, settings)
    const folders = rivalFolders(files)
    if (folders.size > 0) {
      throw usage(
        `${list([...folders])} have the same objects, as if for several clusters; name the files of one cluster`,
      )
    }
    steps.push({ objects: gather(files), deletions })
  }
  const result = simulate(steps, settings)
  return { pieces: asTable ? tableOf(result) : jsonOf(result), status: isRefused(result) ? EXIT.refused : EXIT.fine }
}

function isRefused({ problems, scene }: Result): boolean {
  if (problems.some(({ severity }) => severity === 'error')) return true
  return scene.services.values().some(({ refusal }) => refusal !== null)
}

async function print(pieces: Iterable<string>): Promise<void> {
  let waiting = ''
  const flush = async (): Promise<void> => {
    if (!writeText(waiting)) await once(process.stdout, 'drain')
    waiting = ''
  }
  for (const piece of pieces) {
    waiting += piece
    if (waiting.length > PIECE_CHARS) await flush()
  }
  await flush()
}
