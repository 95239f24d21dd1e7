// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that an address is retained from the moment its Service loses it, regardless of the order of the Services in a
 * reconcile pass.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, holds, pool, service } from '../../test/ipam/objects.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'

const [OWNED, OTHER] = ['192.0.2.1', '192.0.2.2']
const POOLS = [pool('p', '192.0.2.1-192.0.2.9', { keepMs: 3_600_000 })]
const askFor = (address: string) => asks({ loadBalancerIPs: address })
const createRival = (more: Partial<Service> | null) => (more ? [service('tenant/x', more)] : [])

/** Reconciles each batch of Services, with their given status, in one pass per batch. Returns the allocator. */
function reconcileBatches(...batches: readonly (readonly Service[])[]): Allocator<Applicant> {
  const applicants = new Map<string, Applicant>()
  const allocator = new Allocator(applicants)
  allocator.configure({ pools: POOLS, heldPools: [] }, '')
  for (const batch of batches) {
    for (const one of batch) {
      applicants.set(one.key, { service: one, readable: true, said: null })
      allocator.changed(one.key)
    }
    Array.from(allocator.work())
  }
  return allocator
}

/** Each case is a change to the owner, and whether the owner has the address afterwards. */
const LOSSES: readonly (readonly [string, Partial<Service>, boolean])[] = [
  ['becomes a ClusterIP Service', { type: 'ClusterIP' }, false],
  ['requests an address outside all pools', { ...holds(OWNED), ...askFor('10.0.0.1') }, false],
  ['requests an unknown pool', { ...holds(OWNED), ...asks({ 'address-pool': 'typo' }) }, false],
  ['requests the address and loses its status', askFor(OWNED), true],
]

/** Each case is the competing Service before the owner's change, and its change in the same pass. */
const RIVALS: readonly (readonly [string, Partial<Service> | null, Partial<Service> | null])[] = [
  ['is pending on the address', askFor(OWNED), null],
  ['is created', null, {}],
  ['releases another address to request it', holds(OTHER), { ...holds(OTHER), ...askFor(OWNED) }],
]

for (const [loss, fields, isBack] of LOSSES) {
  test(`Allocator does not give an older Service in another namespace the address of a Service that ${loss}`, () => {
    for (const [name, before, change] of RIVALS) {
      const { ledger } = reconcileBatches(
        [service('bank/web', { ...holds(OWNED), createdMs: 1 }), ...createRival(before)],
        [service('bank/web', { ...fields, createdMs: 1 }), ...createRival(change)],
      )
      assert.deepEqual([...ledger.holdersOf(OWNED)], isBack ? ['bank/web'] : [], `the other Service ${name}`)
      assert.equal(ledger.promises.keptAt(OWNED).length, isBack ? 0 : 1)
    }
  })
}

test('Allocator lets two namespaces swap addresses in one pass although the pool has retainFor', () => {
  const { ledger } = reconcileBatches(
    [service('bank/web', holds(OWNED)), service('tenant/x', holds(OTHER))],
    [
      service('bank/web', { ...holds(OWNED), ...askFor(OTHER) }),
      service('tenant/x', { ...holds(OTHER), ...askFor(OWNED) }),
    ],
  )
  assert.deepEqual([ledger.leaseOf('bank/web')?.ips, ledger.leaseOf('tenant/x')?.ips], [[OTHER], [OWNED]])
})
