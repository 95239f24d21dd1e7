// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  bgp,
  community,
  core,
  host,
  l2,
  metallb,
  NAMESPACE,
  node,
  peer,
  pool,
  profile,
  replacing,
} from '../../../../test/model/objects.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { KubeFault } from '../../../kube/api.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { PEER_V1BETA1 } from '../../../model/convert-peer.ts'
import { routeOf } from './routes.ts'

type Operation = 'CREATE' | 'UPDATE' | 'DELETE'

/** Creates a fake API server that lists the objects in pages of two and records the requests. */
function clusterOf(objects: readonly KubeObject[], asked: string[] = []): KubeApi {
  return {
    async request({ path, query = {} }) {
      const plural = path.split('/').at(-1) ?? ''
      asked.push(plural)
      const all = objects.filter(({ kind }) => `${kind.toLowerCase().replace(/y$/, 'ie')}s` === plural)
      const start = Number(query['continue'] ?? 0)
      const next = start + 2 < all.length ? { continue: String(start + 2) } : {}
      return { metadata: { resourceVersion: '1', ...next }, items: all.slice(start, start + 2) }
    },
    async *stream() {},
    close() {},
  }
}

type Call = Readonly<{
  objects: readonly KubeObject[]
  operation: Operation
  object: KubeObject
  asked?: string[]
  isStranger?: true
}>

/** Calls the admission webhook and returns the denial's codes and message, the warnings and the log output. */
async function call({ objects, operation, object, asked = [], isStranger }: Call) {
  const lines: string[] = []
  const log = createLog('all', (line) => lines.push(line))
  const context = { api: clusterOf(objects, asked), namespace: NAMESPACE, log, losses: () => [] }
  const route = routeOf('/x', !isStranger, context)
  assert.ok(route.review === 'admission')
  const { metadata, kind } = object
  const before = objects.find((other) => other.kind === kind && other.metadata.name === metadata.name) ?? null
  const request = {
    uid: 'u',
    operation,
    object: operation === 'DELETE' ? null : object,
    oldObject: operation === 'CREATE' ? null : before,
  }
  const { refusal, warnings } = await route.decide(request, async (work) => work())
  const codes = refusal?.causes.map(({ reason, field }) => `${field} ${reason}`) ?? []
  return { codes, message: refusal?.message ?? '', warnings, log: lines.join('') }
}

const elsewhere = (object: KubeObject): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, namespace: 'default' },
})
const A = '192.0.2.0/28'
const B = '192.0.2.16/28'
const n1 = { nodeSelectors: [host('n1')] }
const n2 = { nodeSelectors: [host('n2')] }
const NODES = [node('n1'), node('n2')]
const OTHER_PEER = { peerAddress: '192.0.2.253' }

const OURS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const speaker = (labels: Record<string, string>, phase = 'Running') =>
  core('Pod', 'speaker', { spec: { nodeName: 'n1' }, status: { phase } }, { labels })
const NEW_POOL = replacing(pool('b', [A]), 'a')
const OVERLAP = ['spec.addresses[0] poolOverlap']

type Row = readonly [string, readonly KubeObject[], Operation, KubeObject, readonly string[]]

/**
 * Each case has a name, the existing objects, the operation, the object, and the `field code` of each expected denial
 * cause.
 */
const CASES: readonly Row[] = [
  // metallb.io/replaces
  ['admits a pool that replaces an overlapping one', [pool('a', [A]), speaker(OURS)], 'CREATE', NEW_POOL, []],
  ['admits the replaced pool after its replacement', [NEW_POOL], 'CREATE', pool('a', [A]), []],
  [
    'denies removing the replaces annotation while the pools overlap',
    [pool('a', [A]), NEW_POOL],
    'UPDATE',
    pool('b', [A]),
    OVERLAP,
  ],
  [
    'admits a peer that replaces one with the same address',
    [peer('p'), ...NODES],
    'CREATE',
    replacing(peer('q'), 'p'),
    [],
  ],
  ['admits the replaced peer after its replacement', [replacing(peer('q'), 'p')], 'CREATE', peer('p'), []],
  [
    "denies a replacement while a speaker from MetalLB's manifests runs",
    [pool('a', [A]), speaker({ component: 'speaker' })],
    'CREATE',
    NEW_POOL,
    OVERLAP,
  ],
  [
    "admits a replacement if MetalLB's speaker Pod has terminated",
    [pool('a', [A]), speaker({ component: 'speaker' }, 'Failed')],
    'CREATE',
    NEW_POOL,
    [],
  ],
  [
    "denies a replacement while a speaker from MetalLB's chart runs",
    [replacing(peer('q'), 'p'), ...NODES, speaker({ 'app.kubernetes.io/component': 'speaker' })],
    'CREATE',
    peer('p'),
    ['spec.peerAddress peersShareAddress'],
  ],
  // IPAddressPool
  ['admits the first pool', [], 'CREATE', pool('a', [A]), []],
  ['admits a pool that overlaps no other', [pool('a', [A])], 'CREATE', pool('b', [B]), []],
  [
    'denies a pool that overlaps another',
    [pool('a', [A])],
    'CREATE',
    pool('b', [A]),
    ['spec.addresses[0] poolOverlap'],
  ],
  [
    'denies a pool that overlaps one whose name sorts later',
    [pool('z', [A])],
    'CREATE',
    pool('b', [A]),
    ['spec.addresses[0] poolOverlap'],
  ],
  [
    'denies growing a pool into another',
    [pool('a', [A]), pool('b', [B])],
    'UPDATE',
    pool('a', ['192.0.2.0/24']),
    ['spec.addresses[0] poolOverlap'],
  ],
  ['admits shrinking a pool', [pool('a', [A]), pool('b', [B])], 'UPDATE', pool('a', ['192.0.2.0/29']), []],
  [
    'does not compare a pool with its previous version',
    [pool('a', [A])],
    'UPDATE',
    pool('a', [A], { autoAssign: false }),
    [],
  ],
  ['denies a pool without addresses', [], 'CREATE', pool('a', []), ['spec.addresses noAddresses']],
  [
    'denies a malformed address and a reversed range',
    [],
    'CREATE',
    pool('a', ['x', '192.0.2.9-192.0.2.1']),
    ['spec.addresses[0] invalidAddress', 'spec.addresses[1] reversedRange'],
  ],
  [
    'denies a range that mixes IP families',
    [],
    'CREATE',
    pool('a', ['192.0.2.1-2001:db8::1']),
    ['spec.addresses[0] mixedRange'],
  ],
  [
    'denies a pool in the wrong namespace',
    [],
    'CREATE',
    elsewhere(pool('a', [A])),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'admits updating a pool that is already in the wrong namespace',
    [elsewhere(pool('a', [A]))],
    'UPDATE',
    elsewhere(pool('a', ['x'])),
    [],
  ],
  [
    'admits deleting a pool that an advertisement uses',
    [pool('a', [A]), l2('l', { ipAddressPools: ['a'] })],
    'DELETE',
    pool('a', [A]),
    [],
  ],
  [
    "admits shrinking a pool below an advertisement's aggregation length",
    [pool('a', ['192.0.2.0/24']), bgp('x', { aggregationLength: 24 })],
    'UPDATE',
    pool('a', [A]),
    [],
  ],
  ['admits a pool although two others already overlap', [pool('a', [A]), pool('b', [A])], 'CREATE', pool('c', [B]), []],
  ['admits fixing one of two overlapping pools', [pool('a', [A]), pool('b', [A])], 'UPDATE', pool('b', [B]), []],
  ['admits a label change on an invalid pool', [pool('a', ['x'])], 'UPDATE', pool('a', ['x'], {}, { l: 'v' }), []],
  [
    'denies addresses of the wrong type',
    [],
    'CREATE',
    metallb('IPAddressPool', 'a', { addresses: 'x' }),
    ['spec.addresses schema'],
  ],
  // L2Advertisement
  ['admits an advertisement of an existing pool', [pool('a', [A])], 'CREATE', l2('l', { ipAddressPools: ['a'] }), []],
  ['admits an advertisement of a missing pool', [], 'CREATE', l2('l', { ipAddressPools: ['a'] }), []],
  [
    'denies listing a pool twice',
    [],
    'CREATE',
    l2('l', { ipAddressPools: ['a', 'a'] }),
    ['spec.ipAddressPools[1] duplicateEntry'],
  ],
  [
    'denies an invalid node selector',
    [],
    'CREATE',
    l2('l', { nodeSelectors: [{ matchLabels: { 'a b': 'c' } }] }),
    ['spec.nodeSelectors[0].matchLabels["a b"] invalidSelector'],
  ],
  [
    'denies an advertisement in the wrong namespace',
    [],
    'CREATE',
    elsewhere(l2('l')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BGPAdvertisement
  ['admits a valid advertisement', [pool('a', [A]), peer('p')], 'CREATE', bgp('x', { peers: ['p'] }), []],
  [
    'denies an aggregation that is wider than the pool',
    [pool('a', ['192.168.2.240-192.168.2.250'])],
    'CREATE',
    bgp('x', { aggregationLength: 24 }),
    ['spec.aggregationLength aggregationExceedsPool'],
  ],
  [
    'denies a different localPref for the same routes',
    [pool('a', [A]), bgp('x', { localPref: 100 })],
    'CREATE',
    bgp('y', { localPref: 50 }),
    ['spec.localPref localPrefConflict'],
  ],
  [
    'admits a different localPref on disjoint nodes',
    [...NODES, pool('a', [A]), bgp('x', { localPref: 100, ...n1 })],
    'CREATE',
    bgp('y', { localPref: 50, ...n2 }),
    [],
  ],
  ['admits a community alias that does not exist yet', [], 'CREATE', bgp('x', { communities: ['vip'] }), []],
  [
    'denies an invalid community value',
    [],
    'CREATE',
    bgp('x', { communities: ['65536:1'] }),
    ['spec.communities[0] invalidCommunity'],
  ],
  [
    "denies prepending the peer's ASN",
    [peer('p')],
    'CREATE',
    bgp('x', { asPrepend: { count: 2, asn: 64501 } }),
    ['spec.asPrepend.asn prependsPeerAsn'],
  ],
  [
    'admits prepending the ASN of a peer on other nodes',
    [...NODES, peer('p', n1)],
    'CREATE',
    bgp('x', { asPrepend: { count: 2, asn: 64501 }, ...n2 }),
    [],
  ],
  [
    'leaves the check for BFD echo mode with IPv6 to the reconcilers',
    [pool('a', ['2001:db8::/64']), peer('p', { bfdProfile: 'e' }), profile('e', { echoMode: true })],
    'CREATE',
    bgp('x'),
    [],
  ],
  [
    'denies an advertisement in the wrong namespace',
    [],
    'CREATE',
    elsewhere(bgp('x')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BGPPeer
  ['admits a valid peer', NODES, 'CREATE', peer('p'), []],
  [
    'admits peers with different local ASNs on one node',
    [...NODES, peer('p')],
    'CREATE',
    peer('q', { ...OTHER_PEER, myASN: 1, routerID: '192.0.2.1' }),
    [],
  ],
  [
    'denies two peers with the same address',
    [...NODES, peer('p')],
    'CREATE',
    peer('q'),
    ['spec.peerAddress peersShareAddress'],
  ],
  ['admits two peers with the same address on different nodes', [...NODES, peer('p', n1)], 'CREATE', peer('q', n2), []],
  [
    'denies two peers with the same address on the same node',
    [...NODES, peer('p', n1)],
    'CREATE',
    peer('q', n1),
    ['spec.peerAddress peersShareAddress'],
  ],
  [
    'admits two peers with the same address and different ports',
    [...NODES, peer('p')],
    'CREATE',
    peer('q', { peerPort: 1179 }),
    [],
  ],
  [
    'denies changing a peer to the address of another',
    [...NODES, peer('p'), peer('q', OTHER_PEER)],
    'UPDATE',
    peer('q'),
    ['spec.peerAddress peersShareAddress'],
  ],
  [
    'admits references to a BFD profile and a Secret that do not exist yet',
    [],
    'CREATE',
    peer('p', { bfdProfile: 'x', passwordSecret: { name: 's' } }),
    [],
  ],
  ['denies a missing myASN', [], 'CREATE', peer('p', { myASN: 0 }), ['spec.myASN missingMyAsn']],
  [
    'denies setting both peerASN and dynamicASN',
    [],
    'CREATE',
    peer('p', { dynamicASN: 'external' }),
    ['spec.dynamicASN contradictingPeerAsn'],
  ],
  ['denies a hold time of 1 s', [], 'CREATE', peer('p', { holdTime: '1s' }), ['spec.holdTime invalidHoldTime']],
  [
    'still validates a peer that sets disableMP',
    [],
    'CREATE',
    elsewhere(peer('p', { disableMP: true })),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'denies setting both password and passwordSecret',
    [],
    'CREATE',
    peer('p', { password: 'x', passwordSecret: { name: 's' } }),
    ['spec.password contradictingPassword'],
  ],
  ['admits a v1beta1 peer', NODES, 'CREATE', { ...peer('p'), apiVersion: PEER_V1BETA1 }, []],
  [
    'denies a v1beta1 peer with the address of another',
    [...NODES, peer('p')],
    'CREATE',
    { ...peer('q'), apiVersion: PEER_V1BETA1 },
    ['spec.peerAddress peersShareAddress'],
  ],
  ['admits deleting a peer', [peer('p')], 'DELETE', peer('p'), []],
  [
    'admits a peer although existing peers violate the current schema',
    [
      peer('p', { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Exists', values: null }] }] }),
      peer('r', { myASN: 'x' }),
    ],
    'CREATE',
    peer('q', OTHER_PEER),
    [],
  ],
  // Community
  ['admits a valid community alias', [], 'CREATE', community('c', { name: 'vip', value: '64512:100' }), []],
  [
    'denies a duplicate alias',
    [community('c', { name: 'vip', value: '64512:100' })],
    'CREATE',
    community('d', { name: 'vip', value: '64512:200' }),
    ['spec.communities[0].name duplicateCommunity'],
  ],
  [
    'denies an alias with an invalid value',
    [],
    'CREATE',
    community('c', { name: 'vip', value: '1:2:3' }),
    ['spec.communities[0].value invalidCommunity'],
  ],
  [
    'denies a Community in the wrong namespace',
    [],
    'CREATE',
    elsewhere(community('c')),
    ['metadata.namespace wrongNamespace'],
  ],
  // BFDProfile
  ['admits a valid profile', [], 'CREATE', profile('fast', { receiveInterval: 100 }), []],
  [
    'denies a receiveInterval that is out of range',
    [],
    'CREATE',
    profile('fast', { receiveInterval: 1 }),
    ['spec.receiveInterval schema'],
  ],
  [
    'denies a profile in the wrong namespace',
    [],
    'CREATE',
    elsewhere(profile('fast')),
    ['metadata.namespace wrongNamespace'],
  ],
  [
    'admits deleting an unused profile',
    [profile('fast'), peer('p', { bfdProfile: 'slow' })],
    'DELETE',
    profile('fast'),
    [],
  ],
  [
    'denies deleting a profile that a peer uses',
    [profile('fast'), peer('p', { bfdProfile: 'fast' })],
    'DELETE',
    profile('fast'),
    ['metadata.name bfdProfileInUse'],
  ],
]
for (const [name, objects, operation, object, expected] of CASES) {
  test(`webhook for ${operation} ${object.kind} ${name}`, async () => {
    const { codes, message, log } = await call({ objects, operation, object })
    assert.deepEqual(codes, expected)
    const word = expected.length === 0 ? 'admitted' : 'refused'
    const isBgp = !['IPAddressPool', 'L2Advertisement'].includes(object.kind)
    assert.ok(log.includes(`"msg":"${isBgp ? 'bgp ' : ''}object ${word}"`), log)
    if (expected.length > 0) assert.ok(log.includes(JSON.stringify(message)), log)
  })
}

for (const [name, objects, operation, object, expected] of CASES) {
  test(`webhook reveals nothing about other objects to an unauthenticated caller (case: ${operation} ${object.kind} ${name})`, async () => {
    const asked: string[] = []
    const own = objects.filter(({ kind, metadata }) => kind === object.kind && metadata.name === object.metadata.name)
    const heard = await call({ objects, operation, object, asked, isStranger: true })
    assert.deepEqual(heard, await call({ objects: own, operation, object, isStranger: true }))
    assert.deepEqual([asked, heard.log], [[], ''])
    assert.ok(
      heard.codes.every((code) => expected.includes(code)),
      `unexpected denial causes: ${heard.codes.join()}`,
    )
  })
}

/** Each case has a name, the existing objects, the operation, the object, and the complete denial message. */
const SENTENCES: readonly (readonly [string, readonly KubeObject[], Operation, KubeObject, string])[] = [
  [
    'both overlapping pools',
    [pool('a', [A])],
    'CREATE',
    pool('b', [A]),
    'IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a; every address may be in one pool only once; if b replaces a, give b the annotation metallb.io/replaces: a (poolOverlap)',
  ],
  [
    'the fix for the new object, whichever name sorts later',
    [peer('z')],
    'CREATE',
    peer('a'),
    'BGPPeer z spec.peerAddress: BGPPeer z leads to 192.0.2.254 port 179 from the same nodes, and so does BGPPeer a; keep one of them, or give them nodeSelectors that share no node; if a replaces z, give a the annotation metallb.io/replaces: z (peersShareAddress)',
  ],
  [
    "the nodes on which MetalLB's speakers still run",
    [pool('a', [A]), speaker({ component: 'speaker' })],
    'CREATE',
    NEW_POOL,
    `IPAddressPool b spec.addresses[0]: "192.0.2.0/28" of pool b overlaps "192.0.2.0/28" of pool a; every address may be in one pool only once; the annotation metallb.io/replaces does not help while MetalLB's speakers run (on n1) (poolOverlap)`,
  ],
  [
    'both pools that replace each other',
    [pool('a', [B]), NEW_POOL],
    'UPDATE',
    replacing(pool('a', [B]), 'b'),
    'IPAddressPool a metadata.annotations["metallb.io/replaces"]: IPAddressPools a and b replace each other; remove the annotation from the one that is to go (invalidReplaces); 1 more of the kind invalidReplaces',
  ],
  [
    'the BFD profile and the peer that uses it',
    [profile('fast'), peer('p', { bfdProfile: 'fast' })],
    'DELETE',
    profile('fast'),
    'BFDProfile fast metadata.name: it cannot be deleted while BGPPeer p uses it (spec.bfdProfile); change that first (bfdProfileInUse)',
  ],
  [
    'the first of several problems and counts the rest',
    [],
    'CREATE',
    pool('a', ['x', 'y', '192.0.2.9-192.0.2.1']),
    'IPAddressPool a spec.addresses[0]: "x" is neither a prefix nor a range; write 192.0.2.0/24 or 192.0.2.10-192.0.2.20 (invalidAddress); 2 more of the kind invalidAddress, reversedRange',
  ],
]
for (const [name, objects, operation, object, sentence] of SENTENCES) {
  test(`webhook denial message names ${name}`, async () => {
    assert.equal((await call({ objects, operation, object })).message, sentence)
  })
}

test('webhook returns warnings to the client that wrote the object', async () => {
  const object = bgp('x', { localPref: 7, peers: ['p', 'lost'] })
  const { warnings } = await call({ objects: [peer('p')], operation: 'CREATE', object })
  assert.deepEqual(
    warnings.map((warning) => warning.replace(/^.*\((\w+)\)$/, '$1')),
    ['unknownPeer', 'localPrefOnEbgp'],
  )
  const disabled = await call({ objects: [], operation: 'CREATE', object: peer('p', { disableMP: true }) })
  assert.deepEqual(disabled.warnings, [
    "disable mp is deprecated and has no effect since it's the default behavior now",
  ])
})

test('webhook lists Nodes only when the decision depends on them', async () => {
  const asked: string[] = []
  await call({ objects: [...NODES, peer('p')], operation: 'CREATE', object: peer('q', OTHER_PEER), asked })
  assert.deepEqual(asked, ['bgppeers'])
  asked.length = 0
  await call({ objects: [...NODES, node('n3'), peer('p', n1)], operation: 'CREATE', object: peer('q', n2), asked })
  assert.deepEqual(asked, ['bgppeers', 'nodes', 'nodes'])
})

test('webhook fails the request instead of deciding when the API server is unavailable', async () => {
  const fault = new KubeFault({ code: 'unavailable', status: 0, retryAfterMs: null }, 'nobody answers')
  const api = { ...clusterOf([]), request: () => Promise.reject(fault) }
  const log = createLog('none')
  const route = routeOf('/x', true, { api, namespace: NAMESPACE, log, losses: () => [] })
  assert.ok(route.review === 'admission')
  const request = { uid: 'u', operation: 'CREATE', object: pool('a', [A]), oldObject: null } as const
  const asked = route.decide(request, async (work) => work())
  await assert.rejects(asked, fault)
})

test('conversion webhook converts BGPPeers in both directions and rejects other kinds and versions', async () => {
  const context = { api: clusterOf([]), namespace: NAMESPACE, log: createLog('none'), losses: () => [] }
  const route = routeOf('/convert', false, context)
  assert.ok(route.review === 'conversion')
  const convert = (desiredApiVersion: string, objects: readonly KubeObject[]) =>
    route.decide({ uid: 'u', apiVersion: 'apiextensions.k8s.io/v1', desiredApiVersion, objects })
  const object = peer('p', { vrf: 'red' })
  const down = convert('metallb.io/v1beta1', [object, { ...peer('q'), apiVersion: PEER_V1BETA1 }])
  assert.ok(down.ok)
  assert.deepEqual(convert('metallb.io/v1beta2', down.objects.map(asObject)), {
    ok: true,
    objects: [object, peer('q')],
  })
  assert.equal(convert('metallb.io/v2', [object]).ok, false)
  assert.equal(convert('metallb.io/v1beta1', [pool('a', [A])]).ok, false)
})

function asObject(value: unknown): KubeObject {
  return JSON.parse(JSON.stringify(value))
}
