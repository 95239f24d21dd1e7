// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decideStatus, readStatus, type ServiceStatus, type StatusStep, statusBody } from './service-status.ts'
import { BGP_STATUS, type BgpAnswer, L2_STATUS, type L2Answer } from './status-forms.ts'

const ALL: L2Answer = { interfaces: null }
const ETH: L2Answer = { interfaces: ['eth0', 'eth1'] }
const mine = (name: string, status: L2Answer | null = ALL) => ({ name, node: 'me', status })
const yours = (name: string) => ({ name, node: 'you', status: ALL })
const gone = (name: string): StatusStep<never> => ({ type: 'delete', name })
const write = (name: string, answer: L2Answer): StatusStep<L2Answer> => ({ type: 'write', name, answer })

const ROWS: [string, L2Answer | null, readonly ServiceStatus<L2Answer>[], readonly StatusStep<L2Answer>[]][] = [
  ['creates the object if the node announces and none exists', ALL, [], [{ type: 'create' }]],
  ['does nothing if the object is up to date', ALL, [mine('a')], []],
  ['writes the status of an object that has none', ALL, [mine('a', null)], [write('a', ALL)]],
  ['writes the status if the interfaces differ', ETH, [mine('a')], [write('a', ETH)]],
  ['writes the status if the interface restriction was removed', ALL, [mine('a', ETH)], [write('a', ALL)]],
  ['ignores the order of interfaces', ETH, [mine('a', { interfaces: ['eth1', 'eth0'] })], []],
  ['deletes a duplicate object', ALL, [mine('b'), mine('a')], [gone('b')]],
  ['keeps the duplicate that has a status', ALL, [mine('a', null), mine('b')], [gone('a')]],
  ["replaces another node's object if this node announces", ALL, [yours('y')], [{ type: 'create' }, gone('y')]],
  ["deletes another node's object if both nodes have one", ALL, [yours('y'), mine('a')], [gone('y')]],
  ['does nothing if the node does not announce and no object exists', null, [], []],
  [
    "deletes all of the node's objects if it does not announce",
    null,
    [mine('a'), mine('b', null)],
    [gone('a'), gone('b')],
  ],
  ["keeps another node's object if this node does not announce", null, [yours('y')], []],
  ['deletes only the local object if this node does not announce', null, [yours('y'), mine('a')], [gone('a')]],
]
for (const [name, answer, known, steps] of ROWS) {
  test(`diffServiceStatus ${name}`, () => {
    assert.deepEqual(decideStatus(answer, { form: L2_STATUS, node: 'me', known }), steps)
  })
}

const PEERS: BgpAnswer = { peers: ['tor-a', 'tor-b'] }
const SAYS: [string, BgpAnswer, readonly StatusStep<BgpAnswer>[]][] = [
  ['keeps a ServiceBGPStatus with the expected peers', PEERS, []],
  [
    'rewrites a ServiceBGPStatus with a missing peer',
    { peers: ['tor-a'] },
    [{ type: 'write', name: 'a', answer: PEERS }],
  ],
  [
    'rewrites a ServiceBGPStatus with a different peer',
    { peers: ['tor-a', 'tor-c'] },
    [{ type: 'write', name: 'a', answer: PEERS }],
  ],
  [
    'rewrites a ServiceBGPStatus with unsorted peers',
    { peers: ['tor-b', 'tor-a'] },
    [{ type: 'write', name: 'a', answer: PEERS }],
  ],
]
for (const [name, status, steps] of SAYS) {
  test(`diffServiceStatus ${name}`, () => {
    const known = [{ name: 'a', node: 'me', status }]
    assert.deepEqual(decideStatus(PEERS, { form: BGP_STATUS, node: 'me', known }), steps)
  })
}

const LABELS = {
  'metallb.io/node': 'me',
  'metallb.io/service-name': 'web',
  'metallb.io/service-namespace': 'shop',
}
const objectOf = (labels: Readonly<Record<string, string>>, status?: unknown) => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'Service…Status',
  metadata: { name: 'x', namespace: 'metallb-system', labels, annotations: {} },
  ...(status === undefined ? {} : { status }),
})
const stored = (body: object): unknown => JSON.parse(JSON.stringify(body))

for (const answer of [ALL, ETH]) {
  test(`parseServiceStatus round-trips a ServiceL2Status with interfaces ${answer.interfaces?.join(' and ') ?? 'all'}`, () => {
    const body = statusBody(L2_STATUS, 'shop/web', { node: 'me', answer })
    const expected = { service: 'shop/web', status: { name: 'x', node: 'me', status: answer } }
    assert.deepEqual(readStatus(L2_STATUS, objectOf(LABELS, stored(body))), expected)
  })
}

test('parseServiceStatus round-trips the peers of a ServiceBGPStatus', () => {
  const body = statusBody(BGP_STATUS, 'shop/web', { node: 'me', answer: PEERS })
  assert.deepEqual(body, { node: 'me', serviceName: 'web', serviceNamespace: 'shop', peers: ['tor-a', 'tor-b'] })
  const expected = { service: 'shop/web', status: { name: 'x', node: 'me', status: PEERS } }
  assert.deepEqual(readStatus(BGP_STATUS, objectOf(LABELS, stored(body))), expected)
})

test('parseServiceStatus returns a null status for an object whose status is missing or empty', () => {
  for (const form of [L2_STATUS, BGP_STATUS]) {
    assert.equal(readStatus<unknown>(form, objectOf(LABELS))?.status.status, null)
    assert.equal(readStatus<unknown>(form, objectOf(LABELS, {}))?.status.status, null)
  }
})

for (const label of Object.keys(LABELS)) {
  test(`parseServiceStatus ignores an object without the label ${label}`, () => {
    const rest = Object.fromEntries(Object.entries(LABELS).filter(([key]) => key !== label))
    assert.equal(readStatus(L2_STATUS, objectOf(rest)), null)
  })
}

test('parseServiceStatus reads malformed interface and peer names as empty strings', () => {
  const odd: unknown = JSON.parse('[{"name":{"toString":null}},{},null,7]')
  const l2 = readStatus(L2_STATUS, objectOf(LABELS, { node: 'me', interfaces: odd }))
  assert.deepEqual(l2?.status.status, { interfaces: ['', '', '', ''] })
  const bgp = readStatus(BGP_STATUS, objectOf(LABELS, { node: 'me', peers: odd }))
  assert.deepEqual(bgp?.status.status, { peers: ['', '', '', ''] })
  const none = readStatus(BGP_STATUS, objectOf(LABELS, { node: 'me', peers: 'tor' }))
  assert.deepEqual(none?.status.status, { peers: [] })
})
