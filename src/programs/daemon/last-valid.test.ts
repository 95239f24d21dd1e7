// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assert as check, jsonValue, property } from 'fast-check'
import { bgp, core, host, l2, NAMESPACE, node, peer, pool, profile } from '../../../test/model/objects.ts'
import type { KubeObject } from '../../lib/object.ts'
import { Configuration } from './configuration.ts'
import { textOf } from './last-valid.ts'

const on = (name: string) => ({ nodeSelectors: [host(name)] })
const at = (last: number) => ({ peerAddress: `10.0.0.${last}` })
const SECRET = core('Secret', 's', { data: { password: 'c2VzYW1l' } })
const START = [
  node('n1', { a: 'y' }),
  node('n2', { b: 'y' }),
  pool('a', ['192.0.2.0/24'], {}, { tier: 'web' }),
  l2('all', { ipAddressPoolSelectors: [{ matchLabels: { tier: 'web' } }] }),
  bgp('all', { aggregationLength: 24 }),
  profile('fast', { receiveInterval: 50 }),
  SECRET,
  peer('one', { ...on('n1'), ...at(1), passwordSecret: { name: 's' }, bfdProfile: 'fast' }),
  peer('two', { ...on('n2'), ...at(2), password: 'open' }),
  peer('more', { ...at(9) }),
]

function take(configuration: Configuration, objects: readonly KubeObject[], type: 'applied' | 'deleted' = 'applied') {
  for (const object of objects) configuration.apply({ type, object })
  return configuration.reload()
}

const odd = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }
const CASES: [name: string, ...steps: KubeObject[][]][] = [
  ['an invalid pool', [pool('b', [])]],
  ['an invalid L2Advertisement', [l2('z', odd)], [pool('b', ['10.1.0.0/16'], {}, { tier: 'web' })]],
  ['an invalid BGPPeer', [peer('one', { ...on('n1'), ...at(7), bfdProfile: 'x' })]],
  ['a BGPPeer that violates the schema', [peer('one', { ...on('n1'), holdTime: 5 })]],
  ['a pool that became too small', [pool('a', ['192.0.2.0/28'])]],
  [
    'BGPPeers that became invalid on one node after another',
    [peer('one', { ...on('n1'), ...at(7), bfdProfile: 'x' })],
    [peer('more', { ...at(8) })],
    [peer('two', { ...on('n2'), ...at(7), bfdProfile: 'x', password: 'open' })],
  ],
]
for (const [name, ...steps] of CASES) {
  test(`a restarted ConfigStore restores the same model as a running one despite ${name}`, () => {
    const running = new Configuration(NAMESPACE)
    const objects = new Map(START.map((object) => [`${object.kind} ${object.metadata.name}`, object]))
    take(running, START)
    for (const step of steps) {
      take(running, step)
      for (const object of step) objects.set(`${object.kind} ${object.metadata.name}`, object)
    }
    const started = new Configuration(NAMESPACE)
    take(started, [...objects.values()])
    assert.notEqual(started.obstacle(null), null)
    const text = textOf(running.valid)
    assert.doesNotMatch(text, /open|sesame|c2VzYW1l/)
    started.recall(text)
    assert.equal(started.stale, true)
    assert.deepEqual(started.reload(), running.model)
    assert.equal(started.obstacle(null), null)
    assert.equal(textOf(started.valid), text)
  })
}

const peersOf = ({ model }: Configuration) =>
  model?.peers
    .flatMap(({ name, password, nodes }) => [...nodes].map((place) => `${place} ${name}: ${password}`))
    .toSorted()

test('restoreLastGood omits peers whose password is no longer available and keeps the others', () => {
  const running = new Configuration(NAMESPACE)
  take(running, START)
  take(running, [SECRET], 'deleted')
  const two = peer('two', { ...on('n2'), ...at(2), bfdProfile: 'x' })
  take(running, [two])
  assert.deepEqual(peersOf(running), ['n1 more: null', 'n1 one: sesame', 'n2 more: null', 'n2 two: open'])
  const started = new Configuration(NAMESPACE)
  take(started, [...START.filter((object) => object !== SECRET), two])
  started.recall(textOf(running.valid))
  started.reload()
  assert.deepEqual(peersOf(started), ['n1 more: null', 'n2 more: null'])
  take(started, [SECRET, peer('two', { ...on('n2'), ...at(2) })])
  assert.deepEqual(peersOf(started), ['n1 more: null', 'n1 one: sesame', 'n2 more: null', 'n2 two: null'])
})

test('serializeLastGoodConfig is independent of object order, so that a restart causes no write', () => {
  const [one, other] = [new Configuration(NAMESPACE), new Configuration(NAMESPACE)]
  take(one, START)
  take(other, START.toReversed())
  assert.equal(textOf(one.valid), textOf(other.valid))
})

test('restoreLastGood accepts arbitrary text and restores nothing from invalid content', () => {
  const started = new Configuration(NAMESPACE)
  take(started, [...START, pool('b', [])])
  const nothing = started.obstacle(null)
  check(
    property(jsonValue({ maxDepth: 5 }), (value) => {
      started.recall(JSON.stringify(value))
      assert.equal(started.reload(), null)
    }),
  )
  for (const text of [
    '',
    '{',
    '{"pools": [{}]}',
    '{"pools": [{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool"}]}',
  ]) {
    started.recall(text)
    started.reload()
    assert.equal(started.obstacle(null), nothing)
  }
})
