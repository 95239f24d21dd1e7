// SPDX-License-Identifier: Apache-2.0
/** A tenant who shares an address must not be able to keep the deleted Service of another namespace from coming back to it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Cluster } from '../../test/ipam/cluster.ts'
import { asks, holds, pool, ports, service } from '../../test/ipam/objects.ts'
import { Allocator, type Applicant } from './allocator.ts'

const ADDRESS = '192.0.2.1'
const POOLS = [pool('p', '192.0.2.1-192.0.2.20', { keepMs: 3_600_000 })]
/** More ports than a note stores. */
const MANY_PORTS = Array.from({ length: 200 }, (_, at) => `TCP/${10_000 + at}`)
const OWNER = service('bank/web', { ...asks({ 'allow-shared-ip': 'k' }), ...ports('TCP/443') })

const createSharer = (key: string, portList: readonly string[], sharingKey = 'k') =>
  service(key, { ...asks({ 'allow-shared-ip': sharingKey, loadBalancerIPs: ADDRESS }), ...ports(...portList) })

const tenantSteps = fc.record({
  key: fc.constantFrom('tenant/x', 'tenant/x', 'tenant/y'),
  action: fc.constantFrom('apply', 'apply', 'apply', 'local', 'open', 'clusterIP', 'delete'),
  portList: fc.constantFrom(['TCP/8080'], ['TCP/443'], MANY_PORTS, [...MANY_PORTS, 'TCP/443']),
  sharingKey: fc.constantFrom('k', 'k', 'other', ''),
})

test('Allocator: whatever a sharer of another namespace does, a recreated Service gets its retained address back', () => {
  const joins = fc.constantFrom(['TCP/8080'], MANY_PORTS)
  const property = fc.property(joins, fc.array(tenantSteps, { maxLength: 6 }), (firstPorts, steps) => {
    const cluster = new Cluster(POOLS, [OWNER])
    cluster.apply(createSharer('tenant/x', firstPorts))
    cluster.delete(OWNER.key)
    assert.deepEqual([...cluster.ledger.holdersOf(ADDRESS)], ['tenant/x'])
    for (const { key, action, portList, sharingKey } of steps) {
      const sharer = createSharer(key, portList, sharingKey)
      if (action === 'delete') cluster.delete(key)
      if (action === 'apply') cluster.apply(sharer)
      if (action === 'local') cluster.apply({ ...sharer, externalTrafficPolicy: 'Local', podSelector: { app: 'x' } })
      if (action === 'open') cluster.apply({ ...sharer, ...asks({ 'allow-shared-ip': sharingKey }) })
      if (action === 'clusterIP') cluster.apply({ ...sharer, type: 'ClusterIP' })
    }
    cluster.apply(OWNER)
    assert.deepEqual(cluster.ledger.leaseOf(OWNER.key)?.ips, [ADDRESS])
  })
  fc.assert(property, { numRuns: 60 })
})

const AFTER_FAILOVER = [
  ['a sharer that took the port while no controller led loses the address', ['TCP/8080'], false],
  ['a Service that was given the address keeps it in spite of a stale note', ['TCP/443'], true],
  ['the same if its own note was not written either', null, true],
] as const

for (const [title, notedPorts, keeps] of AFTER_FAILOVER) {
  test(`Allocator: ${title}`, () => {
    const holder = { ...createSharer('tenant/x', ['TCP/443']), ...holds(ADDRESS) }
    const allocator = new Allocator(
      new Map<string, Applicant>([[holder.key, { service: holder, readable: true, said: null }]]),
    )
    const note = {
      addresses: [ADDRESS],
      state: 'InUse',
      sinceMs: 0,
      keepMs: 3_600_000,
      sharingKey: 'k',
      backendKey: '',
    } as const
    const own = notedPorts ? [{ ...note, service: holder.key, ports: notedPorts }] : []
    allocator.notes.load([{ ...note, state: 'Kept', service: OWNER.key, ports: ['TCP/443'] }, ...own])
    allocator.configure({ pools: POOLS, heldPools: [] }, '')
    Array.from(allocator.work())
    assert.equal(allocator.ledger.isLeased(ADDRESS), keeps)
  })
}
