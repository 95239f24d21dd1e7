// SPDX-License-Identifier: Apache-2.0
/** An address is retained from the moment its Service loses it, whatever the order of the Services that are reconciled together. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, holds, pool, service } from '../../test/ipam/objects.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'

const [OWNED, OTHER] = ['192.0.2.1', '192.0.2.2']
const POOLS = [pool('p', '192.0.2.1-192.0.2.9', { keepMs: 3_600_000 })]
const askFor = (address: string) => asks({ loadBalancerIPs: address })
const createRival = (more: Partial<Service> | null) => (more ? [service('tenant/x', more)] : [])

/** Reconciles each batch of Services, with the status that they have, in one pass. Returns the allocator afterwards. */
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

/** What happens to the owner, and whether it has the address afterwards. */
const LOSSES: readonly (readonly [string, Partial<Service>, boolean])[] = [
  ['becomes a ClusterIP Service', { type: 'ClusterIP' }, false],
  ['asks for an address of no pool', { ...holds(OWNED), ...askFor('10.0.0.1') }, false],
  ['asks for an unknown pool', { ...holds(OWNED), ...asks({ 'address-pool': 'typo' }) }, false],
  ['asks for the address and loses its status', askFor(OWNED), true],
]

/** The other Service before the owner's change, and its own change in the same pass. */
const RIVALS: readonly (readonly [string, Partial<Service> | null, Partial<Service> | null])[] = [
  ['waits for it', askFor(OWNED), null],
  ['is created', null, {}],
  ['gives up another address for it', holds(OTHER), { ...holds(OTHER), ...askFor(OWNED) }],
]

for (const [loss, fields, isBack] of LOSSES) {
  test(`Allocator: no older Service of another namespace gets the address of a Service that ${loss}`, () => {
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

test('Allocator: two namespaces can swap their addresses in one pass, although the pool has keepFor', () => {
  const { ledger } = reconcileBatches(
    [service('bank/web', holds(OWNED)), service('tenant/x', holds(OTHER))],
    [
      service('bank/web', { ...holds(OWNED), ...askFor(OTHER) }),
      service('tenant/x', { ...holds(OTHER), ...askFor(OWNED) }),
    ],
  )
  assert.deepEqual([ledger.leaseOf('bank/web')?.ips, ledger.leaseOf('tenant/x')?.ips], [[OTHER], [OWNED]])
})
