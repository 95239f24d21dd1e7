// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assert as check, jsonValue, property } from 'fast-check'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCoreObject,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { runToCompletion } from '../lib/steps.ts'
import { ConfigStore } from './config-store.ts'
import { serializeLastGoodConfig } from './last-good-config-codec.ts'

const selectNode = (name: string) => ({ nodeSelectors: [buildHostnameSelector(name)] })
const withPeerAddress = (last: number) => ({ peerAddress: `10.0.0.${last}` })
const SECRET = buildCoreObject('Secret', 's', { data: { password: 'c2VzYW1l' } })
const INITIAL_OBJECTS = [
  buildNodeObject('n1', { a: 'y' }),
  buildNodeObject('n2', { b: 'y' }),
  buildPoolObject('a', ['192.0.2.0/24'], {}, { tier: 'web' }),
  buildL2Advertisement('all', { ipAddressPoolSelectors: [{ matchLabels: { tier: 'web' } }] }),
  buildBgpAdvertisement('all', { aggregationLength: 24 }),
  buildBfdProfile('fast', { receiveInterval: 50 }),
  SECRET,
  buildPeerObject('one', {
    ...selectNode('n1'),
    ...withPeerAddress(1),
    passwordSecret: { name: 's' },
    bfdProfile: 'fast',
  }),
  buildPeerObject('two', { ...selectNode('n2'), ...withPeerAddress(2), password: 'open' }),
  buildPeerObject('more', { ...withPeerAddress(9) }),
]

function applyAndReload(
  configuration: ConfigStore,
  objects: readonly KubeObject[],
  type: 'applied' | 'deleted' = 'applied',
) {
  for (const object of objects) configuration.apply({ type, object })
  return configuration.reload()
}

const invalidSelector = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }
const CASES: Readonly<{ name: string; steps: KubeObject[][] }>[] = [
  { name: 'an invalid pool', steps: [[buildPoolObject('b', [])]] },
  {
    name: 'an invalid L2Advertisement',
    steps: [[buildL2Advertisement('z', invalidSelector)], [buildPoolObject('b', ['10.1.0.0/16'], {}, { tier: 'web' })]],
  },
  {
    name: 'an invalid BGPPeer',
    steps: [[buildPeerObject('one', { ...selectNode('n1'), ...withPeerAddress(7), bfdProfile: 'x' })]],
  },
  {
    name: 'a BGPPeer that violates the schema',
    steps: [[buildPeerObject('one', { ...selectNode('n1'), holdTime: 5 })]],
  },
  { name: 'a pool that became too small', steps: [[buildPoolObject('a', ['192.0.2.0/28'])]] },
  {
    name: 'BGPPeers that became invalid on one node after another',
    steps: [
      [buildPeerObject('one', { ...selectNode('n1'), ...withPeerAddress(7), bfdProfile: 'x' })],
      [buildPeerObject('more', { ...withPeerAddress(8) })],
      [buildPeerObject('two', { ...selectNode('n2'), ...withPeerAddress(7), bfdProfile: 'x', password: 'open' })],
    ],
  },
]
for (const { name, steps } of CASES) {
  test(`a restarted ConfigStore restores the same model as a running one despite ${name}`, () => {
    const running = new ConfigStore(NAMESPACE)
    const objects = new Map(INITIAL_OBJECTS.map((object) => [`${object.kind} ${object.metadata.name}`, object]))
    applyAndReload(running, INITIAL_OBJECTS)
    for (const step of steps) {
      applyAndReload(running, step)
      for (const object of step) objects.set(`${object.kind} ${object.metadata.name}`, object)
    }
    const started = new ConfigStore(NAMESPACE)
    applyAndReload(started, [...objects.values()])
    assert.notEqual(started.getBlockingError(), null)
    const text = runToCompletion(serializeLastGoodConfig(running.lastGood))
    assert.doesNotMatch(text, /open|sesame|c2VzYW1l/)
    started.restoreLastGood(text)
    assert.equal(started.needsReload, true)
    assert.deepEqual(started.reload(), running.model)
    assert.equal(started.getBlockingError(), null)
    assert.equal(runToCompletion(serializeLastGoodConfig(started.lastGood)), text)
  })
}

const listPeerPasswords = ({ model }: ConfigStore) =>
  model?.peers
    .flatMap(({ name, password, nodes }) => [...nodes].map((nodeName) => `${nodeName} ${name}: ${password}`))
    .toSorted()

test('restoring the last known good configuration omits BGP peers whose password is no longer available and keeps the other peers', () => {
  const running = new ConfigStore(NAMESPACE)
  applyAndReload(running, INITIAL_OBJECTS)
  applyAndReload(running, [SECRET], 'deleted')
  const two = buildPeerObject('two', { ...selectNode('n2'), ...withPeerAddress(2), bfdProfile: 'x' })
  applyAndReload(running, [two])
  assert.deepEqual(listPeerPasswords(running), ['n1 more: null', 'n1 one: sesame', 'n2 more: null', 'n2 two: open'])
  const started = new ConfigStore(NAMESPACE)
  applyAndReload(started, [...INITIAL_OBJECTS.filter((object) => object !== SECRET), two])
  started.restoreLastGood(runToCompletion(serializeLastGoodConfig(running.lastGood)))
  started.reload()
  assert.deepEqual(listPeerPasswords(started), ['n1 more: null', 'n2 more: null'])
  assert.deepEqual([started.findLostPeer('n1'), started.findLostPeer('n2')], ['one', 'two'])
  applyAndReload(started, [SECRET, buildPeerObject('two', { ...selectNode('n2'), ...withPeerAddress(2) })])
  assert.deepEqual(listPeerPasswords(started), ['n1 more: null', 'n1 one: sesame', 'n2 more: null', 'n2 two: null'])
  assert.deepEqual([started.findLostPeer('n1'), started.findLostPeer('n2')], [null, null])
})

test('serializeLastGoodConfig is independent of object order, so that a restart causes no write', () => {
  const [first, second] = [new ConfigStore(NAMESPACE), new ConfigStore(NAMESPACE)]
  applyAndReload(first, INITIAL_OBJECTS)
  applyAndReload(second, INITIAL_OBJECTS.toReversed())
  assert.equal(
    runToCompletion(serializeLastGoodConfig(first.lastGood)),
    runToCompletion(serializeLastGoodConfig(second.lastGood)),
  )
})

test('restoring the last known good configuration never fails on arbitrary text, and restores nothing from invalid content', async () => {
  const started = new ConfigStore(NAMESPACE)
  applyAndReload(started, [...INITIAL_OBJECTS, buildPoolObject('b', [])])
  const initialError = started.getBlockingError()
  await check(
    property(jsonValue({ maxDepth: 5 }), (value) => {
      started.restoreLastGood(JSON.stringify(value))
      assert.equal(started.reload(), null)
    }),
  )
  for (const text of [
    '',
    '{',
    '{"pools": [{}]}',
    '{"pools": [{"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool"}]}',
  ]) {
    started.restoreLastGood(text)
    started.reload()
    assert.equal(started.getBlockingError(), initialError)
  }
})
