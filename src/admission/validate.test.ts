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
import { BGP_PEER_API_V1BETA1 } from '../model/peer/convert-bgp-peer-version.ts'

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
  const context = { api: createFakeApi(objects, requests), namespace: NAMESPACE, log }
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

type TestCase = Readonly<{
  name: string
  objects: readonly KubeObject[]
  operation: Operation
  object: KubeObject
  expected: readonly string[]
}>

/**
 * Each case has a name, the existing objects, the operation, the object, and the `field code` of each expected denial
 * cause.
 */
const CASES: readonly TestCase[] = [
  // metallb.io/replaces
  {
    name: 'admits a pool that replaces an overlapping one',
    objects: [buildPoolObject('a', [A]), buildSpeakerPod(SPEAKER_LABELS)],
    operation: 'CREATE',
    object: NEW_POOL,
    expected: [],
  },
  {
    name: 'admits the replaced pool after its replacement',
    objects: [NEW_POOL],
    operation: 'CREATE',
    object: buildPoolObject('a', [A]),
    expected: [],
  },
  {
    name: 'denies removing the replaces annotation while the pools overlap',
    objects: [buildPoolObject('a', [A]), NEW_POOL],
    operation: 'UPDATE',
    object: buildPoolObject('b', [A]),
    expected: OVERLAP,
  },
  {
    name: 'admits a peer that replaces one with the same address',
    objects: [buildPeerObject('p'), ...NODES],
    operation: 'CREATE',
    object: withReplacesAnnotation(buildPeerObject('q'), 'p'),
    expected: [],
  },
  {
    name: 'admits the replaced peer after its replacement',
    objects: [withReplacesAnnotation(buildPeerObject('q'), 'p')],
    operation: 'CREATE',
    object: buildPeerObject('p'),
    expected: [],
  },
  {
    name: "denies a replacement while a speaker from MetalLB's manifests runs",
    objects: [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' })],
    operation: 'CREATE',
    object: NEW_POOL,
    expected: OVERLAP,
  },
  {
    name: "admits a replacement if MetalLB's speaker Pod has terminated",
    objects: [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' }, 'Failed')],
    operation: 'CREATE',
    object: NEW_POOL,
    expected: [],
  },
  {
    name: "denies a replacement while a speaker from MetalLB's chart runs",
    objects: [
      withReplacesAnnotation(buildPeerObject('q'), 'p'),
      ...NODES,
      buildSpeakerPod({ 'app.kubernetes.io/component': 'speaker' }),
    ],
    operation: 'CREATE',
    object: buildPeerObject('p'),
    expected: ['spec.peerAddress peersShareAddress'],
  },
  // IPAddressPool
  { name: 'admits the first pool', objects: [], operation: 'CREATE', object: buildPoolObject('a', [A]), expected: [] },
  {
    name: 'admits a pool that overlaps no other',
    objects: [buildPoolObject('a', [A])],
    operation: 'CREATE',
    object: buildPoolObject('b', [B]),
    expected: [],
  },
  {
    name: 'denies a pool that overlaps another',
    objects: [buildPoolObject('a', [A])],
    operation: 'CREATE',
    object: buildPoolObject('b', [A]),
    expected: ['spec.addresses[0] poolOverlap'],
  },
  {
    name: 'denies a pool that overlaps one whose name sorts later',
    objects: [buildPoolObject('z', [A])],
    operation: 'CREATE',
    object: buildPoolObject('b', [A]),
    expected: ['spec.addresses[0] poolOverlap'],
  },
  {
    name: 'denies growing a pool into another',
    objects: [buildPoolObject('a', [A]), buildPoolObject('b', [B])],
    operation: 'UPDATE',
    object: buildPoolObject('a', ['192.0.2.0/24']),
    expected: ['spec.addresses[0] poolOverlap'],
  },
  {
    name: 'admits shrinking a pool',
    objects: [buildPoolObject('a', [A]), buildPoolObject('b', [B])],
    operation: 'UPDATE',
    object: buildPoolObject('a', ['192.0.2.0/29']),
    expected: [],
  },
  {
    name: 'does not compare a pool with its previous version',
    objects: [buildPoolObject('a', [A])],
    operation: 'UPDATE',
    object: buildPoolObject('a', [A], { autoAssign: false }),
    expected: [],
  },
  {
    name: 'denies a pool without addresses',
    objects: [],
    operation: 'CREATE',
    object: buildPoolObject('a', []),
    expected: ['spec.addresses noAddresses'],
  },
  {
    name: 'denies a malformed address and a reversed range',
    objects: [],
    operation: 'CREATE',
    object: buildPoolObject('a', ['x', '192.0.2.9-192.0.2.1']),
    expected: ['spec.addresses[0] invalidAddress', 'spec.addresses[1] reversedRange'],
  },
  {
    name: 'denies a range that mixes IP families',
    objects: [],
    operation: 'CREATE',
    object: buildPoolObject('a', ['192.0.2.1-2001:db8::1']),
    expected: ['spec.addresses[0] mixedRange'],
  },
  {
    name: 'denies a pool in the wrong namespace',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildPoolObject('a', [A])),
    expected: ['metadata.namespace wrongNamespace'],
  },
  {
    name: 'admits updating a pool that is already in the wrong namespace',
    objects: [inWrongNamespace(buildPoolObject('a', [A]))],
    operation: 'UPDATE',
    object: inWrongNamespace(buildPoolObject('a', ['x'])),
    expected: [],
  },
  {
    name: 'admits deleting a pool that an advertisement uses',
    objects: [buildPoolObject('a', [A]), buildL2Advertisement('l', { ipAddressPools: ['a'] })],
    operation: 'DELETE',
    object: buildPoolObject('a', [A]),
    expected: [],
  },
  {
    name: "admits shrinking a pool below an advertisement's aggregation length",
    objects: [buildPoolObject('a', ['192.0.2.0/24']), buildBgpAdvertisement('x', { aggregationLength: 24 })],
    operation: 'UPDATE',
    object: buildPoolObject('a', [A]),
    expected: [],
  },
  {
    name: 'admits a pool although two others already overlap',
    objects: [buildPoolObject('a', [A]), buildPoolObject('b', [A])],
    operation: 'CREATE',
    object: buildPoolObject('c', [B]),
    expected: [],
  },
  {
    name: 'admits fixing one of two overlapping pools',
    objects: [buildPoolObject('a', [A]), buildPoolObject('b', [A])],
    operation: 'UPDATE',
    object: buildPoolObject('b', [B]),
    expected: [],
  },
  {
    name: 'admits a label change on an invalid pool',
    objects: [buildPoolObject('a', ['x'])],
    operation: 'UPDATE',
    object: buildPoolObject('a', ['x'], {}, { l: 'v' }),
    expected: [],
  },
  {
    name: 'denies addresses of the wrong type',
    objects: [],
    operation: 'CREATE',
    object: buildMetallbObject('IPAddressPool', 'a', { addresses: 'x' }),
    expected: ['spec.addresses schema'],
  },
  // L2Advertisement
  {
    name: 'admits an advertisement of an existing pool',
    objects: [buildPoolObject('a', [A])],
    operation: 'CREATE',
    object: buildL2Advertisement('l', { ipAddressPools: ['a'] }),
    expected: [],
  },
  {
    name: 'admits an advertisement of a missing pool',
    objects: [],
    operation: 'CREATE',
    object: buildL2Advertisement('l', { ipAddressPools: ['a'] }),
    expected: [],
  },
  {
    name: 'denies listing a pool twice',
    objects: [],
    operation: 'CREATE',
    object: buildL2Advertisement('l', { ipAddressPools: ['a', 'a'] }),
    expected: ['spec.ipAddressPools[1] duplicateEntry'],
  },
  {
    name: 'denies an invalid node selector',
    objects: [],
    operation: 'CREATE',
    object: buildL2Advertisement('l', { nodeSelectors: [{ matchLabels: { 'a b': 'c' } }] }),
    expected: ['spec.nodeSelectors[0].matchLabels["a b"] invalidSelector'],
  },
  {
    name: 'denies an advertisement in the wrong namespace',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildL2Advertisement('l')),
    expected: ['metadata.namespace wrongNamespace'],
  },
  // BGPAdvertisement
  {
    name: 'admits a valid advertisement',
    objects: [buildPoolObject('a', [A]), buildPeerObject('p')],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { peers: ['p'] }),
    expected: [],
  },
  {
    name: 'denies an aggregation that is wider than the pool',
    objects: [buildPoolObject('a', ['192.168.2.240-192.168.2.250'])],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { aggregationLength: 24 }),
    expected: ['spec.aggregationLength aggregationExceedsPool'],
  },
  {
    name: 'denies a different localPref for the same routes',
    objects: [buildPoolObject('a', [A]), buildBgpAdvertisement('x', { localPref: 100 })],
    operation: 'CREATE',
    object: buildBgpAdvertisement('y', { localPref: 50 }),
    expected: ['spec.localPref localPrefConflict'],
  },
  {
    name: 'admits a different localPref on disjoint nodes',
    objects: [...NODES, buildPoolObject('a', [A]), buildBgpAdvertisement('x', { localPref: 100, ...n1 })],
    operation: 'CREATE',
    object: buildBgpAdvertisement('y', { localPref: 50, ...n2 }),
    expected: [],
  },
  {
    name: 'admits a community alias that does not exist yet',
    objects: [],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { communities: ['vip'] }),
    expected: [],
  },
  {
    name: 'denies an invalid community value',
    objects: [],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { communities: ['65536:1'] }),
    expected: ['spec.communities[0] invalidCommunity'],
  },
  {
    name: "denies prepending the peer's ASN",
    objects: [buildPeerObject('p')],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { asPrepend: { count: 2, asn: 64501 } }),
    expected: ['spec.asPrepend.asn prependsPeerAsn'],
  },
  {
    name: 'admits prepending the ASN of a peer on other nodes',
    objects: [...NODES, buildPeerObject('p', n1)],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x', { asPrepend: { count: 2, asn: 64501 }, ...n2 }),
    expected: [],
  },
  {
    name: 'leaves the check for BFD echo mode with IPv6 to the reconcilers',
    objects: [
      buildPoolObject('a', ['2001:db8::/64']),
      buildPeerObject('p', { bfdProfile: 'e' }),
      buildBfdProfile('e', { echoMode: true }),
    ],
    operation: 'CREATE',
    object: buildBgpAdvertisement('x'),
    expected: [],
  },
  {
    name: 'denies an advertisement in the wrong namespace',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildBgpAdvertisement('x')),
    expected: ['metadata.namespace wrongNamespace'],
  },
  // BGPPeer
  { name: 'admits a valid peer', objects: NODES, operation: 'CREATE', object: buildPeerObject('p'), expected: [] },
  {
    name: 'admits peers with different local ASNs on one node',
    objects: [...NODES, buildPeerObject('p')],
    operation: 'CREATE',
    object: buildPeerObject('q', { ...OTHER_PEER, myASN: 1, routerID: '192.0.2.1' }),
    expected: [],
  },
  {
    name: 'denies two peers with the same address',
    objects: [...NODES, buildPeerObject('p')],
    operation: 'CREATE',
    object: buildPeerObject('q'),
    expected: ['spec.peerAddress peersShareAddress'],
  },
  {
    name: 'admits two peers with the same address on different nodes',
    objects: [...NODES, buildPeerObject('p', n1)],
    operation: 'CREATE',
    object: buildPeerObject('q', n2),
    expected: [],
  },
  {
    name: 'denies two peers with the same address on the same node',
    objects: [...NODES, buildPeerObject('p', n1)],
    operation: 'CREATE',
    object: buildPeerObject('q', n1),
    expected: ['spec.peerAddress peersShareAddress'],
  },
  {
    name: 'admits two peers with the same address and different ports',
    objects: [...NODES, buildPeerObject('p')],
    operation: 'CREATE',
    object: buildPeerObject('q', { peerPort: 1179 }),
    expected: [],
  },
  {
    name: 'denies changing a peer to the address of another',
    objects: [...NODES, buildPeerObject('p'), buildPeerObject('q', OTHER_PEER)],
    operation: 'UPDATE',
    object: buildPeerObject('q'),
    expected: ['spec.peerAddress peersShareAddress'],
  },
  {
    name: 'admits references to a BFD profile and a Secret that do not exist yet',
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { bfdProfile: 'x', passwordSecret: { name: 's' } }),
    expected: [],
  },
  {
    name: 'denies a missing myASN',
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { myASN: 0 }),
    expected: ['spec.myASN missingMyAsn'],
  },
  {
    name: 'denies setting both peerASN and dynamicASN',
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { dynamicASN: 'external' }),
    expected: ['spec.dynamicASN conflictingPeerAsn'],
  },
  {
    name: 'denies a hold time of 1 s',
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { holdTime: '1s' }),
    expected: ['spec.holdTime invalidHoldTime'],
  },
  {
    name: 'still validates a peer that sets disableMP',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildPeerObject('p', { disableMP: true })),
    expected: ['metadata.namespace wrongNamespace'],
  },
  {
    name: 'denies setting both password and passwordSecret',
    objects: [],
    operation: 'CREATE',
    object: buildPeerObject('p', { password: 'x', passwordSecret: { name: 's' } }),
    expected: ['spec.password conflictingPassword'],
  },
  {
    name: 'admits a v1beta1 peer',
    objects: NODES,
    operation: 'CREATE',
    object: { ...buildPeerObject('p'), apiVersion: BGP_PEER_API_V1BETA1 },
    expected: [],
  },
  {
    name: 'denies a v1beta1 peer with the address of another',
    objects: [...NODES, buildPeerObject('p')],
    operation: 'CREATE',
    object: { ...buildPeerObject('q'), apiVersion: BGP_PEER_API_V1BETA1 },
    expected: ['spec.peerAddress peersShareAddress'],
  },
  {
    name: 'admits deleting a peer',
    objects: [buildPeerObject('p')],
    operation: 'DELETE',
    object: buildPeerObject('p'),
    expected: [],
  },
  {
    name: 'admits a peer although existing peers violate the current schema',
    objects: [
      buildPeerObject('p', { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Exists', values: null }] }] }),
      buildPeerObject('r', { myASN: 'x' }),
    ],
    operation: 'CREATE',
    object: buildPeerObject('q', OTHER_PEER),
    expected: [],
  },
  // Community
  {
    name: 'admits a valid community alias',
    objects: [],
    operation: 'CREATE',
    object: buildCommunity('c', { name: 'vip', value: '64512:100' }),
    expected: [],
  },
  {
    name: 'denies a duplicate alias',
    objects: [buildCommunity('c', { name: 'vip', value: '64512:100' })],
    operation: 'CREATE',
    object: buildCommunity('d', { name: 'vip', value: '64512:200' }),
    expected: ['spec.communities[0].name duplicateCommunity'],
  },
  {
    name: 'denies an alias with an invalid value',
    objects: [],
    operation: 'CREATE',
    object: buildCommunity('c', { name: 'vip', value: '1:2:3' }),
    expected: ['spec.communities[0].value invalidCommunity'],
  },
  {
    name: 'denies a Community in the wrong namespace',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildCommunity('c')),
    expected: ['metadata.namespace wrongNamespace'],
  },
  // BFDProfile
  {
    name: 'admits a valid profile',
    objects: [],
    operation: 'CREATE',
    object: buildBfdProfile('fast', { receiveInterval: 100 }),
    expected: [],
  },
  {
    name: 'denies a receiveInterval that is out of range',
    objects: [],
    operation: 'CREATE',
    object: buildBfdProfile('fast', { receiveInterval: 1 }),
    expected: ['spec.receiveInterval schema'],
  },
  {
    name: 'denies a profile in the wrong namespace',
    objects: [],
    operation: 'CREATE',
    object: inWrongNamespace(buildBfdProfile('fast')),
    expected: ['metadata.namespace wrongNamespace'],
  },
  {
    name: 'admits deleting an unused profile',
    objects: [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'slow' })],
    operation: 'DELETE',
    object: buildBfdProfile('fast'),
    expected: [],
  },
  {
    name: 'denies deleting a profile that a peer uses',
    objects: [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'fast' })],
    operation: 'DELETE',
    object: buildBfdProfile('fast'),
    expected: ['metadata.name bfdProfileInUse'],
  },
]
for (const { name, objects, operation, object, expected } of CASES) {
  test(`on ${operation} of a ${object.kind}, the validating webhook ${name}`, async () => {
    const { codes, message, log } = await callWebhook({ objects, operation, object })
    assert.deepEqual(codes, expected)
    const outcome = expected.length === 0 ? 'admitted' : 'refused'
    const isBgp = !['IPAddressPool', 'L2Advertisement'].includes(object.kind)
    assert.ok(log.includes(`"msg":"${isBgp ? 'bgp ' : ''}object ${outcome}"`), log)
    if (expected.length > 0) assert.ok(log.includes(JSON.stringify(message)), log)
  })
}

for (const { name, objects, operation, object, expected } of CASES) {
  test(`the webhook reveals nothing about other objects to an unauthenticated caller (case: ${operation} ${object.kind} ${name})`, async () => {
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
const MESSAGE_CASES: readonly Readonly<{
  name: string
  objects: readonly KubeObject[]
  operation: Operation
  object: KubeObject
  expectedMessage: string
}>[] = [
  {
    name: 'both overlapping pools',
    objects: [buildPoolObject('a', [A])],
    operation: 'CREATE',
    object: buildPoolObject('b', [A]),
    expectedMessage:
      'IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a. Change the ranges so that each address is listed only once. If b replaces a, give b the annotation "metallb.io/replaces: a". (poolOverlap)',
  },
  {
    name: 'the fix for the new object, whichever name sorts later',
    objects: [buildPeerObject('z')],
    operation: 'CREATE',
    object: buildPeerObject('a'),
    expectedMessage:
      'BGPPeer z spec.peerAddress: BGPPeer z connects to 192.0.2.254 port 179 from the same nodes, and so does BGPPeer a. Keep only one of them, or give them nodeSelectors that share no node. If a replaces z, give a the annotation "metallb.io/replaces: z". (peersShareAddress)',
  },
  {
    name: "the nodes on which MetalLB's speakers still run",
    objects: [buildPoolObject('a', [A]), buildSpeakerPod({ component: 'speaker' })],
    operation: 'CREATE',
    object: NEW_POOL,
    expectedMessage: `IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a. Change the ranges so that each address is listed only once. The annotation metallb.io/replaces cannot permit this overlap while the original MetalLB's speakers run on n1. (poolOverlap)`,
  },
  {
    name: 'both pools that replace each other',
    objects: [buildPoolObject('a', [B]), NEW_POOL],
    operation: 'UPDATE',
    object: withReplacesAnnotation(buildPoolObject('a', [B]), 'b'),
    expectedMessage:
      'IPAddressPool a metadata.annotations["metallb.io/replaces"]: IPAddressPools a and b replace each other. Remove the annotation from the object that will be deleted. (invalidReplaces) The change causes 1 more error (invalidReplaces).',
  },
  {
    name: 'the BFD profile and the peer that uses it',
    objects: [buildBfdProfile('fast'), buildPeerObject('p', { bfdProfile: 'fast' })],
    operation: 'DELETE',
    object: buildBfdProfile('fast'),
    expectedMessage:
      'BFDProfile fast metadata.name: This BFDProfile cannot be deleted while BGPPeer p uses it. Change spec.bfdProfile there first. (bfdProfileInUse)',
  },
  {
    name: 'the BFD profile and both peers that use it',
    objects: [
      buildBfdProfile('fast'),
      buildPeerObject('p', { bfdProfile: 'fast' }),
      buildPeerObject('q', { bfdProfile: 'fast', peerAddress: '192.0.2.253' }),
    ],
    operation: 'DELETE',
    object: buildBfdProfile('fast'),
    expectedMessage:
      'BFDProfile fast metadata.name: This BFDProfile cannot be deleted while BGPPeers p and q use it. Change spec.bfdProfile there first. (bfdProfileInUse)',
  },
  {
    name: 'the first of several problems and counts the rest',
    objects: [],
    operation: 'CREATE',
    object: buildPoolObject('a', ['x', 'y', '192.0.2.9-192.0.2.1']),
    expectedMessage:
      'IPAddressPool a spec.addresses[0]: "x" is neither a CIDR nor a range. Write a CIDR such as 192.0.2.0/24, or a range such as 192.0.2.10-192.0.2.20. (invalidAddress) The change causes 2 more errors (invalidAddress, reversedRange).',
  },
]
for (const { name, objects, operation, object, expectedMessage } of MESSAGE_CASES) {
  test(`the message with which the validating webhook denies an object names ${name}`, async () => {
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
    'BGPPeer spec.disableMP: This deprecated field is ignored. Remove it, and set dualStackAddressFamily if one session should carry both IP families.',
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
  const route = createWebhookRoute('/x', true, { api, namespace: NAMESPACE, log })
  assert.ok(route.review === 'admission')
  const request = { uid: 'u', operation: 'CREATE', object: buildPoolObject('a', [A]), oldObject: null } as const
  const requests = route.decide(request, async (work) => work())
  await assert.rejects(requests, error)
})

test('conversion webhook converts BGPPeers in both directions and rejects other kinds and versions', async () => {
  const context = { api: createFakeApi([]), namespace: NAMESPACE, log: createLog('none') }
  const route = createWebhookRoute('/convert', false, context)
  assert.ok(route.review === 'conversion')
  const convert = (desiredApiVersion: string, objects: readonly KubeObject[]) =>
    route.decide({ uid: 'u', apiVersion: 'apiextensions.k8s.io/v1', desiredApiVersion, objects })
  const object = buildPeerObject('p', { vrf: 'red' })
  const down = convert('metallb.io/v1beta1', [object, { ...buildPeerObject('q'), apiVersion: BGP_PEER_API_V1BETA1 }])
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

const ADVICE_CASES = [
  {
    name: 'a range that ends with a bare number',
    object: buildPoolObject('a', ['192.0.2.20-29']),
    expected:
      'IPAddressPool a spec.addresses[0]: "29" in range "192.0.2.20-29" is not an IP address. Write both ends in full, as in 192.0.2.10-192.0.2.20. (',
  },
  {
    name: 'a retention period in days',
    object: buildPoolObject('a', [A], { retainFor: '7d' }),
    expected:
      'spec.retainFor: "7d" is not a valid retention period. Write a duration such as 30m, 24h, or 168h for a week. (invalidDuration)',
  },
  {
    name: 'a pool in the wrong namespace',
    object: inWrongNamespace(buildPoolObject('a', [A])),
    expected:
      ': IPAddressPool a is in namespace default but only takes effect in metallb-system. Create it there. (wrongNamespace)',
  },
  {
    name: 'a BGPPeer whose Secret is missing',
    object: buildPeerObject('tor', { passwordSecret: { name: 'bgp' } }),
    expected:
      ': There is no Secret bgp in the namespace of this BGPPeer. Create it with the key password. (unknownSecret) Until then, the affected nodes keep their BGP configuration.',
  },
]
for (const { name, object, expected } of ADVICE_CASES) {
  test(`the webhook says what to do about ${name}`, async () => {
    const { message, warnings } = await callWebhook({ objects: [], operation: 'CREATE', object })

    const text = [message, ...warnings].join('\n')
    assert.ok(text.includes(expected), text)
  })
}
