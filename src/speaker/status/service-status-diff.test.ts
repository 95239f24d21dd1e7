// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildServiceStatusBody,
  diffServiceStatus,
  parseL2OrBgpStatusObject,
  type ServiceStatusAction,
  type ServiceStatusObject,
} from './service-status-diff.ts'
import { BGP_STATUS_KIND, type BgpStatusContent, L2_STATUS_KIND, type L2StatusContent } from './service-status-kinds.ts'

const ALL: L2StatusContent = { interfaces: null }
const ETH: L2StatusContent = { interfaces: ['eth0', 'eth1'] }
const makeLocal = (name: string, status: L2StatusContent | null = ALL) => ({ name, node: 'me', status })
const makeRemote = (name: string) => ({ name, node: 'you', status: ALL })
const deleteAction = (name: string): ServiceStatusAction<never> => ({ type: 'delete', name })
const writeAction = (name: string, content: L2StatusContent): ServiceStatusAction<L2StatusContent> => ({
  type: 'write',
  name,
  content,
})

const ROWS: Readonly<{
  name: string
  content: L2StatusContent | null
  existing: readonly ServiceStatusObject<L2StatusContent>[]
  steps: readonly ServiceStatusAction<L2StatusContent>[]
}>[] = [
  {
    name: 'creates the object if the node announces and none exists',
    content: ALL,
    existing: [],
    steps: [{ type: 'create' }],
  },
  { name: 'does nothing if the object is up to date', content: ALL, existing: [makeLocal('a')], steps: [] },
  {
    name: 'writes the status of an object that has none',
    content: ALL,
    existing: [makeLocal('a', null)],
    steps: [writeAction('a', ALL)],
  },
  {
    name: 'writes the status if the interfaces differ',
    content: ETH,
    existing: [makeLocal('a')],
    steps: [writeAction('a', ETH)],
  },
  {
    name: 'writes the status if the interface restriction was removed',
    content: ALL,
    existing: [makeLocal('a', ETH)],
    steps: [writeAction('a', ALL)],
  },
  {
    name: 'ignores the order of interfaces',
    content: ETH,
    existing: [makeLocal('a', { interfaces: ['eth1', 'eth0'] })],
    steps: [],
  },
  {
    name: 'deletes a duplicate object',
    content: ALL,
    existing: [makeLocal('b'), makeLocal('a')],
    steps: [deleteAction('b')],
  },
  {
    name: 'keeps the duplicate that has a status',
    content: ALL,
    existing: [makeLocal('a', null), makeLocal('b')],
    steps: [deleteAction('a')],
  },
  {
    name: "replaces another node's object if this node announces",
    content: ALL,
    existing: [makeRemote('y')],
    steps: [{ type: 'create' }, deleteAction('y')],
  },
  {
    name: "deletes another node's object if both nodes have one",
    content: ALL,
    existing: [makeRemote('y'), makeLocal('a')],
    steps: [deleteAction('y')],
  },
  { name: 'does nothing if the node does not announce and no object exists', content: null, existing: [], steps: [] },
  {
    name: "deletes all of the node's objects if it does not announce",
    content: null,
    existing: [makeLocal('a'), makeLocal('b', null)],
    steps: [deleteAction('a'), deleteAction('b')],
  },
  {
    name: "keeps another node's object if this node does not announce",
    content: null,
    existing: [makeRemote('y')],
    steps: [],
  },
  {
    name: 'deletes only the local object if this node does not announce',
    content: null,
    existing: [makeRemote('y'), makeLocal('a')],
    steps: [deleteAction('a')],
  },
]
for (const { name, content, existing, steps } of ROWS) {
  test(`when comparing a Service's desired and stored announcement status objects, diffServiceStatus ${name}`, () => {
    assert.deepEqual(diffServiceStatus(content, { statusKind: L2_STATUS_KIND, node: 'me', known: existing }), steps)
  })
}

const PEERS: BgpStatusContent = { peers: ['tor-a', 'tor-b'] }
const PEER_CASES: Readonly<{
  name: string
  status: BgpStatusContent
  steps: readonly ServiceStatusAction<BgpStatusContent>[]
}>[] = [
  { name: 'keeps a ServiceBGPStatus with the expected peers', status: PEERS, steps: [] },
  {
    name: 'rewrites a ServiceBGPStatus with a missing peer',
    status: { peers: ['tor-a'] },
    steps: [{ type: 'write', name: 'a', content: PEERS }],
  },
  {
    name: 'rewrites a ServiceBGPStatus with a different peer',
    status: { peers: ['tor-a', 'tor-c'] },
    steps: [{ type: 'write', name: 'a', content: PEERS }],
  },
  {
    name: 'rewrites a ServiceBGPStatus with unsorted peers',
    status: { peers: ['tor-b', 'tor-a'] },
    steps: [{ type: 'write', name: 'a', content: PEERS }],
  },
]
for (const { name, status, steps } of PEER_CASES) {
  test(`when comparing desired and stored ServiceBGPStatus objects, diffServiceStatus ${name}`, () => {
    const known = [{ name: 'a', node: 'me', status }]
    assert.deepEqual(diffServiceStatus(PEERS, { statusKind: BGP_STATUS_KIND, node: 'me', known }), steps)
  })
}

const LABELS = {
  'metallb.io/node': 'me',
  'metallb.io/service-name': 'web',
  'metallb.io/service-namespace': 'shop',
}
const makeObject = (labels: Readonly<Record<string, string>>, status?: unknown) => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'Service…Status',
  metadata: { name: 'x', namespace: 'metallb-system', labels, annotations: {} },
  ...(status === undefined ? {} : { status }),
})
const roundTripJson = (body: object): unknown => JSON.parse(JSON.stringify(body))

for (const content of [ALL, ETH]) {
  test(`parseL2OrBgpStatusObject round-trips a ServiceL2Status with interfaces ${content.interfaces?.join(' and ') ?? 'all'}`, () => {
    const body = buildServiceStatusBody(L2_STATUS_KIND, 'shop/web', { node: 'me', content })
    const expected = { service: 'shop/web', status: { name: 'x', node: 'me', status: content } }
    assert.deepEqual(parseL2OrBgpStatusObject(L2_STATUS_KIND, makeObject(LABELS, roundTripJson(body))), expected)
  })
}

test('parseL2OrBgpStatusObject round-trips the peers of a ServiceBGPStatus', () => {
  const body = buildServiceStatusBody(BGP_STATUS_KIND, 'shop/web', { node: 'me', content: PEERS })
  assert.deepEqual(body, { node: 'me', serviceName: 'web', serviceNamespace: 'shop', peers: ['tor-a', 'tor-b'] })
  const expected = { service: 'shop/web', status: { name: 'x', node: 'me', status: PEERS } }
  assert.deepEqual(parseL2OrBgpStatusObject(BGP_STATUS_KIND, makeObject(LABELS, roundTripJson(body))), expected)
})

test('parseL2OrBgpStatusObject returns a null status for an object whose status is missing or empty', () => {
  for (const form of [L2_STATUS_KIND, BGP_STATUS_KIND]) {
    assert.equal(parseL2OrBgpStatusObject<unknown>(form, makeObject(LABELS))?.status.status, null)
    assert.equal(parseL2OrBgpStatusObject<unknown>(form, makeObject(LABELS, {}))?.status.status, null)
  }
})

for (const label of Object.keys(LABELS)) {
  test(`parseL2OrBgpStatusObject ignores an object without the label ${label}`, () => {
    const rest = Object.fromEntries(Object.entries(LABELS).filter(([key]) => key !== label))
    assert.equal(parseL2OrBgpStatusObject(L2_STATUS_KIND, makeObject(rest)), null)
  })
}

test('parseL2OrBgpStatusObject reads malformed interface and peer names as empty strings', () => {
  const malformed: unknown = JSON.parse('[{"name":{"toString":null}},{},null,7]')
  const l2 = parseL2OrBgpStatusObject(L2_STATUS_KIND, makeObject(LABELS, { node: 'me', interfaces: malformed }))
  assert.deepEqual(l2?.status.status, { interfaces: ['', '', '', ''] })
  const bgp = parseL2OrBgpStatusObject(BGP_STATUS_KIND, makeObject(LABELS, { node: 'me', peers: malformed }))
  assert.deepEqual(bgp?.status.status, { peers: ['', '', '', ''] })
  const none = parseL2OrBgpStatusObject(BGP_STATUS_KIND, makeObject(LABELS, { node: 'me', peers: 'tor' }))
  assert.deepEqual(none?.status.status, { peers: [] })
})
