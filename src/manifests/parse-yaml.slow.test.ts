// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseYamlDocument } from './parse-yaml.ts'

test('parseYamlDocument reports 100,000 duplicate keys as one warning', () => {
  const { diagnostics } = parseYamlDocument('key: value\n'.repeat(100_000))
  assert.equal(diagnostics.length, 1)
})

test('parseYamlDocument parses a list of 100,000 entries', () => {
  const { value } = parseYamlDocument(`list:\n${'- 192.0.2.1\n'.repeat(100_000)}`)
  assert.deepEqual(value, { list: Array.from({ length: 100_000 }, () => '192.0.2.1') })
})

test('parseYamlDocument reports the error code tooLarge for two million tokens of short comments', () => {
  const { value, diagnostics } = parseYamlDocument('#..\n'.repeat(1_000_001))

  assert.equal(value, null)
  assert.partialDeepStrictEqual(diagnostics[0], { severity: 'error', code: 'tooLarge', offset: 4_000_003 })
})
