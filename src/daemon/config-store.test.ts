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
  buildNamespaceObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
  withReplacesAnnotation,
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { MetricRegistry } from '../lib/metric-registry.ts'
import { getConfigPart } from '../model/error-scope.ts'
import { registerClientMetrics } from './client-metrics.ts'
import { ConfigStore } from './config-store.ts'
import { serializeLastGoodConfig } from './last-good-codec.ts'
import { formatErrorSummary } from './problem-logger.ts'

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

const CHANGES: [name: string, before: KubeObject | null, after: KubeObject, matters: boolean][] = [
  ['a pool is created', null, a, true],
  ['a pool is applied again unchanged', a, structuredClone(a), false],
  ['the status counters of a pool change', a, { ...a, status: { assignedIPv4: 1 } }, false],
  ['the resourceVersion and an unrelated annotation of a pool change', a, withNewVersion(a), false],
  ['the metallb.io/replaces annotation of a pool changes', a, withReplacesAnnotation(a, 'b'), true],
  ['the addresses of a pool change', a, buildPoolObject('a', ['192.0.2.0/25']), true],
  ['the labels of a pool change', a, withLabels(a, { tier: 'web' }), true],
  ['an L2Advertisement changes', buildL2Advertisement('x'), buildL2Advertisement('x', { interfaces: ['eth0'] }), true],
  ['a Node reports a heartbeat', buildReadyNode('then'), buildReadyNode('now'), false],
  [
    'the addresses of a Node change',
    buildReadyNode('then'),
    buildReadyNode('then', [{ type: 'InternalIP', address: '10.0.0.1' }]),
    true,
  ],
  ['the labels of a Node change', buildNodeObject('n1'), buildNodeObject('n1', { rack: '7' }), true],
  [
    'a Node becomes NetworkUnavailable',
    buildNodeObject('n1'),
    buildNodeObject('n1', {}, { conditions: [{ type: 'NetworkUnavailable', status: 'True' }] }),
    true,
  ],
  ['the labels of a Namespace change', buildNamespaceObject('x'), buildNamespaceObject('x', { team: 'a' }), true],
  [
    'the data of a Secret changes',
    buildCoreObject('Secret', 's', { data: { password: 'YQ==' } }),
    buildCoreObject('Secret', 's', { data: {} }),
    true,
  ],
  [
    'a pool is created in the wrong namespace',
    null,
    buildMetallbObject('IPAddressPool', 'a', {}, { namespace: 'default' }),
    true,
  ],
]
for (const [name, before, after, needsReload] of CHANGES) {
  test(`ConfigStore ${needsReload ? 'needs a reload' : 'needs no reload'} when ${name}`, () => {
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

const UNRELATED_OBJECTS: [name: string, object: KubeObject][] = [
  ['a Service', buildCoreObject('Service', 'web')],
  ['a Secret in another namespace', buildCoreObject('Secret', 's', {}, { namespace: 'default' })],
  ['a ServiceL2Status', buildMetallbObject('ServiceL2Status', 'l2-x', {})],
  ['a ConfigurationState', buildMetallbObject('ConfigurationState', 'controller', {})],
]
for (const [name, object] of UNRELATED_OBJECTS) {
  test(`ConfigStore does not treat ${name} as configuration`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'applied', object }), false)
    assert.equal(configuration.needsReload, false)
  })
}

/** Invalid objects that an API server can hold because they were written without a schema or under a different one. */
const SCHEMA_VIOLATIONS: [name: string, object: KubeObject, field: string][] = [
  ['a pool without spec', { ...buildMetallbObject('IPAddressPool', 'z', {}), spec: null }, 'spec'],
  [
    'a pool whose addresses are a string instead of a list',
    buildMetallbObject('IPAddressPool', 'z', { addresses: '192.0.2.0/24' }),
    'spec.addresses',
  ],
  [
    'a pool address that is a number',
    buildMetallbObject('IPAddressPool', 'z', { addresses: [7] }),
    'spec.addresses[0]',
  ],
  [
    'a list of pool names that contains null',
    buildL2Advertisement('z', { ipAddressPools: [null] }),
    'spec.ipAddressPools[0]',
  ],
  ['a spec that is a list', buildMetallbObject('L2Advertisement', 'z', []), 'spec'],
  ['a holdTime that is a number', buildPeerObject('z', { holdTime: 90 }), 'spec.holdTime'],
  [
    'matchLabels that are a list',
    buildBgpAdvertisement('z', { serviceSelectors: [{ matchLabels: ['a'] }] }),
    'spec.serviceSelectors[0].matchLabels',
  ],
  [
    'communities that are a map',
    buildMetallbObject('Community', 'z', { communities: { vip: '1:2' } }),
    'spec.communities',
  ],
  ['a BFD interval that is a string', buildBfdProfile('z', { receiveInterval: 'fast' }), 'spec.receiveInterval'],
]
const listErrors = ({ problems }: ConfigStore) => problems.filter(({ severity }) => severity === 'error')

for (const [name, object, field] of SCHEMA_VIOLATIONS) {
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

test('ConfigStore applies Node changes to the model and its advertisements while the pools are invalid', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const listAdvertisingNodes = () => [...(configuration.model?.l2ByPool.get('a')?.[0]?.nodes ?? [])].toSorted()
  assert.ok(applyAndReload(configuration, a, buildL2Advertisement('x'), buildNodeObject('n1')))
  const [, object] = SCHEMA_VIOLATIONS[0] ?? []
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

test('ConfigStore builds no model from Nodes alone if the pools were never valid', () => {
  const configuration = new ConfigStore(NAMESPACE)
  const [, object] = SCHEMA_VIOLATIONS[0] ?? []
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
const STALE_PART_CASES: [name: string, wrong: KubeObject, stays: string, lacks: string][] = [
  ['pool', buildPoolObject('b', []), 'the last valid pools stay in use', 'no pools are in use'],
  [
    'L2Advertisement',
    buildL2Advertisement('z', invalidSelector),
    'the last valid Layer 2 configuration stays in use',
    'nothing is announced on Layer 2',
  ],
  [
    'BGPAdvertisement',
    buildBgpAdvertisement('z', invalidSelector),
    'the last valid BGP configuration stays in use',
    'nothing is announced by BGP',
  ],
  [
    'BGPPeer for one node',
    buildPeerObject('tor', { nodeSelectors: [buildHostnameSelector('n1')], bfdProfile: 'none' }),
    'the last valid BGP configuration on n1 stays in use',
    'nothing is announced by BGP on n1',
  ],
]
for (const [name, invalid, staleMessage, unavailableMessage] of STALE_PART_CASES) {
  const part = getConfigPart(invalid) ?? 'pools'
  test(`ConfigStore warns about an invalid ${name} and returns a blocking error only if there is no last valid version`, () => {
    const first = () => configuration.problems[0]?.message
    let configuration = new ConfigStore(NAMESPACE)
    assert.equal(configuration.getBlockingError('n1', [part]), '', 'nothing has been loaded yet')
    applyAndReload(configuration, ...VALID_OBJECTS, ...NODES)
    applyAndReload(configuration, invalid)
    assert.deepEqual(
      [first(), configuration.getBlockingError('n1', [part])],
      [`${staleMessage}, because of an error`, null],
    )

    configuration = new ConfigStore(NAMESPACE)
    applyAndReload(configuration, ...VALID_OBJECTS, ...NODES, invalid)
    assert.equal(first(), `${unavailableMessage}, because of an error`)
    assert.match(
      configuration.getBlockingError('n1', [part]) ?? '',
      new RegExp(`^${invalid.kind} ${invalid.metadata.name} `),
    )
    const others = (['pools', 'layer2', 'bgp'] as const).filter((other) => other !== part)
    assert.deepEqual(
      others.map((other) => configuration.getBlockingError('n1', [other])),
      [null, null],
    )
    assert.equal(configuration.getBlockingError('n2') === null, name === 'BGPPeer for one node')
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
  for (const object of [buildNodeObject('n1'), buildPoolObject('a', ['x']), buildPeerObject('p', { myASN: 0 })])
    next.apply({ type: 'applied', object })
  const { pools } = first.reload() ?? {}
  next.restoreLastGood(serializeLastGoodConfig(first.lastGood))
  assert.deepEqual(next.reload()?.pools, pools)
  assert.deepEqual(
    next.model?.peers.map(({ name }) => name),
    ['q'],
  )
})

/** Each case has a name, an invalid object, and the components whose ConfigurationState reports the error. */
const REPORTER_CASES: readonly (readonly [string, KubeObject, string])[] = [
  [
    'a BGPPeer that selects one node',
    buildPeerObject('p', { bfdProfile: 'none', nodeSelectors: [buildHostnameSelector('n2')] }),
    'n2',
  ],
  [
    'the schema of a BGPPeer that selects one node',
    buildPeerObject('p', { myASN: 'x', nodeSelectors: [buildHostnameSelector('n2')] }),
    'n2',
  ],
  [
    'a BGPPeer that selects no node',
    buildPeerObject('p', { bfdProfile: 'none', nodeSelectors: [buildHostnameSelector('n9')] }),
    '',
  ],
  ['a BGPPeer that selects all nodes', buildPeerObject('p', { bfdProfile: 'none' }), 'n1 n2'],
  [
    'a BGPAdvertisement that selects one node',
    buildBgpAdvertisement('x', { communities: ['none'], nodeSelectors: [buildHostnameSelector('n1')] }),
    'n1',
  ],
  [
    'an L2Advertisement, which affects all nodes',
    buildL2Advertisement('x', { ipAddressPools: ['a', 'a'], nodeSelectors: [buildHostnameSelector('n1')] }),
    'n1 n2',
  ],
  ['a pool', buildPoolObject('b', ['x']), 'controller n1 n2'],
]
for (const [name, invalid, expected] of REPORTER_CASES) {
  test(`ConfigStore reports to the affected components only: error in ${name}`, () => {
    const configuration = new ConfigStore(NAMESPACE)
    for (const object of [buildNodeObject('n1'), buildNodeObject('n2'), a, invalid])
      configuration.apply({ type: 'applied', object })
    configuration.reload()
    const reporters = [null, 'n1', 'n2'].filter(
      (nodeName) => formatErrorSummary(configuration.listReportedProblems(nodeName)) !== '',
    )
    assert.equal(reporters.map((nodeName) => nodeName ?? 'controller').join(' '), expected)
    const isStale = (overrides: object) => {
      const metrics = new MetricRegistry()
      registerClientMetrics(metrics, { getErrorCount: () => 0, configuration, ...overrides })
      return /config_stale_bool 1$/m.test(metrics.render())
    }
    assert.deepEqual(
      ['n1', 'n2'].filter((nodeName) => isStale({ node: nodeName })),
      reporters.filter(Boolean),
    )
    assert.ok(isStale({}), 'the controller sets the stale-config metric for every error')
  })
}
