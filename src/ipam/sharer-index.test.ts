// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildService } from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SharerIndex } from './sharer-index.ts'

const [V4, V6] = ['10.0.0.1', '2001:db8::1']
const SHARING_KEY = { 'metallb.io/allow-shared-ip': 'key' }
const OPT_IN = { ...SHARING_KEY, 'metallb.io/allow-different-backends': 'true' }

function buildIndex(...services: readonly Parameters<typeof buildService>[0][]): SharerIndex {
  const index = new SharerIndex()
  for (const fields of services) {
    const service = buildService({ annotations: SHARING_KEY, ...fields })
    index.set(service.key, { service, endpoints: [] })
  }
  return index
}

function listGroup(index: SharerIndex, key: string, needsOptIn?: boolean): readonly string[] | undefined {
  return index.get(key, needsOptIn)?.map(({ service }) => service.key)
}

test('SharerIndex groups the Services that a dual-stack Service links, and reports them once when it goes', () => {
  const index = buildIndex(
    { key: 'a/v4', ips: [V4] },
    { key: 'a/v6', ips: [V6] },
    { key: 'a/both', ips: [V4, V6] },
    { key: 'a/apart', ips: ['10.0.0.2'] },
  )
  assert.deepEqual(listGroup(index, 'a/v4'), ['a/both', 'a/v4', 'a/v6'])
  index.takeAffected()

  index.set('a/both', undefined)

  assert.equal(index.get('a/v4'), undefined)
  assert.deepEqual(index.takeAffected(), ['a/v4', 'a/v6'])
  assert.deepEqual(index.takeAffected(), [])
})

test('SharerIndex groups Services that share by the rules of another load balancer', () => {
  const fields = { annotations: {}, compatibility: ['kube-vip'] } as const
  const index = buildIndex({ key: 'a/one', ...fields }, { key: 'a/two', ...fields })

  assert.deepEqual(listGroup(index, 'a/two'), ['a/one', 'a/two'])
})

test('SharerIndex with needsOptIn links only the addresses of Services with allow-different-backends', () => {
  const index = buildIndex(
    { key: 'a/v4', ips: [V4], annotations: OPT_IN },
    { key: 'a/v6', ips: [V6] },
    { key: 'a/both', ips: [V4, V6] },
  )

  assert.equal(listGroup(index, 'a/v6', true), undefined)
  assert.deepEqual(listGroup(index, 'a/both', true), ['a/both', 'a/v4'])
  assert.deepEqual(listGroup(index, 'a/both'), ['a/both', 'a/v4', 'a/v6'])
})

test('SharerIndex with needsOptIn links an address as soon as one of its Services opts in', () => {
  const index = buildIndex({ key: 'a/one' }, { key: 'a/two' })
  assert.equal(listGroup(index, 'a/one', true), undefined)

  index.set('a/two', { service: buildService({ key: 'a/two', annotations: OPT_IN }), endpoints: [] })

  assert.deepEqual(listGroup(index, 'a/one', true), ['a/one', 'a/two'])
})
