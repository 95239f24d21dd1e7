// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { extractReleaseNotes } from './release-notes.ts'

const CHANGELOG = `# Changelog

## Unreleased

## 1.10.0 - 2027-02-01

### Added

- A thing.

## [1.1.0]

- Another thing.
`

const CASES: [string, string, string | undefined][] = [
  ['a heading with a date', '1.10.0', '### Added\n\n- A thing.'],
  ['a bracketed version in the last section', '1.1.0', '- Another thing.'],
  ['an empty section', 'Unreleased', undefined],
  ['a prefix of another version', '1.1', undefined],
]
for (const [name, version, notes] of CASES) {
  test(`extractReleaseNotes returns ${notes === undefined ? 'nothing' : 'the notes'} for ${name}`, () => {
    assert.equal(extractReleaseNotes(CHANGELOG, version), notes)
  })
}
