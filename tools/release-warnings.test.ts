// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { differentLibraries, newestOf, oldNode } from './release-warnings.ts'
import type { ImageContents } from './sbom.ts'

test('the newest version is not the last in the alphabet', () => {
  assert.equal(newestOf(['24.9.0', '24.22.1', '24.24.0', '24.23.0', '24.3.0']), '24.24.0')
})

const bin = mkdtempSync(join(tmpdir(), 'metallb-npm-'))
after(() => rmSync(bin, { recursive: true }))
process.env['PATH'] = `${bin}:${process.env['PATH']}`

/** What npm does, and what is said about Node 24.21.0. */
const ANSWERS: [string, string, RegExp | null][] = [
  ['it is the newest', `echo '["24.21.0", "24.9.0"]'`, null],
  ['it is the only one', `echo '"24.21.0"'`, null],
  [
    'there is a newer one',
    `echo '["24.22.0", "24.21.0"]'`,
    /^the images contain Node 24\.21\.0, and 24\.22\.0 is there/,
  ],
  ['npm reaches nobody', 'echo no network >&2; exit 1', /^npm does not say whether Node 24\.21\.0 .*: no network$/],
]
for (const [name, body, warning] of ANSWERS) {
  test(`${name}: ${warning ? 'a warning' : 'no warning'}`, () => {
    writeFileSync(join(bin, 'npm'), `#!/bin/sh\n${body}\n`, { mode: 0o755 })
    const warnings = oldNode('24.21.0')
    assert.equal(warnings.length, warning ? 1 : 0)
    if (warning) assert.match(warnings.join(''), warning)
  })
}

const withLibc = (Version: string): ImageContents => ({
  architecture: 'amd64',
  distribution: 'debian-12',
  hasNode: true,
  system: [{ Package: 'libc6', Source: 'glibc', Version }],
})

test('platforms with the same libraries cause no warning', () => {
  assert.deepEqual(differentLibraries([withLibc('2.36-9'), withLibc('2.36-9')]), [])
})

test('platforms with different libraries cause one, with both versions', () => {
  const [warning = '', ...others] = differentLibraries([withLibc('2.36-9'), withLibc('2.36-9+deb12u15')])
  assert.match(warning, /libc6 2\.36-9; libc6 2\.36-9\+deb12u15/)
  assert.deepEqual(others, [])
})
