// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterAnswer, LEASE_MS, leasesToWrite, SURE_MS, sureUntilMs, type Vote, type Wish } from './quorum.ts'

const NOW_MS = 100_000
const OURS = 'a,b,w'

/** `b` holds the Lease, `b!` has not renewed it, `b?` counts other API servers, `_` is nobody, `-` is missing. */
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
  ['missing Leases are created', 'take', '- - -', [0, 1, 2]],
  ['a new Lease is not free at once', 'take', '_ _ _', []],
  ['but when it has ended', 'take', '_! _!', [0, 1]],
  ['a cluster that only keeps does not begin', 'keep', '_! _! _!', []],
  ['the holder renews', 'keep', 'b b b', [0, 1, 2]],
  ['also without one API server', 'keep', 'b b', [0, 1]],
  ['a single Lease is of no use', 'take', 'b', []],
  ['the holder lets its Leases end for a better cluster', 'leave', 'b b b', []],
  ['and does not begin again', 'keep', 'b! b! b!', []],
  ['running Leases of another cluster stay', 'take', 'a a a', []],
  ['ended ones are taken', 'take', 'a! a!', [0, 1]],
  ['not while that cluster still renews one', 'take', 'a! a', []],
  ['the loser gives up the third Lease', 'take', 'a a b', []],
  ['the winner takes it when it has ended', 'keep', 'b b a!', [0, 1, 2]],
  ['of two clusters with one Lease each, the later one gives way', 'take', 'a b', []],
  ['and the earlier one goes on', 'take', 'c b', [1]],
  ['a holder with other API servers may have two Leases elsewhere', 'take', 'a!? a!?', []],
  ['the holder itself may change an API server', 'keep', 'b? b? _!', [0, 1, 2]],
]
for (const [name, wish, found, written] of WRITES) {
  test(`cluster b: ${name}`, () => {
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

test('the second youngest renewal counts, from the read before it', () => {
  const votes = [renewed('one', 5000), renewed('two', 1000), renewed('three', 3000)]
  assert.equal(sureUntilMs('a', votes), 3000 + SURE_MS)
  assert.equal(sureUntilMs('b', votes), Number.NEGATIVE_INFINITY)
})

test('one API server under two names is one', () => {
  assert.equal(sureUntilMs('a', [renewed('one', 0), renewed('one', 0)]), Number.NEGATIVE_INFINITY)
})

test('Leases that a new process finds may have any age, however often it reads them', () => {
  const found = ['one', 'two'].map((uid) => {
    const first = afterAnswer(undefined, lease('1', uid), { sentMs: 0, answeredMs: 10 })
    return afterAnswer(first, lease('1', uid), { sentMs: 2000, answeredMs: 2010 })
  })
  assert.equal(sureUntilMs('a', found), Number.NEGATIVE_INFINITY)
  assert.equal(found[0]?.notAfterMs, 10)
})
