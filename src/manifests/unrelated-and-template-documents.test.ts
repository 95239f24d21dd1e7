// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkForPlaceholders } from './unrelated-and-template-documents.ts'

for (const spec of [
  { password: 'a$(S3cret)b' },
  { password: 'a.$S3CRET' },
  { passwordSecret: { name: '$(S3cret)' } },
]) {
  test(`checkForPlaceholders does not repeat the placeholder in ${JSON.stringify(spec)}`, () => {
    const message = checkForPlaceholders({ spec }) ?? ''
    assert.match(message, /unresolved placeholder/)
    assert.doesNotMatch(message, /S3cret/i)
  })
}
