// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the golden cases named on the command line against this copy of the sources, which may contain a mutant. Prints
 * `caught <case>` for the first case that fails, or `survived` if all pass. Exits with 1 if the sources cannot be
 * loaded.
 */

import { readGoldenCase } from './golden-case-loader.ts'
import { passesGoldenCase } from './golden-case-runner.ts'

process.stdout.write(`${await runCases(process.argv.slice(2))}\n`)

async function runCases(names: readonly string[]): Promise<string> {
  for (const name of names) if (!(await passesGoldenCase(readGoldenCase(name)))) return `caught ${name}`
  return 'survived'
}
