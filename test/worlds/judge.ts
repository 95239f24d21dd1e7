// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the golden cases named on the command line against this copy of the sources, which may contain a mutant. Prints
 * `caught <case>` for the first case that fails, or `survived` if all pass. Exits with 1 if the sources cannot be
 * loaded.
 */
import { comesOut } from './rule-outcome.ts'
import { readWorld } from './rule-worlds.ts'

process.stdout.write(`${await verdictOn(process.argv.slice(2))}\n`)

async function verdictOn(names: readonly string[]): Promise<string> {
  for (const name of names) if (!(await comesOut(readWorld(name)))) return `caught ${name}`
  return 'survived'
}
