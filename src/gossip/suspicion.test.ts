// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from './config.ts'
import { computeSuspicionTimeouts, SuspicionTimer } from './suspicion.ts'

const TIMES: readonly (readonly [string, typeof LAN_GOSSIP_CONFIG, number, readonly [number, number, number]])[] = [
  ['no member can confirm', LAN_GOSSIP_CONFIG, 2, [0, 4_000, 24_000]],
  ['only one of two expected confirmations is possible', LAN_GOSSIP_CONFIG, 3, [0, 4_000, 24_000]],
  ['just enough members can confirm', LAN_GOSSIP_CONFIG, 4, [2, 4_000, 24_000]],
  ['10', LAN_GOSSIP_CONFIG, 10, [2, 4_000, 24_000]],
  ['100', LAN_GOSSIP_CONFIG, 100, [2, 8_000, 48_000]],
  ['log10 is truncated to three decimals', LAN_GOSSIP_CONFIG, 500, [2, 10_792, 64_752]],
  ['1,000', LAN_GOSSIP_CONFIG, 1000, [2, 11_996, 71_976]],
  ['WAN settings', WAN_GOSSIP_CONFIG, 10, [4, 30_000, 180_000]],
  ['a multiplier of 1 expects no confirmations', { ...LAN_GOSSIP_CONFIG, suspicionMult: 1 }, 50, [0, 1_698, 10_188]],
]

for (const [name, config, members, [expectedConfirmations, minMs, maxMs]] of TIMES) {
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

test('SuspicionTimer uses the minimum timeout and ignores confirmations if none are expected', () => {
  const suspicion = new SuspicionTimer('a', { expectedConfirmations: 0, minMs: 2_000, maxMs: 30_000 }, 0)
  assert.equal(suspicion.confirm('b'), false)
  assert.equal(suspicion.deadlineMs, 2_000)
})

test('SuspicionTimer.extend postpones the deadline by the length of a process pause', () => {
  const suspicion = new SuspicionTimer('a', { expectedConfirmations: 0, minMs: 2_000, maxMs: 30_000 }, 0)
  suspicion.extend(5_000)
  assert.equal(suspicion.deadlineMs, 7_000)
})
