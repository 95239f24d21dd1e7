// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Caller } from './caller-table.ts'
import { areWholeGroups, computeTimers, computeWeight, listYieldedAddresses } from './rules.ts'

const IPS = ['203.0.113.1', '2001:db8::1']
const [LOWER, LOCAL, HIGHER] = ['192.0.2.1', '192.0.2.2', '192.0.2.3']

function buildCaller(sender: string, weight: number): Caller {
  const listed = new Map(IPS.map((ip) => [ip, { provenMs: 0, weight }]))
  const unused = { key: '', mac: '', instance: 1, sentMs: 0, askMs: 0, heardMs: 0, provenMs: 0 }
  return { ...unused, sender, weight, listed, link: 'eth1' }
}

for (const { name, sender = HIGHER, weight, holds, isMerging = false, yields } of [
  { name: 'yields its address to a heavier stranger', weight: 5, holds: true, yields: true },
  { name: 'takes an address from a lighter stranger', sender: LOWER, weight: 3, holds: false, yields: false },
  { name: 'takes nothing from an equal stranger', weight: 4, holds: false, yields: true },
  { name: 'keeps its address against an equal stranger with a higher address', weight: 4, holds: true, yields: false },
  { name: 'yields to an equal stranger with a lower address', sender: LOWER, weight: 4, holds: true, yields: true },
  {
    name: 'takes nothing from a lighter stranger during a merge',
    weight: 3,
    holds: false,
    isMerging: true,
    yields: true,
  },
  { name: 'keeps its address during a merge', sender: LOWER, weight: 3, holds: true, isMerging: true, yields: false },
  { name: 'yields nothing to a stranger without weight', weight: 0, holds: false, isMerging: true, yields: false },
]) {
  test(`listYieldedAddresses ${name}`, () => {
    const local = { address: LOCAL, weight: 4, isMerging, holds: () => holds }

    const yielded = listYieldedAddresses(local, [buildCaller(sender, weight)])

    assert.deepEqual(yielded, new Map(yields ? IPS.map((ip) => [ip, new Set(['eth1'])]) : []))
  })
}

test('listYieldedAddresses does not yield to a stranger that was lighter when it listed an address', () => {
  const local = { address: LOCAL, weight: 4, isMerging: true, holds: () => true }

  assert.deepEqual(listYieldedAddresses(local, [{ ...buildCaller(LOWER, 2), weight: 6 }]), new Map())
})

test('computeWeight ranks the size of a group above the state of a speaker', () => {
  const weights = [0, 1].flatMap((count) => [true, false].map((isImpaired) => computeWeight(count, { isImpaired })))

  assert.deepEqual(weights, [1, 2, 3, 4])
})

for (const { name, weights, expected } of [
  { name: 'nobody', weights: [], expected: false },
  { name: 'two lone speakers', weights: [1, 2], expected: true },
  { name: 'both speakers of a pair', weights: [4, 3], expected: true },
  { name: 'one speaker of a pair', weights: [3], expected: false },
  { name: 'a speaker that hears nobody', weights: [0], expected: false },
]) {
  test(`areWholeGroups is ${expected} for ${name}`, () => {
    assert.equal(areWholeGroups(weights.map((weight, at) => buildCaller(`192.0.2.${at}`, weight))), expected)
  })
}

for (const { speakerCount, intervalMs } of [
  { speakerCount: 25, intervalMs: 250 },
  { speakerCount: 100, intervalMs: 1000 },
  { speakerCount: 5000, intervalMs: 8000 },
]) {
  test(`computeTimers gives ${speakerCount} speakers an interval of ${intervalMs} ms`, () => {
    const timers = computeTimers(speakerCount)

    assert.deepEqual([timers.intervalMs, timers.slowIntervalMs < 2 ** 16], [intervalMs, true])
  })
}
