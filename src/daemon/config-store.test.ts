// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCoreObject,
  buildHostnameSelector,
  buildL2Advertisement,
  buildMetallbObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
  withReplacesAnnotation,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { runToCompletion } from '../lib/steps.ts'
import { getConfigPart } from '../model/config/config-error-scope.ts'
import { ConfigStore } from './config-store.ts'
import { serializeLastGoodConfig } from './last-good-config-codec.ts'

const a = buildPoolObject('a', ['192.0.2.0/24'])
const buildReadyNode = (time: string, addresses: object[] = []) =>
  buildNodeObject('n1', {}, { addresses, conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime: time }] })
const withLabels = (object: KubeObject, labels: Record<string, string>): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, labels },
})
const withNewVersion = (object: KubeObject): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, resourceVersion: '2', annotations: { note: 'x' } },
})

const CHANGES: Readonly<{ name: string; before: KubeObject | null; after: KubeObject; needsReload: boolean }>[] = [
  { name: 'a pool is created', before: null, after: a, needsReload: true },
  { name: 'a pool is applied again unchanged', before: a, after: structuredClone(a), needsReload: false },
  {
    name: 'the status counters of a pool change',
    before: a,
    after: { ...a, status: { assignedIPv4: 1 } },
    needsReload: false,
  },
  {
    name: 'the resourceVersion and an unrelated annotation of a pool change',
    before: a,
    after: withNewVersion(a),
    needsReload: false,
  },
  {
    name: 'the metallb.io/replaces annotation of a pool changes',
    before: a,
    after: withReplacesAnnotation(a, 'b'),
    needsReload: true,
  },
  {
    name: 'the addresses of a pool change',
    before: a,
    after: buildPoolObject('a', ['192.0.2.0/25']),
    needsReload: true,
  },
  { name: 'the labels of a pool change', before: a, after: withLabels(a, { tier: 'web' }), needsReload: true },
  {
    name: 'an L2Advertisement changes',
    before: buildL2Advertisement('x'),
    after: buildL2Advertisement('x', { interfaces: ['eth0'] }),
    needsReload: true,
  },
  {
    name: 'a Node reports a heartbeat',
    before: buildReadyNode('then'),
    after: buildReadyNode('now'),
    needsReload: false,
  },
  {
    name: 'the addresses of a Node change',
    before: buildReadyNode('then'),
    after: buildReadyNode('then', [{ type: 'InternalIP', address: '10.0.0.1' }]),
    needsReload: true,
  },
  {
    name: 'a Node becomes NetworkUnavailable',
    before: buildNodeObject('n1'),
    after: buildNodeObject('n1', {}, { conditions: [{ type: 'NetworkUnavailable', status: 'True' }] }),
    needsReload: true,
  },
  {
    name: 'the data of a Secret changes',
    before: buildCoreObject('Secret', 's', { data: { password: 'YQ==' } }),
    after: buildCoreObject('Secret', 's', { data: {} }),
    needsReload: true,
  },
  {
    name: 'a pool is created in the wrong namespace',
    before: null,
    after: buildMetallbObject('IPAddressPool', 'a', {}, { namespace: 'default' }),
    needsReload: true,
  },
]
for (const { name, before, after, needsReload } of CHANGES) {
  test(`the loaded configuration ${needsReload ? 'needs a reload' : 'needs no reload'} when ${name}`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    if (before) assert.equal(configuration.apply({ type: 'applied', object: before }), true)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'applied', object: after }), true)
    assert.equal(configuration.needsReload, needsReload)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'deleted', object: after }), true)
    assert.equal(configuration.needsReload, true)
  })
}

const UNRELATED_OBJECTS: Readonly<{ name: string; object: KubeObject }>[] = [
  { name: 'a Service', object: buildCoreObject('Service', 'web') },
  { name: 'a Secret in another namespace', object: buildCoreObject('Secret', 's', {}, { namespace: 'default' }) },
  { name: 'a ServiceL2Status', object: buildMetallbObject('ServiceL2Status', 'l2-x', {}) },
  { name: 'a ConfigurationState', object: buildMetallbObject('ConfigurationState', 'controller', {}) },
]
for (const { name, object } of UNRELATED_OBJECTS) {
  test(`ConfigStore does not treat ${name} as configuration`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'applied', object }), false)
    assert.equal(configuration.needsReload, false)
  })
}

/** Invalid objects that an API server can hold because they were written without a schema or under a different one. */
const SCHEMA_VIOLATIONS: Readonly<{ name: string; object: KubeObject; field: string }>[] = [
  {
    name: 'a pool without spec',
    object: { ...buildMetallbObject('IPAddressPool', 'z', {}), spec: null },
    field: 'spec',
  },
  {
    name: 'a pool whose addresses are a string instead of a list',
    object: buildMetallbObject('IPAddressPool', 'z', { addresses: '192.0.2.0/24' }),
    field: 'spec.addresses',
  },
  {
    name: 'a pool address that is a number',
    object: buildMetallbObject('IPAddressPool', 'z', { addresses: [7] }),
    field: 'spec.addresses[0]',
  },
  {
    name: 'a list of pool names that contains null',
    object: buildL2Advertisement('z', { ipAddressPools: [null] }),
    field: 'spec.ipAddressPools[0]',
  },
  { name: 'a spec that is a list', object: buildMetallbObject('L2Advertisement', 'z', []), field: 'spec' },
  { name: 'a holdTime that is a number', object: buildPeerObject('z', { holdTime: 90 }), field: 'spec.holdTime' },
  {
    name: 'matchLabels that are a list',
    object: buildBgpAdvertisement('z', { serviceSelectors: [{ matchLabels: ['a'] }] }),
    field: 'spec.serviceSelectors[0].matchLabels',
  },
  {
    name: 'communities that are a map',
    object: buildMetallbObject('Community', 'z', { communities: { vip: '1:2' } }),
    field: 'spec.communities',
  },
  {
    name: 'a BFD interval that is a string',
    object: buildBfdProfile('z', { receiveInterval: 'fast' }),
    field: 'spec.receiveInterval',
  },
]
const listErrors = ({ problems }: ConfigStore) => problems.filter(({ severity }) => severity === 'error')

for (const { name, object, field } of SCHEMA_VIOLATIONS) {
  test(`ConfigStore reports a schema error and keeps the last valid configuration for ${name}`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    configuration.apply({ type: 'applied', object: a })
    assert.ok(configuration.reload())
    const { model } = configuration
    configuration.apply({ type: 'applied', object })
    assert.equal(configuration.needsReload, true)
    assert.ok(configuration.reload())
    assert.deepEqual(
      listErrors(configuration).map((problem) => [problem.object.name, problem.field]),
      [['z', field]],
    )
    // The model also lists the pending pools, which are not compared.
    const inUse = { ...configuration.model, pendingPools: [] }
    assert.deepEqual(inUse, model, 'the last valid configuration stays in use')
    configuration.apply({ type: 'applied', object: structuredClone(object) })
    assert.equal(configuration.needsReload, false)
    configuration.apply({ type: 'deleted', object })
    assert.ok(configuration.reload())
    assert.deepEqual(configuration.problems, [])
  })
}

test('ConfigStore treats null fields as unset and ignores a malformed status', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const object = buildPoolObject('z', ['192.0.2.0/24'], { autoAssign: null, serviceAllocation: null })
  configuration.apply({ type: 'applied', object: { ...object, status: 'full' } })
  assert.ok(configuration.reload())
  assert.deepEqual(configuration.problems, [])
  assert.equal(configuration.model?.pools[0]?.autoAssign, true)
})

test('ConfigStore.getUid returns the uid of an object until the object is deleted', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const ref = { kind: 'BGPPeer', namespace: NAMESPACE, name: 'tor' }
  const tor = buildPeerObject('tor')
  const object = { ...tor, metadata: { ...tor.metadata, uid: 'u' } }
  assert.equal(configuration.getUid(ref), undefined)
  configuration.apply({ type: 'applied', object })
  assert.equal(configuration.getUid(ref), 'u')
  assert.equal(configuration.getUid({ ...ref, name: 'spine' }), undefined)
  configuration.apply({ type: 'applied', object: { ...object, spec: { myASN: 'many' } } })
  assert.equal(configuration.getUid(ref), 'u', 'the uid is also available while the object is invalid')
  configuration.apply({ type: 'deleted', object })
  assert.equal(configuration.getUid(ref), undefined)
})

function applyAndReload(configuration: ConfigStore, ...objects: readonly KubeObject[]) {
  for (const object of objects) configuration.apply({ type: 'applied', object })
  return configuration.reload()
}

test('ConfigStore applies Node changes to the active configuration and its advertisements while the pools are invalid', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const listAdvertisingNodes = () => [...(configuration.model?.l2ByPool.get('a')?.[0]?.nodes ?? [])].toSorted()
  assert.ok(applyAndReload(configuration, a, buildL2Advertisement('x'), buildNodeObject('n1')))
  const object = SCHEMA_VIOLATIONS[0]?.object
  assert(object)
  applyAndReload(configuration, object, buildPoolObject('b', ['198.51.100.0/24']))

  const excluded = buildNodeObject('n1', { 'node.kubernetes.io/exclude-from-external-load-balancers': '' })
  assert.ok(applyAndReload(configuration, excluded, buildNodeObject('n2')))
  assert.equal(configuration.model?.nodes.get('n1')?.excluded, true)
  assert.deepEqual(listAdvertisingNodes(), ['n1', 'n2'])
  assert.deepEqual(
    configuration.model?.pools.map(({ name }) => name),
    ['a'],
    'the pools are those of the last valid configuration',
  )
  assert.deepEqual(
    listErrors(configuration).map((problem) => problem.object.name),
    ['z'],
  )
})

const buildTorPeer = (name: string, label: string) =>
  buildPeerObject(name, { peerAddress: '10.0.0.1', nodeSelectors: [{ matchLabels: { [label]: 'y' } }] })

test('ConfigStore applies the exclusion of a Node while the labels of another Node cause a peer conflict', () => {
  const configuration = new ConfigStore(NAMESPACE)
  assert.ok(
    applyAndReload(
      configuration,
      buildTorPeer('t1', 'a'),
      buildTorPeer('t2', 'b'),
      buildNodeObject('n1', { a: 'y' }),
      buildNodeObject('n2', { b: 'y' }),
    ),
  )

  // Both peers now select n2.
  applyAndReload(configuration, buildNodeObject('n2', { a: 'y', b: 'y' }))
  assert.equal(listErrors(configuration).length, 1)

  assert.ok(
    applyAndReload(
      configuration,
      buildNodeObject('n1', { a: 'y', 'node.kubernetes.io/exclude-from-external-load-balancers': '' }),
    ),
  )
  assert.equal(configuration.model?.nodes.get('n1')?.excluded, true)
  assert.equal(configuration.model?.peers.length, 2)
})

test('ConfigStore builds no configuration from Nodes alone if the pools have never been valid', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const object = SCHEMA_VIOLATIONS[0]?.object
  assert(object)
  configuration.apply({ type: 'applied', object })
  configuration.apply({ type: 'applied', object: buildNodeObject('n1') })
  assert.equal(configuration.reload(), null)
})

const NODES = [buildNodeObject('n1'), buildNodeObject('n2')]
const VALID_OBJECTS = [
  a,
  buildL2Advertisement('all'),
  buildBgpAdvertisement('all'),
  buildPeerObject('tor', { nodeSelectors: [buildHostnameSelector('n1')] }),
]
const invalidSelector = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }

/**
 * Each case has an invalid object, the expected warning if a valid configuration existed before, and the expected
 * warning if none did.
 */
const STALE_PART_CASES: Readonly<{
  name: string
  invalid: KubeObject
  staleMessage: string
  unavailableMessage: string
}>[] = [
  {
    name: 'pool',
    invalid: buildPoolObject('b', []),
    staleMessage: 'The last valid pools stay in use',
    unavailableMessage: 'No pools are in use',
  },
  {
    name: 'L2Advertisement',
    invalid: buildL2Advertisement('z', invalidSelector),
    staleMessage: 'The last valid Layer 2 configuration stays in use',
    unavailableMessage: 'Nothing is announced on Layer 2',
  },
  {
    name: 'BGPAdvertisement',
    invalid: buildBgpAdvertisement('z', invalidSelector),
    staleMessage: 'The last valid BGP configuration stays in use',
    unavailableMessage: 'Nothing is announced by BGP',
  },
  {
    name: 'BGPPeer for one node',
    invalid: buildPeerObject('tor', { nodeSelectors: [buildHostnameSelector('n1')], bfdProfile: 'none' }),
    staleMessage: 'The last valid BGP configuration on n1 stays in use',
    unavailableMessage: 'Nothing is announced by BGP on n1',
  },
]
for (const { name, invalid, staleMessage, unavailableMessage } of STALE_PART_CASES) {
  const part = getConfigPart(invalid) ?? 'pools'
  test(`ConfigStore warns about an invalid ${name} and returns a blocking error only if there is no last valid version`, () => {
    const first = () => configuration.problems[0]?.message
    let configuration = new ConfigStore(NAMESPACE)
    assert.equal(configuration.getBlockingError({ node: 'n1', parts: [part] }), '', 'nothing has been loaded yet')
    applyAndReload(configuration, ...VALID_OBJECTS, ...NODES)
    applyAndReload(configuration, invalid)
    assert.deepEqual(
      [first(), configuration.getBlockingError({ node: 'n1', parts: [part] })],
      [`${staleMessage}, because of an error.`, null],
    )

    configuration = new ConfigStore(NAMESPACE)
    applyAndReload(configuration, ...VALID_OBJECTS, ...NODES, invalid)
    assert.equal(first(), `${unavailableMessage}, because of an error.`)
    assert.match(
      configuration.getBlockingError({ node: 'n1', parts: [part] }) ?? '',
      new RegExp(`^${invalid.kind} ${invalid.metadata.name} `),
    )
    const others = (['pools', 'layer2', 'bgp'] as const).filter((other) => other !== part)
    assert.deepEqual(
      others.map((other) => configuration.getBlockingError({ node: 'n1', parts: [other] })),
      [null, null],
    )
    assert.equal(configuration.getBlockingError({ node: 'n2' }) === null, name === 'BGPPeer for one node')
  })
}

test('ConfigStore.restoreLastGood preserves the metallb.io/replaces annotations of pools and peers', () => {
  const objects = [
    buildNodeObject('n1'),
    a,
    withReplacesAnnotation(buildPoolObject('b', ['192.0.2.0/25']), 'a'),
    buildPeerObject('p'),
    withReplacesAnnotation(buildPeerObject('q'), 'p'),
  ]
  const [first, next] = [new ConfigStore(NAMESPACE), new ConfigStore(NAMESPACE)]
  for (const object of objects) first.apply({ type: 'applied', object })
  for (const object of [buildNodeObject('n1'), buildPoolObject('a', ['x']), buildPeerObject('p', { myASN: 0 })]) {
    next.apply({ type: 'applied', object })
  }
  const { pools } = first.reload() ?? {}
  next.restoreLastGood(runToCompletion(serializeLastGoodConfig(first.lastGood)))
  assert.deepEqual(next.reload()?.pools, pools)
  assert.deepEqual(
    next.model?.peers.map(({ name }) => name),
    ['q'],
  )
})

test('ConfigStore parses only the Node that has changed', () => {
  const store = new ConfigStore(NAMESPACE)
  for (const name of ['n1', 'n2']) store.apply({ type: 'applied', object: buildNodeObject(name) })
  const unchanged = store.reload()?.nodes.get('n1') ?? assert.fail()
  store.apply({ type: 'applied', object: buildNodeObject('n2', { zone: 'b' }) })
  const nodes = store.reload()?.nodes
  assert.equal(nodes?.get('n1'), unchanged)
  assert.equal(nodes?.get('n2')?.labels['zone'], 'b')
})
