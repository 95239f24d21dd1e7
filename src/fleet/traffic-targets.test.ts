// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../net/ip.ts'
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
const CASES: readonly (readonly [string, Partial<TrafficTargetInput>, string])[] = [
  ['failover selects the first cluster', {}, 'a1 | b c'],
  ['failover selects the second cluster if the first fails', withImpairment('failing', 'a'), 'b1 | c a'],
  ['failover keeps the first cluster if the others fail', withImpairment('failing', 'b', 'c'), 'a1 | b c'],
  [
    'failover keeps a less preferred cluster that is still active',
    {
      candidates: INPUT.candidates.map((candidate) => (candidate.name === 'b' ? candidate : { ...candidate, rank: 5 })),
    },
    'b1 | a c',
  ],
  ['failover selects the first cluster if all fail', withImpairment('failing', ...MEMBERS), 'a1 | b c'],
  ['failover selects all clusters if none is known to serve', withImpairment('unknown', ...MEMBERS), 'a1 b1 c1 |'],
  ['all', ALL, 'a1 b1 c1 |'],
  ['policy all makes a drained cluster a backup', { ...ALL, ...withImpairment('drained', 'b') }, 'a1 c1 | b'],
  [
    'policy all selects all clusters if none has endpoints',
    { ...ALL, ...withImpairment('withoutEndpoints', ...MEMBERS) },
    'a1 b1 c1 |',
  ],
  ['policy weighted makes a cluster with weight 0 a backup', WEIGHTED, 'a70 b20 | c'],
  [
    'policy weighted selects a cluster with weight 0 if the others fail',
    { ...WEIGHTED, ...withImpairment('failing', 'a', 'b') },
    'c1 | a b',
  ],
  [
    'clusters without a known address are omitted',
    {
      addresses: new Map([
        ['b', IPS],
        ['c', []],
      ]),
    },
    'b1 |',
  ],
  ['there are no targets if no address is known', { addresses: new Map() }, ' |'],
]
for (const [name, fields, expected] of CASES) {
  test(`selectTrafficTargets: ${name} (${expected})`, () => {
    const targets = selectTrafficTargets({ ...INPUT, ...fields })
    const serving = targets.flatMap(({ cluster, weight, isServing }) => (isServing ? `${cluster}${weight}` : []))
    const backups = targets.flatMap(({ cluster, isServing }) => (isServing ? [] : cluster))
    assert.equal(`${serving.join(' ')} | ${backups.join(' ')}`.trimEnd(), expected.trimEnd())
  })
}
