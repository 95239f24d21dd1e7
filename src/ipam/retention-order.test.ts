// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that an address is retained from the moment its Service loses it, regardless of the order of the Services in a
 * reconcile pass.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildService,
  withIngressIps,
  withMetallbAnnotations,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type ServiceEntry } from './allocator.ts'

const [OWNED, OTHER] = ['192.0.2.1', '192.0.2.2']
const POOLS = [buildPool('p', '192.0.2.1-192.0.2.9', { retainMs: 3_600_000 })]
const requestAddress = (address: string) => withMetallbAnnotations({ loadBalancerIPs: address })
const createCompetitor = (more: Partial<Service> | null) => (more ? [buildService('tenant/x', more)] : [])

/** Reconciles each batch of Services, with their given status, in one pass per batch. Returns the allocator. */
function reconcileBatches(...batches: readonly (readonly Service[])[]): Allocator<ServiceEntry> {
  const entries = new Map<string, ServiceEntry>()
  const allocator = new Allocator(entries)
  allocator.configure({ pools: POOLS, pendingPools: [] }, '')
  for (const batch of batches) {
    for (const item of batch) {
      entries.set(item.key, { service: item, readable: true, lastEvents: null })
      allocator.onServiceChanged(item.key)
    }
    Array.from(allocator.reconcile())
  }
  return allocator
}

/** Each case is a change to the owner, and whether the owner has the address afterwards. */
const LOSSES: readonly (readonly [string, Partial<Service>, boolean])[] = [
  ['becomes a ClusterIP Service', { type: 'ClusterIP' }, false],
  ['requests an address outside all pools', { ...withIngressIps(OWNED), ...requestAddress('10.0.0.1') }, false],
  [
    'requests an unknown pool',
    { ...withIngressIps(OWNED), ...withMetallbAnnotations({ 'address-pool': 'typo' }) },
    false,
  ],
  ['requests the address and loses its status', requestAddress(OWNED), true],
]

/** Each case is the competing Service before the owner's change, and its change in the same pass. */
const COMPETITORS: readonly (readonly [string, Partial<Service> | null, Partial<Service> | null])[] = [
  ['is pending on the address', requestAddress(OWNED), null],
  ['is created', null, {}],
  [
    'releases another address to request it',
    withIngressIps(OTHER),
    { ...withIngressIps(OTHER), ...requestAddress(OWNED) },
  ],
]

for (const [loss, fields, keepsAddress] of LOSSES) {
  test(`Allocator does not give an older Service in another namespace the address of a Service that ${loss}`, () => {
    for (const [name, before, change] of COMPETITORS) {
      const { table } = reconcileBatches(
        [buildService('bank/web', { ...withIngressIps(OWNED), createdMs: 1 }), ...createCompetitor(before)],
        [buildService('bank/web', { ...fields, createdMs: 1 }), ...createCompetitor(change)],
      )
      assert.deepEqual([...table.listHolders(OWNED)], keepsAddress ? ['bank/web'] : [], `the other Service ${name}`)
      assert.equal(table.reservations.listRetainedRecords(OWNED).length, keepsAddress ? 0 : 1)
    }
  })
}

test('Allocator lets two namespaces swap addresses in one pass although the pool has retainFor', () => {
  const { table } = reconcileBatches(
    [buildService('bank/web', withIngressIps(OWNED)), buildService('tenant/x', withIngressIps(OTHER))],
    [
      buildService('bank/web', { ...withIngressIps(OWNED), ...requestAddress(OTHER) }),
      buildService('tenant/x', { ...withIngressIps(OTHER), ...requestAddress(OWNED) }),
    ],
  )
  assert.deepEqual([table.getAllocation('bank/web')?.ips, table.getAllocation('tenant/x')?.ips], [[OTHER], [OWNED]])
})
