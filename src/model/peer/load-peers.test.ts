// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBfdProfile,
  buildCommunity,
  buildCoreObject,
  buildHostnameSelector,
  buildMetallbObject,
  buildNodeObject,
  buildPeerObject,
  loadTestConfig,
  NAMESPACE,
  summarizeProblem,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { loadConfig } from '../config/load-config.ts'

const toBase64 = (text: string) => Buffer.from(text).toString('base64')
const buildSecret = (sections: object) =>
  buildCoreObject('Secret', 'bgp', { data: { password: toBase64('s3cret') }, ...sections })
const withSecret = (passwordSecret: object, ...objects: KubeObject[]) => [
  buildPeerObject('p', { passwordSecret }),
  ...objects,
]
const buildPeerObjects = (spec: object): KubeObject[] => [buildPeerObject('p', spec)]
const unset = undefined
const GATEWAY = { peerAddress: unset, dynamicAddress: 'IPv4DefaultGateway' }

/** For each validation rule, an object that violates it and one that is just valid. */
const CASES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] = [
  { name: 'loadConfig accepts a minimal BGPPeer', objects: buildPeerObjects({}), expected: [] },
  {
    name: 'loadConfig rejects a BGPPeer without myASN',
    objects: buildPeerObjects({ myASN: 0 }),
    expected: ['spec.myASN missingMyAsn'],
  },
  { name: 'loadConfig accepts the highest 32-bit ASN', objects: buildPeerObjects({ myASN: 4294967295 }), expected: [] },
  {
    name: 'loadConfig rejects a BGPPeer without peerASN or dynamicASN',
    objects: buildPeerObjects({ peerASN: unset }),
    expected: ['spec.peerASN missingPeerAsn'],
  },
  {
    name: 'loadConfig rejects a peerASN of 0',
    objects: buildPeerObjects({ peerASN: 0 }),
    expected: ['spec.peerASN missingPeerAsn'],
  },
  {
    name: 'loadConfig accepts dynamicASN instead of peerASN',
    objects: buildPeerObjects({ peerASN: unset, dynamicASN: 'external' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects peerASN together with dynamicASN',
    objects: buildPeerObjects({ dynamicASN: 'internal' }),
    expected: ['spec.dynamicASN conflictingPeerAsn'],
  },
  {
    name: 'loadConfig rejects ebgpMultiHop for an iBGP peer',
    objects: buildPeerObjects({ peerASN: 64500, ebgpMultiHop: true }),
    expected: ['spec.ebgpMultiHop multihopToInternalPeer'],
  },
  {
    name: 'loadConfig accepts ebgpMultiHop for an eBGP peer',
    objects: buildPeerObjects({ ebgpMultiHop: true }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a BGPPeer without peerAddress or interface',
    objects: buildPeerObjects({ peerAddress: unset }),
    expected: ['spec.peerAddress missingPeerAddress'],
  },
  {
    name: 'loadConfig accepts dynamicAddress instead of peerAddress',
    objects: buildPeerObjects(GATEWAY),
    expected: [],
  },
  {
    name: 'loadConfig rejects dynamicAddress together with peerAddress',
    objects: buildPeerObjects({ ...GATEWAY, peerAddress: '192.0.2.1' }),
    expected: ['spec.dynamicAddress conflictingPeerAddress'],
  },
  {
    name: 'loadConfig rejects dynamicAddress together with interface',
    objects: buildPeerObjects({ ...GATEWAY, interface: 'eth0' }),
    expected: ['spec.dynamicAddress conflictingPeerAddress'],
  },
  {
    name: 'loadConfig rejects dynamicAddress together with vrf',
    objects: buildPeerObjects({ ...GATEWAY, vrf: 'red' }),
    expected: ['spec.vrf conflictingPeerAddress'],
  },
  {
    name: 'loadConfig accepts interface instead of peerAddress',
    objects: buildPeerObjects({ peerAddress: unset, interface: 'eth0' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects peerAddress together with interface',
    objects: buildPeerObjects({ interface: 'eth0' }),
    expected: ['spec.interface conflictingPeerAddress'],
  },
  {
    name: 'loadConfig rejects a hostname as peerAddress',
    objects: buildPeerObjects({ peerAddress: 'router1' }),
    expected: ['spec.peerAddress invalidIp'],
  },
  {
    name: 'loadConfig rejects a CIDR as peerAddress',
    objects: buildPeerObjects({ peerAddress: '192.0.2.254/24' }),
    expected: ['spec.peerAddress invalidIp'],
  },
  {
    name: 'loadConfig accepts an IPv6 peerAddress',
    objects: buildPeerObjects({ peerAddress: '2001:db8::1' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a malformed sourceAddress',
    objects: buildPeerObjects({ sourceAddress: '192.0.2.256' }),
    expected: ['spec.sourceAddress invalidIp'],
  },
  {
    name: 'loadConfig rejects a malformed routerID',
    objects: buildPeerObjects({ routerID: '1' }),
    expected: ['spec.routerID invalidIp'],
  },
  {
    name: 'loadConfig rejects an IPv6 routerID',
    objects: buildPeerObjects({ routerID: '2001:db8::1' }),
    expected: ['spec.routerID invalidIp'],
  },
  { name: 'loadConfig accepts an IPv4 routerID', objects: buildPeerObjects({ routerID: '10.0.0.1' }), expected: [] },
  {
    name: 'loadConfig rejects a holdTime without a unit',
    objects: buildPeerObjects({ holdTime: '90' }),
    expected: ['spec.holdTime invalidDuration'],
  },
  {
    name: 'loadConfig rejects a malformed keepaliveTime',
    objects: buildPeerObjects({ keepaliveTime: 'soon' }),
    expected: ['spec.keepaliveTime invalidDuration'],
  },
  {
    name: 'loadConfig rejects a holdTime just below 3 s',
    objects: buildPeerObjects({ holdTime: '2999ms' }),
    expected: ['spec.holdTime invalidHoldTime'],
  },
  { name: 'loadConfig accepts a holdTime of 3 s', objects: buildPeerObjects({ holdTime: '3s' }), expected: [] },
  { name: 'loadConfig accepts a holdTime of 0 s', objects: buildPeerObjects({ holdTime: '0s' }), expected: [] },
  {
    name: 'loadConfig accepts a holdTime of 500 ms, which is truncated to 0 s',
    objects: buildPeerObjects({ holdTime: '500ms' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a holdTime of -500 ms',
    objects: buildPeerObjects({ holdTime: '-500ms' }),
    expected: ['spec.holdTime invalidHoldTime'],
  },
  {
    name: 'loadConfig rejects a holdTime of -5 s',
    objects: buildPeerObjects({ holdTime: '-5s' }),
    expected: ['spec.holdTime invalidHoldTime'],
  },
  {
    name: 'loadConfig rejects a holdTime above 65535 s',
    objects: buildPeerObjects({ holdTime: '65536s' }),
    expected: ['spec.holdTime invalidHoldTime'],
  },
  { name: 'loadConfig accepts a holdTime of 65535 s', objects: buildPeerObjects({ holdTime: '65535s' }), expected: [] },
  {
    name: 'loadConfig rejects a keepaliveTime that implies a hold time below 3 s',
    objects: buildPeerObjects({ keepaliveTime: '900ms' }),
    expected: ['spec.keepaliveTime invalidHoldTime'],
  },
  {
    name: 'loadConfig rejects a keepaliveTime above the holdTime',
    objects: buildPeerObjects({ holdTime: '9s', keepaliveTime: '10s' }),
    expected: ['spec.keepaliveTime invalidKeepaliveTime'],
  },
  {
    name: 'loadConfig accepts a keepaliveTime equal to the holdTime',
    objects: buildPeerObjects({ holdTime: '9s', keepaliveTime: '9s' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a negative keepaliveTime',
    objects: buildPeerObjects({ holdTime: '9s', keepaliveTime: '-1s' }),
    expected: ['spec.keepaliveTime invalidKeepaliveTime'],
  },
  {
    name: 'loadConfig rejects a connectTime of 0 s',
    objects: buildPeerObjects({ connectTime: '0s' }),
    expected: ['spec.connectTime invalidConnectTime'],
  },
  { name: 'loadConfig accepts a connectTime of 1 s', objects: buildPeerObjects({ connectTime: '1s' }), expected: [] },
  {
    name: 'loadConfig accepts a connectTime of 65535 s',
    objects: buildPeerObjects({ connectTime: '65535s' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a connectTime of 65536 s',
    objects: buildPeerObjects({ connectTime: '65536s' }),
    expected: ['spec.connectTime invalidConnectTime'],
  },
  {
    name: 'loadConfig accepts a connectTime with a sub-millisecond remainder',
    objects: buildPeerObjects({ connectTime: '1000000001ns' }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a connectTime with fractional seconds',
    objects: buildPeerObjects({ connectTime: '1500ms' }),
    expected: ['spec.connectTime invalidConnectTime'],
  },
  {
    name: 'loadConfig rejects enableGracefulRestart that conflicts with gracefulRestart.enabled',
    objects: buildPeerObjects({ enableGracefulRestart: false, gracefulRestart: { enabled: true } }),
    expected: ['spec.gracefulRestart.enabled conflictingGracefulRestart'],
  },
  {
    name: 'loadConfig accepts enableGracefulRestart that matches gracefulRestart.enabled',
    objects: buildPeerObjects({ enableGracefulRestart: true, gracefulRestart: { enabled: true } }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a restartTime below 1 s',
    objects: buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '999ms' } }),
    expected: ['spec.gracefulRestart.restartTime invalidRestartTime'],
  },
  {
    name: 'loadConfig accepts a restartTime of 4095 s',
    objects: buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '4095s' } }),
    expected: [],
  },
  {
    name: 'loadConfig rejects a restartTime above 4095 s',
    objects: buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '4096s' } }),
    expected: ['spec.gracefulRestart.restartTime invalidRestartTime'],
  },
  {
    name: 'loadConfig rejects password together with passwordSecret',
    objects: [buildPeerObject('p', { password: 'x', passwordSecret: { name: 'bgp' } }), buildSecret({})],
    expected: ['spec.password conflictingPassword'],
  },
  {
    name: 'loadConfig reports a missing password Secret as transient',
    objects: withSecret({ name: 'bgp' }),
    expected: ['transient spec.passwordSecret.name unknownSecret'],
  },
  {
    name: 'loadConfig treats a password Secret in another namespace as missing',
    objects: withSecret(
      { name: 'bgp', namespace: 'x' },
      { ...buildSecret({}), metadata: { name: 'bgp', namespace: 'x', labels: {}, annotations: {} } },
    ),
    expected: ['transient spec.passwordSecret.name unknownSecret'],
  },
  {
    name: 'loadConfig accepts a password Secret of type basic-auth',
    objects: withSecret({ name: 'bgp' }, buildSecret({ type: 'kubernetes.io/basic-auth' })),
    expected: [],
  },
  {
    name: 'loadConfig accepts a password Secret of type Opaque',
    objects: withSecret({ name: 'bgp' }, buildSecret({ type: 'Opaque' })),
    expected: [],
  },
  {
    name: 'loadConfig rejects a password Secret of another type',
    objects: withSecret({ name: 'bgp' }, buildSecret({ type: 'kubernetes.io/tls' })),
    expected: ['spec.passwordSecret.name invalidSecret'],
  },
  {
    name: 'loadConfig rejects a password Secret without the referenced key',
    objects: withSecret({ name: 'bgp', key: 'pw' }, buildSecret({})),
    expected: ['spec.passwordSecret.key invalidSecret'],
  },
  {
    name: 'loadConfig rejects a password Secret with invalid base64',
    objects: withSecret({ name: 'bgp' }, buildSecret({ data: { password: 's3cret!' } })),
    expected: ['spec.passwordSecret.key invalidSecret'],
  },
  {
    name: 'loadConfig rejects a password Secret whose data is a list',
    objects: withSecret({ name: 'bgp' }, buildSecret({ data: ['x'] })),
    expected: ['spec.passwordSecret.key invalidSecret'],
  },
  {
    name: 'loadConfig reports a missing BFDProfile as transient',
    objects: buildPeerObjects({ bfdProfile: 'fast' }),
    expected: ['transient spec.bfdProfile unknownBfdProfile'],
  },
  {
    name: 'loadConfig accepts a BGPPeer with an existing BFDProfile',
    objects: [buildPeerObject('p', { bfdProfile: 'fast' }), buildBfdProfile('fast')],
    expected: [],
  },
  {
    name: 'loadConfig rejects a duplicate node selector in a BGPPeer',
    objects: buildPeerObjects({
      nodeSelectors: [buildHostnameSelector('n1'), buildHostnameSelector('n2'), buildHostnameSelector('n1')],
    }),
    expected: ['spec.nodeSelectors[2] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects an unknown selector operator',
    objects: buildPeerObjects({
      nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Like', values: ['x'] }] }],
    }),
    expected: ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  },
  {
    name: 'loadConfig rejects the operator In without values',
    objects: buildPeerObjects({ nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'In' }] }] }),
    expected: ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  },
  {
    name: 'loadConfig rejects the operator Exists with values',
    objects: buildPeerObjects({
      nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Exists', values: ['x'] }] }],
    }),
    expected: ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  },
  {
    name: 'loadConfig rejects an invalid label value in a selector',
    objects: buildPeerObjects({ nodeSelectors: [{ matchLabels: { a: 'x y' } }] }),
    expected: ['spec.nodeSelectors[0].matchLabels.a invalidSelector'],
  },
  {
    name: 'loadConfig rejects an invalid label key in a selector',
    objects: buildPeerObjects({ nodeSelectors: [{ matchLabels: { 'a/b/c': 'x' } }] }),
    expected: ['spec.nodeSelectors[0].matchLabels["a/b/c"] invalidSelector'],
  },
  {
    name: 'loadConfig rejects a duplicate match expression',
    objects: buildPeerObjects({
      nodeSelectors: [
        {
          matchExpressions: [
            { key: 'a', operator: 'Exists' },
            { key: 'a', operator: 'Exists' },
          ],
        },
      ],
    }),
    expected: ['spec.nodeSelectors[0].matchExpressions[1] duplicateEntry'],
  },
  {
    name: 'loadConfig rejects a duplicate value in a match expression',
    objects: buildPeerObjects({ nodeSelectors: [buildHostnameSelector('n1', 'n2', 'n1')] }),
    expected: ['spec.nodeSelectors[0].matchExpressions[0].values[2] duplicateEntry'],
  },
  {
    name: 'loadConfig still validates a BGPPeer that sets disableMP',
    objects: buildPeerObjects({ disableMP: true, myASN: 0 }),
    expected: ['spec.myASN missingMyAsn'],
  },
  {
    name: 'loadConfig reports every error in a BGPPeer',
    objects: buildPeerObjects({ myASN: 0, peerASN: unset, peerAddress: unset, holdTime: '1s', routerID: 'x' }),
    expected: [
      'spec.myASN missingMyAsn',
      'spec.peerASN missingPeerAsn',
      'spec.peerAddress missingPeerAddress',
      'spec.holdTime invalidHoldTime',
      'spec.routerID invalidIp',
    ],
  },
]
for (const { name, objects, expected } of CASES) {
  test(name, () => {
    const { model, problems } = loadTestConfig(buildNodeObject('n1'), ...objects)
    assert.deepEqual(
      problems.map((problem) => summarizeProblem(problem).replace('BGPPeer/p ', '')),
      expected,
    )
    assert.equal(model === null, expected.length > 0)
  })
}

/** Each case has two peers, a and b, in a cluster with the nodes n1 and n2. */
const PAIRS: readonly Readonly<{ name: string; first: object; second: object; expected: readonly string[] }>[] = [
  {
    name: 'loadConfig rejects two peers with the same address',
    first: {},
    second: {},
    expected: ['BGPPeer/b spec.peerAddress peersShareAddress'],
  },
  {
    name: 'loadConfig rejects two peers with the same address in different notations',
    first: { peerAddress: '2001:db8::1' },
    second: { peerAddress: '2001:DB8:0::1' },
    expected: ['BGPPeer/b spec.peerAddress peersShareAddress'],
  },
  {
    name: 'loadConfig accepts two peers with the same address and different ports',
    first: {},
    second: { peerPort: 1179 },
    expected: [],
  },
  {
    name: 'loadConfig accepts two peers with the same address in different VRFs',
    first: {},
    second: { vrf: 'red' },
    expected: [],
  },
  {
    name: 'loadConfig rejects two peers with the same address in the same VRF',
    first: { vrf: 'red' },
    second: { vrf: 'red' },
    expected: ['BGPPeer/b spec.peerAddress peersShareAddress'],
  },
  {
    name: 'loadConfig rejects two peers with the same dynamicAddress',
    first: GATEWAY,
    second: GATEWAY,
    expected: ['BGPPeer/b spec.dynamicAddress peersShareAddress'],
  },
  {
    name: 'loadConfig accepts a dynamicAddress for each IP family',
    first: GATEWAY,
    second: { ...GATEWAY, dynamicAddress: 'IPv6DefaultGateway' },
    expected: [],
  },
  {
    name: 'loadConfig accepts two peers with the same dynamicAddress and different ports',
    first: GATEWAY,
    second: { ...GATEWAY, peerPort: 1179 },
    expected: [],
  },
  {
    name: 'loadConfig rejects two peers on the same interface',
    first: { peerAddress: unset, interface: 'eth0' },
    second: { peerAddress: unset, interface: 'eth0' },
    expected: ['BGPPeer/b spec.interface peersShareAddress'],
  },
  {
    name: 'loadConfig accepts two peers with the same address on different nodes',
    first: { nodeSelectors: [buildHostnameSelector('n1')] },
    second: { nodeSelectors: [buildHostnameSelector('n2')] },
    expected: [],
  },
  {
    name: 'loadConfig rejects two peers with the same address on overlapping nodes',
    first: { nodeSelectors: [buildHostnameSelector('n1')] },
    second: {},
    expected: ['BGPPeer/b spec.peerAddress peersShareAddress'],
  },
  {
    name: 'loadConfig accepts two ports of one peer address with the same BFDProfile',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'fast', peerPort: 1179 },
    expected: [],
  },
  {
    name: 'loadConfig accepts two ports of one peer address when only one uses BFD',
    first: { bfdProfile: 'fast' },
    second: { peerPort: 1179 },
    expected: [],
  },
  {
    name: 'loadConfig rejects two ports of one peer address with different BFDProfiles',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'slow', peerPort: 1179 },
    expected: ['BGPPeer/b spec.bfdProfile conflictingBfdProfiles'],
  },
  {
    name: 'loadConfig reports only the address conflict for identical peers with different BFDProfiles',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'slow' },
    expected: ['BGPPeer/b spec.peerAddress peersShareAddress'],
  },
  {
    name: 'loadConfig rejects two ports on one interface with different BFDProfiles',
    first: { bfdProfile: 'fast', peerAddress: unset, interface: 'eth0' },
    second: { bfdProfile: 'slow', peerAddress: unset, interface: 'eth0', peerPort: 1179 },
    expected: ['BGPPeer/b spec.bfdProfile conflictingBfdProfiles'],
  },
  {
    name: 'loadConfig accepts different BFDProfiles in different VRFs',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'slow', peerPort: 1179, vrf: 'red' },
    expected: [],
  },
  {
    name: 'loadConfig accepts different BFDProfiles for different source addresses',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'slow', peerPort: 1179, sourceAddress: '192.0.2.9' },
    expected: [],
  },
  {
    name: 'loadConfig accepts different BFDProfiles for a single-hop and a multihop peer',
    first: { bfdProfile: 'fast' },
    second: { bfdProfile: 'slow', peerPort: 1179, ebgpMultiHop: true },
    expected: [],
  },
  {
    name: 'loadConfig accepts different BFDProfiles on different nodes',
    first: { bfdProfile: 'fast', nodeSelectors: [buildHostnameSelector('n1')] },
    second: { bfdProfile: 'slow', peerPort: 1179, nodeSelectors: [buildHostnameSelector('n2')] },
    expected: [],
  },
  {
    name: 'loadConfig accepts two local ASNs on one node',
    first: { myASN: 1 },
    second: { myASN: 2, peerAddress: '192.0.2.1' },
    expected: [],
  },
  {
    name: 'loadConfig accepts two router IDs on one node',
    first: { routerID: '10.0.0.1' },
    second: { routerID: '10.0.0.2', peerAddress: '192.0.2.1' },
    expected: [],
  },
]
for (const { name, first, second, expected } of PAIRS) {
  test(name, () => {
    const { problems } = loadTestConfig(
      buildNodeObject('n1'),
      buildNodeObject('n2'),
      buildBfdProfile('fast'),
      buildBfdProfile('slow'),
      buildPeerObject('b', second),
      buildPeerObject('a', first),
    )
    assert.deepEqual(problems.map(summarizeProblem), expected)
  })
}

test('loadConfig names both peers, the endpoint and the node in a peer conflict', () => {
  const { problems } = loadTestConfig(buildNodeObject('n1'), buildPeerObject('a'), buildPeerObject('b'))
  const expected = 'BGPPeer b connects to 192.0.2.254 port 179 from node n1, and so does BGPPeer a. '
  assert.ok(problems[0]?.message.startsWith(expected), problems[0]?.message)
})

test('loadConfig accepts BGPPeers with contradictory nodeSelectors while no Node is known', () => {
  assert.deepEqual(
    loadTestConfig(
      buildPeerObject('a', { nodeSelectors: [buildHostnameSelector('n1')] }),
      buildPeerObject('b', { nodeSelectors: [buildHostnameSelector('n2')] }),
    ).problems.length,
    0,
  )
})

/** Each case expects the hold time and the keepalive time in milliseconds. */
const TIMERS: readonly Readonly<{ name: string; spec: object; holdMs: number | null; keepaliveMs: number | null }>[] = [
  { name: 'unset', spec: {}, holdMs: null, keepaliveMs: null },
  {
    name: 'the keepalive time is derived from the hold time',
    spec: { holdTime: '90s' },
    holdMs: 90_000,
    keepaliveMs: 30_000,
  },
  {
    name: 'the hold time is derived from the keepalive time',
    spec: { keepaliveTime: '10s' },
    holdMs: 30_000,
    keepaliveMs: 10_000,
  },
  {
    name: 'explicit values are kept',
    spec: { holdTime: '1m30s', keepaliveTime: '5s' },
    holdMs: 90_000,
    keepaliveMs: 5000,
  },
  {
    name: 'the hold time is truncated to whole seconds',
    spec: { holdTime: '3900ms', keepaliveTime: '1s' },
    holdMs: 3000,
    keepaliveMs: 1000,
  },
  { name: 'a hold time of 0 s disables both timers', spec: { holdTime: '0s' }, holdMs: 0, keepaliveMs: 0 },
  {
    name: 'a hold time that is truncated to 0 s disables keepalives',
    spec: { holdTime: '500ms' },
    holdMs: 0,
    keepaliveMs: 0,
  },
  {
    name: 'a derived hold time that is truncated to 0 s disables keepalives',
    spec: { keepaliveTime: '100ms' },
    holdMs: 0,
    keepaliveMs: 0,
  },
]
for (const { name, spec, holdMs, keepaliveMs } of TIMERS) {
  test(`loadConfig parses the hold time and keepalive time of a BGPPeer: ${name}`, () => {
    const loaded = loadTestConfig(buildPeerObject('p', spec)).model?.peers[0]
    assert.deepEqual([loaded?.holdMs, loaded?.keepaliveMs], [holdMs, keepaliveMs])
  })
}

test('loadConfig leaves the timers of a v1beta1 BGPPeer unset and maps port 0 to 179', () => {
  const spec = { myASN: 1, peerASN: 2, peerAddress: '192.0.2.1', peerPort: 0, nodeSelectors: [{ matchLabels: {} }] }
  const old = { ...buildMetallbObject('BGPPeer', 'p', spec), apiVersion: 'metallb.io/v1beta1' }
  const loaded = loadTestConfig(buildNodeObject('n1'), old).model?.peers[0]
  assert.deepEqual([loaded?.holdMs, loaded?.keepaliveMs, loaded?.port], [null, null, 179])
  assert.deepEqual(loaded?.nodes, new Set(['n1']))
})

/** Each case provides the password in a different way. */
const PASSWORDS: readonly Readonly<{ name: string; spec: object; sections: object; expected: string | null }>[] = [
  { name: 'none', spec: {}, sections: {}, expected: null },
  { name: 'from spec.password', spec: { password: 'open' }, sections: {}, expected: 'open' },
  { name: 'from a Secret', spec: { passwordSecret: { name: 'bgp' } }, sections: {}, expected: 's3cret' },
  {
    name: 'from a custom Secret key',
    spec: { passwordSecret: { name: 'bgp', key: 'k' } },
    sections: { data: { k: toBase64('other') } },
    expected: 'other',
  },
  {
    name: 'from base64 with line breaks, as in a YAML block',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { data: { password: 'czNj\ncmV0\n' } },
    expected: 's3cret',
  },
  {
    name: 'from stringData, which overrides data',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { stringData: { password: 'plain' } },
    expected: 'plain',
  },
  // These match what FRR reads from the line `neighbor 192.0.2.1 password …` that MetalLB generates.
  {
    name: 'without the trailing newline from `echo`',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { data: { password: toBase64('hunter2\n') } },
    expected: 'hunter2',
  },
  {
    name: 'without a trailing CRLF',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { stringData: { password: 'a\r\n' } },
    expected: 'a',
  },
  {
    name: 'without the whitespace of a YAML block in spec.password',
    spec: { password: ' open\n\n' },
    sections: {},
    expected: 'open',
  },
  {
    name: 'as unset if it is an empty line',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { data: { password: toBase64('\n') } },
    expected: null,
  },
]
for (const { name, spec, sections, expected } of PASSWORDS) {
  test(`loadConfig reads the BGP password: ${name}`, () =>
    assert.equal(loadTestConfig(buildPeerObject('p', spec), buildSecret(sections)).model?.peers[0]?.password, expected))
}

/** A password of 80 bytes, and one of 81 bytes in 41 characters. */
const [MAX_LENGTH_PASSWORD, TOO_LONG_PASSWORD] = ['p'.repeat(80), `${'ü'.repeat(40)}p`]
const LENGTHS: readonly Readonly<{ name: string; spec: object; sections: object; expected: readonly string[] }>[] = [
  { name: '80 bytes', spec: { password: MAX_LENGTH_PASSWORD }, sections: {}, expected: [] },
  {
    name: '81 bytes',
    spec: { password: TOO_LONG_PASSWORD },
    sections: {},
    expected: ['warning BGPPeer/p spec.password passwordTooLong'],
  },
  {
    name: '81 bytes in a Secret',
    spec: { passwordSecret: { name: 'bgp' } },
    sections: { data: { password: toBase64(TOO_LONG_PASSWORD) } },
    expected: ['warning BGPPeer/p spec.passwordSecret passwordTooLong'],
  },
]
for (const { name, spec, sections, expected } of LENGTHS) {
  test(`loadConfig reports ${expected.length === 0 ? 'no problem' : 'a warning'} for a BGP password of ${name}`, () => {
    const { problems } = loadTestConfig(buildPeerObject('p', spec), buildSecret(sections))
    assert.deepEqual(problems.map(summarizeProblem), expected)
    assert.doesNotMatch(JSON.stringify(problems), /üü/)
  })
}

const LISTENING: readonly Readonly<{ name: string; options: { listens?: boolean }; expected: readonly string[] }>[] = [
  {
    name: 'speakers do not listen',
    options: { listens: false },
    expected: ['warning BGPPeer/p spec.passive notListening'],
  },
  { name: 'speakers listen', options: { listens: true }, expected: [] },
  { name: 'it is unknown whether speakers listen', options: {}, expected: [] },
]
for (const { name, options, expected } of LISTENING) {
  test(`loadConfig reports ${expected.length === 0 ? 'no problem' : 'a warning'} for a passive peer when ${name}`, () => {
    const { problems } = loadConfig([buildPeerObject('p', { passive: true })], { namespace: NAMESPACE, ...options })
    assert.deepEqual(problems.map(summarizeProblem), expected)
  })
}

test('loadConfig never includes Secret values in a message', () => {
  const data = { password: 'topsecret!', other: 'hidden' }
  const { problems } = loadTestConfig(
    ...withSecret({ name: 'bgp' }, buildSecret({ data })),
    buildPeerObject('q', { passwordSecret: { name: 'bgp', key: 'x' } }),
  )
  assert.equal(problems.length > 1, true)
  assert.doesNotMatch(JSON.stringify(problems), /topsecret|hidden/)
})

const getGracefulRestart = (spec: object) => loadTestConfig(buildPeerObject('p', spec)).model?.peers[0]?.gracefulRestart

test('loadConfig disables graceful restart by default and defaults restartTime to 120 s', () => {
  assert.equal(getGracefulRestart({}), null)
  assert.equal(getGracefulRestart({ gracefulRestart: { enabled: false, restartTime: '10s' } }), null)
  assert.deepEqual(getGracefulRestart({ enableGracefulRestart: true }), { restartMs: 120_000 })
  assert.deepEqual(getGracefulRestart({ gracefulRestart: { enabled: true, restartTime: '1m' } }), { restartMs: 60_000 })
})

/** Cases for Community objects. */
const COMMUNITIES: readonly Readonly<{ name: string; objects: readonly KubeObject[]; expected: readonly string[] }>[] =
  [
    {
      name: 'accepts standard and large communities',
      objects: [buildCommunity('c', { name: 'a', value: '65535:65535' }, { name: 'b', value: 'large:4294967295:0:1' })],
      expected: [],
    },
    {
      name: 'rejects a duplicate community name in one object',
      objects: [buildCommunity('c', { name: 'a', value: '1:1' }, { name: 'a', value: '1:2' })],
      expected: ['Community/c spec.communities[1].name duplicateCommunity'],
    },
    {
      name: 'rejects the same community name in two objects',
      objects: [buildCommunity('d', { name: 'a', value: '1:1' }), buildCommunity('c', { name: 'a', value: '1:1' })],
      expected: ['Community/d spec.communities[0].name duplicateCommunity'],
    },
    {
      name: 'rejects a standard community field above 16 bits',
      objects: [buildCommunity('c', { name: 'a', value: '65536:1' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
    {
      name: 'rejects a large community field above 32 bits',
      objects: [buildCommunity('c', { name: 'a', value: 'large:4294967296:0:1' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
    {
      name: 'rejects a community prefix other than "large"',
      objects: [buildCommunity('c', { name: 'a', value: 'huge:1:1:1' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
    {
      name: 'rejects a community with one field',
      objects: [buildCommunity('c', { name: 'a', value: '1' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
    {
      name: 'rejects a community with three fields',
      objects: [buildCommunity('c', { name: 'a', value: '1:2:3' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
    {
      name: 'rejects a community with five fields',
      objects: [buildCommunity('c', { name: 'a', value: 'large:1:2:3:4' })],
      expected: ['Community/c spec.communities[0].value invalidCommunity'],
    },
  ]
for (const { name, objects, expected } of COMMUNITIES) {
  test(`when validating the BGP configuration, loadConfig ${name}`, () =>
    assert.deepEqual(loadTestConfig(...objects).problems.map(summarizeProblem), expected))
}

for (const { key, spec } of [
  { key: 'vrf', spec: { vrf: 'red\n' } },
  { key: 'interface', spec: { peerAddress: unset, interface: 'eth0\r' } },
]) {
  test(`loadConfig only warns about a stored line break in ${key}, so that the other peers keep their sessions`, () => {
    const { problems } = loadTestConfig(buildPeerObject('p', spec))

    assert.deepEqual(problems.map(summarizeProblem), [`warning BGPPeer/p spec.${key} invalidDeviceName`])
  })
}
