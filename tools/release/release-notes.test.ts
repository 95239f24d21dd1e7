// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { extractReleaseNotes } from './release-notes.ts'

const CHANGELOG = `# Changelog

## 1.11.0 - unreleased

## 1.10.0 - 2027-02-01

### Added

- A thing.

## [1.1.0]

- Another thing.
`

const CASES: Readonly<{ name: string; version: string; notes: string | undefined }>[] = [
  { name: 'a heading with a date', version: '1.10.0', notes: '### Added\n\n- A thing.' },
  { name: 'a bracketed version in the last section', version: '1.1.0', notes: '- Another thing.' },
  { name: 'an empty section', version: '1.11.0', notes: undefined },
  { name: 'a prefix of another version', version: '1.1', notes: undefined },
]
for (const { name, version, notes } of CASES) {
  test(`extractReleaseNotes returns ${notes === undefined ? 'nothing' : 'the notes'} of a release for ${name}`, () => {
    assert.equal(extractReleaseNotes(CHANGELOG, version), notes)
  })
}
