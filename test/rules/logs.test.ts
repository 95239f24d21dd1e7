// SPDX-License-Identifier: Apache-2.0
/**
 * What the programs print. docs/logs.md lists keys that log lines have. That all lines keep to them is checked by
 * their type.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { read, violations } from './tree.ts'

const PRINTS = /process\.std(?:out|err)\.write|console\./g
/** They leave out what a terminal would obey. */
const PRINTERS = new Set(['src/lib/output.ts', 'src/programs/cli/layout.ts'])
const isAsked = (path: string) => /^src\/.*(?<!\.test)\.ts$/.test(path) && !PRINTERS.has(path)

test('the programs print by writeText() and show() alone', () => {
  const problems = violations((_, source) => (source.match(PRINTS) ?? []).map((found) => `uses ${found}`), isAsked)
  assert.deepEqual(problems, [])
})

test('the guide explains keys of the log that there are, and all that are about objects and reasons', () => {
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
