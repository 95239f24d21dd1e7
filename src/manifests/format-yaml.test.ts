// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatYaml } from './format-yaml.ts'

for (const text of ['yes', '010', '0B1', '0o17', '0XFF', '0_x1', '1_0e1', '1e1_0', '65000:10']) {
  test(`formatYaml quotes ${text} as a key and as a value`, () => {
    assert.equal(formatYaml({ [text]: text }), `"${text}": "${text}"\n`)
  })
}

test('formatYaml does not quote numbers, addresses and durations', () => {
  assert.equal(formatYaml([7, '192.0.2.1', '2001:db8::1', '90s']), '- 7\n- 192.0.2.1\n- 2001:db8::1\n- 90s\n')
})
