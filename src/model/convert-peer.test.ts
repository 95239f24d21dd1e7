// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { load, metallb, peer } from '../../test/model/objects.ts'
import type { KubeObject } from '../lib/object.ts'
import { CRD_SCHEMAS } from '../manifests/crd-schemas.generated.ts'
import { validateStructure } from '../manifests/schema.ts'
import { CONVERSION_DATA, convertPeer, PEER_V1BETA1, PEER_V1BETA2 } from './convert-peer.ts'

type Spec = Readonly<Record<string, unknown>>

const old = (spec: Spec, annotations: Readonly<Record<string, string>> = {}): KubeObject => ({
  ...metallb('BGPPeer', 'p', spec, { annotations }),
  apiVersion: PEER_V1BETA1,
})
const current = (spec: Spec): KubeObject => metallb('BGPPeer', 'p', spec)
const down = (object: KubeObject) => convertPeer(object, PEER_V1BETA1)
const up = (object: KubeObject) => convertPeer(object, PEER_V1BETA2)
const specOf = ({ spec }: KubeObject): Spec => Object.fromEntries(Object.entries(spec ?? {}))
const edited = (object: KubeObject, change: Spec): KubeObject => {
  return { ...object, spec: { ...specOf(object), ...change } }
}

const BASE = { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.1' }
const SELECTORS = [{ matchLabels: { rack: 'a' }, matchExpressions: [{ key: 'zone', operator: 'Exists' }] }, {}]

/** Each case is [name, v1beta1 fields in addition to BASE, expected v1beta2 fields]. */
const RAISED: readonly (readonly [string, Spec, Spec])[] = [
  ['a minimal spec without adding timers', {}, {}],
  ['holdTime', { holdTime: '90s' }, { holdTime: '90s' }],
  ['a holdTime of 0s unchanged', { holdTime: '0s' }, { holdTime: '0s' }],
  ['keepaliveTime', { keepaliveTime: '30s' }, { keepaliveTime: '30s' }],
  ['peerPort', { peerPort: 1179 }, { peerPort: 1179 }],
  ['peerPort 0 to unset, because v1beta2 rejects it', { peerPort: 0 }, {}],
  ['sourceAddress', { sourceAddress: '192.0.2.9' }, { sourceAddress: '192.0.2.9' }],
  ['routerID', { routerID: '192.0.2.9' }, { routerID: '192.0.2.9' }],
  ['nodeSelectors', { nodeSelectors: SELECTORS }, { nodeSelectors: SELECTORS }],
  ['empty nodeSelectors', { nodeSelectors: [] }, { nodeSelectors: [] }],
  ['password', { password: 'word' }, { password: 'word' }],
  ['bfdProfile', { bfdProfile: 'fast' }, { bfdProfile: 'fast' }],
  ['ebgpMultiHop', { ebgpMultiHop: true }, { ebgpMultiHop: true }],
]
for (const [name, from, to] of RAISED) {
  test(`convertBgpPeer to v1beta2 converts ${name}`, () => {
    assert.deepEqual(up(old({ ...BASE, ...from })), current({ ...BASE, ...to }))
  })
}

/** Each field that only v1beta2 has, in a spec that includes any default that the API server adds. */
const ONLY: readonly (readonly [string, Spec])[] = [
  ['connectTime', { ...BASE, connectTime: '10s' }],
  ['disableMP', { ...BASE, disableMP: true }],
  ['dualStackAddressFamily', { ...BASE, dualStackAddressFamily: true }],
  ['dynamicASN', { myASN: 64500, dynamicASN: 'external', peerAddress: '192.0.2.1' }],
  ['enableGracefulRestart', { ...BASE, enableGracefulRestart: false }],
  ['gracefulRestart', { ...BASE, gracefulRestart: { enabled: true, restartTime: '60s' } }],
  ['interface', { myASN: 64500, peerASN: 64501, interface: 'eth1' }],
  ['localASN', { ...BASE, localASN: 4294967295 }],
  ['passive', { ...BASE, passive: false }],
  ['passwordSecret', { ...BASE, passwordSecret: { name: 'bgp', namespace: 'x', key: 'password' } }],
  ['ttlSecurityHops', { ...BASE, ttlSecurityHops: 254 }],
  ['vrf', { ...BASE, vrf: 'red' }],
]
for (const [field, spec] of ONLY) {
  test(`convertBgpPeer preserves ${field} in a round trip through v1beta1`, () => {
    const lowered = down(current(spec))
    assert.equal(Object.hasOwn(specOf(lowered), field), false)
    assert.deepEqual(validateStructure(lowered), { ok: true, object: lowered, problems: [] })
    assert.deepEqual(up(lowered), current(spec))
  })
}

const fieldsOf = (version: string) => {
  return Object.keys(CRD_SCHEMAS['metallb.io']?.['BGPPeer']?.[version]?.properties?.['spec']?.properties ?? {})
}

test('the BGPPeer round-trip cases cover every field that only the v1beta2 schema has', () => {
  const only = fieldsOf('v1beta2').filter((field) => !fieldsOf('v1beta1').includes(field))
  assert.deepEqual(
    only,
    ONLY.map(([field]) => field),
  )
})

/** Each case is [name, v1beta2 spec, edit made in v1beta1, expected v1beta2 spec]. */
const EDITS: readonly (readonly [string, Spec, Spec, Spec])[] = [
  [
    'applies a changed shared field and restores the rest',
    { ...BASE, vrf: 'red', holdTime: '90s' },
    { holdTime: '30s' },
    { ...BASE, vrf: 'red', holdTime: '30s' },
  ],
  [
    'drops interface when peerAddress is set',
    { myASN: 1, peerASN: 2, interface: 'eth1', vrf: 'red' },
    { peerAddress: '192.0.2.7' },
    { myASN: 1, peerASN: 2, peerAddress: '192.0.2.7', vrf: 'red' },
  ],
  [
    'drops dynamicASN when peerASN is set',
    { myASN: 1, dynamicASN: 'internal', peerAddress: '192.0.2.1' },
    { peerASN: 3 },
    { myASN: 1, peerASN: 3, peerAddress: '192.0.2.1' },
  ],
  [
    'drops passwordSecret when password is set',
    { ...BASE, passwordSecret: { name: 'bgp', key: 'password' } },
    { password: 'word' },
    { ...BASE, password: 'word' },
  ],
  [
    'preserves a conflict that existed before',
    { ...BASE, interface: 'eth1' },
    { holdTime: '30s' },
    { ...BASE, interface: 'eth1', holdTime: '30s' },
  ],
]
for (const [name, spec, change, expected] of EDITS) {
  test(`after a v1beta1 edit, convertBgpPeer ${name}`, () => {
    assert.deepEqual(up(edited(down(current(spec)), change)), current(expected))
  })
}

/** Annotation values that the conversion did not write. */
const DATA: readonly (readonly [string, string])[] = [
  ['empty', ''],
  ['invalid JSON', '{'],
  ['null', 'null'],
  ['a JSON list', '[]'],
  ['a spec that is a string', '{"spec":"x"}'],
  ['an unknown field', '{"spec":{"color":"red"}}'],
  ['a field that v1beta1 also has', '{"spec":{"myASN":1,"peerAddress":"192.0.2.66"}}'],
  ['prototype', '{"spec":{"__proto__":{"vrf":"red"},"constructor":"x"}}'],
  ['fields of the wrong type', '{"spec":{"vrf":1,"passive":"yes","localASN":"1","dynamicASN":"x","connectTime":null}}'],
  ['values out of range', '{"spec":{"ttlSecurityHops":255,"localASN":0}}'],
  ['nested fields of the wrong type', '{"spec":{"gracefulRestart":{"enabled":"yes"},"passwordSecret":{"name":1}}}'],
  ['unknown nested fields', '{"spec":{"gracefulRestart":{"enabled":true,"x":{}},"passwordSecret":{"x":"y"}}}'],
]
for (const [name, data] of DATA) {
  test(`convertBgpPeer ignores an invalid conversion annotation: ${name}`, () => {
    assert.deepEqual(up(old(BASE, { [CONVERSION_DATA]: data, mine: 'x' })), {
      ...current(BASE),
      metadata: { ...current(BASE).metadata, annotations: { mine: 'x' } },
    })
  })
}

test('convertBgpPeer writes the conversion annotation only when needed and preserves other annotations', () => {
  const lowered = down({ ...old({}, { mine: 'x', [CONVERSION_DATA]: 'stale' }), apiVersion: PEER_V1BETA2, spec: BASE })
  assert.deepEqual(lowered.metadata.annotations, { mine: 'x' })
  assert.deepEqual(Object.keys(down(current({ ...BASE, vrf: 'red' })).metadata.annotations), [CONVERSION_DATA])
  const bare = { apiVersion: PEER_V1BETA1, kind: 'BGPPeer', metadata: { name: 'p' }, spec: BASE }
  assert.deepEqual(convertPeer(bare, PEER_V1BETA2), { ...bare, apiVersion: PEER_V1BETA2 })
})

test('convertBgpPeer leaves an object of the target version or a malformed spec unchanged', () => {
  const object = old(BASE, { [CONVERSION_DATA]: '{"spec":{"vrf":"red"}}' })
  assert.equal(convertPeer(object, PEER_V1BETA1), object)
  assert.deepEqual(up({ ...old({}), spec: 'x' }), { ...current({}), spec: 'x' })
})

test('loadConfig converts a v1beta1 BGPPeer as the API server would', () => {
  const kept = down(peer('p', { vrf: 'red', connectTime: '7s' }))
  const loaded = load(kept).model?.peers[0]
  assert.deepEqual([loaded?.vrf, loaded?.connectMs], ['red', 7000])
})

// Property tests
const asJson = (value: object): Spec => ({ ...JSON.parse(JSON.stringify(value)) })
const word = fc.string({ minLength: 1, maxLength: 8 })
const selector = fc.record(
  {
    matchLabels: fc.dictionary(word, word),
    matchExpressions: fc.array(
      fc.record({ key: word, operator: word, values: fc.array(word, { minLength: 1, maxLength: 2 }) }),
      { maxLength: 2 },
    ),
  },
  { requiredKeys: [] },
)
const asn = fc.integer({ min: 1, max: 2 ** 32 - 1 })
const shared = {
  myASN: asn,
  peerASN: asn,
  peerAddress: word,
  sourceAddress: word,
  peerPort: fc.integer({ min: 1, max: 16384 }),
  holdTime: word,
  keepaliveTime: word,
  routerID: word,
  nodeSelectors: fc.array(selector, { maxLength: 2 }),
  password: word,
  bfdProfile: word,
  ebgpMultiHop: fc.boolean(),
}
const only = {
  connectTime: word,
  disableMP: fc.constant(true),
  dualStackAddressFamily: fc.constant(true),
  dynamicASN: fc.constantFrom('internal', 'external'),
  enableGracefulRestart: fc.boolean(),
  gracefulRestart: fc.record({ enabled: fc.boolean(), restartTime: word }, { requiredKeys: ['enabled'] }),
  interface: word,
  localASN: asn,
  passive: fc.boolean(),
  passwordSecret: fc.record({ name: word, key: word, namespace: word }, { requiredKeys: [] }),
  ttlSecurityHops: fc.integer({ min: 1, max: 254 }),
  vrf: word,
}

test('property: converting a BGPPeer from v1beta2 to v1beta1 and back changes nothing, even with conflicting fields', () => {
  const specs = fc.record({ ...shared, ...only }, { requiredKeys: ['myASN'] }).map(asJson)
  fc.assert(fc.property(specs, (spec) => assert.deepEqual(up(down(current(spec))), current(spec))))
})

test('property: converting a BGPPeer from v1beta1 to v1beta2 and back changes nothing', () => {
  const specs = fc.record(shared, { requiredKeys: ['myASN', 'peerASN', 'peerAddress'] }).map(asJson)
  fc.assert(fc.property(specs, (spec) => assert.deepEqual(down(up(old(spec))), old(spec))))
})

test('property: every BGPPeer field that is edited in v1beta1 has that value in v1beta2', () => {
  const specs = fc.record({ ...shared, ...only }, { requiredKeys: ['myASN'] }).map(asJson)
  const changes = fc.record(shared, { requiredKeys: [] }).map(asJson)
  fc.assert(
    fc.property(specs, changes, (spec, change) => {
      const after = specOf(up(edited(down(current(spec)), change)))
      for (const [key, value] of Object.entries(change)) assert.deepEqual(after[key], value)
      for (const key of Object.keys(after)) assert.ok(Object.hasOwn(spec, key) || Object.hasOwn(change, key), key)
    }),
  )
})
