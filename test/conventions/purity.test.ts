// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findViolations } from '../framework/repo-files.ts'
import { checkPurity, isPure } from './purity.ts'

test('the pure modules use no clocks, timers, sockets or randomness', () => {
  assert.deepEqual(findViolations(checkPurity, isPure), [])
})

const CASES: Readonly<{ name: string; source: string; expected: RegExp | null }>[] = [
  { name: 'an import of a hash function', source: "import { createHash } from 'node:crypto'", expected: null },
  { name: 'a type-only import of node:net', source: "import type { Socket } from 'node:net'", expected: null },
  { name: 'an import of node:net', source: "import net from 'node:net'", expected: /imports node:net/ },
  { name: 'an import of an npm package', source: "import Ajv from 'ajv'", expected: /imports ajv/ },
  { name: 'a Date built from a given timestamp', source: 'const at = new Date(atMs)', expected: null },
  { name: 'Date.now()', source: 'const at = Date.now()', expected: /uses Date\.now/ },
  { name: 'new Date() without an argument', source: 'const at = new Date().getTime()', expected: /uses new Date/ },
  { name: 'a timer', source: 'setTimeout(fire, 5)', expected: /uses setTimeout/ },
  { name: 'Math.random()', source: 'const port = Math.random()', expected: /uses Math\.random/ },
  { name: 'access to process.env', source: "const node = process.env['NODE']", expected: /uses process\./ },
  {
    name: 'impure calls mentioned in comments',
    source: '// unlike Date.now() this is given\n/* Math.random */',
    expected: null,
  },
]
for (const { name, source, expected } of CASES) {
  test(`the check that pure modules have no side effects ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkPurity('src/plan/a.ts', source)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}

test('the check for side-effect-free modules does not apply to tests, I/O modules, Markdown and files outside src/', () => {
  const exempt = [
    'src/features/ping/speaker/a.ts',
    'src/plan/l2.test.ts',
    'src/l2/responder.ts',
    'src/bgp/README.md',
    'demo/arp.ts',
  ]
  const paths = ['src/features/ping/status.ts', 'src/plan/l2.ts', 'src/l2/arp.ts', ...exempt]
  assert.deepEqual(paths.filter(isPure), ['src/features/ping/status.ts', 'src/plan/l2.ts', 'src/l2/arp.ts'])
})
