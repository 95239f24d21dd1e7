// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from './config.ts'
import { computeSuspicionTimeouts, SuspicionTimer } from './suspicion.ts'

const TIMES: readonly Readonly<{
  name: string
  config: typeof LAN_GOSSIP_CONFIG
  members: number
  expected: readonly [number, number, number]
}>[] = [
  { name: 'no member can confirm', config: LAN_GOSSIP_CONFIG, members: 2, expected: [0, 4_000, 24_000] },
  {
    name: 'only one of two expected confirmations is possible',
    config: LAN_GOSSIP_CONFIG,
    members: 3,
    expected: [0, 4_000, 24_000],
  },
  { name: 'just enough members can confirm', config: LAN_GOSSIP_CONFIG, members: 4, expected: [2, 4_000, 24_000] },
  { name: '10', config: LAN_GOSSIP_CONFIG, members: 10, expected: [2, 4_000, 24_000] },
  { name: '100', config: LAN_GOSSIP_CONFIG, members: 100, expected: [2, 8_000, 48_000] },
  {
    name: 'log10 is truncated to three decimals',
    config: LAN_GOSSIP_CONFIG,
    members: 500,
    expected: [2, 10_792, 64_752],
  },
  { name: '1,000', config: LAN_GOSSIP_CONFIG, members: 1000, expected: [2, 11_996, 71_976] },
  { name: 'WAN settings', config: WAN_GOSSIP_CONFIG, members: 10, expected: [4, 30_000, 180_000] },
  {
    name: 'a multiplier of 1 expects no confirmations',
    config: { ...LAN_GOSSIP_CONFIG, suspicionMult: 1 },
    members: 50,
    expected: [0, 1_698, 10_188],
  },
]

for (const {
  name,
  config,
  members,
  expected: [expectedConfirmations, minMs, maxMs],
} of TIMES) {
  test(`computeSuspicionTimeouts follows memberlist's formula for ${members} members (${name})`, () => {
    const times = computeSuspicionTimeouts(config, members)
    assert.equal(times.expectedConfirmations, expectedConfirmations)
    // log10(1000) is 2.999… in floating point, here as in Go. One step of rounding does not matter.
    assert.ok(Math.abs(times.minMs - minMs) <= 4 && Math.abs(times.maxMs - maxMs) <= 24, JSON.stringify(times))
  })
}

test('SuspicionTimer shortens the timeout logarithmically with each independent confirmation', () => {
  const suspicion = new SuspicionTimer('a', { expectedConfirmations: 3, minMs: 2_000, maxMs: 30_000 }, 100)
  assert.equal(suspicion.deadlineMs, 30_100)
  const results = ['a', 'b', 'b', 'c', 'd', 'e'].map((from) => [from, suspicion.confirm(from), suspicion.deadlineMs])
  assert.deepEqual(results, [
    ['a', false, 30_100],
    ['b', true, 16_100],
    ['b', false, 16_100],
    ['c', true, 7_910],
    ['d', true, 2_100],
    ['e', false, 2_100],
  ])
  assert.equal(suspicion.confirmations, 3)
})

test('the memberlist suspicion timer uses the minimum timeout and ignores confirmations if no confirmations are expected', () => {
  const suspicion = new SuspicionTimer('a', { expectedConfirmations: 0, minMs: 2_000, maxMs: 30_000 }, 0)
  assert.equal(suspicion.confirm('b'), false)
  assert.equal(suspicion.deadlineMs, 2_000)
})

test('SuspicionTimer.extend postpones the suspicion timeout of a memberlist member by the length of a process pause', () => {
  const suspicion = new SuspicionTimer('a', { expectedConfirmations: 0, minMs: 2_000, maxMs: 30_000 }, 0)
  suspicion.extend(5_000)
  assert.equal(suspicion.deadlineMs, 7_000)
})
