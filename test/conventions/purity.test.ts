// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkPurity, isPure } from './purity.ts'
import { findViolations } from './repo-files.ts'

test('the pure modules use no clocks, timers, sockets or randomness', () => {
  assert.deepEqual(findViolations(checkPurity, isPure), [])
})

const CASES: [string, string, RegExp | null][] = [
  ['an import of a hash function', "import { createHash } from 'node:crypto'", null],
  ['a type-only import of node:net', "import type { Socket } from 'node:net'", null],
  ['an import of node:net', "import net from 'node:net'", /imports node:net/],
  ['an import of an npm package', "import Ajv from 'ajv'", /imports ajv/],
  ['a Date built from a given timestamp', 'const at = new Date(atMs)', null],
  ['Date.now()', 'const at = Date.now()', /uses Date\.now/],
  ['new Date() without an argument', 'const at = new Date().getTime()', /uses new Date/],
  ['a timer', 'setTimeout(fire, 5)', /uses setTimeout/],
  ['Math.random()', 'const port = Math.random()', /uses Math\.random/],
  ['access to process.env', "const node = process.env['NODE']", /uses process\./],
  ['impure calls mentioned in comments', '// unlike Date.now() this is given\n/* Math.random */', null],
]
for (const [name, source, expected] of CASES) {
  test(`checkPurity ${expected === null ? 'accepts' : 'rejects'} ${name}`, () => {
    const problems = checkPurity('src/plan/a.ts', source)
    if (expected === null) assert.deepEqual(problems, [])
    else assert.match(problems.join('\n'), expected)
  })
}

test('isPure excludes tests, I/O modules, Markdown and files outside src/', () => {
  const exempt = ['src/plan/l2.test.ts', 'src/l2/responder.ts', 'src/bgp/README.md', 'demo/arp.ts']
  const paths = ['src/plan/l2.ts', 'src/l2/arp.ts', ...exempt]
  assert.deepEqual(paths.filter(isPure), ['src/plan/l2.ts', 'src/l2/arp.ts'])
})
