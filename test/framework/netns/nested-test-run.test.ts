// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { buildNestedTestRun } from './nested-test-run.ts'

const SCRIPT = "for (const name of ['an ARP case', 'an NDP case']) require('node:test').test(name, () => {})"

const CASES = [
  { name: 'runs all cases if TEST_CASE is not set', variables: {}, expected: ['an ARP case', 'an NDP case'] },
  { name: 'runs only the cases that match TEST_CASE', variables: { TEST_CASE: 'NDP c' }, expected: ['an NDP case'] },
]
for (const { name, variables, expected } of CASES) {
  test(`a nested test run ${name}`, () => {
    const { flags, env } = buildNestedTestRun({ NODE_TEST_CONTEXT: 'child-v8', ...variables })
    const args = [...flags, '--test-reporter=tap', '--eval', SCRIPT]
    const output = execFileSync(process.execPath, args, { env, encoding: 'utf8' })
    assert.deepEqual(output.match(/(?<=^ok \d+ - ).*/gm), expected)
  })
}
