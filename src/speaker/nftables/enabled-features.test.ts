// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SPEAKER_FLAGS } from '../../flags/daemon-flags.ts'
import { parseFlags } from '../../flags/parse.ts'
import { getEnabledNftablesFeatures } from './enabled-features.ts'

const CASES = [
  { args: ['--connection-mode=off'], expected: [] },
  { args: ['--reject-unused-ports'], expected: ['rejectUnusedPorts'] },
  { args: ['--connection-forwarding'], expected: ['connectionForwarding'] },
  { args: ['--connection-mode=reject'], expected: ['rejectUnusedPorts'] },
  { args: ['--connection-mode=forward'], expected: ['connectionForwarding', 'rejectUnusedPorts'] },
  { args: ['--connection-mode=off', '--connection-forwarding'], expected: ['connectionForwarding'] },
]
for (const { args, expected } of CASES) {
  test(`getEnabledNftablesFeatures enables ${expected.join(' and ') || 'nothing'} for ${args.join(' ')}`, () => {
    const parsed = parseFlags(SPEAKER_FLAGS, ['--node-name=n1', ...args], {})
    const features = Object.entries(getEnabledNftablesFeatures(parsed.values))
    assert.deepEqual(features.flatMap(([name, isEnabled]) => (isEnabled ? name : [])).toSorted(), expected)
  })
}
