// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseService } from '../model/service/service.ts'
import { PendingServiceQueue } from './pending-queue.ts'

function buildService(name: string, { day = 1, annotations = {}, port = 80 } = {}) {
  const creationTimestamp = `2026-01-0${day}T00:00:00Z`
  const metadata = { name, namespace: 'default', labels: {}, annotations, creationTimestamp }
  const spec = { type: 'LoadBalancer', ports: [{ port }] }
  const parsed = parseService({ apiVersion: 'v1', kind: 'Service', metadata, spec }, { fillDefaults: true })
  assert(parsed.ok)
  return parsed.service
}

function freeAndWake(queue: PendingServiceQueue, ...pools: string[]): string[] {
  queue.onFreed(pools)
  return queue.wake().toSorted()
}

test('PendingServiceQueue wakes each Service that waits for a freed pool once, and no other Service', () => {
  const queue = new PendingServiceQueue()
  queue.set(buildService('a'), ['blue'])
  queue.set(buildService('b'), ['blue', 'green'])
  queue.set(buildService('c'), ['red'])
  assert.deepEqual(freeAndWake(queue, 'blue', 'green'), ['default/a', 'default/b'])
  assert.deepEqual(freeAndWake(queue, 'yellow'), [])
  assert.deepEqual(queue.wake(), [])
})

test('PendingServiceQueue.set replaces the pools that a pending Service waits for, and an empty list dequeues the Service', () => {
  const queue = new PendingServiceQueue()
  queue.set(buildService('a'), ['blue'])
  queue.set(buildService('a'), ['green'])
  assert.deepEqual(freeAndWake(queue, 'blue'), [])
  queue.set(buildService('a'), [])
  assert.deepEqual(freeAndWake(queue, 'green'), [])
})

test('PendingServiceQueue wakes only the two oldest Services with identical requests for each released address', () => {
  const queue = new PendingServiceQueue()
  for (const day of [5, 3, 1, 4, 2]) queue.set(buildService(`s${day}`, { day }), ['blue'])
  assert.deepEqual(freeAndWake(queue, 'blue'), ['default/s1', 'default/s2'])
  queue.remove('default/s1')
  queue.onFreed(['blue'])
  assert.deepEqual(freeAndWake(queue, 'blue'), ['default/s2', 'default/s3', 'default/s4', 'default/s5'])
})

test('PendingServiceQueue keeps Services with different requests in separate queues', () => {
  const queue = new PendingServiceQueue()
  for (const day of [1, 2, 3]) queue.set(buildService(`plain${day}`, { day }), ['blue'])
  queue.set(buildService('exact', { day: 9, annotations: { 'metallb.io/loadBalancerIPs': '192.0.2.1' } }), ['blue'])
  const shared = { 'metallb.io/allow-shared-ip': 'k' }
  for (const port of [80, 81]) queue.set(buildService(`shared${port}`, { day: 9, annotations: shared, port }), ['blue'])
  assert.deepEqual(freeAndWake(queue, 'blue'), [
    'default/exact',
    'default/plain1',
    'default/plain2',
    'default/shared80',
    'default/shared81',
  ])
})

test('PendingServiceQueue adds up the addresses released in several pools when it wakes Services that accept any of those pools', () => {
  const queue = new PendingServiceQueue()
  for (const day of [1, 2, 3, 4, 5, 6, 7]) queue.set(buildService(`s${day}`, { day }), ['blue', 'green', 'red'])
  queue.set(buildService('other', { day: 8 }), ['green'])
  const six = [1, 2, 3, 4, 5, 6].map((day) => `default/s${day}`)
  assert.deepEqual(freeAndWake(queue, 'blue', 'green', 'red'), ['default/other', ...six])
})
