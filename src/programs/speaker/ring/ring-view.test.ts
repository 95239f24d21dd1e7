// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ringView } from '../../../../test/speaker/ring-view.ts'
import type { GateKey } from '../../../plan/gate.ts'
import type { GateState } from './gate-states.ts'
import { GateTally } from './gate-tally.ts'
import type { Metadata } from './ring-metadata.ts'
import { type RingMember } from './ring-view.ts'

const member = (name: string, fields: Partial<Metadata> = {}): RingMember => ({
  name,
  metadata: {
    announces: true,
    mute: false,
    drained: false,
    unheard: false,
    version: '',
    watchPort: 0,
    start: '',
    gates: new Map(),
    lacking: new Set(),
    unplugged: new Set(),
    networks: [],
    macs: [],
    mtu: 0,
    ...fields,
  },
})
const told =
  (state: GateState) =>
  (name: string, ...gates: GateKey[]) =>
    member(name, { gates: new Map(gates.map((gate) => [gate, state])) })
const passing = told('passing')
const failing = told('failing')
const probing = told('pending')
const beginning = (name: string, ...gates: GateKey[]) => ({ ...passing(name, ...gates), begins: true })
const foreign = (name: string): RingMember => ({ name, metadata: null })

const viewOf = (members: readonly RingMember[]) => ringView(members, new GateTally())

test('the membership view excludes a starting member and includes a member without metadata', () => {
  const { speakers } = viewOf([member('a'), member('b', { announces: false }), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'c'])
})

test('the membership view marks only the interfaces that a member reports as missing', () => {
  const { interfaces } = viewOf([member('a', { lacking: new Set(['eth1']) }), member('b'), foreign('c')])
  assert.deepEqual([...interfaces.keys()], ['a'])
  assert.equal(interfaces.get('a')?.has('eth1'), false)
  assert.equal(interfaces.get('a')?.has('eth0'), true)
})

test('the membership view keeps a member with Layer 2 disabled as a live speaker', () => {
  const { speakers, mute } = viewOf([member('a', { mute: true }), member('b'), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([...mute], ['a'])
})

test('the membership view lists drained members, and lists members without metadata as legacy speakers', () => {
  const { speakers, drained, unaware } = viewOf([member('a', { drained: true }), member('b'), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([[...drained], [...unaware]], [['a'], ['c']])
})

const GATES: [string, readonly RingMember[], readonly string[] | null][] = [
  ['excludes no member when all pass', [passing('a', '80/'), passing('b', '80/')], []],
  ['excludes a failing member', [passing('a', '80/'), failing('b', '80/')], ['b']],
  ['has no effect when all members fail', [failing('a', '80/'), failing('b', '80/')], null],
  ['does not exclude a member without a result', [passing('a', '80/'), member('b'), failing('c', '80/')], ['c']],
  ['has no effect when the only other member has no result', [failing('a', '80/'), member('b')], null],
  ['does not exclude a legacy speaker', [failing('a', '80/'), passing('b', '80/'), foreign('c')], ['a']],
  ['has no effect when the only other member is a legacy speaker', [failing('a', '80/'), foreign('c')], null],
  ['ignores a passing result for another port', [passing('a', '81/'), failing('b', '80/')], null],
  ['ignores a passing result for another path', [passing('a', '80/healthz'), failing('b', '80/')], null],
  [
    'has no effect when the only other member is starting',
    [failing('a', '80/'), { ...member('b', { announces: false }) }],
    null,
  ],
  [
    'does not exclude a member whose result is pending',
    [passing('a', '80/'), probing('b', '80/'), failing('c', '80/')],
    ['c'],
  ],
  ['has no effect when the only other result is pending', [failing('a', '80/'), probing('b', '80/')], null],
  ['excludes the starting local node while a peer passes', [passing('a', '80/'), beginning('b')], ['b']],
  ['does not exclude the starting local node while peers are pending', [probing('a', '80/'), beginning('b')], null],
  ['nobody', [], null],
]
for (const [name, members, expected] of GATES) {
  test(`a health check in the membership view: ${name}`, () => {
    const tally = new GateTally()
    const view = ringView(members, tally)
    assert.deepEqual([...(view.failing.get('80/') ?? [])], expected ?? [])
    assert.equal(tally.isPassed('80/'), expected !== null)
  })
}

test('a BGP session change on a healthy node affects only the health checks that another node fails', () => {
  const tally = new GateTally()
  const isHeard = (unheard: boolean) => {
    const well = passing('a', '80/', '81/')
    const members = [{ ...well, metadata: well.metadata && { ...well.metadata, unheard } }, failing('b', '80/')]
    return { fingerprint: ringView(members, tally).fingerprints, changed: tally.takeChanged() }
  }
  const { fingerprint } = isHeard(true)
  assert.deepEqual(isHeard(false), { fingerprint, changed: ['80/'] })
  assert.deepEqual(isHeard(false), { fingerprint, changed: [] })
  assert.deepEqual(isHeard(true), { fingerprint, changed: ['80/'] })
})

const of = (...members: RingMember[]) => JSON.stringify(Array.from(viewOf(members).fingerprints, String).toSorted())

test('a member fingerprint changes only with metadata that can affect every Service', () => {
  const base = of(passing('a', '80/'), member('b'))
  assert.equal(of(member('b', { macs: ['02:00:00:00:00:01'], version: '9' }), passing('a', '80/')), base)
  assert.equal(of(failing('a', '80/'), passing('b', '81/')), base)
  assert.notEqual(of(passing('a', '80/')), base)
  assert.notEqual(of(passing('a', '80/'), member('b', { lacking: new Set(['eth1']) })), base)
  assert.notEqual(of(passing('a', '80/'), member('b', { announces: false })), base)
  assert.notEqual(of(passing('a', '80/'), member('b', { mute: true })), base)
  const drained = of(passing('a', '80/'), member('b', { drained: true }))
  assert.notEqual(drained, base)
  assert.equal(of(passing('a', '80/'), member('b', { unheard: true })), base)
  assert.notEqual(of(member('a', { unheard: true }), member('b', { drained: true })), drained)
})
