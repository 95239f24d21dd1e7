// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { checkNodeVersion, findNewestVersion } from './release-warnings.ts'

test('findNewestVersion compares versions numerically, not alphabetically', () => {
  assert.equal(findNewestVersion(['24.9.0', '24.22.1', '24.24.0', '24.23.0', '24.3.0']), '24.24.0')
})

const bin = mkdtempSync(join(tmpdir(), 'metallb-npm-'))
after(() => rmSync(bin, { recursive: true }))
process.env['PATH'] = `${bin}:${process.env['PATH']}`

/** Cases with the body of a fake npm script and the expected warning for Node 24.21.0. */
const NPM_CASES: Readonly<{ name: string; body: string; warning: RegExp | null }>[] = [
  { name: 'the pinned version is the newest', body: `echo '["24.21.0", "24.9.0"]'`, warning: null },
  { name: 'the pinned version is the only one', body: `echo '"24.21.0"'`, warning: null },
  {
    name: 'a newer version exists',
    body: `echo '["24.22.0", "24.21.0"]'`,
    warning: /^the images contain Node 24\.21\.0, but 24\.22\.0 is available/,
  },
  {
    name: 'npm cannot reach the registry',
    body: 'echo no network >&2; exit 1',
    warning: /^cannot check with npm whether Node 24\.21\.0 .*: no network$/,
  },
]
for (const { name, body, warning } of NPM_CASES) {
  test(`the release check of the pinned Node.js version returns ${warning ? 'a warning' : 'no warning'} if ${name}`, () => {
    writeFileSync(join(bin, 'npm'), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
    const warnings = checkNodeVersion('24.21.0')
    assert.equal(warnings.length, warning ? 1 : 0)
    if (warning) assert.match(warnings.join(''), warning)
  })
}
