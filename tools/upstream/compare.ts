// SPDX-License-Identifier: Apache-2.0
/**
 * `node tools/upstream/compare.ts DIRECTORY [LIST]` compares the CRDs, chart values and flags in MetalLB's sources with
 * ours. It exits with 1 unless the differences are exactly those of the list, by default differences.yaml, and with 2 if
 * it cannot read the sources.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { getErrorMessage } from '../../src/lib/errors.ts'
import { findDifferences } from './find-differences.ts'
import { readMetallbInterface, readOwnInterface } from './read-interface.ts'

/** Prints the result of the comparison, and returns the exit status. */
function compare(directory?: string, list = join(import.meta.dirname, 'differences.yaml')): number {
  if (!directory) throw new Error("name a directory with MetalLB's sources")
  const differences = findDifferences(readMetallbInterface(directory), readOwnInterface())

  const groups: { differences: string[] }[] = parse(readFileSync(list, 'utf8'))
  const explained = groups.flatMap((group) => group.differences)
  const unexplained = differences.filter((line) => !explained.includes(line))
  // If MetalLB has adopted the name of one of our fields, it may have given it another meaning.
  const outdated = explained.filter((line) => !differences.includes(line))

  printLines(`Follow MetalLB in these differences, or explain them in ${list}:`, unexplained)
  printLines(`These entries no longer apply. Find out what has changed, and remove them from ${list}:`, outdated)
  process.stdout.write(
    `${differences.length - unexplained.length} of ${differences.length} differences are explained.\n`,
  )
  return unexplained.length + outdated.length > 0 ? 1 : 0
}

function printLines(heading: string, lines: readonly string[]): void {
  if (lines.length > 0) process.stdout.write(`${heading}\n${lines.map((line) => `  - ${line}\n`).join('')}\n`)
}

try {
  process.exitCode = compare(process.argv[2], process.argv[3])
} catch (error) {
  process.stderr.write(`compare: ${getErrorMessage(error)}\n`)
  process.exitCode = 2
}
