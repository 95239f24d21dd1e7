// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { areAllBgpSessionsDown } from './readiness.ts'

type State = BgpPeerStatus['session']['state']
const CASES: [string, readonly State[], boolean][] = [
  ['is false without peers', [], false],
  ['is true if no session is established', ['Active', 'OpenConfirm'], true],
  ['is false if one of two sessions is established', ['Idle', 'Established'], false],
]
for (const [name, states, expected] of CASES) {
  test(`areAllBgpSessionsDown ${name}`, () => {
    const peers = states.map((state) => ({ session: { state } }))
    assert.equal(areAllBgpSessionsDown(peers), expected)
  })
}
