// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findViolations, isTypeScript } from './repo-files.ts'
import { checkTestTables } from './test-tables.ts'

test('no test table consists of positional tuples', () => {
  assert.deepEqual(findViolations(checkTestTables, isTypeScript), [])
})

const BODY = '{\n  test(name, () => {})\n}\n'
const LOOP = `for (const [name, input] of CASES) ${BODY}`

const CASES = [
  { name: 'a constant table of tuples', source: `const CASES = [['a', 1]]\n${LOOP}`, lines: [2] },
  {
    name: 'a table of tuples with a function type and a comment',
    source: `const CASES: [string, () => void][] = [\n  // First.\n  ['a', run],\n]\n${LOOP}`,
    lines: [5],
  },
  {
    name: 'a table of tuples written in the loop',
    source: `for (const [name, input] of [\n  ['a', 1],\n] as const) ${BODY}`,
    lines: [1],
  },
  {
    name: 'a table of tuples that declares subtests',
    source: "  for (const [name] of [['a']]) {\n    const input = 1\n\n    await t.test(name, run)\n  }\n",
    lines: [1],
  },
  { name: 'a table of objects', source: `for (const { name } of [{ name: 'a' }]) ${BODY}`, lines: [] },
  { name: 'a loop over Object.entries', source: `for (const [name] of Object.entries(CASES)) ${BODY}`, lines: [] },
  { name: 'a loop over a Map', source: `const CASES = new Map([['a', 1]])\n${LOOP}`, lines: [] },
  {
    name: 'set-up data that precedes a test',
    source: "for (const [key, value] of [['a', 1]]) {\n  map.set(key, value)\n}\n\ntest('a', () => {})\n",
    lines: [],
  },
]
for (const { name, source, lines } of CASES) {
  test(`checkTestTables ${lines.length === 0 ? 'accepts' : 'rejects'} ${name}`, () => {
    const reported = checkTestTables('src/l2/a.test.ts', source).map((message) => Number(/\d+/.exec(message)?.[0]))
    assert.deepEqual(reported, lines)
  })
}
