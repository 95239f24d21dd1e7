// SPDX-License-Identifier: Apache-2.0
/**
 * Checks how the sources write output, and that docs/logs.md lists the structured log keys. The type checker ensures
 * that log calls use only those keys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { read, violations } from './tree.ts'

const PRINTS = /process\.std(?:out|err)\.write|console\./g
/** The only modules that may write to stdout and stderr. They strip terminal control sequences. */
const PRINTERS = new Set(['src/lib/output.ts', 'src/programs/cli/layout.ts'])
const isAsked = (path: string) => /^src\/.*(?<!\.test)\.ts$/.test(path) && !PRINTERS.has(path)

test('only the output modules write directly to stdout, stderr or the console', () => {
  const problems = violations((_, source) => (source.match(PRINTS) ?? []).map((found) => `uses ${found}`), isAsked)
  assert.deepEqual(problems, [])
})

test('docs/logs.md documents exactly the structured log keys that the code defines', () => {
  const [, section = ''] = read('docs/logs.md').split('\n| key | contains |\n')
  const [table = ''] = section.split('\n\n')
  const explained = table.split('\n').flatMap((row) => {
    const [, names = ''] = row.split('|')
    return [...names.matchAll(/`(\w+)`/g)].map(([, name = '']) => name)
  })
  const known = [...read('src/lib/log-fields.ts').matchAll(/^ {4}(\w+): /gm)].map(([, name = '']) => name)
  const alsoKnown = new Set(['ts', 'level', 'msg'])
  assert.ok(explained.length > 10)
  assert.deepEqual(explained.filter((name) => !alsoKnown.has(name)).toSorted(), known.toSorted())
})
