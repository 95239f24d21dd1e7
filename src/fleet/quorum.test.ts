// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterAnswer, LEASE_MS, leasesToWrite, SURE_MS, sureUntilMs, type Vote, type Wish } from './quorum.ts'

const NOW_MS = 100_000
const OURS = 'a,b,w'

/**
 * Parses Leases in shorthand: `b` is held by b, `b!` has expired, `b?` uses other API servers, `_` has no holder, and
 * `-` is missing.
 */
function votesOf(text: string): Vote[] {
  return text.split(' ').map((word, index) => {
    const holder = word.replace(/[-_!?]/g, '')
    const atMs = word.includes('!') ? NOW_MS - LEASE_MS : NOW_MS - LEASE_MS + 1
    const id = word === '-' ? '' : String(index)
    const apiServers = word.includes('?') ? 'a,b,x' : OURS
    return { holder, uid: id, version: id, apiServers, notBeforeMs: atMs, notAfterMs: atMs, askedMs: NOW_MS }
  })
}

const WRITES: readonly [name: string, wish: Wish, found: string, written: readonly number[]][] = [
  ['creates missing Leases', 'take', '- - -', [0, 1, 2]],
  ['does not acquire newly created Leases', 'take', '_ _ _', []],
  ['acquires Leases without a holder once they have expired', 'take', '_! _!', [0, 1]],
  ['does not acquire free Leases if the intent is only to renew', 'keep', '_! _! _!', []],
  ['renews the Leases that the cluster holds', 'keep', 'b b b', [0, 1, 2]],
  ['renews two Leases while one API server is down', 'keep', 'b b', [0, 1]],
  ['writes nothing if only one API server responds', 'take', 'b', []],
  ['lets the Leases expire in favor of a better cluster', 'leave', 'b b b', []],
  ['does not renew expired Leases if the intent is only to renew', 'keep', 'b! b! b!', []],
  ['does not acquire the unexpired Leases of another cluster', 'take', 'a a a', []],
  ['acquires the expired Leases of another cluster', 'take', 'a! a!', [0, 1]],
  ['does not acquire an expired Lease while its holder still renews another', 'take', 'a! a', []],
  ['stops renewing the third Lease if another cluster holds two', 'take', 'a a b', []],
  ['acquires the expired third Lease if the cluster holds two', 'keep', 'b b a!', [0, 1, 2]],
  ['yields to a more preferred cluster if each holds one Lease', 'take', 'a b', []],
  ['keeps renewing against a less preferred cluster if each holds one Lease', 'take', 'c b', [1]],
  ['does not acquire expired Leases whose holder uses other API servers', 'take', 'a!? a!?', []],
  ['lets the holder change its set of API servers', 'keep', 'b? b? _!', [0, 1, 2]],
]
for (const [name, wish, found, written] of WRITES) {
  test(`selectLeasesToWrite ${name}`, () => {
    const votes = votesOf(found)
    const due = leasesToWrite({ members: ['a', 'b', 'c'], votes, nowMs: NOW_MS }, { self: 'b', wish, apiServers: OURS })
    assert.deepEqual(
      due.map((vote) => votes.indexOf(vote)),
      written,
    )
  })
}

const lease = (version: string, uid = 'one') => ({ holder: 'a', uid, version, apiServers: OURS })
const renewed = (uid: string, atMs: number) => {
  const read = afterAnswer(undefined, lease('1', uid), { sentMs: atMs, answeredMs: atMs + 100 })
  return afterAnswer(read, lease('2', uid), { sentMs: atMs + 100, answeredMs: atMs + 900 })
}

test('computeQuorumDeadlineMs starts at the read that preceded the second most recent renewal', () => {
  const votes = [renewed('one', 5000), renewed('two', 1000), renewed('three', 3000)]
  assert.equal(sureUntilMs('a', votes), 3000 + SURE_MS)
  assert.equal(sureUntilMs('b', votes), Number.NEGATIVE_INFINITY)
})

test('computeQuorumDeadlineMs counts an API server that is configured under two names once', () => {
  assert.equal(sureUntilMs('a', [renewed('one', 0), renewed('one', 0)]), Number.NEGATIVE_INFINITY)
})

test('computeQuorumDeadlineMs does not rely on Leases of unknown age found at startup, however often they are read', () => {
  const found = ['one', 'two'].map((uid) => {
    const first = afterAnswer(undefined, lease('1', uid), { sentMs: 0, answeredMs: 10 })
    return afterAnswer(first, lease('1', uid), { sentMs: 2000, answeredMs: 2010 })
  })
  assert.equal(sureUntilMs('a', found), Number.NEGATIVE_INFINITY)
  assert.equal(found[0]?.notAfterMs, 10)
})
