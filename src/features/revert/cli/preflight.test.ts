// SPDX-License-Identifier: Apache-2.0
/** Tests the preflight: blockers.ts, losses.ts and metallb-fields.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONFIG_RESOURCES } from '../../../kube/api-resources.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { CRD_SCHEMAS } from '../../../manifests/crd-schemas.generated.ts'
import { findBlockers } from './blockers.ts'
import { findLosses, formatLoss } from './losses.ts'
import { NEWER_FIELDS } from './metallb-fields.ts'
import { parseTarget, type RevertTarget } from './target.ts'

const namespace = 'metallb-system'
const TARGET: RevertTarget = {
  version: '0.16.1',
  bgpMode: 'frr',
  loadBalancerClass: null,
  ignoresExcludeLabel: false,
  frrK8sNamespace: null,
  passesSecretsThrough: false,
  hidesSessions: false,
  repeatsGratuitousArp: false,
}
const NATIVE = { bgpMode: 'native' } as const
const LATEST = { version: '0.16.2', bgpMode: 'frr-k8s' } as const
const SELECTOR = { serviceSelectors: [{ matchLabels: { a: 'b' } }] }

type Extras = Readonly<{
  annotations?: Record<string, string>
  labels?: Record<string, string>
  [section: string]: unknown
}>
const defineBuilder =
  (apiVersion: string, kind: string, defaults: object = {}) =>
  (name: string, spec: object = {}, { annotations = {}, labels = {}, ...rest }: Extras = {}): KubeObject => ({
    apiVersion,
    kind,
    metadata: { name, namespace, annotations, labels },
    spec: { ...defaults, ...spec },
    ...rest,
  })
const pool = defineBuilder('metallb.io/v1beta1', 'IPAddressPool', { addresses: ['192.0.2.0/24'] })
const peer = defineBuilder('metallb.io/v1beta2', 'BGPPeer', { myASN: 64_500, peerASN: 64_501, peerAddress: '10.0.0.1' })
const bgp = defineBuilder('metallb.io/v1beta1', 'BGPAdvertisement')
const l2 = defineBuilder('metallb.io/v1beta1', 'L2Advertisement')
const profile = defineBuilder('metallb.io/v1beta1', 'BFDProfile')
const community = defineBuilder('metallb.io/v1beta1', 'Community')
const reservation = defineBuilder('ipam.metallb.io/v1alpha1', 'AddressReservation')
const node = defineBuilder('v1', 'Node')
const secret = (type: string, key: string, password = 'x') =>
  defineBuilder('v1', 'Secret')('s', {}, { type, data: { [key]: btoa(password) } })
const service = (spec: object, annotations: Record<string, string> = {}, labels: Record<string, string> = {}) =>
  defineBuilder('v1', 'Service', { type: 'LoadBalancer', ports: [{ port: 80 }] })('web', spec, {
    annotations,
    labels,
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } },
  })

const REPLACES_A = { annotations: { 'metallb.io/replaces': 'a' } }
const OTHER_ROUTER = { peerAddress: '10.0.0.2' }
const BASIC_AUTH = 'kubernetes.io/basic-auth'
const EXTRAS = defineBuilder('v1', 'ConfigMap')('bgpextras', {}, { data: { extras: 'router bgp 1' } })
const IPV6_POOL = pool('six', { addresses: ['2001:db8::/64'] })
const POOL_WITH_NODE = [
  pool('a'),
  node('n1', {}, { status: { addresses: [{ type: 'InternalIP', address: '192.0.2.9' }] } }),
]
const EXCLUDED_NODE = node(
  'n1',
  {},
  {
    labels: {
      'node-role.kubernetes.io/control-plane': '',
      'node.kubernetes.io/exclude-from-external-load-balancers': '',
    },
  },
)
const PEERS_PER_RACK = ['a', 'b'].flatMap((rack, index) => [
  node(rack, {}, { labels: { rack } }),
  peer(rack, { myASN: 65_000 + index, nodeSelectors: [{ matchLabels: { rack } }] }),
])
const TWO_LOCAL_PREFS = [pool('a'), bgp('a', { localPref: 1 }), bgp('b', { localPref: 2, aggregationLength: 24 })]

/** `expected` matches the only result. Without it, there must be none. */
type Case = Readonly<{
  name: string
  objects: readonly KubeObject[]
  target?: Partial<RevertTarget>
  expected?: RegExp
}>

function assertResults(results: readonly string[], expected: RegExp | undefined): void {
  assert.equal(results.length, expected ? 1 : 0, results.join('\n'))
  if (expected) assert.match(results.join(''), expected)
}

const PREPENDING = [pool('a'), bgp('long', { asPathPrepend: 3, peers: ['a'] })]
const PREPEND_CASES: readonly Case[] = [
  { name: 'asPathPrepend in frr-k8s mode', objects: PREPENDING, target: LATEST },
  { name: 'asPathPrepend in a version that drops it', objects: [...PREPENDING, bgp('b')] },
  ...(['native', 'frr'] as const).map((bgpMode) => ({
    name: `asPathPrepend in ${bgpMode} mode`,
    objects: PREPENDING,
    target: { ...LATEST, bgpMode },
    expected: new RegExp(`^BGPAdvertisement long spec\\.asPathPrepend: ${bgpMode} mode rejects`),
  })),
  ...[
    { name: 'another prepend', others: [bgp('b', { asPathPrepend: 1 })], expected: /long .* differs from that of b/ },
    { name: 'no prepend', others: [bgp('b')], expected: /long .* differs from that of b/ },
    { name: 'only asPrepend', others: [bgp('b', { asPrepend: { count: 3 } })], expected: /differs/ },
    { name: 'the same prepend', others: [bgp('b', { asPathPrepend: 3 })] },
    { name: 'other peers', others: [bgp('b', { peers: ['b'] })] },
    { name: 'other pools', others: [IPV6_POOL, bgp('b', { ipAddressPools: ['none'] })] },
    { name: 'other prefixes', others: [bgp('b', { aggregationLength: 24 })] },
    { name: 'other nodes', others: [node('n1'), bgp('b', { nodeSelectors: [{ matchLabels: { a: 'b' } }] })] },
    { name: 'other Services', others: [bgp('b', SELECTOR), service({})] },
    { name: 'a common Service', others: [bgp('b', SELECTOR), service({}, {}, { a: 'b' })], expected: /differs/ },
  ].map(({ name, others, ...rest }) => ({
    name: `asPathPrepend beside an advertisement with ${name}`,
    objects: [...PREPENDING, ...others],
    target: LATEST,
    ...rest,
  })),
]

const ECHOED_SECRET = [peer('a', { passwordSecret: { name: 's' } }), secret(BASIC_AUTH, 'password', 'x\n')]
const PASSWORD_CASES: readonly Case[] = [
  { name: 'a newline after a password in 0.16.2', objects: ECHOED_SECRET, target: LATEST },
  {
    name: 'a newline after the password of a Secret in a later version',
    objects: ECHOED_SECRET,
    target: { version: '0.16.3' },
    expected: /^BGPPeer a spec\.passwordSecret: the password in Secret s contains a line break/,
  },
  {
    name: 'a newline after an inline password in a later version',
    objects: [peer('a', { password: 'x\n' })],
    target: { version: '0.17.0' },
    expected: /^BGPPeer a spec\.password: it contains a line break/,
  },
  {
    name: 'a newline in a Secret that only frr-k8s reads',
    objects: ECHOED_SECRET,
    target: { ...LATEST, version: '0.17.0', passesSecretsThrough: true },
  },
  { name: 'a newline after a password in native mode', objects: ECHOED_SECRET, target: NATIVE, expected: /whitespace/ },
  { name: 'a space within a password in native mode', objects: [peer('a', { password: 'x y' })], target: NATIVE },
]

const BLOCKER_CASES: readonly Case[] = [
  ...PREPEND_CASES,
  ...PASSWORD_CASES,
  { name: 'a plain configuration in native mode', objects: [pool('a'), peer('a'), bgp('a'), l2('a')], target: NATIVE },
  {
    name: 'a pool that replaces another',
    objects: [pool('a'), pool('b', {}, REPLACES_A)],
    expected: /^IPAddressPool b .* overlaps .* metallb\.io\/replaces cannot permit this overlap/,
  },
  { name: 'a finished replacement', objects: [pool('b', {}, REPLACES_A)] },
  {
    name: 'a peer that replaces another',
    objects: [peer('a'), peer('b', {}, REPLACES_A)],
    target: NATIVE,
    expected: /^BGPPeer b spec\.peerAddress/,
  },
  {
    name: 'an error that the last valid configuration hides',
    objects: [pool('a', { addresses: ['192.0.2.1'] })],
    expected: /neither a CIDR nor a range/,
  },
  { name: 'an object that violates the schema', objects: [peer('a', { peerPort: 70_000 })], expected: /peerPort/ },
  { name: 'an error in a field that MetalLB lacks', objects: [pool('a', { retainFor: 'long' })] },
  {
    name: 'an Opaque password Secret',
    objects: [peer('a', { passwordSecret: { name: 's' } }), secret('Opaque', 'password')],
    expected: /is of type Opaque/,
  },
  {
    name: 'a password under another key',
    objects: [peer('a', { passwordSecret: { name: 's', key: 'md5' } }), secret(BASIC_AUTH, 'md5')],
    expected: /has no key "password"/,
  },
  {
    name: 'a basic-auth Secret',
    objects: [peer('a', { passwordSecret: { name: 's' } }), secret(BASIC_AUTH, 'password')],
  },
  {
    name: 'a Secret that only frr-k8s reads',
    objects: [peer('a', { passwordSecret: { name: 's' } })],
    target: { bgpMode: 'frr-k8s', passesSecretsThrough: true },
  },
  ...Object.entries({
    keepaliveTime: '10s',
    vrf: 'red',
    connectTime: '5s',
    enableGracefulRestart: true,
    disableMP: true,
    dualStackAddressFamily: true,
    localASN: 65_000,
  }).flatMap(([field, value]): Case[] => [
    { name: `${field} in frr mode`, objects: [peer('a', { [field]: value })] },
    {
      name: `${field} in native mode`,
      objects: [peer('a', { [field]: value })],
      target: NATIVE,
      expected: new RegExp(`spec\\.${field}: native BGP mode`),
    },
  ]),
  { name: 'keepaliveTime 0s in native mode', objects: [peer('a', { keepaliveTime: '0s' })], target: NATIVE },
  { name: 'an unused BFDProfile in native mode', objects: [profile('a')], target: NATIVE, expected: /^BFDProfile a/ },
  { name: 'IPv6 by BGP in native mode', objects: [IPV6_POOL, bgp('a')], target: NATIVE, expected: /IPv6 .* pool six/ },
  ...[{ version: '0.14.9' }, { version: '0.14.8', expected: /IPv6/ }].map(({ version, ...rest }) => ({
    name: `an IPv6 pool that BGP does not select, in native mode of ${version}`,
    objects: [IPV6_POOL, pool('a'), bgp('a', { ipAddressPools: ['a'] })],
    target: { ...NATIVE, version },
    ...rest,
  })),
  { name: 'a large community in frr mode', objects: [bgp('a', { communities: ['large:1:2:3'] })] },
  {
    name: 'a large community in native mode',
    objects: [community('a', { communities: [{ name: 'x', value: 'large:1:2:3' }] })],
    target: NATIVE,
    expected: /^Community a .* large communities/,
  },
  { name: 'two ASNs in native mode', objects: [peer('a'), peer('b', { ...OTHER_ROUTER, myASN: 1 })], target: NATIVE },
  {
    name: 'two ASNs in frr mode',
    objects: [peer('a'), peer('b', { ...OTHER_ROUTER, myASN: 1 })],
    expected: /spec\.myASN.*; change one of them$/,
  },
  { name: 'two ASNs in two VRFs', objects: [peer('a'), peer('b', { myASN: 1, vrf: 'red' })] },
  {
    name: 'a router ID on one of two peers',
    objects: [peer('a'), peer('b', { ...OTHER_ROUTER, routerID: '1.1.1.1' })],
    target: { bgpMode: 'frr-k8s' },
    expected: /spec\.routerID/,
  },
  {
    name: 'two ports of one router',
    objects: [peer('a'), peer('b', { peerPort: 1179 })],
    expected: /same as that of BGPPeer a/,
  },
  { name: 'an ASN per rack', objects: PEERS_PER_RACK },
  {
    name: 'an ASN per rack in 0.15',
    objects: PEERS_PER_RACK,
    target: { version: '0.15.3' },
    expected: /even on different nodes/,
  },
  {
    name: 'dynamicAddress',
    objects: [peer('a', { peerAddress: '', dynamicAddress: 'IPv4DefaultGateway' })],
    expected: /BGPPeer a spec\.dynamicAddress: MetalLB lacks this field/,
  },
  {
    name: 'dynamicASN in 0.14.8',
    objects: [peer('a', { peerASN: 0, dynamicASN: 'external' })],
    target: { version: '0.14.8' },
    expected: /Neither peerASN nor dynamicASN/,
  },
  { name: 'a localPref per aggregate', objects: TWO_LOCAL_PREFS },
  {
    name: 'a localPref per aggregate in 0.14',
    objects: TWO_LOCAL_PREFS,
    target: { version: '0.14.9' },
    expected: /localPref/,
  },
  { name: 'bgpextras in frr mode', objects: [EXTRAS] },
  { name: 'bgpextras in frr-k8s mode', objects: [EXTRAS], target: { bgpMode: 'frr-k8s' }, expected: /bgpextras/ },
  { name: 'only excluded control-plane nodes', objects: [EXCLUDED_NODE], expected: /would announce nothing/ },
  { name: 'excluded nodes with ignoreExcludeLB', objects: [EXCLUDED_NODE], target: { ignoresExcludeLabel: true } },
  { name: "a node's address in a pool", objects: POOL_WITH_NODE },
  {
    name: "a node's address in a pool in 0.15.0",
    objects: POOL_WITH_NODE,
    target: { version: '0.15.0' },
    expected: /Node n1/,
  },
]

for (const { name, objects, target, expected } of BLOCKER_CASES) {
  test(`findBlockers ${expected ? 'refuses' : 'accepts'} ${name}`, () => {
    assertResults(findBlockers({ objects, namespace, target: { ...TARGET, ...target } }), expected)
  })
}

const SHARING = { 'metallb.io/allow-shared-ip': 'dns' }
const PREFERENCE = { preferredNodeSelectors: [{ weight: 50, preference: { matchLabels: { a: 'b' } } }] }
const REQUEST = { 'metallb.io/loadBalancerIPs': '192.0.2.1' }
const LOSS_CASES: readonly Case[] = [
  {
    name: 'a plain configuration',
    objects: [pool('a', { loadBalancing: 'None' }), peer('a', { passive: false }), bgp('a'), service({}, REQUEST)],
  },
  {
    name: 'loadBalancing',
    objects: [pool('a', { loadBalancing: 'DirectServerReturn' })],
    expected: /^IPAddressPool a: spec\.loadBalancing/,
  },
  { name: 'retainFor', objects: [pool('a', { retainFor: '1h' })], expected: /^IPAddressPool a: spec\.retainFor/ },
  { name: 'a MED of 0', objects: [bgp('a', { med: 0 }), bgp('b', { med: 5 })], expected: /a and b: spec\.med/ },
  { name: 'the default password key', objects: [peer('a', { passwordSecret: { name: 's', key: 'password' } })] },
  { name: 'serviceSelectors in 0.16', objects: [l2('a', SELECTOR)] },
  {
    name: 'serviceSelectors in 0.15',
    objects: [l2('a', SELECTOR)],
    target: { version: '0.15.3' },
    expected: /serviceSelectors/,
  },
  { name: 'preferredNodeSelectors in 0.16.2', objects: [l2('a', PREFERENCE)], target: LATEST },
  { name: 'preferredNodeSelectors in 0.16.1', objects: [l2('a', PREFERENCE)], expected: /preferredNodeSelectors/ },
  { name: 'asPathPrepend in 0.16.2', objects: PREPENDING, target: LATEST },
  { name: 'asPathPrepend in 0.16.1', objects: PREPENDING, expected: /spec\.asPathPrepend is dropped/ },
  {
    name: 'a shared address with serviceSelectors in 0.16.2',
    objects: [pool('a'), l2('a', SELECTOR), l2('b'), service({}, SHARING, { a: 'b' })],
    target: LATEST,
    expected: /^Service metallb-system\/web: not announced on Layer 2, because it has allow-shared-ip/,
  },
  {
    name: 'a shared address with serviceSelectors in 0.16.1',
    objects: [pool('a'), l2('a', SELECTOR), service({}, SHARING, { a: 'b' })],
  },
  {
    name: 'a shared address with serviceSelectors for other Services',
    objects: [pool('a'), l2('a', SELECTOR), l2('b'), service({}, SHARING)],
    target: LATEST,
  },
  { name: 'a reservation', objects: [reservation('door')], expected: /^AddressReservation door: ignored/ },
  {
    name: 'the record of an address in use',
    objects: [reservation('service.a.b', {}, { status: { state: 'InUse' } })],
  },
  {
    name: 'a retained address',
    objects: [reservation('service.a.b', {}, { status: { state: 'Retained' } })],
    expected: /^Deleted Service a\/b/,
  },
  {
    name: 'a GlobalService',
    objects: [defineBuilder('fleet.metallb.io/v1alpha1', 'GlobalService')('web')],
    expected: /^GlobalService metallb-system\/web/,
  },
  {
    name: 'a class that MetalLB does not handle',
    objects: [pool('a'), service({ loadBalancerClass: 'metallb.io/internal' })],
    expected: /not announced.* without a class/,
  },
  {
    name: 'no class if MetalLB has one',
    objects: [pool('a'), service({})],
    target: { loadBalancerClass: 'x.io/y' },
    expected: /of class x\.io\/y/,
  },
  { name: 'a Service of another load balancer', objects: [service({ loadBalancerClass: 'x.io/y' })] },
  {
    name: 'a request for another address',
    objects: [service({ loadBalancerIP: '192.0.2.2' })],
    expected: /loses its address/,
  },
  {
    name: 'RequireDualStack with one address',
    objects: [service({ ipFamilyPolicy: 'RequireDualStack' })],
    expected: /loses its address, because it has RequireDualStack/,
  },
  {
    name: 'the annotation prefix in 0.14.8',
    objects: [service({}, REQUEST)],
    target: { version: '0.14.8' },
    expected: /metallb\.universe\.tf/,
  },
  {
    name: 'a bound reservation',
    objects: [service({}, { 'ipam.metallb.io/reservation': 'door' })],
    expected: /created again/,
  },
  {
    name: 'a health check',
    objects: [service({}, { 'metallb.io/healthCheckNodePort': '80' })],
    expected: /health check/,
  },
  {
    name: 'an announcement without endpoints',
    objects: [service({}, { 'metallb.io/announce-without-endpoints': 'true' })],
    expected: /no ready endpoint/,
  },
  {
    name: 'sharing between different Pods',
    objects: [service({}, { 'metallb.io/allow-different-backends': 'true' })],
    expected: /may lose an address that it shares/,
  },
  {
    name: 'a drain',
    objects: [node('n1', {}, { annotations: { 'metallb.io/drain': 'repair' } })],
    expected: /^Node n1/,
  },
  {
    name: 'a router on a node',
    objects: [...POOL_WITH_NODE, peer('a', { peerAddress: '192.0.2.9' })],
    expected: /own node/,
  },
  {
    name: 'sourceAddress in frr-k8s mode',
    objects: [peer('a', { sourceAddress: '10.0.0.9' })],
    target: { bgpMode: 'frr-k8s' },
    expected: /ignores sourceAddress/,
  },
]

for (const { name, objects, target, expected } of LOSS_CASES) {
  test(`findLosses ${expected ? 'reports' : 'does not report'} ${name}`, () => {
    assertResults(findLosses({ objects, namespace, target: { ...TARGET, ...target } }, null).map(formatLoss), expected)
  })
}

const SPEAKER_FLAG_CASES = [
  { flag: '--ping', expected: /--ping is dropped, so .* pings$/ },
  { flag: '--return-path', expected: /--return-path is dropped, so replies/ },
  { flag: '--traffic-metrics=true', expected: /--traffic-metrics is dropped, so .* counted$/ },
  { flag: '--reject-unused-ports', expected: /--reject-unused-ports is dropped, so packets .* loop/ },
  { flag: '--connection-forwarding', expected: /--connection-forwarding is dropped, so established .* moves$/ },
  { flag: '--connection-retry', expected: /--connection-retry is dropped, so new connections/ },
]
for (const { flag, expected } of SPEAKER_FLAG_CASES) {
  test(`findLosses reports ${flag}, but no speaker flag that is turned off`, () => {
    const args = ['--l2-failback=immediate', '--ping=false', flag]
    const containers = [{ name: 'speaker', args }]
    const speakers = { metadata: { name: 'speaker' }, spec: { template: { spec: { containers } } } }
    assertResults(findLosses({ objects: [], namespace, target: TARGET }, speakers).map(formatLoss), expected)
  })
}

test('findLosses does not report the speaker flags that the chart sets by default', () => {
  const containers = [{ name: 'speaker', args: ['--connection-forwarding=auto', '--connection-retry'] }]
  const speakers = { metadata: { name: 'speaker' }, spec: { template: { spec: { containers } } } }
  assert.deepEqual(findLosses({ objects: [], namespace, target: TARGET }, speakers), [])
})

test('findLosses reports --gratuitous-arp-interval only if the speakers of MetalLB lack it', () => {
  const containers = [{ name: 'speaker', args: ['--gratuitous-arp-interval=60'] }]
  const speakers = { metadata: { name: 'speaker' }, spec: { template: { spec: { containers } } } }
  const listLosses = (daemonSet: object) =>
    findLosses({ objects: [], namespace, target: parseTarget(daemonSet, '0.17.0') }, speakers).map(formatLoss)
  assertResults(listLosses({}), /gratuitous ARP is not repeated/)
  assert.deepEqual(listLosses(speakers), [])
})

test('findLosses reports the Services that depend on --compatibility', () => {
  const containers = [{ name: 'speaker', args: ['--compatibility=kube-vip'] }]
  const speakers = { spec: { template: { spec: { containers } } } }
  const pinned = service({}, { 'kube-vip.io/loadbalancerIPs': '192.0.2.1' })
  const objects = [pinned, { ...pinned, metadata: { ...pinned.metadata, name: 'second' } }]
  const input = { objects, namespace, target: TARGET }
  assert.match(findLosses(input, speakers).map(formatLoss).join('\n'), /may lose its shared address.*\n.*created again/)
  assert.deepEqual(findLosses(input, null), [])
})

const FIELDS_OF_OLDEST_METALLB: Readonly<Record<string, string>> = {
  IPAddressPool: 'addresses autoAssign',
  L2Advertisement: 'ipAddressPools ipAddressPoolSelectors nodeSelectors',
  BGPAdvertisement:
    'aggregationLength aggregationLengthV6 communities ipAddressPools ipAddressPoolSelectors localPref nodeSelectors peers',
  BGPPeer:
    'bfdProfile ebgpMultiHop holdTime keepaliveTime myASN nodeSelectors password passwordSecret peerASN peerAddress peerPort routerID sourceAddress',
  BFDProfile: 'detectMultiplier echoInterval echoMode minimumTtl passiveMode receiveInterval transmitInterval',
  Community: 'communities',
}

for (const { group, version, kind } of CONFIG_RESOURCES) {
  test(`NEWER_FIELDS has every spec field of ${kind} that MetalLB 0.13.2 lacks`, () => {
    const fields = Object.keys(CRD_SCHEMAS[group]?.[kind]?.[version]?.properties?.['spec']?.properties ?? {})
    const newer = NEWER_FIELDS.flatMap((entry) =>
      entry.kind === kind && !entry.field.includes('.') ? entry.field : [],
    )
    assert.deepEqual(fields.toSorted(), [...(FIELDS_OF_OLDEST_METALLB[kind]?.split(' ') ?? []), ...newer].toSorted())
  })
}
