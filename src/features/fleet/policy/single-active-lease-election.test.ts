// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEASE_RENEW_DEADLINE_MS } from '../../../model/fleet/announce-permit-codec.ts'
import {
  computeLeaseQuorumExpiryMs,
  LEASE_DURATION_MS,
  type LeaseIntent,
  type LeaseWithWriteTimeBounds,
  recordLeaseRead,
  selectLeasesToWrite,
} from './single-active-lease-election.ts'

const NOW_MS = 100_000
const LOCAL_SERVERS = 'a,b,w'

/**
 * Parses Leases in shorthand: `b` is held by b, `b!` has expired, `b?` uses other API servers, `_` has no holder, and
 * `-` is missing.
 */
function parseLeases(text: string): LeaseWithWriteTimeBounds[] {
  return text.split(' ').map((word, index) => {
    const holder = word.replace(/[-_!?]/g, '')
    const atMs = word.includes('!') ? NOW_MS - LEASE_DURATION_MS : NOW_MS - LEASE_DURATION_MS + 1
    const id = word === '-' ? '' : String(index)
    const apiServers = word.includes('?') ? 'a,b,x' : LOCAL_SERVERS
    return {
      holder,
      uid: id,
      version: id,
      apiServers,
      durationMs: LEASE_DURATION_MS,
      notBeforeMs: atMs,
      notAfterMs: atMs,
      requestedMs: NOW_MS,
    }
  })
}

const WRITES: readonly Readonly<{ name: string; intent: LeaseIntent; found: string; written: readonly number[] }>[] = [
  { name: 'creates missing Leases', intent: 'acquire', found: '- - -', written: [0, 1, 2] },
  { name: 'does not acquire newly created Leases', intent: 'acquire', found: '_ _ _', written: [] },
  {
    name: 'acquires Leases without a holder once they have expired',
    intent: 'acquire',
    found: '_! _!',
    written: [0, 1],
  },
  {
    name: 'does not acquire free Leases if the intent is only to renew',
    intent: 'renew',
    found: '_! _! _!',
    written: [],
  },
  { name: 'renews the Leases that the cluster holds', intent: 'renew', found: 'b b b', written: [0, 1, 2] },
  { name: 'renews two Leases while one API server is down', intent: 'renew', found: 'b b', written: [0, 1] },
  { name: 'writes nothing if only one API server responds', intent: 'acquire', found: 'b', written: [] },
  { name: 'lets the Leases expire in favor of a better cluster', intent: 'release', found: 'b b b', written: [] },
  {
    name: 'does not renew expired Leases if the intent is only to renew',
    intent: 'renew',
    found: 'b! b! b!',
    written: [],
  },
  { name: 'does not acquire the unexpired Leases of another cluster', intent: 'acquire', found: 'a a a', written: [] },
  { name: 'acquires the expired Leases of another cluster', intent: 'acquire', found: 'a! a!', written: [0, 1] },
  {
    name: 'does not acquire an expired Lease while its holder still renews another',
    intent: 'acquire',
    found: 'a! a',
    written: [],
  },
  {
    name: 'stops renewing the third Lease if another cluster holds two',
    intent: 'acquire',
    found: 'a a b',
    written: [],
  },
  {
    name: 'acquires the expired third Lease if the cluster holds two',
    intent: 'renew',
    found: 'b b a!',
    written: [0, 1, 2],
  },
  { name: 'yields to a more preferred cluster if each holds one Lease', intent: 'acquire', found: 'a b', written: [] },
  {
    name: 'keeps renewing against a less preferred cluster if each holds one Lease',
    intent: 'acquire',
    found: 'c b',
    written: [1],
  },
  {
    name: 'does not acquire expired Leases whose holder uses other API servers',
    intent: 'acquire',
    found: 'a!? a!?',
    written: [],
  },
  { name: 'lets the holder change its set of API servers', intent: 'renew', found: 'b? b? _!', written: [0, 1, 2] },
]
for (const { name, intent, found, written } of WRITES) {
  test(`when choosing which single-active Leases to write, selectLeasesToWrite ${name}`, () => {
    const leases = parseLeases(found)
    const due = selectLeasesToWrite(
      { members: ['a', 'b', 'c'], leases, nowMs: NOW_MS },
      { self: 'b', intent, apiServers: LOCAL_SERVERS },
    )
    assert.deepEqual(
      due.map((observed) => leases.indexOf(observed)),
      written,
    )
  })
}

const buildLease = (version: string, uid = 'one') => ({
  holder: 'a',
  uid,
  version,
  apiServers: LOCAL_SERVERS,
  durationMs: LEASE_DURATION_MS,
})
const observeRenewal = (uid: string, atMs: number) => {
  const read = recordLeaseRead(undefined, buildLease('1', uid), { sentMs: atMs, receivedMs: atMs + 100 })
  return recordLeaseRead(read, buildLease('2', uid), { sentMs: atMs + 100, receivedMs: atMs + 900 })
}

test('the deadline of a quorum of three Leases counts from the read that preceded the second most recent Lease renewal', () => {
  const leases = [observeRenewal('one', 5000), observeRenewal('two', 1000), observeRenewal('three', 3000)]
  assert.equal(computeLeaseQuorumExpiryMs('a', leases), 3000 + LEASE_RENEW_DEADLINE_MS)
  assert.equal(computeLeaseQuorumExpiryMs('b', leases), Number.NEGATIVE_INFINITY)
})

test('the single-active Lease quorum counts an API server that is configured under two names only once', () => {
  assert.equal(
    computeLeaseQuorumExpiryMs('a', [observeRenewal('one', 0), observeRenewal('one', 0)]),
    Number.NEGATIVE_INFINITY,
  )
})

test('the single-active quorum deadline does not rely on Leases of unknown age found at startup, however often they are read', () => {
  const found = ['one', 'two'].map((uid) => {
    const first = recordLeaseRead(undefined, buildLease('1', uid), { sentMs: 0, receivedMs: 10 })
    return recordLeaseRead(first, buildLease('1', uid), { sentMs: 2000, receivedMs: 2010 })
  })
  assert.equal(computeLeaseQuorumExpiryMs('a', found), Number.NEGATIVE_INFINITY)
  assert.equal(found[0]?.notAfterMs, 10)
})
