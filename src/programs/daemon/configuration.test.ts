// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  bgp,
  core,
  host,
  l2,
  metallb,
  NAMESPACE,
  namespace,
  node,
  peer,
  pool,
  profile,
  replacing,
} from '../../../test/model/objects.ts'
import { Metrics } from '../../lib/metrics.ts'
import type { KubeObject } from '../../lib/object.ts'
import { partOf } from '../../model/reach.ts'
import { registerClientMetrics } from './client-metrics.ts'
import { Configuration } from './configuration.ts'
import { textOf } from './last-valid.ts'
import { summaryOf } from './problem-log.ts'

const a = pool('a', ['192.0.2.0/24'])
const ready = (time: string, addresses: object[] = []) =>
  node('n1', {}, { addresses, conditions: [{ type: 'Ready', status: 'True', lastHeartbeatTime: time }] })
const labelled = (object: KubeObject, labels: Record<string, string>): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, labels },
})
const renewed = (object: KubeObject): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, resourceVersion: '2', annotations: { note: 'x' } },
})

const CHANGES: [name: string, before: KubeObject | null, after: KubeObject, matters: boolean][] = [
  ['a pool is created', null, a, true],
  ['a pool is applied again unchanged', a, structuredClone(a), false],
  ['the status counters of a pool change', a, { ...a, status: { assignedIPv4: 1 } }, false],
  ['the resourceVersion and an unrelated annotation of a pool change', a, renewed(a), false],
  ['the metallb.io/replaces annotation of a pool changes', a, replacing(a, 'b'), true],
  ['the addresses of a pool change', a, pool('a', ['192.0.2.0/25']), true],
  ['the labels of a pool change', a, labelled(a, { tier: 'web' }), true],
  ['an L2Advertisement changes', l2('x'), l2('x', { interfaces: ['eth0'] }), true],
  ['a Node reports a heartbeat', ready('then'), ready('now'), false],
  ['the addresses of a Node change', ready('then'), ready('then', [{ type: 'InternalIP', address: '10.0.0.1' }]), true],
  ['the labels of a Node change', node('n1'), node('n1', { rack: '7' }), true],
  [
    'a Node becomes NetworkUnavailable',
    node('n1'),
    node('n1', {}, { conditions: [{ type: 'NetworkUnavailable', status: 'True' }] }),
    true,
  ],
  ['the labels of a Namespace change', namespace('x'), namespace('x', { team: 'a' }), true],
  [
    'the data of a Secret changes',
    core('Secret', 's', { data: { password: 'YQ==' } }),
    core('Secret', 's', { data: {} }),
    true,
  ],
  ['a pool is created in the wrong namespace', null, metallb('IPAddressPool', 'a', {}, { namespace: 'default' }), true],
]
for (const [name, before, after, matters] of CHANGES) {
  test(`ConfigStore ${matters ? 'needs a reload' : 'needs no reload'} when ${name}`, () => {
    const configuration = new Configuration(NAMESPACE)
    if (before) assert.equal(configuration.apply({ type: 'applied', object: before }), true)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'applied', object: after }), true)
    assert.equal(configuration.stale, matters)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'deleted', object: after }), true)
    assert.equal(configuration.stale, true)
  })
}

const OTHERS: [name: string, object: KubeObject][] = [
  ['a Service', core('Service', 'web')],
  ['a Secret in another namespace', core('Secret', 's', {}, { namespace: 'default' })],
  ['a ServiceL2Status', metallb('ServiceL2Status', 'l2-x', {})],
  ['a ConfigurationState', metallb('ConfigurationState', 'controller', {})],
]
for (const [name, object] of OTHERS) {
  test(`ConfigStore does not treat ${name} as configuration`, () => {
    const configuration = new Configuration(NAMESPACE)
    configuration.reload()
    assert.equal(configuration.apply({ type: 'applied', object }), false)
    assert.equal(configuration.stale, false)
  })
}

/** Invalid objects that an API server can hold because they were written without a schema or under a different one. */
const MISTAKES: [name: string, object: KubeObject, field: string][] = [
  ['a pool without spec', { ...metallb('IPAddressPool', 'z', {}), spec: null }, 'spec'],
  [
    'a pool whose addresses are a string instead of a list',
    metallb('IPAddressPool', 'z', { addresses: '192.0.2.0/24' }),
    'spec.addresses',
  ],
  ['a pool address that is a number', metallb('IPAddressPool', 'z', { addresses: [7] }), 'spec.addresses[0]'],
  ['a list of pool names that contains null', l2('z', { ipAddressPools: [null] }), 'spec.ipAddressPools[0]'],
  ['a spec that is a list', metallb('L2Advertisement', 'z', []), 'spec'],
  ['a holdTime that is a number', peer('z', { holdTime: 90 }), 'spec.holdTime'],
  [
    'matchLabels that are a list',
    bgp('z', { serviceSelectors: [{ matchLabels: ['a'] }] }),
    'spec.serviceSelectors[0].matchLabels',
  ],
  ['communities that are a map', metallb('Community', 'z', { communities: { vip: '1:2' } }), 'spec.communities'],
  ['a BFD interval that is a string', profile('z', { receiveInterval: 'fast' }), 'spec.receiveInterval'],
]
const errorsOf = ({ problems }: Configuration) => problems.filter(({ severity }) => severity === 'error')

for (const [name, object, field] of MISTAKES) {
  test(`ConfigStore reports a schema error and keeps the last valid configuration for ${name}`, () => {
    const configuration = new Configuration(NAMESPACE)
    configuration.apply({ type: 'applied', object: a })
    assert.ok(configuration.reload())
    const { model } = configuration
    configuration.apply({ type: 'applied', object })
    assert.equal(configuration.stale, true)
    assert.ok(configuration.reload())
    assert.deepEqual(
      errorsOf(configuration).map((problem) => [problem.object.name, problem.field]),
      [['z', field]],
    )
    // The model also lists the pending pools, which are not compared.
    const inUse = { ...configuration.model, heldPools: [] }
    assert.deepEqual(inUse, model, 'the last valid configuration stays in use')
    configuration.apply({ type: 'applied', object: structuredClone(object) })
    assert.equal(configuration.stale, false)
    configuration.apply({ type: 'deleted', object })
    assert.ok(configuration.reload())
    assert.deepEqual(configuration.problems, [])
  })
}

test('ConfigStore treats null fields as unset and ignores a malformed status', () => {
  const configuration = new Configuration(NAMESPACE)
  const object = pool('z', ['192.0.2.0/24'], { autoAssign: null, serviceAllocation: null })
  configuration.apply({ type: 'applied', object: { ...object, status: 'full' } })
  assert.ok(configuration.reload())
  assert.deepEqual(configuration.problems, [])
  assert.equal(configuration.model?.pools[0]?.autoAssign, true)
})

test('ConfigStore.getUid returns the uid of an object until the object is deleted', () => {
  const configuration = new Configuration(NAMESPACE)
  const ref = { kind: 'BGPPeer', namespace: NAMESPACE, name: 'tor' }
  const tor = peer('tor')
  const object = { ...tor, metadata: { ...tor.metadata, uid: 'u' } }
  assert.equal(configuration.uidOf(ref), undefined)
  configuration.apply({ type: 'applied', object })
  assert.equal(configuration.uidOf(ref), 'u')
  assert.equal(configuration.uidOf({ ...ref, name: 'spine' }), undefined)
  configuration.apply({ type: 'applied', object: { ...object, spec: { myASN: 'many' } } })
  assert.equal(configuration.uidOf(ref), 'u', 'the uid is also available while the object is invalid')
  configuration.apply({ type: 'deleted', object })
  assert.equal(configuration.uidOf(ref), undefined)
})

function take(configuration: Configuration, ...objects: readonly KubeObject[]) {
  for (const object of objects) configuration.apply({ type: 'applied', object })
  return configuration.reload()
}

test('ConfigStore applies Node changes to the model and its advertisements while the pools are invalid', () => {
  const configuration = new Configuration(NAMESPACE)
  const adsFor = () => [...(configuration.model?.l2ByPool.get('a')?.[0]?.nodes ?? [])].toSorted()
  assert.ok(take(configuration, a, l2('x'), node('n1')))
  const [, object] = MISTAKES[0] ?? []
  assert(object)
  take(configuration, object, pool('b', ['198.51.100.0/24']))

  const excluded = node('n1', { 'node.kubernetes.io/exclude-from-external-load-balancers': '' })
  assert.ok(take(configuration, excluded, node('n2')))
  assert.equal(configuration.model?.nodes.get('n1')?.excluded, true)
  assert.deepEqual(adsFor(), ['n1', 'n2'])
  assert.deepEqual(
    configuration.model?.pools.map(({ name }) => name),
    ['a'],
    'the pools are those of the last valid configuration',
  )
  assert.deepEqual(
    errorsOf(configuration).map((problem) => problem.object.name),
    ['z'],
  )
})

const torFor = (name: string, label: string) =>
  peer(name, { peerAddress: '10.0.0.1', nodeSelectors: [{ matchLabels: { [label]: 'y' } }] })

test('ConfigStore applies the exclusion of a Node while the labels of another Node cause a peer conflict', () => {
  const configuration = new Configuration(NAMESPACE)
  assert.ok(take(configuration, torFor('t1', 'a'), torFor('t2', 'b'), node('n1', { a: 'y' }), node('n2', { b: 'y' })))
  take(configuration, node('n2', { a: 'y', b: 'y' }))
  assert.equal(errorsOf(configuration).length, 1)
  assert.ok(take(configuration, node('n1', { a: 'y', 'node.kubernetes.io/exclude-from-external-load-balancers': '' })))
  assert.equal(configuration.model?.nodes.get('n1')?.excluded, true)
  assert.equal(configuration.model?.peers.length, 2)
})

test('ConfigStore builds no model from Nodes alone if the pools were never valid', () => {
  const configuration = new Configuration(NAMESPACE)
  const [, object] = MISTAKES[0] ?? []
  assert(object)
  configuration.apply({ type: 'applied', object })
  configuration.apply({ type: 'applied', object: node('n1') })
  assert.equal(configuration.reload(), null)
})

const NODES = [node('n1'), node('n2')]
const SOUND = [a, l2('all'), bgp('all'), peer('tor', { nodeSelectors: [host('n1')] })]
const odd = { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Equals' }] }] }

/**
 * Each case has an invalid object, the expected warning if a valid configuration existed before, and the expected
 * warning if none did.
 */
const HELD: [name: string, wrong: KubeObject, stays: string, lacks: string][] = [
  ['pool', pool('b', []), 'the pools stay as they were', 'no pools are in use'],
  ['L2Advertisement', l2('z', odd), 'Layer 2 stays as it was', 'nothing is announced on Layer 2'],
  ['BGPAdvertisement', bgp('z', odd), 'BGP stays as it was', 'nothing is announced by BGP'],
  [
    'BGPPeer for one node',
    peer('tor', { nodeSelectors: [host('n1')], bfdProfile: 'none' }),
    'BGP on n1 stays as it was',
    'nothing is announced by BGP on n1',
  ],
]
for (const [name, wrong, stays, lacks] of HELD) {
  const part = partOf(wrong) ?? 'pools'
  test(`ConfigStore warns about an invalid ${name} and returns a blocking error only if there is no last valid version`, () => {
    const first = () => configuration.problems[0]?.message
    let configuration = new Configuration(NAMESPACE)
    assert.equal(configuration.obstacle('n1', [part]), '', 'nothing has been loaded yet')
    take(configuration, ...SOUND, ...NODES)
    take(configuration, wrong)
    assert.deepEqual([first(), configuration.obstacle('n1', [part])], [`${stays}, because of an error`, null])

    configuration = new Configuration(NAMESPACE)
    take(configuration, ...SOUND, ...NODES, wrong)
    assert.equal(first(), `${lacks}, because of an error`)
    assert.match(configuration.obstacle('n1', [part]) ?? '', new RegExp(`^${wrong.kind} ${wrong.metadata.name} `))
    const others = (['pools', 'layer2', 'bgp'] as const).filter((other) => other !== part)
    assert.deepEqual(
      others.map((other) => configuration.obstacle('n1', [other])),
      [null, null],
    )
    assert.equal(configuration.obstacle('n2') === null, name === 'BGPPeer for one node')
  })
}

test('ConfigStore.restoreLastGood preserves the metallb.io/replaces annotations of pools and peers', () => {
  const objects = [node('n1'), a, replacing(pool('b', ['192.0.2.0/25']), 'a'), peer('p'), replacing(peer('q'), 'p')]
  const [first, next] = [new Configuration(NAMESPACE), new Configuration(NAMESPACE)]
  for (const object of objects) first.apply({ type: 'applied', object })
  for (const object of [node('n1'), pool('a', ['x']), peer('p', { myASN: 0 })]) next.apply({ type: 'applied', object })
  const { pools } = first.reload() ?? {}
  next.recall(textOf(first.valid))
  assert.deepEqual(next.reload()?.pools, pools)
  assert.deepEqual(
    next.model?.peers.map(({ name }) => name),
    ['q'],
  )
})

/** Each case has a name, an invalid object, and the components whose ConfigurationState reports the error. */
const CONCERNED: readonly (readonly [string, KubeObject, string])[] = [
  ['a BGPPeer that selects one node', peer('p', { bfdProfile: 'none', nodeSelectors: [host('n2')] }), 'n2'],
  ['the schema of a BGPPeer that selects one node', peer('p', { myASN: 'x', nodeSelectors: [host('n2')] }), 'n2'],
  ['a BGPPeer that selects no node', peer('p', { bfdProfile: 'none', nodeSelectors: [host('n9')] }), ''],
  ['a BGPPeer that selects all nodes', peer('p', { bfdProfile: 'none' }), 'n1 n2'],
  ['a BGPAdvertisement that selects one node', bgp('x', { communities: ['none'], nodeSelectors: [host('n1')] }), 'n1'],
  [
    'an L2Advertisement, which affects all nodes',
    l2('x', { ipAddressPools: ['a', 'a'], nodeSelectors: [host('n1')] }),
    'n1 n2',
  ],
  ['a pool', pool('b', ['x']), 'controller n1 n2'],
]
for (const [name, wrong, expected] of CONCERNED) {
  test(`ConfigStore reports to the affected components only: error in ${name}`, () => {
    const configuration = new Configuration(NAMESPACE)
    for (const object of [node('n1'), node('n2'), a, wrong]) configuration.apply({ type: 'applied', object })
    configuration.reload()
    const concerned = [null, 'n1', 'n2'].filter((one) => summaryOf(configuration.problemsOf(one)) !== '')
    assert.equal(concerned.map((one) => one ?? 'controller').join(' '), expected)
    const isStale = (of: object) => {
      const metrics = new Metrics()
      registerClientMetrics(metrics, { errors: () => 0, configuration, ...of })
      return /config_stale_bool 1$/m.test(metrics.render())
    }
    assert.deepEqual(
      ['n1', 'n2'].filter((one) => isStale({ node: one })),
      concerned.filter(Boolean),
    )
    assert.ok(isStale({}), 'the controller sets the stale-config metric for every error')
  })
}
