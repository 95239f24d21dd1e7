// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { areAllBgpSessionsDown } from './readiness.ts'

type State = BgpPeerStatus['session']['state']
const CASES: Readonly<{ name: string; states: readonly State[]; expected: boolean }>[] = [
  { name: 'is false without peers', states: [], expected: false },
  { name: 'is true if no session is established', states: ['Active', 'OpenConfirm'], expected: true },
  { name: 'is false if one of two sessions is established', states: ['Idle', 'Established'], expected: false },
]
for (const { name, states, expected } of CASES) {
  test(`the readiness check that all BGP sessions are down (areAllBgpSessionsDown) ${name}`, () => {
    const peers = states.map((state) => ({ session: { state } }))
    assert.equal(areAllBgpSessionsDown(peers), expected)
  })
}
