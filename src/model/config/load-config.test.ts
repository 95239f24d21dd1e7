// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assert as check, constantFrom, jsonValue, property, record, shuffledSubarray } from 'fast-check'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
  buildCoreObject,
  buildHostnameSelector,
  buildL2Advertisement,
  buildMetallbObject,
  buildNamespaceObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  loadTestConfig,
  NAMESPACE,
  summarizeProblem,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseEndpointSlice } from '../service/endpoint-slice.ts'
import { parseService } from '../service/service.ts'
import { loadConfig } from './load-config.ts'

const otherNamespace = { namespace: 'default' }
const buildBgpExtras = (data: unknown, meta: object = {}) => buildCoreObject('ConfigMap', 'bgpextras', { data }, meta)

const CASES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  { name: 'loadConfig accepts an empty configuration', objects: [], expected: [] },
  {
    name: 'loadConfig rejects a pool in another namespace',
    objects: [buildMetallbObject('IPAddressPool', 'a', { addresses: [] }, otherNamespace)],
    expected: ['IPAddressPool/a metadata.namespace wrongNamespace'],
  },
  {
    name: 'loadConfig rejects every metallb.io configuration kind in another namespace',
    objects: ['BGPPeer', 'BFDProfile', 'Community', 'BGPAdvertisement', 'L2Advertisement'].map((kind) =>
      buildMetallbObject(kind, 'a', {}, otherNamespace),
    ),
    expected: [
      'BFDProfile/a metadata.namespace wrongNamespace',
      'BGPAdvertisement/a metadata.namespace wrongNamespace',
      'BGPPeer/a metadata.namespace wrongNamespace',
      'Community/a metadata.namespace wrongNamespace',
      'L2Advertisement/a metadata.namespace wrongNamespace',
    ],
  },
  {
    name: 'loadConfig ignores metallb.io status objects',
    objects: [
      buildMetallbObject('ServiceL2Status', 'l2-x', {}, otherNamespace),
      buildMetallbObject('ConfigurationState', 'controller', {}),
    ],
    expected: [],
  },
  {
    name: 'loadConfig ignores other API groups and kinds',
    objects: [
      { ...buildPoolObject('a', []), apiVersion: 'example.com/v1' },
      buildCoreObject('Pod', 'p'),
      { ...buildCoreObject('Secret', 's'), apiVersion: 'x/v1' },
    ],
    expected: [],
  },
  {
    name: 'bgpextras',
    objects: [buildBgpExtras({ extras: 'ip forwarding' })],
    expected: ['ConfigMap/bgpextras data.extras bgpExtrasUnsupported'],
  },
  { name: 'loadConfig accepts an empty bgpextras ConfigMap', objects: [buildBgpExtras({ extras: '' })], expected: [] },
  { name: 'loadConfig accepts a bgpextras ConfigMap without data', objects: [buildBgpExtras(undefined)], expected: [] },
  {
    name: 'loadConfig ignores a bgpextras ConfigMap in another namespace',
    objects: [buildBgpExtras({ extras: 'x' }, otherNamespace)],
    expected: [],
  },
  {
    name: 'loadConfig ignores other ConfigMaps',
    objects: [buildCoreObject('ConfigMap', 'metallb-excludel2', { data: { extras: 'x' } })],
    expected: [],
  },
  {
    name: 'loadConfig accepts a missing spec where it is optional',
    objects: ['BFDProfile', 'Community', 'BGPAdvertisement', 'L2Advertisement'].map((kind) => {
      const { spec: _, ...object } = buildMetallbObject(kind, 'a', {})
      return object
    }),
    expected: [],
  },
]
for (const { name, objects, expected } of CASES) {
  test(name, () => {
    const { model, problems } = loadTestConfig(...objects)
    assert.deepEqual(problems.map(summarizeProblem), expected)
    assert.equal(model === null, expected.length > 0)
  })
}

test('loadConfig reports errors in several objects, sorted by object', () => {
  const { problems } = loadTestConfig(
    buildPoolObject('b', ['x']),
    buildPeerObject('p', { myASN: 0 }),
    buildPoolObject('a', []),
    buildBgpAdvertisement('z', { communities: ['nope'] }),
  )
  assert.deepEqual(problems.map(summarizeProblem), [
    'transient BGPAdvertisement/z spec.communities[0] unknownCommunity',
    'BGPPeer/p spec.myASN missingMyAsn',
    'IPAddressPool/a spec.addresses noAddresses',
    'IPAddressPool/b spec.addresses[0] invalidAddress',
  ])
})

test('loadConfig returns a usable model when there are only warnings', () => {
  const { model, problems } = loadTestConfig(buildL2Advertisement('a', { ipAddressPools: ['ghost'] }))
  assert.equal(problems.length, 1)
  assert.ok(model)
})

test('loadConfig does not report a reference to an invalid pool as unknown', () => {
  const { problems } = loadTestConfig(buildPoolObject('a', ['x']), buildL2Advertisement('l', { ipAddressPools: ['a'] }))
  assert.deepEqual(problems.map(summarizeProblem), ['IPAddressPool/a spec.addresses[0] invalidAddress'])
})

/** A valid configuration with every kind of object. BROKEN adds nearly every kind of error to it. */
const VALID: readonly KubeObject[] = [
  buildNodeObject('n2', { zone: 'b' }),
  buildNodeObject('n1', { zone: 'a' }),
  buildNamespaceObject('web', { team: 'a' }),
  buildNamespaceObject('db', { team: 'a' }),
  buildCoreObject('Secret', 'bgp', { stringData: { password: 'x' } }),
  buildPoolObject('a', ['192.0.2.0/28', '2001:db8::/64'], {
    serviceAllocation: { namespaceSelectors: [{ matchLabels: { team: 'a' } }] },
  }),
  buildPoolObject('b', ['198.51.100.1-198.51.100.9']),
  buildPeerObject('tor', { passwordSecret: { name: 'bgp' }, bfdProfile: 'fast' }),
  buildPeerObject('spine', { peerAddress: '192.0.2.253' }),
  buildBfdProfile('fast'),
  buildCommunity('c', { name: 'gold', value: '1:1' }),
  buildL2Advertisement('same'),
  buildL2Advertisement('also'),
  buildL2Advertisement('eth', { interfaces: ['eth0'], nodeSelectors: [buildHostnameSelector('n1')] }),
  buildBgpAdvertisement('one', { communities: ['gold'] }),
  buildBgpAdvertisement('two', { peers: ['spine', 'ghost'], ipAddressPools: ['b', 'c'] }),
]
const BROKEN: readonly KubeObject[] = [
  ...VALID,
  buildPoolObject('overlapping', ['192.0.2.0/24', '192.0.2.1/32', 'x']),
  buildPoolObject('inside', ['192.0.2.4/30']),
  buildPeerObject('conflicting', { holdTime: '1s', bfdProfile: 'nope' }),
  buildPeerObject('enemy', { nodeSelectors: [buildHostnameSelector('n1')] }),
  buildCommunity('d', { name: 'gold', value: '1:2' }, { name: 'tin', value: 'x' }),
  buildBgpAdvertisement('three', { localPref: 7, communities: ['lead', 'tin'], aggregationLength: 8 }),
  buildBgpAdvertisement('four', { localPref: 9, asPrepend: { count: 1, asn: 64501 } }),
  buildMetallbObject('BFDProfile', 'fast', {}, otherNamespace),
]
for (const { name, objects } of [
  { name: 'valid', objects: VALID },
  { name: 'broken', objects: BROKEN },
] as const) {
  test(`loadConfig returns the same result for any object order of a ${name} configuration`, async () => {
    const expected = loadTestConfig(...objects)
    assert.equal(expected.model === null, name === 'broken')
    await check(
      property(shuffledSubarray([...objects], { minLength: objects.length }), (shuffled) => {
        const loaded = loadTestConfig(...shuffled)
        assert.deepEqual(loaded, expected)
        assert.deepEqual([...(loaded.model?.nodes.keys() ?? [])], [...(expected.model?.nodes.keys() ?? [])])
        assert.deepEqual([...(loaded.model?.l2ByPool.get('b') ?? [])], [...(expected.model?.l2ByPool.get('b') ?? [])])
      }),
    )
  })
}

test('parsing core Kubernetes objects with arbitrary content never throws', async () => {
  const section = jsonValue({ maxDepth: 4 })
  const sections = record({
    spec: section,
    status: section,
    data: section,
    stringData: section,
    type: section,
    endpoints: section,
  })
  const referring = buildPeerObject('p', { passwordSecret: { name: 'x' } })

  await check(
    property(sections, constantFrom('x', 'bgpextras'), (content, name) => {
      const kinds = ['Node', 'Namespace', 'Secret', 'ConfigMap'].map((kind) => buildCoreObject(kind, name, content))
      assert.ok(loadTestConfig(referring, ...kinds).problems.every(({ message }) => message.length > 0))
      parseService(buildCoreObject('Service', name, content), { fillDefaults: true })
      parseEndpointSlice(
        buildCoreObject('EndpointSlice', name, content, { labels: { 'kubernetes.io/service-name': 'x' } }),
      )
    }),
  )
})

test('loadConfig loads 100 nodes, 20 advertisements of each kind and 20 peers', () => {
  const objects = [
    buildPoolObject('a', ['10.0.0.0/16']),
    ...Array.from({ length: 100 }, (_, i) => buildNodeObject(`n${i}`)),
  ]
  for (let i = 0; i < 20; i++) {
    objects.push(
      buildBgpAdvertisement(`b${i}`),
      buildL2Advertisement(`l${i}`),
      buildPeerObject(`p${i}`, { peerAddress: `192.0.2.${i}` }),
    )
  }
  assert.ok(loadTestConfig(...objects).model)
})

test('loadConfig returns the parsable objects despite an error, including advertisements without pools', () => {
  const objects = [
    buildPoolObject('good', ['192.0.2.0/24']),
    buildPoolObject('bad', []),
    buildL2Advertisement('all'),
    buildL2Advertisement('none', { ipAddressPools: ['x'] }),
  ]
  const { model, l2: attached, problems } = loadConfig(objects, { namespace: NAMESPACE })
  assert.deepEqual(problems.map(({ code }) => code).toSorted(), ['noAddresses', 'unknownPool'])
  assert.deepEqual(
    attached.map(({ advertisement, pools }) => [advertisement.name, pools.map(({ name }) => name)]),
    [
      ['all', ['bad', 'good']],
      ['none', []],
    ],
  )
  assert.equal(model.poolIndex.find({ family: 'ipv4', bits: 0xc0000201n })?.name, 'good')
  assert.equal(loadTestConfig(...objects).model, null)
})

test('loadConfig suggests the pool that an advertisement misspells', () => {
  const advertisement = buildL2Advertisement('two', { ipAddressPools: ['tow'] })

  const { problems } = loadTestConfig(buildPoolObject('two', ['192.0.2.0/28']), advertisement)

  assert.equal(
    problems.find(({ code }) => code === 'unknownPool')?.message,
    'There is no IPAddressPool tow, so this entry has no effect. Did you mean two?',
  )
})
