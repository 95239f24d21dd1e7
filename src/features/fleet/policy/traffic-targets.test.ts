// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import type { MemberImpairment } from './member-impairment.ts'
import { selectTrafficTargets, type TrafficTargetInput } from './traffic-targets.ts'

const IPS = [parseIp('192.0.2.1')].flatMap((ip) => ip ?? [])
const MEMBERS = ['a', 'b', 'c']
const INPUT: TrafficTargetInput = {
  service: { policy: 'failover', weights: new Map() },
  candidates: MEMBERS.map((name, rank) => ({ name, impairment: null, rank })),
  addresses: new Map(MEMBERS.map((name) => [name, IPS])),
}
const WEIGHTS = new Map([
  ['a', 70],
  ['b', 20],
  ['c', 0],
])
const WEIGHTED = { service: { policy: 'weighted', weights: WEIGHTS } } as const
const ALL = { service: { policy: 'all', weights: new Map() } } as const

function withImpairment(
  impairment: MemberImpairment,
  ...members: readonly string[]
): Pick<TrafficTargetInput, 'candidates'> {
  return {
    candidates: INPUT.candidates.map((candidate) =>
      members.includes(candidate.name)
        ? { ...candidate, impairment, rank: impairment === 'unknown' ? null : candidate.rank }
        : candidate,
    ),
  }
}

/**
 * Each case has a name, input overrides, and the expected targets: serving clusters with their weights, then the
 * backups.
 */
const CASES: readonly Readonly<{ name: string; fields: Partial<TrafficTargetInput>; expected: string }>[] = [
  { name: 'failover selects the first cluster', fields: {}, expected: 'a1 | b c' },
  {
    name: 'failover selects the second cluster if the first fails',
    fields: withImpairment('failing', 'a'),
    expected: 'b1 | c a',
  },
  {
    name: 'failover keeps the first cluster if the others fail',
    fields: withImpairment('failing', 'b', 'c'),
    expected: 'a1 | b c',
  },
  {
    name: 'failover keeps a less preferred cluster that is still active',
    fields: {
      candidates: INPUT.candidates.map((candidate) => (candidate.name === 'b' ? candidate : { ...candidate, rank: 5 })),
    },
    expected: 'b1 | a c',
  },
  {
    name: 'failover selects the first cluster if all fail',
    fields: withImpairment('failing', ...MEMBERS),
    expected: 'a1 | b c',
  },
  {
    name: 'failover selects all clusters if none is known to serve',
    fields: withImpairment('unknown', ...MEMBERS),
    expected: 'a1 b1 c1 |',
  },
  { name: 'all', fields: ALL, expected: 'a1 b1 c1 |' },
  {
    name: 'policy all makes a drained cluster a backup',
    fields: { ...ALL, ...withImpairment('drained', 'b') },
    expected: 'a1 c1 | b',
  },
  {
    name: 'policy all selects all clusters if none has endpoints',
    fields: { ...ALL, ...withImpairment('withoutEndpoints', ...MEMBERS) },
    expected: 'a1 b1 c1 |',
  },
  { name: 'policy weighted makes a cluster with weight 0 a backup', fields: WEIGHTED, expected: 'a70 b20 | c' },
  {
    name: 'policy weighted selects a cluster with weight 0 if the others fail',
    fields: { ...WEIGHTED, ...withImpairment('failing', 'a', 'b') },
    expected: 'c1 | a b',
  },
  {
    name: 'clusters without a known address are omitted',
    fields: {
      addresses: new Map([
        ['b', IPS],
        ['c', []],
      ]),
    },
    expected: 'b1 |',
  },
  { name: 'there are no targets if no address is known', fields: { addresses: new Map() }, expected: ' |' },
]
for (const { name, fields, expected } of CASES) {
  test(`selectTrafficTargets chooses the clusters that receive a GlobalService's traffic: ${name} (${expected})`, () => {
    const targets = selectTrafficTargets({ ...INPUT, ...fields })
    const serving = targets.flatMap(({ cluster, weight, isServing }) => (isServing ? `${cluster}${weight}` : []))
    const backups = targets.flatMap(({ cluster, isServing }) => (isServing ? [] : cluster))
    assert.equal(`${serving.join(' ')} | ${backups.join(' ')}`.trimEnd(), expected.trimEnd())
  })
}
