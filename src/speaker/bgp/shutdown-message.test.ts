// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpCapability } from '../../bgp/codec/message-types.ts'
import type { NodeDrainReason } from './graceful-shutdown.ts'
import { chooseSessionStopReason } from './shutdown-message.ts'

const WITH_GRACEFUL_RESTART = { gracefulRestart: { restartMs: 120_000 } }
const WITHOUT_GRACEFUL_RESTART = { gracefulRestart: null }
/** Returns a session whose peer has sent an OPEN with these capabilities. */
const makeSession = (...capabilities: readonly BgpCapability[]) =>
  ({
    received: { type: 'open', asn: 1, holdSeconds: 90, routerId: 1, capabilities },
  }) as const
const CAPABLE_SESSION = makeSession({
  type: 'gracefulRestart',
  restarting: false,
  notification: false,
  restartSeconds: 0,
  families: [],
})
const makeDrainReason = (message: string): NodeDrainReason => ({ code: 'nodeBeingDeleted', message })

test('chooseSessionStopReason sends no shutdown message to a graceful restart peer', () => {
  assert.deepEqual(chooseSessionStopReason(WITH_GRACEFUL_RESTART, null, CAPABLE_SESSION), {
    kind: 'restart',
    text: '',
  })
})

test("on stopping a BGP session, the speaker chooses a drain if the peer's OPEN lacks the graceful restart capability", () => {
  assert.equal(
    chooseSessionStopReason(WITH_GRACEFUL_RESTART, null, makeSession({ type: 'routeRefresh' })).kind,
    'drain',
  )
  assert.equal(chooseSessionStopReason(WITH_GRACEFUL_RESTART, null, { received: null }).kind, 'restart')
})

test('the speaker ends a BGP session with a drain and a shutdown message if graceful restart is off or the node is leaving', () => {
  assert.deepEqual(chooseSessionStopReason(WITHOUT_GRACEFUL_RESTART, null, CAPABLE_SESSION), {
    kind: 'drain',
    text: 'metallb: the speaker is stopping',
  })
  for (const peer of [WITH_GRACEFUL_RESTART, WITHOUT_GRACEFUL_RESTART]) {
    const text = 'metallb: node n1 is being deleted'
    assert.deepEqual(chooseSessionStopReason(peer, makeDrainReason('node n1 is being deleted'), CAPABLE_SESSION), {
      kind: 'drain',
      text,
    })
  }
})

const LENGTH_CASES: readonly Readonly<{ name: string; message: string; bytes: number }>[] = [
  { name: 'a message of exactly the maximum length', message: 'a'.repeat(119), bytes: 128 },
  { name: 'a message that is one byte too long', message: 'a'.repeat(120), bytes: 128 },
  { name: 'a node name of maximum length', message: `node ${'a'.repeat(253)} is being deleted`, bytes: 128 },
  { name: 'two-byte UTF-8 characters', message: 'é'.repeat(100), bytes: 127 },
  { name: 'four-byte UTF-8 characters', message: '🛑'.repeat(50), bytes: 125 },
]
for (const { name, message, bytes } of LENGTH_CASES) {
  test(`the BGP shutdown communication fits the 128 bytes of RFC 8203 with ${name}`, () => {
    const { text } = chooseSessionStopReason(WITHOUT_GRACEFUL_RESTART, makeDrainReason(message), CAPABLE_SESSION)
    assert.equal(Buffer.byteLength(text), bytes)
    assert.ok(`metallb: ${message}`.startsWith(text))
    assert.ok(text.isWellFormed())
  })
}
