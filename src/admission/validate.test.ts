// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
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
import { createWebhookRoute } from '../controller/webhooks/routes.ts'
import type { KubeApi } from '../kube/api.ts'
import { KubeError } from '../kube/api.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { PEER_V1BETA1 } from '../model/convert-peer.ts'

type Operation = 'CREATE' | 'UPDATE' | 'DELETE'

/** Creates a fake API server that lists the objects in pages of two and records the requests. */
function createFakeApi(objects: readonly KubeObject[], requests: string[] = []): KubeApi {
  return {
    async request({ path, query = {} }) {
      const plural = path.split('/').at(-1) ?? ''
      requests.push(plural)
      const all = objects.filter(({ kind }) => `${kind.toLowerCase().replace(/y$/, 'ie')}s` === plural)
      const start = Number(query['continue'] ?? 0)
      const next = start + 2 < all.length ? { continue: String(start + 2) } : {}
      return { metadata: { resourceVersion: '1', ...next }, items: all.slice(start, start + 2) }
    },
    async *stream() {},
    close() {},
  }
}

type WebhookCall = Readonly<{
  objects: readonly KubeObject[]
  operation: Operation
  object: KubeObject
  requests?: string[]
  isUnauthenticated?: true
}>

/** Calls the admission webhook and returns the denial's codes and message, the warnings and the log output. */
async function callWebhook({ objects, operation, object, requests = [], isUnauthenticated }: WebhookCall) {
  const lines: string[] = []
  const log = createLog('all', (line) => lines.push(line))
  const context = { api: createFakeApi(objects, requests), namespace: NAMESPACE, log, getImpactWarnings: () => [] }
  const route = createWebhookRoute('/x', !isUnauthenticated, context)
  assert.ok(route.review === 'admission')
  const { metadata, kind } = object
  const before = objects.find((other) => other.kind === kind && other.metadata.name === metadata.name) ?? null
  const request = {
    uid: 'u',
    operation,
    object: operation === 'DELETE' ? null : object,
    oldObject: operation === 'CREATE' ? null : before,
  }
  const { denial, warnings } = await route.decide(request, async (work) => work())
  const codes = denial?.causes.map(({ reason, field }) => `${field} ${reason}`) ?? []
  return { codes, message: denial?.message ?? '', warnings, log: lines.join('') }
}

const inWrongNamespace = (object: KubeObject): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, namespace: 'default' },
})
const A = '192.0.2.0/28'
const B = '192.0.2.16/28'
const n1 = { nodeSelectors: [buildHostnameSelector('n1')] }
const n2 = { nodeSelectors: [buildHostnameSelector('n2')] }
const NODES = [buildNodeObject('n1'), buildNodeObject('n2')]
const OTHER_PEER = { peerAddress: '192.0.2.253' }

const SPEAKER_LABELS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const buildSpeakerPod = (labels: Record<string, string>, phase = 'Running') =>
  buildCoreObject('Pod', 'speaker', { spec: { nodeName: 'n1' }, status: { phase } }, { labels })
const NEW_POOL = withReplacesAnnotation(buildPoolObject('b', [A]), 'a')
const OVERLAP = ['spec.addresses[0] poolOverlap']

type TestCase = readonly [string, readonly KubeObject[], Operation, KubeObject, readonly string[]]

/**
 * Each case has a name, the existing objects, the operation, the object, and the `field code` of each expected denial
 * cause.
 */
const CASES: readonly TestCase[] = [
  // metallb.io/replaces
  [
    'admits a pool that replaces an overlapping one',
    [buildPoolObject('a', [A]), buildSpeakerPod(SPEAKER_LABELS)],
    'CREATE',
    NEW_POOL,
    [],
  ],
  ['admits the replaced pool after its replacement', [NEW_POOL], 'CREATE', buildPoolObject('a', [A]), []],
  [
    'denies removing the replaces annotation while the pools overlap',
    [buildPoolObject('a', [A]), NEW_POOL],
    'UPDATE',
    buildPoolObject('b', [A]),
    OVERLAP,
  ],
  [
    'admits a peer that replaces one with the same address',
    [buildPeerObject('p'), ...NODES],
    'CREATE',
    withReplacesAnnotation(buildPeerObject('q'), 'p'),
    [],
  ],
  [
    'admits the replaced peer after its replacement',
    [withReplacesAnnotation(buildPeerObject('q'), 'p')],
    'CREATE',
    buildPeerObject('p'),
    [],
  ],
  [
    "denies a replacement while a speaker from MetalLB's manifests runs",
    [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' })],
    'CREATE',
    NEW_POOL,
    OVERLAP,
  ],
  [
    "admits a replacement if MetalLB's speaker Pod has terminated",
    [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' }, 'Failed')],
    'CREATE',
    NEW_POOL,
    [],
  ],
  [
    "denies a replacement while a speaker from MetalLB's chart runs",
    [
      withReplacesAnnotation(buildPeerObject('q'), 'p'),
      ...NODES,
      buildSpeakerPod({ 'app.kubernetes.io/component': 'speaker' }),
    ],
    'CREATE',
    buildPeerObject('p'),
    ['spec.peerAddress peersShareAddress'],
  ],
  // IPAddressPool
  ['admits the first pool', [], 'CREATE', buildPoolObject('a', [A]), []],
  ['admits a pool that overlaps no other', [buildPoolObject('a', [A])], 'CREATE', buildPoolObject('b', [B]), []],
  [
    'denies a pool that overlaps another',
    [buildPoolObject('a', [A])],
    'CREATE',
    buildPoolObject('b', [A]),
    ['spec.addresses[0] poolOverlap'],
  ],
  [
    'denies a pool that overlaps one whose name sorts later',
    [buildPoolObject('z', [A])],
    'CREATE',
    buildPoolObject('b', [A]),
    ['spec.addresses[0] poolOverlap'],
  ],
  [
    'denies growing a pool into another',
    [buildPoolObject('a', [A]), buildPoolObject('b', [B])],
    'UPDATE',
    buildPoolObject('a', ['192.0.2.0/24']),
    ['spec.addresses[0] poolOverlap'],
  ],
  [
    'admits shrinking a pool',
    [buildPoolObject('a', [A]), buildPoolObject('b', [B])],
    'UPDATE',
    buildPoolObject('a', ['192.0.2.0/29']),
    [],
  ],
  [
    'does not compare a pool with its previous version',
    [buildPoolObject('a', [A])],
    'UPDATE',
    buildPoolObject('a', [A], { autoAssign: false }),
    [],
  ],
  ['denies a pool without addresses', [], 'CREATE', buildPoolObject('a', []), ['spec.addresses noAddresses']],
  [
    'denies a malformed address and a reversed range',
    [],
    'CREATE',
    buildPoolObject('a', ['x', '192.0.2.9-192.0.2.1']),
    ['spec.addresses[0] invalidAddress', 'spec.addresses[1] reversedRange'],
  ],
  [
    'denies a range that mixes IP families',
    [],
    'CREATE',
    buildPoolObject('a', ['192.0.2.1-2001:db8::1']),
    ['spec.addresses[0] mixedRange'],
  ],
  [
    'denies a pool in the wrong namespace',
    [],
    'CREATE',
    inWrongNamespace(buildPoolObject('a', [A])),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'admits updating a pool that is already in the wrong namespace',
    [inWrongNamespace(buildPoolObject('a', [A]))],
    'UPDATE',
    inWrongNamespace(buildPoolObject('a', ['x'])),
    [],
  ],
  [
    'admits deleting a pool that an advertisement uses',
    [buildPoolObject('a', [A]), buildL2Advertisement('l', { ipAddressPools: ['a'] })],
    'DELETE',
    buildPoolObject('a', [A]),
    [],
  ],
  [
    "admits shrinking a pool below an advertisement's aggregation length",
    [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('x', { aggregationLength: 24 })],
    'UPDATE',
    buildPoolObject('a', [A]),
    [],
  ],
  [
    'admits a pool although two others already overlap',
    [buildPoolObject('a', [A]), buildPoolObject('b', [A])],
    'CREATE',
    buildPoolObject('c', [B]),
    [],
  ],
  [
    'admits fixing one of two overlapping pools',
    [buildPoolObject('a', [A]), buildPoolObject('b', [A])],
    'UPDATE',
    buildPoolObject('b', [B]),
    [],
  ],
  [
    'admits a label change on an invalid pool',
    [buildPoolObject('a', ['x'])],
    'UPDATE',
    buildPoolObject('a', ['x'], {}, { l: 'v' }),
    [],
  ],
  [
    'denies addresses of the wrong type',
    [],
    'CREATE',
    buildMetallbObject('IPAddressPool', 'a', { addresses: 'x' }),
    ['spec.addresses schema'],
  ],
  // L2Advertisement
  [
    'admits an advertisement of an existing pool',
    [buildPoolObject('a', [A])],
    'CREATE',
    buildL2Advertisement('l', { ipAddressPools: ['a'] }),
    [],
  ],
  ['admits an advertisement of a missing pool', [], 'CREATE', buildL2Advertisement('l', { ipAddressPools: ['a'] }), []],
  [
    'denies listing a pool twice',
    [],
    'CREATE',
    buildL2Advertisement('l', { ipAddressPools: ['a', 'a'] }),
    ['spec.ipAddressPools[1] duplicateEntry'],
  ],
  [
    'denies an invalid node selector',
    [],
    'CREATE',
    buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { 'a b': 'c' } }] }),
    ['spec.nodeSelectors[0].matchLabels["a b"] invalidSelector'],
  ],
  [
    'denies an advertisement in the wrong namespace',
    [],
    'CREATE',
    inWrongNamespace(buildL2Advertisement('l')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BGPAdvertisement
  [
    'admits a valid advertisement',
    [buildPoolObject('a', [A]), buildPeerObject('p')],
    'CREATE',
    buildBgpAdvertisement('x', { peers: ['p'] }),
    [],
  ],
  [
    'denies an aggregation that is wider than the pool',
    [buildPoolObject('a', ['192.168.2.240-192.168.2.250'])],
    'CREATE',
    buildBgpAdvertisement('x', { aggregationLength: 24 }),
    ['spec.aggregationLength aggregationExceedsPool'],
  ],
  [
    'denies a different localPref for the same routes',
    [buildPoolObject('a', [A]), buildBgpAdvertisement('x', { localPref: 100 })],
    'CREATE',
    buildBgpAdvertisement('y', { localPref: 50 }),
    ['spec.localPref localPrefConflict'],
  ],
  [
    'admits a different localPref on disjoint nodes',
    [...NODES, buildPoolObject('a', [A]), buildBgpAdvertisement('x', { localPref: 100, ...n1 })],
    'CREATE',
    buildBgpAdvertisement('y', { localPref: 50, ...n2 }),
    [],
  ],
  [
    'admits a community alias that does not exist yet',
    [],
    'CREATE',
    buildBgpAdvertisement('x', { communities: ['vip'] }),
    [],
  ],
  [
    'denies an invalid community value',
    [],
    'CREATE',
    buildBgpAdvertisement('x', { communities: ['65536:1'] }),
    ['spec.communities[0] invalidCommunity'],
  ],
  [
    "denies prepending the peer's ASN",
    [buildPeerObject('p')],
    'CREATE',
    buildBgpAdvertisement('x', { asPrepend: { count: 2, asn: 64501 } }),
    ['spec.asPrepend.asn prependsPeerAsn'],
  ],
  [
    'admits prepending the ASN of a peer on other nodes',
    [...NODES, buildPeerObject('p', n1)],
    'CREATE',
    buildBgpAdvertisement('x', { asPrepend: { count: 2, asn: 64501 }, ...n2 }),
    [],
  ],
  [
    'leaves the check for BFD echo mode with IPv6 to the reconcilers',
    [
      buildPoolObject('a', ['2001:db8::/64']),
      buildPeerObject('p', { bfdProfile: 'e' }),
      buildBfdProfile('e', { echoMode: true }),
    ],
    'CREATE',
    buildBgpAdvertisement('x'),
    [],
  ],
  [
    'denies an advertisement in the wrong namespace',
    [],
    'CREATE',
    inWrongNamespace(buildBgpAdvertisement('x')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BGPPeer
  ['admits a valid peer', NODES, 'CREATE', buildPeerObject('p'), []],
  [
    'admits peers with different local ASNs on one node',
    [...NODES, buildPeerObject('p')],
    'CREATE',
    buildPeerObject('q', { ...OTHER_PEER, myASN: 1, routerID: '192.0.2.1' }),
    [],
  ],
  [
    'denies two peers with the same address',
    [...NODES, buildPeerObject('p')],
    'CREATE',
    buildPeerObject('q'),
    ['spec.peerAddress peersShareAddress'],
  ],
  [
    'admits two peers with the same address on different nodes',
    [...NODES, buildPeerObject('p', n1)],
    'CREATE',
    buildPeerObject('q', n2),
    [],
  ],
  [
    'denies two peers with the same address on the same node',
    [...NODES, buildPeerObject('p', n1)],
    'CREATE',
    buildPeerObject('q', n1),
    ['spec.peerAddress peersShareAddress'],
  ],
  [
    'admits two peers with the same address and different ports',
    [...NODES, buildPeerObject('p')],
    'CREATE',
    buildPeerObject('q', { peerPort: 1179 }),
    [],
  ],
  [
    'denies changing a peer to the address of another',
    [...NODES, buildPeerObject('p'), buildPeerObject('q', OTHER_PEER)],
    'UPDATE',
    buildPeerObject('q'),
    ['spec.peerAddress peersShareAddress'],
  ],
  [
    'admits references to a BFD profile and a Secret that do not exist yet',
    [],
    'CREATE',
    buildPeerObject('p', { bfdProfile: 'x', passwordSecret: { name: 's' } }),
    [],
  ],
  ['denies a missing myASN', [], 'CREATE', buildPeerObject('p', { myASN: 0 }), ['spec.myASN missingMyAsn']],
  [
    'denies setting both peerASN and dynamicASN',
    [],
    'CREATE',
    buildPeerObject('p', { dynamicASN: 'external' }),
    ['spec.dynamicASN conflictingPeerAsn'],
  ],
  [
    'denies a hold time of 1 s',
    [],
    'CREATE',
    buildPeerObject('p', { holdTime: '1s' }),
    ['spec.holdTime invalidHoldTime'],
  ],
  [
    'still validates a peer that sets disableMP',
    [],
    'CREATE',
    inWrongNamespace(buildPeerObject('p', { disableMP: true })),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'denies setting both password and passwordSecret',
    [],
    'CREATE',
    buildPeerObject('p', { password: 'x', passwordSecret: { name: 's' } }),
    ['spec.password conflictingPassword'],
  ],
  ['admits a v1beta1 peer', NODES, 'CREATE', { ...buildPeerObject('p'), apiVersion: PEER_V1BETA1 }, []],
  [
    'denies a v1beta1 peer with the address of another',
    [...NODES, buildPeerObject('p')],
    'CREATE',
    { ...buildPeerObject('q'), apiVersion: PEER_V1BETA1 },
    ['spec.peerAddress peersShareAddress'],
  ],
  ['admits deleting a peer', [buildPeerObject('p')], 'DELETE', buildPeerObject('p'), []],
  [
    'admits a peer although existing peers violate the current schema',
    [
      buildPeerObject('p', { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Exists', values: null }] }] }),
      buildPeerObject('r', { myASN: 'x' }),
    ],
    'CREATE',
    buildPeerObject('q', OTHER_PEER),
    [],
  ],
  // Community
  ['admits a valid community alias', [], 'CREATE', buildCommunity('c', { name: 'vip', value: '64512:100' }), []],
  [
    'denies a duplicate alias',
    [buildCommunity('c', { name: 'vip', value: '64512:100' })],
    'CREATE',
    buildCommunity('d', { name: 'vip', value: '64512:200' }),
    ['spec.communities[0].name duplicateCommunity'],
  ],
  [
    'denies an alias with an invalid value',
    [],
    'CREATE',
    buildCommunity('c', { name: 'vip', value: '1:2:3' }),
    ['spec.communities[0].value invalidCommunity'],
  ],
  [
    'denies a Community in the wrong namespace',
    [],
    'CREATE',
    inWrongNamespace(buildCommunity('c')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BFDProfile
  ['admits a valid profile', [], 'CREATE', buildBfdProfile('fast', { receiveInterval: 100 }), []],
  [
    'denies a receiveInterval that is out of range',
    [],
    'CREATE',
    buildBfdProfile('fast', { receiveInterval: 1 }),
    ['spec.receiveInterval schema'],
  ],
  [
    'denies a profile in the wrong namespace',
    [],
    'CREATE',
    inWrongNamespace(buildBfdProfile('fast')),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'admits deleting an unused profile',
    [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'slow' })],
    'DELETE',
    buildBfdProfile('fast'),
    [],
  ],
  [
    'denies deleting a profile that a peer uses',
    [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'fast' })],
    'DELETE',
    buildBfdProfile('fast'),
    ['metadata.name bfdProfileInUse'],
  ],
]
for (const [name, objects, operation, object, expected] of CASES) {
  test(`webhook for ${operation} ${object.kind} ${name}`, async () => {
    const { codes, message, log } = await callWebhook({ objects, operation, object })
    assert.deepEqual(codes, expected)
    const outcome = expected.length === 0 ? 'admitted' : 'refused'
    const isBgp = !['IPAddressPool', 'L2Advertisement'].includes(object.kind)
    assert.ok(log.includes(`"msg":"${isBgp ? 'bgp ' : ''}object ${outcome}"`), log)
    if (expected.length > 0) assert.ok(log.includes(JSON.stringify(message)), log)
  })
}

for (const [name, objects, operation, object, expected] of CASES) {
  test(`webhook reveals nothing about other objects to an unauthenticated caller (case: ${operation} ${object.kind} ${name})`, async () => {
    const requests: string[] = []
    const sameObject = objects.filter(
      ({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name,
    )
    const response = await callWebhook({ objects, operation, object, requests, isUnauthenticated: true })
    assert.deepEqual(response, await callWebhook({ objects: sameObject, operation, object, isUnauthenticated: true }))
    assert.deepEqual([requests, response.log], [[], ''])
    assert.ok(
      response.codes.every((code) => expected.includes(code)),
      `unexpected denial causes: ${response.codes.join()}`,
    )
  })
}

/** Each case has a name, the existing objects, the operation, the object, and the complete denial message. */
const MESSAGE_CASES: readonly (readonly [string, readonly KubeObject[], Operation, KubeObject, string])[] = [
  [
    'both overlapping pools',
    [buildPoolObject('a', [A])],
    'CREATE',
    buildPoolObject('b', [A]),
    'IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a; every address may be in one pool only once; if b replaces a, give b the annotation metallb.io/replaces: a (poolOverlap)',
  ],
  [
    'the fix for the new object, whichever name sorts later',
    [buildPeerObject('z')],
    'CREATE',
    buildPeerObject('a'),
    'BGPPeer z spec.peerAddress: BGPPeer z connects to 192.0.2.254 port 179 from the same nodes, and so does BGPPeer a; keep one of them, or give them nodeSelectors that share no node; if a replaces z, give a the annotation metallb.io/replaces: z (peersShareAddress)',
  ],
  [
    "the nodes on which MetalLB's speakers still run",
    [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' })],
    'CREATE',
    NEW_POOL,
    `IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a; every address may be in one pool only once; the annotation metallb.io/replaces does not help while MetalLB's speakers run (on n1) (poolOverlap)`,
  ],
  [
    'both pools that replace each other',
    [buildPoolObject('a', [B]), NEW_POOL],
    'UPDATE',
    withReplacesAnnotation(buildPoolObject('a', [B]), 'b'),
    'IPAddressPool a metadata.annotations["metallb.io/replaces"]: IPAddressPools a and b replace each other; remove the annotation from the one that will be deleted (invalidReplaces); 1 more of the kind invalidReplaces',
  ],
  [
    'the BFD profile and the peer that uses it',
    [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'fast' })],
    'DELETE',
    buildBfdProfile('fast'),
    'BFDProfile fast metadata.name: it cannot be deleted while BGPPeer p uses it (spec.bfdProfile); change that first (bfdProfileInUse)',
  ],
  [
    'the first of several problems and counts the rest',
    [],
    'CREATE',
    buildPoolObject('a', ['x', 'y', '192.0.2.9-192.0.2.1']),
    'IPAddressPool a spec.addresses[0]: "x" is neither a prefix nor a range; write 192.0.2.0/24 or 192.0.2.10-192.0.2.20 (invalidAddress); 2 more of the kind invalidAddress, reversedRange',
  ],
]
for (const [name, objects, operation, object, expectedMessage] of MESSAGE_CASES) {
  test(`webhook denial message names ${name}`, async () => {
    assert.equal((await callWebhook({ objects, operation, object })).message, expectedMessage)
  })
}

test('webhook returns warnings to the client that wrote the object', async () => {
  const object = buildBgpAdvertisement('x', { localPref: 7, peers: ['p', 'lost'] })
  const { warnings } = await callWebhook({ objects: [buildPeerObject('p')], operation: 'CREATE', object })
  assert.deepEqual(
    warnings.map((warning) => warning.replace(/^.*\((\w+)\)$/, '$1')),
    ['unknownPeer', 'localPrefOnEbgp'],
  )
  const disabled = await callWebhook({
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { disableMP: true }),
  })
  assert.deepEqual(disabled.warnings, [
    "disable mp is deprecated and has no effect since it's the default behavior now",
  ])
})

test('webhook lists Nodes only when the decision depends on them', async () => {
  const requests: string[] = []
  await callWebhook({
    objects: [...NODES, buildPeerObject('p')],
    operation: 'CREATE',
    object: buildPeerObject('q', OTHER_PEER),
    requests,
  })
  assert.deepEqual(requests, ['bgppeers'])
  requests.length = 0
  await callWebhook({
    objects: [...NODES, buildNodeObject('n3'), buildPeerObject('p', n1)],
    operation: 'CREATE',
    object: buildPeerObject('q', n2),
    requests,
  })
  assert.deepEqual(requests, ['bgppeers', 'nodes', 'nodes'])
})

test('webhook fails the request instead of deciding when the API server is unavailable', async () => {
  const error = new KubeError({ code: 'unavailable', status: 0, retryAfterMs: null }, 'nobody answers')
  const api = { ...createFakeApi([]), request: () => Promise.reject(error) }
  const log = createLog('none')
  const route = createWebhookRoute('/x', true, { api, namespace: NAMESPACE, log, getImpactWarnings: () => [] })
  assert.ok(route.review === 'admission')
  const request = { uid: 'u', operation: 'CREATE', object: buildPoolObject('a', [A]), oldObject: null } as const
  const requests = route.decide(request, async (work) => work())
  await assert.rejects(requests, error)
})

test('conversion webhook converts BGPPeers in both directions and rejects other kinds and versions', async () => {
  const context = { api: createFakeApi([]), namespace: NAMESPACE, log: createLog('none'), getImpactWarnings: () => [] }
  const route = createWebhookRoute('/convert', false, context)
  assert.ok(route.review === 'conversion')
  const convert = (desiredApiVersion: string, objects: readonly KubeObject[]) =>
    route.decide({ uid: 'u', apiVersion: 'apiextensions.k8s.io/v1', desiredApiVersion, objects })
  const object = buildPeerObject('p', { vrf: 'red' })
  const down = convert('metallb.io/v1beta1', [object, { ...buildPeerObject('q'), apiVersion: PEER_V1BETA1 }])
  assert.ok(down.ok)
  assert.deepEqual(convert('metallb.io/v1beta2', down.objects.map(asObject)), {
    ok: true,
    objects: [object, buildPeerObject('q')],
  })
  assert.equal(convert('metallb.io/v2', [object]).ok, false)
  assert.equal(convert('metallb.io/v1beta1', [buildPoolObject('a', [A])]).ok, false)
})

function asObject(value: unknown): KubeObject {
  return JSON.parse(JSON.stringify(value))
}
