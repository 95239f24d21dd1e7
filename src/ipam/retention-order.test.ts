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
import type { Service } from '../model/service/service.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'

const [OWNED, OTHER] = ['192.0.2.1', '192.0.2.2']
const POOLS = [buildPool('p', '192.0.2.1-192.0.2.9', { retainMs: 3_600_000 })]
const requestAddress = (address: string) => withMetallbAnnotations({ loadBalancerIPs: address })
const createCompetitor = (more: Partial<Service> | null) => (more ? [buildService('tenant/x', more)] : [])

/** Reconciles each batch of Services, with their given status, in one pass per batch. Returns the allocator. */
function reconcileBatches(...batches: readonly (readonly Service[])[]): Allocator<AllocatorServiceEntry> {
  const entries = new Map<string, AllocatorServiceEntry>()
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

const LOSSES: readonly Readonly<{ loss: string; fields: Partial<Service>; keepsAddress: boolean }>[] = [
  { loss: 'becomes a ClusterIP Service', fields: { type: 'ClusterIP' }, keepsAddress: false },
  {
    loss: 'requests an address outside all pools',
    fields: { ...withIngressIps(OWNED), ...requestAddress('10.0.0.1') },
    keepsAddress: false,
  },
  {
    loss: 'requests an unknown pool',
    fields: { ...withIngressIps(OWNED), ...withMetallbAnnotations({ 'address-pool': 'typo' }) },
    keepsAddress: false,
  },
  { loss: 'requests the address and loses its status', fields: requestAddress(OWNED), keepsAddress: true },
]

const COMPETITORS: readonly Readonly<{
  name: string
  before: Partial<Service> | null
  change: Partial<Service> | null
}>[] = [
  { name: 'is pending on the address', before: requestAddress(OWNED), change: null },
  { name: 'is created', before: null, change: {} },
  {
    name: 'releases another address to request it',
    before: withIngressIps(OTHER),
    change: { ...withIngressIps(OTHER), ...requestAddress(OWNED) },
  },
]

for (const { loss, fields, keepsAddress } of LOSSES) {
  for (const { name, before, change } of COMPETITORS) {
    test(`Allocator does not give an older Service in another namespace the address of a Service that ${loss}: ${name}`, () => {
      const { table } = reconcileBatches(
        [buildService('bank/web', { ...withIngressIps(OWNED), createdMs: 1 }), ...createCompetitor(before)],
        [buildService('bank/web', { ...fields, createdMs: 1 }), ...createCompetitor(change)],
      )
      assert.deepEqual([...table.listHolders(OWNED)], keepsAddress ? ['bank/web'] : [], `the other Service ${name}`)
      assert.equal(table.reservations.listRetainedRecords(OWNED).length, keepsAddress ? 0 : 1)
    })
  }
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
