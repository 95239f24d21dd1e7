// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildMetallbObject } from '../../test/framework/apiserver/object-builders.ts'
import { buildCoreObject, buildNodeObject, NAMESPACE } from '../../test/framework/builders/model/kube-objects.ts'
import { readRepoFile } from '../../test/framework/repo-files.ts'
import { runToCompletion } from '../lib/steps.ts'
import { loadConfig } from '../model/config/load-config.ts'
import { buildAssumedSecrets } from '../model/peer/redact-bgp-passwords.ts'
import { listSessionChanges } from './session-changes.ts'

const BASE_SPEC = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.0.2.1' }

function buildObject(kind: string, name: string, spec: object, annotations = {}) {
  const object = buildMetallbObject(kind, name, spec, kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1')
  return { ...object, metadata: { name, namespace: NAMESPACE, labels: {}, annotations } }
}

const buildPeer = (fields: object, name = 'tor', annotations = {}) =>
  buildObject('BGPPeer', name, { ...BASE_SPEC, ...fields }, annotations)
const buildSecret = (name: string, password: string) =>
  buildCoreObject('Secret', name, { stringData: { password } }, { namespace: NAMESPACE })

type Objects = Parameters<typeof buildAssumedSecrets>[0]

function load(given: Objects) {
  const nodes = [buildNodeObject('a', { rack: '1' }), buildNodeObject('b')]
  const profiles = [buildObject('BFDProfile', 'slow', {}), buildObject('BFDProfile', 'fast', { receiveInterval: 100 })]
  const objects = [...nodes, ...profiles, ...given, ...buildAssumedSecrets(given, NAMESPACE)]
  const { model, problems } = loadConfig(objects, { namespace: NAMESPACE })
  assert.deepEqual(problems, [])
  return { model, objects }
}

/** Returns each change as `EFFECT NODES FIELDS`. */
function describeChanges(before: Objects, after: Objects): string[] {
  const changes = runToCompletion(listSessionChanges(load(before), load(after)))
  return changes.map(({ effect, nodes, fields }) => `${effect} ${nodes.join()} ${fields.join()}`.trim())
}

const UNNUMBERED = { peerAddress: undefined, interface: 'eth0' }
const GATEWAY = { peerAddress: undefined, dynamicAddress: 'IPv4DefaultGateway' }
const DYNAMIC = { peerASN: undefined, dynamicASN: 'external' }

/** For each field: the fields that both versions have, and its new value. `keepsWith` are fields that avoid the reset. */
const EDITS: readonly Readonly<{ field: string; value: unknown; base?: object; keepsWith?: object }>[] = [
  { field: 'peerAddress', value: '192.0.2.2' },
  { field: 'interface', value: 'eth1', base: UNNUMBERED },
  { field: 'dynamicAddress', value: 'IPv6DefaultGateway', base: GATEWAY },
  { field: 'peerPort', value: 1179 },
  { field: 'sourceAddress', value: '192.0.2.11' },
  { field: 'vrf', value: 'red' },
  { field: 'ttlSecurityHops', value: 1 },
  { field: 'peerASN', value: 64_502 },
  { field: 'dynamicASN', value: 'internal', base: DYNAMIC },
  { field: 'localASN', value: 64_510 },
  { field: 'routerID', value: '192.0.2.11' },
  { field: 'holdTime', value: '30s' },
  { field: 'dualStackAddressFamily', value: true },
  { field: 'enableGracefulRestart', value: true },
  { field: 'gracefulRestart', value: { enabled: true } },
  { field: 'password', value: 'new', keepsWith: { password: 'new\n' } },
  { field: 'passwordSecret', value: { name: 'a' }, keepsWith: { passwordSecret: { name: 'a', key: 'password' } } },
  { field: 'myASN', value: 64_499, keepsWith: { localASN: 64_510 } },
  { field: 'keepaliveTime', value: '5s', keepsWith: { holdTime: '30s' } },
  { field: 'bfdProfile', value: undefined, base: { bfdProfile: 'slow' }, keepsWith: { bfdProfile: undefined } },
  { field: 'ebgpMultiHop', value: true, base: { bfdProfile: 'slow' }, keepsWith: { bfdProfile: undefined } },
  {
    field: 'nodeSelectors',
    value: [{ matchLabels: { rack: '1' } }],
    keepsWith: { nodeSelectors: [{ matchLabels: { c: 'd' } }] },
  },
  { field: 'connectTime', value: '5s' },
  { field: 'passive', value: true },
  { field: 'disableMP', value: true },
]

const reference = readRepoFile('docs/reference/configuration.md')
const [fieldTable = '', resetTable = ''] = (/^## BGPPeer$(.*?)^## /ms.exec(reference)?.[1] ?? '').split(/^### .*$/m)
const answers = new Map(
  resetTable
    .matchAll(/^\| (`.*`) \| (.*) \|$/gm)
    .flatMap(([, fields = '', answer]) => fields.split(', ').map((field) => [field.slice(1, -1), answer])),
)

test('the reference says for each field of a BGPPeer whether an edit resets its sessions', () => {
  const fields = Array.from(fieldTable.matchAll(/^\| `(\w+)` \|/gm), ([, field]) => field)
  assert.deepEqual(new Set(answers.keys()), new Set(fields))
  assert.deepEqual(new Set(EDITS.map(({ field }) => field)), new Set(fields))
})

for (const { field, value, base, keepsWith } of EDITS) {
  test(`listSessionChanges agrees with the reference about an edit of ${field}`, () => {
    const edit = (fields?: object) =>
      describeChanges([buildPeer({ ...fields })], [buildPeer({ ...fields, [field]: value })])
    const answer = answers.get(field)

    const interruption = field === 'nodeSelectors' ? 'end b' : 'reset a,b'
    assert.deepEqual(edit(base), answer === 'No.' ? [] : [`${interruption} ${field}`])

    // Any other answer names a condition.
    assert.equal(keepsWith === undefined, answer === 'Yes.' || answer === 'No.')
    if (keepsWith) assert.deepEqual(edit({ ...base, ...keepsWith }), [])
  })
}

const WITH_SECRET = buildPeer({ passwordSecret: { name: 's' } })

const CASES = [
  { name: 'a deleted peer', before: [buildPeer({})], after: [], expected: ['end a,b'] },
  {
    name: 'dynamicAddress in the place of peerAddress, which need not be the gateway',
    before: [buildPeer({})],
    after: [buildPeer(GATEWAY)],
    expected: ['reset a,b peerAddress,dynamicAddress'],
  },
  {
    name: 'a renamed peer with dynamicAddress',
    before: [buildPeer(GATEWAY)],
    after: [buildPeer(GATEWAY, 'rack', { 'metallb.io/replaces': 'tor' })],
    expected: [],
  },
  { name: 'a new peer', before: [], after: [buildPeer({})], expected: [] },
  {
    name: 'a default that is spelled out',
    before: [buildPeer({})],
    after: [buildPeer({ holdTime: '1m30s', peerPort: 179 })],
    expected: [],
  },
  {
    name: 'another BFDProfile',
    before: [buildPeer({ bfdProfile: 'slow' })],
    after: [buildPeer({ bfdProfile: 'fast' })],
    expected: [],
  },
  { name: 'a first BFDProfile', before: [buildPeer({})], after: [buildPeer({ bfdProfile: 'fast' })], expected: [] },
  {
    name: 'two edits, of which one is harmless',
    before: [buildPeer({})],
    after: [buildPeer({ connectTime: '5s', vrf: 'red' })],
    expected: ['reset a,b vrf'],
  },
  {
    name: 'two edits that reset only together',
    before: [buildPeer({ localASN: 64_500 })],
    after: [buildPeer({ myASN: 64_499 })],
    expected: ['reset a,b myASN,localASN'],
  },
  { name: 'a rename', before: [buildPeer({})], after: [buildPeer({}, 'new')], expected: ['reset a,b metadata.name'] },
  {
    name: 'a rename with metallb.io/replaces',
    before: [buildPeer({})],
    after: [buildPeer({}, 'new', { 'metallb.io/replaces': 'tor' })],
    expected: [],
  },
  {
    name: 'a changed Secret',
    before: [WITH_SECRET, buildSecret('s', 'old')],
    after: [WITH_SECRET, buildSecret('s', 'new')],
    expected: ['reset a,b passwordSecret'],
  },
  {
    name: 'a password that moves into a Secret',
    before: [buildPeer({ password: 'same' })],
    after: [WITH_SECRET, buildSecret('s', 'same')],
    expected: [],
  },
  {
    name: 'a Secret whose earlier content is unknown',
    before: [WITH_SECRET],
    after: [WITH_SECRET, buildSecret('s', 'new')],
    expected: [],
  },
  {
    name: 'another unknown Secret',
    before: [WITH_SECRET],
    after: [buildPeer({ passwordSecret: { name: 't' } })],
    expected: ['reset a,b passwordSecret'],
  },
  {
    name: 'the removal of an unknown password',
    before: [WITH_SECRET],
    after: [buildPeer({})],
    expected: ['reset a,b passwordSecret'],
  },
]

for (const { name, before, after, expected } of CASES) {
  test(`listSessionChanges finds ${expected.join() || 'nothing'} for ${name}`, () => {
    assert.deepEqual(describeChanges(before, after), expected)
  })
}
