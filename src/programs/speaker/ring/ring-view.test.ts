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

test('a member that is still starting does not count; one without metadata does', () => {
  const { speakers } = viewOf([member('a'), member('b', { announces: false }), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'c'])
})

test('a member lacks what it says, and nothing else', () => {
  const { interfaces } = viewOf([member('a', { lacking: new Set(['eth1']) }), member('b'), foreign('c')])
  assert.deepEqual([...interfaces.keys()], ['a'])
  assert.equal(interfaces.get('a')?.has('eth1'), false)
  assert.equal(interfaces.get('a')?.has('eth0'), true)
})

test('who is mute says so, and lives all the same', () => {
  const { speakers, mute } = viewOf([member('a', { mute: true }), member('b'), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([...mute], ['a'])
})

test('who is drained says so; a stranger never knows of it', () => {
  const { speakers, drained, unaware } = viewOf([member('a', { drained: true }), member('b'), foreign('c')])
  assert.deepEqual([...speakers], ['a', 'b', 'c'])
  assert.deepEqual([[...drained], [...unaware]], [['a'], ['c']])
})

const GATES: [string, readonly RingMember[], readonly string[] | null][] = [
  ['all pass', [passing('a', '80/'), passing('b', '80/')], []],
  ['one fails', [passing('a', '80/'), failing('b', '80/')], ['b']],
  ['all fail, or it never worked: nobody is passed over', [failing('a', '80/'), failing('b', '80/')], null],
  ['one that says nothing of it is not passed over', [passing('a', '80/'), member('b'), failing('c', '80/')], ['c']],
  ['one that says nothing of it shows nothing', [failing('a', '80/'), member('b')], null],
  ['a stranger is taken to pass', [failing('a', '80/'), passing('b', '80/'), foreign('c')], ['a']],
  ['a stranger alone shows nothing', [failing('a', '80/'), foreign('c')], null],
  ['other gates do not count', [passing('a', '81/'), failing('b', '80/')], null],
  ['the path counts', [passing('a', '80/healthz'), failing('b', '80/')], null],
  ['one that is starting does not count', [failing('a', '80/'), { ...member('b', { announces: false }) }], null],
  [
    'one that cannot say yet is not passed over',
    [passing('a', '80/'), probing('b', '80/'), failing('c', '80/')],
    ['c'],
  ],
  ['one that cannot say yet shows nothing', [failing('a', '80/'), probing('b', '80/')], null],
  ['who begins takes nothing from who is well', [passing('a', '80/'), beginning('b')], ['b']],
  ['who begins together with others waits for nobody', [probing('a', '80/'), beginning('b')], null],
  ['nobody', [], null],
]
for (const [name, members, expected] of GATES) {
  test(`gate: ${name}`, () => {
    const tally = new GateTally()
    const view = ringView(members, tally)
    assert.deepEqual([...(view.failing.get('80/') ?? [])], expected ?? [])
    assert.equal(tally.isPassed('80/'), expected !== null)
  })
}

test('a node that passes a check has its first session: those that fail it are planned again, and nothing else is', () => {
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

test('the fingerprint tells what decides for all Services, and nothing else', () => {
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
