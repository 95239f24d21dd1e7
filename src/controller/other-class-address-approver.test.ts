// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { buildPool } from '../../test/framework/builders/ipam/parsed-objects.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { type KubeObject, RESERVATION_KIND } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { getNestedField } from '../lib/unstructured.ts'
import {
  APPROVED_ADDRESSES_CONFIG_MAP,
  MAX_APPROVED_ADDRESSES,
  parseApprovedAddresses,
} from '../model/pool/other-class-address-allowlist.ts'
import { PoolIndex } from '../model/pool/pool-index.ts'
import { MAX_APPROVED_ADDRESSES_PER_NAMESPACE, OtherClassAddressApprover } from './other-class-address-approver.ts'

const namespace = 'metallb-system'

function buildObject(kind: string, name: string, sections: object): KubeObject {
  return { apiVersion: 'v1', kind, metadata: { name, namespace, labels: {}, annotations: {} }, ...sections }
}

const buildList = (addresses: string) =>
  buildObject('ConfigMap', APPROVED_ADDRESSES_CONFIG_MAP, { data: { addresses } })

function setUp(context: TestContext, { hasPools = true, announceClasses = ['gateway'] } = {}) {
  const clock = new SimClock()
  const state = { writes: [] as KubeObject[], logLines: [] as string[], mayWrite: true }
  const approver: OtherClassAddressApprover = new OtherClassAddressApprover({
    namespace,
    clock,
    log: createLog('info', (line) => state.logLines.push(line)),
    mayWrite: () => state.mayWrite,
    api: {
      request: ({ body }) => {
        const object = buildObject('ConfigMap', APPROVED_ADDRESSES_CONFIG_MAP, { data: getNestedField(body, 'data') })
        state.writes.push(object)
        approver.apply({ type: 'applied', object })
        return Promise.resolve({})
      },
    },
  })
  context.after(() => approver.close())
  const pools = [buildPool('p', 'fd00::/64', { announceClasses })]
  if (hasPools) approver.setPools({ pools, poolIndex: new PoolIndex(pools) })
  const claim = (key: string, ip: string, loadBalancerClass = 'gateway') =>
    approver.setService(key, { loadBalancerClass, ingress: [{ ip }] })
  const store = (name: string, sections: object) =>
    approver.apply({ type: 'applied', object: buildObject(RESERVATION_KIND, name, sections) })
  const publish = async () => {
    approver.publish()
    await clock.advance(2000)
    return [...parseApprovedAddresses(state.writes.at(-1) ?? buildList(''))]
  }
  return { approver, state, claim, store, publish }
}

test('OtherClassAddressApprover approves announcements only for the classes that a pool lists, and reserved or retained addresses only for their owners', async (context) => {
  const { state, claim, store, publish } = setUp(context)
  store('door', { spec: { addresses: ['fd00::1'], service: 'bank/door' } })
  const status = { state: 'InUse', addresses: ['fd00::2'], since: '2026-01-01T00:00:00Z', sharingKey: 'secret' }
  store('service.bank.web', { status })
  for (const owner of ['bank', 'tenant']) {
    claim(`${owner}/door`, 'fd00::1')
    claim(`${owner}/retained`, 'fd00::2')
  }
  claim('tenant/free', 'FD00:0::3')
  claim('tenant/unlisted', 'fd00::4', 'other')
  claim('tenant/outside', 'fd01::1')
  await publish()
  const data = state.writes.map((object) => object['data'])
  assert.deepEqual(data, [{ addresses: 'bank/door fd00::1\nbank/retained fd00::2\ntenant/free fd00::3' }])
})

test('OtherClassAddressApprover writes no address approvals while no pool lists a load balancer class to announce', async (context) => {
  const { state, claim, publish } = setUp(context, { announceClasses: [] })
  claim('tenant/gateway', 'fd00::1')
  await publish()
  assert.deepEqual(state.writes, [])
})

test('OtherClassAddressApprover revokes an outdated approval to announce an address as soon as the controller may write again', async (context) => {
  const { state, claim, store, publish } = setUp(context)
  claim('tenant/gateway', 'fd00::1')
  await publish()
  state.mayWrite = false
  store('door', { spec: { addresses: ['fd00::1'], service: 'bank/door' } })
  assert.deepEqual(await publish(), ['tenant/gateway fd00::1'])
  state.mayWrite = true
  assert.deepEqual(await publish(), [])
})

for (const { name, wasApproved, isServing, expected } of [
  { name: 'does not approve the VIP of the API server', wasApproved: false, isServing: false, expected: [] },
  {
    name: 'keeps an approval of a VIP that is not served yet',
    wasApproved: true,
    isServing: false,
    expected: ['a/vip fd00::1'],
  },
  { name: 'revokes an approval of a VIP that is served', wasApproved: true, isServing: true, expected: [] },
]) {
  test(`OtherClassAddressApprover ${name}`, async (context) => {
    const { approver, claim, publish } = setUp(context)
    claim('a/other', 'fd00::2')
    if (wasApproved) claim('a/vip', 'fd00::1')
    await publish()
    approver.setVips([{ address: 'fd00::1', isServing }])
    if (!wasApproved) claim('a/vip', 'FD00:0::1')
    assert.deepEqual(await publish(), ['a/other fd00::2', ...expected])
  })
}

test('while it has no valid configuration, OtherClassAddressApprover revokes address approvals but grants none', async (context) => {
  const { approver, claim, store, publish } = setUp(context, { hasPools: false })
  approver.apply({ type: 'applied', object: buildList('a/gw1 fd00::1\na/gw2 fd00::2') })
  for (const host of [1, 2, 3]) claim(`a/gw${host}`, `fd00::${host}`)
  store('door', { spec: { addresses: ['fd00::2'], service: 'bank/door' } })
  assert.deepEqual(await publish(), ['a/gw1 fd00::1'])
})

test('OtherClassAddressApprover enforces the per-namespace and total limits on address approvals and keeps those already published', async (context) => {
  const { approver, state, claim, publish } = setUp(context)
  approver.apply({ type: 'applied', object: buildList('z/old fd00::1') })
  for (let tenant = 1; tenant <= 6; tenant++) {
    for (let host = 1; host <= 1100; host++) claim(`t${tenant}/gw${host}`, `fd00::${tenant}:${host}`)
  }
  claim('z/old', 'fd00::1')
  const approvals = await publish()
  assert.equal(approvals.length, MAX_APPROVED_ADDRESSES)
  assert.equal(approvals.filter((line) => line.startsWith('t1/')).length, MAX_APPROVED_ADDRESSES_PER_NAMESPACE)
  assert.ok(approvals.includes('z/old fd00::1'))
  assert.match(state.logLines.join(), /are not announced, such as t1\/gw1001/)
})

test('OtherClassAddressApprover keeps an approval to announce an address while its pool is missing, and revokes it if the pool drops the class', async (context) => {
  const { approver, claim, publish } = setUp(context)
  claim('tenant/gateway', 'fd00::1')
  await publish()
  approver.setPools({ pools: [], poolIndex: new PoolIndex([]) })
  claim('tenant/new', 'fd00::2')
  assert.deepEqual(await publish(), ['tenant/gateway fd00::1'])
  const pools = [buildPool('p', 'fd00::/64')]
  approver.setPools({ pools, poolIndex: new PoolIndex(pools) })
  assert.deepEqual(await publish(), [])
})
