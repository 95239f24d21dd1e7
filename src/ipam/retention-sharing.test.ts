// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that a tenant that shares an address cannot prevent a deleted Service of another namespace from getting the
 * address back.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildService,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'

const ADDRESS = '192.0.2.1'
const POOLS = [buildPool('p', '192.0.2.1-192.0.2.20', { retainMs: 3_600_000 })]
/** More ports than a retention record stores. */
const MANY_PORTS = Array.from({ length: 200 }, (_, at) => `TCP/${10_000 + at}`)
const OWNER = buildService('bank/web', {
  ...withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
  ...withPorts('TCP/443'),
})

const createSharer = (key: string, portList: readonly string[], sharingKey = 'k') =>
  buildService(key, {
    ...withMetallbAnnotations({ 'allow-shared-ip': sharingKey, loadBalancerIPs: ADDRESS }),
    ...withPorts(...portList),
  })

const tenantSteps = fc.record({
  key: fc.constantFrom('tenant/x', 'tenant/x', 'tenant/y'),
  action: fc.constantFrom('apply', 'apply', 'apply', 'local', 'open', 'clusterIP', 'delete'),
  portList: fc.constantFrom(['TCP/8080'], ['TCP/443'], MANY_PORTS, [...MANY_PORTS, 'TCP/443']),
  sharingKey: fc.constantFrom('k', 'k', 'other', ''),
})

test('Allocator returns a retained address to a recreated Service regardless of what a sharer in another namespace does', async () => {
  const joins = fc.constantFrom(['TCP/8080'], MANY_PORTS)
  const property = fc.property(joins, fc.array(tenantSteps, { maxLength: 6 }), (firstPorts, steps) => {
    const cluster = new AllocatorFixture(POOLS, [OWNER])
    cluster.apply(createSharer('tenant/x', firstPorts))
    cluster.delete(OWNER.key)
    assert.deepEqual([...cluster.table.listHolders(ADDRESS)], ['tenant/x'])
    for (const { key, action, portList, sharingKey } of steps) {
      const sharer = createSharer(key, portList, sharingKey)
      if (action === 'delete') cluster.delete(key)
      if (action === 'apply') cluster.apply(sharer)
      if (action === 'local') cluster.apply({ ...sharer, externalTrafficPolicy: 'Local', podSelector: { app: 'x' } })
      if (action === 'open') cluster.apply({ ...sharer, ...withMetallbAnnotations({ 'allow-shared-ip': sharingKey }) })
      if (action === 'clusterIP') cluster.apply({ ...sharer, type: 'ClusterIP' })
    }
    cluster.apply(OWNER)
    assert.deepEqual(cluster.table.getAllocation(OWNER.key)?.ips, [ADDRESS])
  })
  await fc.assert(property, { numRuns: 60 })
})

const AFTER_FAILOVER = [
  {
    name: 'evicts a sharer that took a retained port while there was no leader',
    recordedPorts: ['TCP/8080'],
    keepsAddress: false,
  },
  {
    name: 'lets a Service keep an allocated address despite a stale retention record',
    recordedPorts: ['TCP/443'],
    keepsAddress: true,
  },
  {
    name: 'lets a Service keep an address despite a stale retention record when its own record was never written',
    recordedPorts: null,
    keepsAddress: true,
  },
] as const

for (const { name, recordedPorts, keepsAddress } of AFTER_FAILOVER) {
  test(`after a failover, Allocator ${name}`, () => {
    const holder = { ...createSharer('tenant/x', ['TCP/443']), ...withIngressIps(ADDRESS) }
    const allocator = new Allocator(
      new Map<string, AllocatorServiceEntry>([[holder.key, { service: holder, readable: true, lastEvents: null }]]),
    )

    const record = {
      addresses: [ADDRESS],
      state: 'InUse',
      sinceMs: 0,
      retainMs: 3_600_000,
      sharingKey: 'k',
      backendKey: '',
    } as const
    const holderRecords = recordedPorts ? [{ ...record, service: holder.key, ports: recordedPorts }] : []
    allocator.retention.load([
      { ...record, state: 'Retained', service: OWNER.key, ports: ['TCP/443'] },
      ...holderRecords,
    ])

    allocator.configure({ pools: POOLS, pendingPools: [] }, '')
    Array.from(allocator.reconcile())

    assert.equal(allocator.table.isAllocated(ADDRESS), keepsAddress)
  })
}
