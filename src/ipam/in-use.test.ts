// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pinned, pool, reservation, service } from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'
import { takenAddresses } from './taken.ts'

const THREE = '192.0.2.1-192.0.2.3'
const INTERNAL = pool('internal', THREE, pinned({ priority: 1, namespaces: ['default'] }))
const PUBLIC = pool('public', '203.0.113.0/28')

function createAllocator(pools: readonly Pool[]) {
  const services = new Map<string, Applicant>()
  const allocator = new Allocator(services)
  allocator.configure({ pools, heldPools: [] }, '')
  /** Returns `name=addresses` for each decision. */
  const reconcile = () =>
    Array.from(allocator.work()).flatMap((decision) =>
      decision ? `${decision.service.name}=${decision.verdict.lease?.ips.join() ?? ''}` : [],
    )
  const apply = (...applied: readonly Service[]) => {
    for (const one of applied) {
      services.set(one.key, { service: one, readable: true, said: null })
      allocator.changed(one.key)
    }
    return reconcile()
  }
  const remove = (name: string) => {
    services.delete(`default/${name}`)
    allocator.gone(`default/${name}`)
  }
  /** A different host answers for each of these addresses. */
  const answerFor = (...addresses: readonly string[]) => {
    const answers = addresses.map((address, at) => ({ address, mac: `02:00:00:00:00:0${at}` }))
    allocator.avoid(takenAddresses([], [], answers))
  }
  return { allocator, reconcile, apply, remove, answerFor }
}

test('Allocator: probe answers for all addresses of a pool change neither the pool nor the order', () => {
  const { apply, answerFor } = createAllocator([INTERNAL, PUBLIC])
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(service('a'), service('b')), ['a=192.0.2.1', 'b=192.0.2.2'])
})

test('Allocator: probe answers do not make it give away a retained address', () => {
  const { apply, remove, answerFor } = createAllocator([pool('lan', THREE, { keepMs: 60_000 })])
  apply(service('old'))
  remove('old')
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(service('new')), ['new=192.0.2.2'])
  assert.deepEqual(apply(service('old')), ['old=192.0.2.1'])
})

test('Allocator: a recreated Service whose last address is answered for gets another one of the same pool', () => {
  const { allocator, apply, remove, answerFor } = createAllocator([PUBLIC])
  apply(service('web'))
  remove('web')
  allocator.configure({ pools: [INTERNAL, PUBLIC], heldPools: [] }, '')
  answerFor('203.0.113.0')
  assert.deepEqual(apply(service('web')), ['web=203.0.113.1'])
})

test('Allocator: probe answers for all addresses do not leave a reservation without an address', () => {
  const { allocator, reconcile, answerFor } = createAllocator([pool('lan', THREE)])
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  allocator.reservations.set('r', reservation('r', '', { pool: 'lan' }))
  reconcile()
  assert.deepEqual(allocator.reservations.stateOf('r')?.addresses, ['192.0.2.1'])
})
