// SPDX-License-Identifier: Apache-2.0
/** Tests which changes of Nodes and Namespaces cause a reload, and what readers see during one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildL2Advertisement,
  buildNamespaceObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../test/framework/builders/model/kube-objects.ts'
import { ReadCounter } from '../../test/framework/builders/model/read-counter.ts'
import type { KubeObject, ObjectWatchEvent } from '../lib/kube-object.ts'
import { runToCompletion } from '../lib/steps.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../model/node/node.ts'
import { ConfigStore } from './config-store.ts'
import { serializeLastGoodConfig } from './last-good-config-codec.ts'

const applied = (object: KubeObject): ObjectWatchEvent => ({ type: 'applied', object })
const deleted = (object: KubeObject): ObjectWatchEvent => ({ type: 'deleted', object })
const matchLabels = (labels: Record<string, string>) => [{ matchLabels: labels }]

const buildTenantPool = (index: number, selectors: object[] = matchLabels({ tenant: `t${index}` })) =>
  buildPoolObject(`pool-${index}`, [`10.0.${index}.0/24`], { serviceAllocation: { namespaceSelectors: selectors } })

const BROKEN_POOL = buildPoolObject('pool-0', ['nonsense'])
const TENANT = buildNamespaceObject('tenant', { tenant: 't0' })
const NODE = buildNodeObject('n1')
const PREVIEW = buildNamespaceObject('preview')
const OVERSIZED: KubeObject = { ...PREVIEW, metadata: { ...PREVIEW.metadata, truncated: ['metadata.labels'] } }

const BASE_OBJECTS = [
  TENANT,
  NODE,
  buildTenantPool(0),
  buildPeerObject('tor', { nodeSelectors: matchLabels({ rack: 'a' }) }),
  buildL2Advertisement('lan', {
    preferredNodeSelectors: [{ weight: 1, preference: { matchLabels: { fast: 'yes' } } }],
  }),
]

/** Returns a store that has reloaded after each list of objects. */
function createStore(...history: readonly (readonly KubeObject[])[]): ConfigStore {
  const store = new ConfigStore(NAMESPACE)
  for (const objects of history) {
    for (const object of objects) store.apply(applied(object))
    store.reload()
  }
  return store
}

const CHANGES: Readonly<{ name: string; edits?: KubeObject[]; event: ObjectWatchEvent; reloads: boolean }>[] = [
  { name: 'a new Namespace that no selector matches', event: applied(PREVIEW), reloads: false },
  { name: 'the deletion of such a Namespace', edits: [PREVIEW], event: deleted(PREVIEW), reloads: false },
  {
    name: 'an unselected label on a selected Namespace',
    event: applied(buildNamespaceObject('tenant', { tenant: 't0', owner: 'x' })),
    reloads: false,
  },
  { name: 'an unselected label on a Node', event: applied(buildNodeObject('n1', { rack: 'b' })), reloads: false },
  { name: 'the deletion of an unknown Node', event: deleted(buildNodeObject('n2')), reloads: false },
  { name: 'a new selected Namespace', event: applied(buildNamespaceObject('new', { tenant: 't0' })), reloads: true },
  { name: 'the deletion of a selected Namespace', event: deleted(TENANT), reloads: true },
  {
    name: 'a Namespace that moves to another pool',
    edits: [buildTenantPool(1)],
    event: applied(buildNamespaceObject('tenant', { tenant: 't1' })),
    reloads: true,
  },
  {
    name: 'a Namespace without labels that an exclusion matches',
    edits: [buildTenantPool(1, [{ matchExpressions: [{ key: 'tenant', operator: 'DoesNotExist' }] }])],
    event: applied(PREVIEW),
    reloads: true,
  },
  { name: 'a Namespace whose labels are unknown', event: applied(OVERSIZED), reloads: true },
  {
    name: 'a Namespace that only the last valid pool selects',
    edits: [BROKEN_POOL],
    event: applied(buildNamespaceObject('new', { tenant: 't0' })),
    reloads: true,
  },
  { name: 'a new Node', event: applied(buildNodeObject('n2')), reloads: true },
  { name: 'a Node label that a BGPPeer selects', event: applied(buildNodeObject('n1', { rack: 'a' })), reloads: true },
  { name: 'a Node label that is preferred', event: applied(buildNodeObject('n1', { fast: 'yes' })), reloads: true },
  {
    name: 'a Node label that only the last valid BGPPeer selects',
    edits: [buildPeerObject('tor', { peerAddress: 'nonsense' })],
    event: applied(buildNodeObject('n1', { rack: 'a' })),
    reloads: true,
  },
  {
    name: 'a Node label that an object with a schema error selects',
    edits: [buildPeerObject('spine', { holdTime: 90, nodeSelectors: matchLabels({ rack: 'c' }) })],
    event: applied(buildNodeObject('n1', { rack: 'c' })),
    reloads: true,
  },
  { name: 'the exclude label', event: applied(buildNodeObject('n1', { [EXCLUDE_FROM_LB_LABEL]: '' })), reloads: true },
  {
    name: 'the control-plane label',
    event: applied(buildNodeObject('n1', { 'node-role.kubernetes.io/control-plane': '' })),
    reloads: true,
  },
]
for (const { name, edits = [], event, reloads } of CHANGES) {
  test(`ConfigStore ${reloads ? 'needs a' : 'stays current without a'} reload after ${name}`, () => {
    const store = createStore(BASE_OBJECTS, edits)

    assert.equal(store.absorb([event]), !reloads)
    if (reloads) store.apply(event)
    assert.equal(store.needsReload, reloads)

    const { model } = store
    if (!reloads) assert.deepEqual(model, store.reload())
  })
}

test('ConfigStore applies a later selector to a Namespace that it has absorbed', () => {
  const store = createStore(BASE_OBJECTS)
  assert.ok(store.absorb([applied(buildNamespaceObject('early', { tenant: 't1' }))]))

  store.apply(applied(buildTenantPool(1)))

  assert.deepEqual(store.reload()?.pools[1]?.allocation?.namespaces, new Set(['early']))
})

test('ConfigStore.absorb applies no event of a list in which one has an effect', () => {
  const store = createStore(BASE_OBJECTS)

  assert.equal(store.absorb([applied(PREVIEW), deleted(TENANT)]), false)
  assert.equal(store.objects.length, BASE_OBJECTS.length)
})

const buildTenants = (count: number) =>
  Array.from({ length: count }, (_, index) => [
    buildTenantPool(index),
    buildL2Advertisement(`lan-${index}`, { ipAddressPools: [`pool-${index}`] }),
    buildBgpAdvertisement(`routed-${index}`, { ipAddressPools: [`pool-${index}`] }),
  ]).flat()

test('ConfigStore reads the labels of a new Namespace equally often among 10 and 100 tenants', () => {
  const counts = [10, 100].map((tenants) => {
    const counter = new ReadCounter()
    const metadata = { ...PREVIEW.metadata, labels: counter.wrap({ tenant: 'other' }) }
    assert.ok(createStore(buildTenants(tenants)).absorb([applied({ ...PREVIEW, metadata })]))
    return counter.count
  })

  assert.equal(counts[1], counts[0])
})

for (const { name, change } of [
  { name: 'a valid change', change: buildTenantPool(20) },
  { name: 'an error', change: BROKEN_POOL },
]) {
  test(`ConfigStore.reloadInSteps yields for each object, and shows ${name} only in its last step`, () => {
    const store = createStore(buildTenants(20))
    const read = () => [store.model, store.problems, store.staleParts, store.lastGood]
    const before = read()
    store.apply(applied(change))

    let steps = 0
    for (const _ of store.reloadInSteps()) {
      steps++
      assert.ok(store.needsReload && read().every((value, index) => value === before[index]))
    }

    assert.ok(steps > store.objects.length)
    assert.ok(!store.needsReload && read().every((value, index) => value !== before[index]))
  })
}

test('ConfigStore.reloadInSteps includes an object that is applied during the reload', () => {
  const store = createStore(BASE_OBJECTS)
  const steps = store.reloadInSteps()
  steps.next()

  store.apply(applied(buildTenantPool(1)))

  assert.equal(runToCompletion(steps)?.pools.length, 2)
})

test('ConfigStore.reloadInSteps uses a last valid configuration that is restored during the reload', () => {
  const saved = runToCompletion(serializeLastGoodConfig(createStore(BASE_OBJECTS).lastGood))
  const store = createStore([BROKEN_POOL])
  const steps = store.reloadInSteps()
  steps.next()

  store.restoreLastGood(saved)

  assert.equal(runToCompletion(steps)?.pools.length, 1)
})

test('ConfigStore.reload keeps the identity of the pools that have not changed', () => {
  const store = createStore(BASE_OBJECTS, [buildTenantPool(1)])
  const [first, second] = store.model?.pools ?? []

  store.apply(applied(buildNamespaceObject('new', { tenant: 't1' })))
  const pools = store.reload()?.pools ?? []

  assert.deepEqual([pools[0] === first, pools[1] === second], [true, false])
})
