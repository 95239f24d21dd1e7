// SPDX-License-Identifier: Apache-2.0
/** Tests how `npm test` selects files and cases. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'

const ROOT = join(import.meta.dirname, '../..')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-runner-'))
after(() => rmSync(scratch, { recursive: true }))

const FILE = join(scratch, 'sample.test.ts')
const SAMPLE = `const { describe, test } = require('node:test')
describe('sample', () => {
  test('passes', () => {})
  test('fails', () => require('node:assert').fail())
})`
writeFileSync(FILE, SAMPLE)
mkdirSync(join(scratch, 'empty'))

const SELECTIONS = [
  { name: 'fails if a test of the file fails', args: [FILE], status: 1, output: /✖ fails/ },
  {
    name: 'selects a case in a directory',
    args: [scratch, '--test-name-pattern=passes'],
    status: 0,
    output: /✔ passes/,
  },
  {
    name: 'fails if no title matches',
    args: [FILE, '--test-name-pattern=x{9}'],
    status: 1,
    output: /no test was selected/,
  },
  {
    name: 'fails for a directory without tests',
    args: [join(scratch, 'empty')],
    status: 1,
    output: /no test was selected/,
  },
  {
    name: 'names a missing file',
    args: [FILE, 'typo.test.ts'],
    status: 2,
    output: /no such stage, file or directory: typo\.test\.ts\n/,
  },
  {
    name: 'prints its usage for an unknown option',
    args: ['--grep=x'],
    status: 2,
    output: /--grep.*\nusage: npm test/,
  },
  {
    name: 'rejects a pattern that is no regular expression',
    args: [FILE, '--test-name-pattern=('],
    status: 2,
    output: /Unterminated group\nusage: npm test/,
  },
  {
    name: 'rejects a pattern that npm took for its own option',
    args: [FILE],
    env: { npm_config_test_name_pattern: 'passes' },
    status: 2,
    output: /write -- before it\nusage: npm test/,
  },
  {
    name: 'reports the coverage of the sources',
    args: ['--coverage', join(ROOT, 'src/net/ip.test.ts')],
    status: 0,
    output: / ip\.ts [^]*end of coverage report/,
  },
  {
    name: 'finds a file relative to the directory in which npm was called',
    args: ['sample.test.ts', '--test-name-pattern=passes'],
    env: { INIT_CWD: scratch },
    status: 0,
    output: /✔ passes/,
  },
]
for (const { name, args, env: npmEnv, status, output } of SELECTIONS) {
  test(`run-tests ${name}`, () => {
    const { NODE_TEST_CONTEXT: _, ...inherited } = process.env
    const env = { ...inherited, ...npmEnv }
    const result = spawnSync(process.execPath, [join(ROOT, 'tools/test/run-tests.ts'), ...args], {
      env,
      encoding: 'utf8',
    })
    assert.match(result.stdout + result.stderr, output)
    assert.equal(result.status, status)
  })
}
