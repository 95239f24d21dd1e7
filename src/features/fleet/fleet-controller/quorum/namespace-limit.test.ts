// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { MAX_SINGLE_ACTIVE_SERVICES_PER_NAMESPACE, SingleActiveCoordinator } from './single-active-coordinator.ts'

test('SingleActiveCoordinator polls the Leases of at most 50 GlobalServices per namespace', async () => {
  const clock = new SimClock()
  const paths = new Set<string>()
  const changed = new Set<string>()
  const api = { request: async ({ path }: Readonly<{ path: string }>) => void paths.add(path) }
  const coordinator = new SingleActiveCoordinator({
    self: 'a',
    servers: { all: ['a', 'b', 'w'].map((name) => ({ name, api })) },
    mayWrite: () => false,
    podIp: null,
    clock,
    bootMs: () => clock.monotonicMs(),
    onChange: (key) => changed.add(key),
  })
  for (let index = 0; index < 200; index++) coordinator.getQuorumState(`tenant/s${index}`)
  coordinator.getQuorumState('bank/db')
  await clock.advance(1000)
  assert.equal(paths.size, MAX_SINGLE_ACTIVE_SERVICES_PER_NAMESPACE + 1)
  assert.ok([...paths].some((path) => path.endsWith('bank.db')))
  assert.match(
    coordinator.getQuorumState('tenant/s199').problem?.message ?? '',
    /namespace tenant already has 50 strict/,
  )
  coordinator.forget('tenant/s0')
  assert.ok(changed.has('tenant/s199'))
  assert.equal(coordinator.getQuorumState('tenant/s199').problem, null)
  coordinator.close()
})
