// SPDX-License-Identifier: Apache-2.0
/**
 * Loads the golden cases that cover the behaviour rules. `by-rule/<name>.yaml` holds the manifests, `<name>.then.yaml`
 * those of an optional second step, and `<name>.json` the relevant subset of the output of `simulate`. In the first
 * file, `# arguments:` comments add arguments of `simulate`, and `# rules:` comments tell the reader what it covers.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseJsonLossless } from '../framework/run-simulate.ts'

const CASE_DIR = join(import.meta.dirname, 'by-rule')

export type GoldenCase = Readonly<{
  name: string
  /** Command-line arguments of `metallb simulate`. */
  args: readonly string[]
  expected: unknown
}>

/** Returns the sorted names of all golden cases in by-rule/. */
export function listGoldenCaseNames(): string[] {
  const names = readdirSync(CASE_DIR).filter((name) => name.endsWith('.json'))
  return names.map((name) => name.slice(0, -'.json'.length)).toSorted()
}

/** Reads the metadata and the expected output of one golden case. Its manifests are parsed later by `simulate`. */
export function readGoldenCase(name: string): GoldenCase {
  const path = join(CASE_DIR, `${name}.yaml`)
  const second = join(CASE_DIR, `${name}.then.yaml`)
  const text = readFileSync(path, 'utf8')
  const then = existsSync(second) ? ['--then', second] : []
  const expected = parseJsonLossless(readFileSync(join(CASE_DIR, `${name}.json`), 'utf8'))
  return { name, args: [path, ...then, ...parseDirective('arguments', text)], expected }
}

function parseDirective(key: string, text: string): string[] {
  const lines = text.split('\n').filter((line) => line.startsWith(`# ${key}: `))
  return lines.flatMap((line) => line.slice(`# ${key}: `.length).split(' ')).filter((word) => word !== '')
}
