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
} from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { loadConfig } from './load-config.ts'

const toBase64 = (text: string) => Buffer.from(text).toString('base64')
const buildSecret = (sections: object) =>
  buildCoreObject('Secret', 'bgp', { data: { password: toBase64('s3cret') }, ...sections })
const withSecret = (passwordSecret: object, ...objects: KubeObject[]) => [
  buildPeerObject('p', { passwordSecret }),
  ...objects,
]
const buildPeerObjects = (spec: object): KubeObject[] => [buildPeerObject('p', spec)]
const unset = undefined

/** For each validation rule, an object that violates it and one that is just valid. */
const CASES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  ['loadConfig accepts a minimal BGPPeer', buildPeerObjects({}), []],
  ['loadConfig rejects a BGPPeer without myASN', buildPeerObjects({ myASN: 0 }), ['spec.myASN missingMyAsn']],
  ['loadConfig accepts the highest 32-bit ASN', buildPeerObjects({ myASN: 4294967295 }), []],
  [
    'loadConfig rejects a BGPPeer without peerASN or dynamicASN',
    buildPeerObjects({ peerASN: unset }),
    ['spec.peerASN missingPeerAsn'],
  ],
  ['loadConfig rejects a peerASN of 0', buildPeerObjects({ peerASN: 0 }), ['spec.peerASN missingPeerAsn']],
  [
    'loadConfig accepts dynamicASN instead of peerASN',
    buildPeerObjects({ peerASN: unset, dynamicASN: 'external' }),
    [],
  ],
  [
    'loadConfig rejects peerASN together with dynamicASN',
    buildPeerObjects({ dynamicASN: 'internal' }),
    ['spec.dynamicASN conflictingPeerAsn'],
  ],
  [
    'loadConfig rejects ebgpMultiHop for an iBGP peer',
    buildPeerObjects({ peerASN: 64500, ebgpMultiHop: true }),
    ['spec.ebgpMultiHop multihopToInternalPeer'],
  ],
  ['loadConfig accepts ebgpMultiHop for an eBGP peer', buildPeerObjects({ ebgpMultiHop: true }), []],
  [
    'loadConfig rejects a BGPPeer without peerAddress or interface',
    buildPeerObjects({ peerAddress: unset }),
    ['spec.peerAddress missingPeerAddress'],
  ],
  [
    'loadConfig accepts interface instead of peerAddress',
    buildPeerObjects({ peerAddress: unset, interface: 'eth0' }),
    [],
  ],
  [
    'loadConfig rejects peerAddress together with interface',
    buildPeerObjects({ interface: 'eth0' }),
    ['spec.interface conflictingPeerAddress'],
  ],
  [
    'loadConfig rejects a hostname as peerAddress',
    buildPeerObjects({ peerAddress: 'router1' }),
    ['spec.peerAddress invalidIp'],
  ],
  [
    'loadConfig rejects a CIDR as peerAddress',
    buildPeerObjects({ peerAddress: '192.0.2.254/24' }),
    ['spec.peerAddress invalidIp'],
  ],
  ['loadConfig accepts an IPv6 peerAddress', buildPeerObjects({ peerAddress: '2001:db8::1' }), []],
  [
    'loadConfig rejects a malformed sourceAddress',
    buildPeerObjects({ sourceAddress: '192.0.2.256' }),
    ['spec.sourceAddress invalidIp'],
  ],
  ['loadConfig rejects a malformed routerID', buildPeerObjects({ routerID: '1' }), ['spec.routerID invalidIp']],
  ['loadConfig rejects an IPv6 routerID', buildPeerObjects({ routerID: '2001:db8::1' }), ['spec.routerID invalidIp']],
  ['loadConfig accepts an IPv4 routerID', buildPeerObjects({ routerID: '10.0.0.1' }), []],
  [
    'loadConfig rejects a holdTime without a unit',
    buildPeerObjects({ holdTime: '90' }),
    ['spec.holdTime invalidDuration'],
  ],
  [
    'loadConfig rejects a malformed keepaliveTime',
    buildPeerObjects({ keepaliveTime: 'soon' }),
    ['spec.keepaliveTime invalidDuration'],
  ],
  [
    'loadConfig rejects a holdTime just below 3 s',
    buildPeerObjects({ holdTime: '2999ms' }),
    ['spec.holdTime invalidHoldTime'],
  ],
  ['loadConfig accepts a holdTime of 3 s', buildPeerObjects({ holdTime: '3s' }), []],
  ['loadConfig accepts a holdTime of 0 s', buildPeerObjects({ holdTime: '0s' }), []],
  ['loadConfig accepts a holdTime of 500 ms, which is truncated to 0 s', buildPeerObjects({ holdTime: '500ms' }), []],
  [
    'loadConfig rejects a holdTime of -500 ms',
    buildPeerObjects({ holdTime: '-500ms' }),
    ['spec.holdTime invalidHoldTime'],
  ],
  ['loadConfig rejects a holdTime of -5 s', buildPeerObjects({ holdTime: '-5s' }), ['spec.holdTime invalidHoldTime']],
  [
    'loadConfig rejects a holdTime above 65535 s',
    buildPeerObjects({ holdTime: '65536s' }),
    ['spec.holdTime invalidHoldTime'],
  ],
  ['loadConfig accepts a holdTime of 65535 s', buildPeerObjects({ holdTime: '65535s' }), []],
  [
    'loadConfig rejects a keepaliveTime that implies a hold time below 3 s',
    buildPeerObjects({ keepaliveTime: '900ms' }),
    ['spec.keepaliveTime invalidHoldTime'],
  ],
  [
    'loadConfig rejects a keepaliveTime above the holdTime',
    buildPeerObjects({ holdTime: '9s', keepaliveTime: '10s' }),
    ['spec.keepaliveTime invalidKeepaliveTime'],
  ],
  [
    'loadConfig accepts a keepaliveTime equal to the holdTime',
    buildPeerObjects({ holdTime: '9s', keepaliveTime: '9s' }),
    [],
  ],
  [
    'loadConfig rejects a negative keepaliveTime',
    buildPeerObjects({ holdTime: '9s', keepaliveTime: '-1s' }),
    ['spec.keepaliveTime invalidKeepaliveTime'],
  ],
  [
    'loadConfig rejects a connectTime of 0 s',
    buildPeerObjects({ connectTime: '0s' }),
    ['spec.connectTime invalidConnectTime'],
  ],
  ['loadConfig accepts a connectTime of 1 s', buildPeerObjects({ connectTime: '1s' }), []],
  ['loadConfig accepts a connectTime of 65535 s', buildPeerObjects({ connectTime: '65535s' }), []],
  [
    'loadConfig rejects a connectTime of 65536 s',
    buildPeerObjects({ connectTime: '65536s' }),
    ['spec.connectTime invalidConnectTime'],
  ],
  [
    'loadConfig accepts a connectTime with a sub-millisecond remainder',
    buildPeerObjects({ connectTime: '1000000001ns' }),
    [],
  ],
  [
    'loadConfig rejects a connectTime with fractional seconds',
    buildPeerObjects({ connectTime: '1500ms' }),
    ['spec.connectTime invalidConnectTime'],
  ],
  [
    'loadConfig rejects enableGracefulRestart that conflicts with gracefulRestart.enabled',
    buildPeerObjects({ enableGracefulRestart: false, gracefulRestart: { enabled: true } }),
    ['spec.gracefulRestart.enabled conflictingGracefulRestart'],
  ],
  [
    'loadConfig accepts enableGracefulRestart that matches gracefulRestart.enabled',
    buildPeerObjects({ enableGracefulRestart: true, gracefulRestart: { enabled: true } }),
    [],
  ],
  [
    'loadConfig rejects a restartTime below 1 s',
    buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '999ms' } }),
    ['spec.gracefulRestart.restartTime invalidRestartTime'],
  ],
  [
    'loadConfig accepts a restartTime of 4095 s',
    buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '4095s' } }),
    [],
  ],
  [
    'loadConfig rejects a restartTime above 4095 s',
    buildPeerObjects({ gracefulRestart: { enabled: true, restartTime: '4096s' } }),
    ['spec.gracefulRestart.restartTime invalidRestartTime'],
  ],
  [
    'loadConfig rejects password together with passwordSecret',
    [buildPeerObject('p', { password: 'x', passwordSecret: { name: 'bgp' } }), buildSecret({})],
    ['spec.password conflictingPassword'],
  ],
  [
    'loadConfig reports a missing password Secret as transient',
    withSecret({ name: 'bgp' }),
    ['transient spec.passwordSecret.name unknownSecret'],
  ],
  [
    'loadConfig treats a password Secret in another namespace as missing',
    withSecret(
      { name: 'bgp', namespace: 'x' },
      { ...buildSecret({}), metadata: { name: 'bgp', namespace: 'x', labels: {}, annotations: {} } },
    ),
    ['transient spec.passwordSecret.name unknownSecret'],
  ],
  [
    'loadConfig accepts a password Secret of type basic-auth',
    withSecret({ name: 'bgp' }, buildSecret({ type: 'kubernetes.io/basic-auth' })),
    [],
  ],
  [
    'loadConfig accepts a password Secret of type Opaque',
    withSecret({ name: 'bgp' }, buildSecret({ type: 'Opaque' })),
    [],
  ],
  [
    'loadConfig rejects a password Secret of another type',
    withSecret({ name: 'bgp' }, buildSecret({ type: 'kubernetes.io/tls' })),
    ['spec.passwordSecret.name invalidSecret'],
  ],
  [
    'loadConfig rejects a password Secret without the referenced key',
    withSecret({ name: 'bgp', key: 'pw' }, buildSecret({})),
    ['spec.passwordSecret.key invalidSecret'],
  ],
  [
    'loadConfig rejects a password Secret with invalid base64',
    withSecret({ name: 'bgp' }, buildSecret({ data: { password: 's3cret!' } })),
    ['spec.passwordSecret.key invalidSecret'],
  ],
  [
    'loadConfig rejects a password Secret whose data is a list',
    withSecret({ name: 'bgp' }, buildSecret({ data: ['x'] })),
    ['spec.passwordSecret.key invalidSecret'],
  ],
  [
    'loadConfig reports a missing BFDProfile as transient',
    buildPeerObjects({ bfdProfile: 'fast' }),
    ['transient spec.bfdProfile unknownBfdProfile'],
  ],
  [
    'loadConfig accepts a BGPPeer with an existing BFDProfile',
    [buildPeerObject('p', { bfdProfile: 'fast' }), buildBfdProfile('fast')],
    [],
  ],
  [
    'loadConfig rejects a duplicate node selector in a BGPPeer',
    buildPeerObjects({
      nodeSelectors: [buildHostnameSelector('n1'), buildHostnameSelector('n2'), buildHostnameSelector('n1')],
    }),
    ['spec.nodeSelectors[2] duplicateEntry'],
  ],
  [
    'loadConfig rejects an unknown selector operator',
    buildPeerObjects({ nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Like', values: ['x'] }] }] }),
    ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  ],
  [
    'loadConfig rejects the operator In without values',
    buildPeerObjects({ nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'In' }] }] }),
    ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  ],
  [
    'loadConfig rejects the operator Exists with values',
    buildPeerObjects({ nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Exists', values: ['x'] }] }] }),
    ['spec.nodeSelectors[0].matchExpressions[0] invalidSelector'],
  ],
  [
    'loadConfig rejects an invalid label value in a selector',
    buildPeerObjects({ nodeSelectors: [{ matchLabels: { a: 'x y' } }] }),
    ['spec.nodeSelectors[0].matchLabels.a invalidSelector'],
  ],
  [
    'loadConfig rejects an invalid label key in a selector',
    buildPeerObjects({ nodeSelectors: [{ matchLabels: { 'a/b/c': 'x' } }] }),
    ['spec.nodeSelectors[0].matchLabels["a/b/c"] invalidSelector'],
  ],
  [
    'loadConfig rejects a duplicate match expression',
    buildPeerObjects({
      nodeSelectors: [
        {
          matchExpressions: [
            { key: 'a', operator: 'Exists' },
            { key: 'a', operator: 'Exists' },
          ],
        },
      ],
    }),
    ['spec.nodeSelectors[0].matchExpressions[1] duplicateEntry'],
  ],
  [
    'loadConfig rejects a duplicate value in a match expression',
    buildPeerObjects({ nodeSelectors: [buildHostnameSelector('n1', 'n2', 'n1')] }),
    ['spec.nodeSelectors[0].matchExpressions[0].values[2] duplicateEntry'],
  ],
  [
    'loadConfig still validates a BGPPeer that sets disableMP',
    buildPeerObjects({ disableMP: true, myASN: 0 }),
    ['spec.myASN missingMyAsn'],
  ],
  [
    'loadConfig reports every error in a BGPPeer',
    buildPeerObjects({ myASN: 0, peerASN: unset, peerAddress: unset, holdTime: '1s', routerID: 'x' }),
    [
      'spec.myASN missingMyAsn',
      'spec.peerASN missingPeerAsn',
      'spec.peerAddress missingPeerAddress',
      'spec.holdTime invalidHoldTime',
      'spec.routerID invalidIp',
    ],
  ],
]
for (const [name, objects, expected] of CASES) {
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
const PAIRS: readonly (readonly [string, object, object, readonly string[]])[] = [
  ['loadConfig rejects two peers with the same address', {}, {}, ['BGPPeer/b spec.peerAddress peersShareAddress']],
  [
    'loadConfig rejects two peers with the same address in different notations',
    { peerAddress: '2001:db8::1' },
    { peerAddress: '2001:DB8:0::1' },
    ['BGPPeer/b spec.peerAddress peersShareAddress'],
  ],
  ['loadConfig accepts two peers with the same address and different ports', {}, { peerPort: 1179 }, []],
  ['loadConfig accepts two peers with the same address in different VRFs', {}, { vrf: 'red' }, []],
  [
    'loadConfig rejects two peers with the same address in the same VRF',
    { vrf: 'red' },
    { vrf: 'red' },
    ['BGPPeer/b spec.peerAddress peersShareAddress'],
  ],
  [
    'loadConfig rejects two peers on the same interface',
    { peerAddress: unset, interface: 'eth0' },
    { peerAddress: unset, interface: 'eth0' },
    ['BGPPeer/b spec.interface peersShareAddress'],
  ],
  [
    'loadConfig accepts two peers with the same address on different nodes',
    { nodeSelectors: [buildHostnameSelector('n1')] },
    { nodeSelectors: [buildHostnameSelector('n2')] },
    [],
  ],
  [
    'loadConfig rejects two peers with the same address on overlapping nodes',
    { nodeSelectors: [buildHostnameSelector('n1')] },
    {},
    ['BGPPeer/b spec.peerAddress peersShareAddress'],
  ],
  [
    'loadConfig accepts two ports of one peer address with the same BFDProfile',
    { bfdProfile: 'fast' },
    { bfdProfile: 'fast', peerPort: 1179 },
    [],
  ],
  [
    'loadConfig accepts two ports of one peer address when only one uses BFD',
    { bfdProfile: 'fast' },
    { peerPort: 1179 },
    [],
  ],
  [
    'loadConfig rejects two ports of one peer address with different BFDProfiles',
    { bfdProfile: 'fast' },
    { bfdProfile: 'slow', peerPort: 1179 },
    ['BGPPeer/b spec.bfdProfile conflictingBfdProfiles'],
  ],
  [
    'loadConfig reports only the address conflict for identical peers with different BFDProfiles',
    { bfdProfile: 'fast' },
    { bfdProfile: 'slow' },
    ['BGPPeer/b spec.peerAddress peersShareAddress'],
  ],
  [
    'loadConfig rejects two ports on one interface with different BFDProfiles',
    { bfdProfile: 'fast', peerAddress: unset, interface: 'eth0' },
    { bfdProfile: 'slow', peerAddress: unset, interface: 'eth0', peerPort: 1179 },
    ['BGPPeer/b spec.bfdProfile conflictingBfdProfiles'],
  ],
  [
    'loadConfig accepts different BFDProfiles in different VRFs',
    { bfdProfile: 'fast' },
    { bfdProfile: 'slow', peerPort: 1179, vrf: 'red' },
    [],
  ],
  [
    'loadConfig accepts different BFDProfiles for different source addresses',
    { bfdProfile: 'fast' },
    { bfdProfile: 'slow', peerPort: 1179, sourceAddress: '192.0.2.9' },
    [],
  ],
  [
    'loadConfig accepts different BFDProfiles for a single-hop and a multihop peer',
    { bfdProfile: 'fast' },
    { bfdProfile: 'slow', peerPort: 1179, ebgpMultiHop: true },
    [],
  ],
  [
    'loadConfig accepts different BFDProfiles on different nodes',
    { bfdProfile: 'fast', nodeSelectors: [buildHostnameSelector('n1')] },
    { bfdProfile: 'slow', peerPort: 1179, nodeSelectors: [buildHostnameSelector('n2')] },
    [],
  ],
  ['loadConfig accepts two local ASNs on one node', { myASN: 1 }, { myASN: 2, peerAddress: '192.0.2.1' }, []],
  [
    'loadConfig accepts two router IDs on one node',
    { routerID: '10.0.0.1' },
    { routerID: '10.0.0.2', peerAddress: '192.0.2.1' },
    [],
  ],
]
for (const [name, a, b, expected] of PAIRS) {
  test(name, () => {
    const { problems } = loadTestConfig(
      buildNodeObject('n1'),
      buildNodeObject('n2'),
      buildBfdProfile('fast'),
      buildBfdProfile('slow'),
      buildPeerObject('b', b),
      buildPeerObject('a', a),
    )
    assert.deepEqual(problems.map(summarizeProblem), expected)
  })
}

test('loadConfig names both peers, the endpoint and the node in a peer conflict', () => {
  const { problems } = loadTestConfig(buildNodeObject('n1'), buildPeerObject('a'), buildPeerObject('b'))
  const expected = 'BGPPeer b connects to 192.0.2.254 port 179 from node n1, and so does BGPPeer a; '
  assert.ok(problems[0]?.message.startsWith(expected), problems[0]?.message)
})

test('loadConfig assumes that peers share a node while no Node is known', () => {
  assert.deepEqual(
    loadTestConfig(
      buildPeerObject('a', { nodeSelectors: [buildHostnameSelector('n1')] }),
      buildPeerObject('b', { nodeSelectors: [buildHostnameSelector('n2')] }),
    ).problems.length,
    1,
  )
})

/** Each case expects the hold time and the keepalive time in milliseconds. */
const TIMERS: readonly (readonly [string, object, number | null, number | null])[] = [
  ['unset', {}, null, null],
  ['the keepalive time is derived from the hold time', { holdTime: '90s' }, 90_000, 30_000],
  ['the hold time is derived from the keepalive time', { keepaliveTime: '10s' }, 30_000, 10_000],
  ['explicit values are kept', { holdTime: '1m30s', keepaliveTime: '5s' }, 90_000, 5000],
  ['the hold time is truncated to whole seconds', { holdTime: '3900ms', keepaliveTime: '1s' }, 3000, 1000],
  ['a hold time of 0 s disables both timers', { holdTime: '0s' }, 0, 0],
  ['a hold time that is truncated to 0 s disables keepalives', { holdTime: '500ms' }, 0, 0],
  ['a derived hold time that is truncated to 0 s disables keepalives', { keepaliveTime: '100ms' }, 0, 0],
]
for (const [name, spec, holdMs, keepaliveMs] of TIMERS) {
  test(`loadConfig parses BGP timers: ${name}`, () => {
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
const PASSWORDS: readonly (readonly [string, object, object, string | null])[] = [
  ['none', {}, {}, null],
  ['from spec.password', { password: 'open' }, {}, 'open'],
  ['from a Secret', { passwordSecret: { name: 'bgp' } }, {}, 's3cret'],
  [
    'from a custom Secret key',
    { passwordSecret: { name: 'bgp', key: 'k' } },
    { data: { k: toBase64('other') } },
    'other',
  ],
  [
    'from base64 with line breaks, as in a YAML block',
    { passwordSecret: { name: 'bgp' } },
    { data: { password: 'czNj\ncmV0\n' } },
    's3cret',
  ],
  [
    'from stringData, which overrides data',
    { passwordSecret: { name: 'bgp' } },
    { stringData: { password: 'plain' } },
    'plain',
  ],
  // These match what FRR reads from the line `neighbor 192.0.2.1 password …` that MetalLB generates.
  [
    'without the trailing newline from `echo`',
    { passwordSecret: { name: 'bgp' } },
    { data: { password: toBase64('hunter2\n') } },
    'hunter2',
  ],
  ['without a trailing CRLF', { passwordSecret: { name: 'bgp' } }, { stringData: { password: 'a\r\n' } }, 'a'],
  ['without the whitespace of a YAML block in spec.password', { password: ' open\n\n' }, {}, 'open'],
  [
    'as unset if it is an empty line',
    { passwordSecret: { name: 'bgp' } },
    { data: { password: toBase64('\n') } },
    null,
  ],
]
for (const [name, spec, sections, expected] of PASSWORDS) {
  test(`loadConfig reads the BGP password: ${name}`, () =>
    assert.equal(loadTestConfig(buildPeerObject('p', spec), buildSecret(sections)).model?.peers[0]?.password, expected))
}

/** A password of 80 bytes, and one of 81 bytes in 41 characters. */
const [MAX_LENGTH_PASSWORD, TOO_LONG_PASSWORD] = ['p'.repeat(80), `${'ü'.repeat(40)}p`]
const LENGTHS: readonly (readonly [string, object, object, readonly string[]])[] = [
  ['80 bytes', { password: MAX_LENGTH_PASSWORD }, {}, []],
  ['81 bytes', { password: TOO_LONG_PASSWORD }, {}, ['warning BGPPeer/p spec.password passwordTooLong']],
  [
    '81 bytes in a Secret',
    { passwordSecret: { name: 'bgp' } },
    { data: { password: toBase64(TOO_LONG_PASSWORD) } },
    ['warning BGPPeer/p spec.passwordSecret passwordTooLong'],
  ],
]
for (const [name, spec, sections, expected] of LENGTHS) {
  test(`loadConfig reports ${expected.length === 0 ? 'no problem' : 'a warning'} for a BGP password of ${name}`, () => {
    const { problems } = loadTestConfig(buildPeerObject('p', spec), buildSecret(sections))
    assert.deepEqual(problems.map(summarizeProblem), expected)
    assert.doesNotMatch(JSON.stringify(problems), /üü/)
  })
}

const LISTENING: readonly (readonly [string, { listens?: boolean }, readonly string[]])[] = [
  ['speakers do not listen', { listens: false }, ['warning BGPPeer/p spec.passive notListening']],
  ['speakers listen', { listens: true }, []],
  ['it is unknown whether speakers listen', {}, []],
]
for (const [name, options, expected] of LISTENING) {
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
const COMMUNITIES: readonly (readonly [string, readonly KubeObject[], readonly string[]])[] = [
  [
    'accepts standard and large communities',
    [buildCommunity('c', { name: 'a', value: '65535:65535' }, { name: 'b', value: 'large:4294967295:0:1' })],
    [],
  ],
  [
    'rejects a duplicate community name in one object',
    [buildCommunity('c', { name: 'a', value: '1:1' }, { name: 'a', value: '1:2' })],
    ['Community/c spec.communities[1].name duplicateCommunity'],
  ],
  [
    'rejects the same community name in two objects',
    [buildCommunity('d', { name: 'a', value: '1:1' }), buildCommunity('c', { name: 'a', value: '1:1' })],
    ['Community/d spec.communities[0].name duplicateCommunity'],
  ],
  [
    'rejects a standard community field above 16 bits',
    [buildCommunity('c', { name: 'a', value: '65536:1' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
  [
    'rejects a large community field above 32 bits',
    [buildCommunity('c', { name: 'a', value: 'large:4294967296:0:1' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
  [
    'rejects a community prefix other than "large"',
    [buildCommunity('c', { name: 'a', value: 'huge:1:1:1' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
  [
    'rejects a community with one field',
    [buildCommunity('c', { name: 'a', value: '1' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
  [
    'rejects a community with three fields',
    [buildCommunity('c', { name: 'a', value: '1:2:3' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
  [
    'rejects a community with five fields',
    [buildCommunity('c', { name: 'a', value: 'large:1:2:3:4' })],
    ['Community/c spec.communities[0].value invalidCommunity'],
  ],
]
for (const [name, objects, expected] of COMMUNITIES) {
  test(`loadConfig ${name}`, () =>
    assert.deepEqual(loadTestConfig(...objects).problems.map(summarizeProblem), expected))
}
