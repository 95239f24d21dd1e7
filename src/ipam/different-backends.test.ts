// SPDX-License-Identifier: Apache-2.0
/** Tests the allocation of one address to Services with the annotation allow-different-backends. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildService,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'

const ADDRESS = '192.0.2.1'
const POOLS = [buildPool('p', `${ADDRESS}/32`, { retainMs: 3_600_000 })]

/** Builds a Service with policy Local for the Pods of `app`, or with policy Cluster if that is null. */
function buildSharer(port: number, app: string | null, optIn: string) {
  return buildService(`team-${port}/web`, {
    ...withMetallbAnnotations({ 'allow-shared-ip': 'k', ...(optIn && { 'allow-different-backends': optIn }) }),
    ...withPorts(`TCP/${port}`),
    ...(app !== null && { externalTrafficPolicy: 'Local', podSelector: { app } }),
  })
}

const listHolders = ({ table }: AllocatorFixture) =>
  [...table.listHolders(ADDRESS)].map((key) => Number(/\d+/.exec(key))).toSorted((a, b) => a - b)

for (const { name, steps, holders } of [
  {
    name: 'shares between different Pods and policies if all opt in',
    steps: [buildSharer(1, 'a', 'true'), buildSharer(2, 'b', 'true'), buildSharer(3, null, 'true')],
    holders: [1, 2, 3],
  },
  {
    name: 'rejects a newcomer that does not opt in',
    steps: [buildSharer(1, 'a', 'true'), buildSharer(2, 'b', 'false')],
    holders: [1],
  },
  {
    name: 'rejects a newcomer if one user does not opt in',
    steps: [buildSharer(1, 'a', 'true'), buildSharer(2, 'a', ''), buildSharer(3, 'b', 'true')],
    holders: [1, 2],
  },
  {
    name: 'keeps the users while they opt in one by one, and then admits the pending Service',
    steps: [
      buildSharer(1, 'a', ''),
      buildSharer(2, 'a', ''),
      buildSharer(3, 'b', 'true'),
      buildSharer(1, 'a', 'true'),
      buildSharer(2, 'a', 'true'),
    ],
    holders: [1, 2, 3],
  },
  {
    name: 'takes the address from the Service that opts out',
    steps: [buildSharer(1, 'a', 'true'), buildSharer(2, 'b', 'true'), buildSharer(1, 'a', '')],
    holders: [2],
  },
]) {
  test(`Allocator with allow-different-backends ${name}`, () => {
    const cluster = new AllocatorFixture(POOLS, [])
    for (const service of steps) cluster.apply(service)
    assert.deepEqual(listHolders(cluster), holders)
  })
}

test('Allocator returns a retained address to a recreated Service that shares it with different Pods', () => {
  const recreated = buildSharer(1, 'a', 'true')
  const cluster = new AllocatorFixture(POOLS, [recreated, buildSharer(2, 'b', 'true')])
  cluster.delete(recreated.key)
  cluster.apply({
    ...buildSharer(3, 'c', 'true'),
    ...withMetallbAnnotations({ 'allow-shared-ip': 'k', 'allow-different-backends': 'true', loadBalancerIPs: ADDRESS }),
  })
  assert.deepEqual(listHolders(cluster), [2, 3])
  cluster.apply(recreated)
  assert.deepEqual(listHolders(cluster), [1, 2, 3])
})
