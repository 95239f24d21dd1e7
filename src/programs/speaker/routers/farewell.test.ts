// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Capability } from '../../../bgp/codec/message.ts'
import { farewellFor } from './farewell.ts'
import type { Leaving } from './leaving.ts'

const KEEPS = { gracefulRestart: { restartMs: 120_000 } }
const FORGETS = { gracefulRestart: null }
/** Returns a session whose peer has sent an OPEN with these capabilities. */
const said = (...capabilities: readonly Capability[]) =>
  ({
    received: { type: 'open', asn: 1, holdSeconds: 90, routerId: 1, capabilities },
  }) as const
const KNOWS = said({ type: 'gracefulRestart', restarting: false, notification: false, restartSeconds: 0, families: [] })
const leaving = (message: string): Leaving => ({ code: 'nodeBeingDeleted', message })

test('chooseSessionStopReason sends no shutdown message to a graceful restart peer', () => {
  assert.deepEqual(farewellFor(KEEPS, null, KNOWS), { kind: 'handover', text: '' })
})

test('chooseSessionStopReason drains a peer whose OPEN lacks the graceful restart capability', () => {
  assert.equal(farewellFor(KEEPS, null, said({ type: 'routeRefresh' })).kind, 'drain')
  assert.equal(farewellFor(KEEPS, null, { received: null }).kind, 'handover')
})

test('chooseSessionStopReason drains with a message if graceful restart is off or the node is leaving', () => {
  assert.deepEqual(farewellFor(FORGETS, null, KNOWS), { kind: 'drain', text: 'metallb: the speaker stops' })
  for (const peer of [KEEPS, FORGETS]) {
    const text = 'metallb: node n1 is being deleted'
    assert.deepEqual(farewellFor(peer, leaving('node n1 is being deleted'), KNOWS), { kind: 'drain', text })
  }
})

const LONG: readonly (readonly [string, string, number])[] = [
  ['a message of exactly the maximum length', 'a'.repeat(119), 128],
  ['a message that is one byte too long', 'a'.repeat(120), 128],
  ['a node name of maximum length', `node ${'a'.repeat(253)} is being deleted`, 128],
  ['two-byte UTF-8 characters', 'é'.repeat(100), 127],
  ['four-byte UTF-8 characters', '🛑'.repeat(50), 125],
]
for (const [name, message, bytes] of LONG) {
  test(`the BGP shutdown communication fits the 128 bytes of RFC 8203 with ${name}`, () => {
    const { text } = farewellFor(FORGETS, leaving(message), KNOWS)
    assert.equal(Buffer.byteLength(text), bytes)
    assert.ok(`metallb: ${message}`.startsWith(text))
    assert.ok(text.isWellFormed())
  })
}
