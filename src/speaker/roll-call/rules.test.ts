// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Caller } from './caller-table.ts'
import { areWholeGroups, computeTimers, computeWeight, listYieldedAddresses } from './rules.ts'

function buildCaller(fields: Partial<Caller> & Pick<Caller, 'sender' | 'weight'>): Caller {
  const times = { sentMs: 0, askMs: 0, heardMs: 0, provenMs: 0 }
  return { key: '', link: 'eth1', mac: '', instance: 0, countsThisNode: false, listed: new Map(), ...times, ...fields }
}

test('computeTimers keeps up to 800 speakers within 100 regular rounds a second', () => {
  for (const speakerCount of [1, 2, 25, 26, 100, 800]) {
    const roundsPerSecond = (speakerCount * 1000) / computeTimers(speakerCount).intervalMs
    assert.ok(roundsPerSecond <= 100, `${speakerCount} speakers send ${roundsPerSecond} rounds a second`)
  }
})

test('computeTimers keeps the slow interval of the largest cluster within the 16 bits of a frame', () => {
  assert.ok(computeTimers(5000).slowIntervalMs <= 0xffff)
})

test('computeWeight lets an impairment decide only between groups of the same size', () => {
  const weights = [0, 1].flatMap((count) => [true, false].map((isImpaired) => computeWeight(count, { isImpaired })))

  assert.deepEqual(weights, [1, 2, 3, 4])
})

for (const { family, ip, nodes } of [
  { family: 'IPv4', ip: '203.0.113.1', nodes: { lower: '192.0.2.1', local: '192.0.2.2', higher: '192.0.2.3' } },
  { family: 'IPv6', ip: '2001:db8::1', nodes: { lower: 'fd00::1', local: 'fd00::2', higher: 'fd00::3' } },
]) {
  // The local speaker has the weight 4.
  for (const { name, sender = nodes.higher, weight, listedWeight = weight, answers, isMerging = false, yields } of [
    { name: 'gives up its address to a heavier stranger', weight: 6, answers: true, yields: true },
    { name: 'takes the address of a lighter stranger', weight: 3, answers: false, yields: false },
    { name: 'leaves the address of an equal stranger', weight: 4, answers: false, yields: true },
    { name: 'keeps an address that an equal, higher stranger has too', weight: 4, answers: true, yields: false },
    {
      name: 'gives up an address that an equal, lower stranger has too',
      sender: nodes.lower,
      weight: 4,
      answers: true,
      yields: true,
    },
    { name: 'takes no address during a merge', weight: 2, answers: false, isMerging: true, yields: true },
    { name: 'keeps its address during a merge', weight: 2, answers: true, isMerging: true, yields: false },
    {
      name: 'takes the address of a deaf stranger at any time',
      weight: 0,
      answers: false,
      isMerging: true,
      yields: false,
    },
    {
      name: 'ignores weight that was gained after the listing',
      weight: 6,
      listedWeight: 2,
      answers: true,
      yields: false,
    },
  ]) {
    test(`listYieldedAddresses ${name} (${family})`, () => {
      const stranger = buildCaller({ sender, weight, listed: new Map([[ip, { provenMs: 0, weight: listedWeight }]]) })
      const local = { address: nodes.local, weight: 4, isMerging, answersFor: () => answers }

      assert.deepEqual([...listYieldedAddresses(local, [stranger])], yields ? [[ip, new Set(['eth1'])]] : [])
    })
  }
}

for (const { name, weights, expected } of [
  { name: 'nobody', weights: [], expected: false },
  { name: 'a pair', weights: [4, 3], expected: true },
  { name: 'one of a pair', weights: [4], expected: false },
  { name: 'a speaker that hears nobody', weights: [2, 0], expected: false },
]) {
  test(`areWholeGroups returns ${expected} for ${name}`, () => {
    const callers = weights.map((weight, at) => buildCaller({ sender: `192.0.2.${at}`, weight }))

    assert.equal(areWholeGroups(callers), expected)
  })
}
