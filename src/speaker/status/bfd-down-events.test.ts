// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { BFD_DOWN_GRACE_MS } from '../../findings/bfd-down.ts'
import { BfdDownEventRecorder } from './bfd-down-events.ts'

const DOWN = { bgpPeer: 'tor', bgpStatus: 'Established', bfdStatus: 'down' }

/** Each state lasts for 60 % of the grace period. */
const CASES = [
  { name: 'one Event while BFD stays down', states: [DOWN, DOWN, DOWN, DOWN], expected: ['BFDSessionDown tor'] },
  { name: 'no Event if BFD comes up in time', states: [DOWN, { ...DOWN, bfdStatus: 'up' }, DOWN], expected: [] },
  { name: 'no Event if BGP goes down as well', states: [DOWN, { ...DOWN, bgpStatus: 'Active' }], expected: [] },
]

for (const { name, states, expected } of CASES) {
  test(`BfdDownEventRecorder emits ${name}`, async () => {
    const clock = new SimClock()
    const events: string[] = []
    const recorder = new BfdDownEventRecorder({
      clock,
      namespace: 'metallb-system',
      node: 'node-1',
      event: ({ reason, object }) => events.push(`${reason} ${object.name}`),
    })
    for (const state of states) {
      recorder.update([state])
      await clock.advance(0.6 * BFD_DOWN_GRACE_MS)
    }
    assert.deepEqual(events, expected)
  })
}
