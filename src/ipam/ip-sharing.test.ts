// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { findSharingMismatch, ServicesSharingAddress, type SharingParams } from './ip-sharing.ts'

const buildSharingParams = (key: string, port: number): SharingParams => ({
  namespace: 'default',
  sharingKey: key,
  backendKey: '',
  key: key && JSON.stringify([key, '']),
  ports: [`TCP/${port}`],
})

const buildImplicitParams = (port: number): SharingParams => ({ ...buildSharingParams('', port), isImplicit: true })

const ARRIVALS: readonly (readonly string[])[] = [
  ['a', 'b', 'c', 'd', 'e'],
  ['e', 'd', 'c', 'b', 'a'],
  ['c', 'a', 'e', 'd', 'b'],
]
for (const arrivals of ARRIVALS) {
  test(`ServicesSharingAddress names the conflicting Services of an address in sorted order when they were added as ${arrivals.join(', ')}`, () => {
    const usage = new ServicesSharingAddress()
    for (const [index, user] of arrivals.entries()) usage.add(user, buildSharingParams('k', index))
    const conflict = usage.findConflict('b', buildSharingParams('', 80))
    assert.deepEqual(conflict?.type === 'key' && conflict.users, ['a', 'c', 'd'])
  })
}

test('ServicesSharingAddress compares a Service with only one of many users that have the same sharing rules', () => {
  const usage = new ServicesSharingAddress()
  for (let port = 1; port <= 1000; port++) usage.add(`user-${port}`, buildImplicitParams(port))
  let comparisons = 0
  const counted = {
    ...buildImplicitParams(2000),
    get backendKey() {
      comparisons++
      return ''
    },
  }
  assert.equal(usage.findConflict('new', counted), null)
  assert.equal(comparisons, 1)
})

test('property: ServicesSharingAddress finds a conflict exactly if a comparison with every user does', async () => {
  const rules = fc.constantFrom<Partial<SharingParams>>(
    {},
    { isImplicit: true },
    { backendKey: 'app=a' },
    ...['', 'app=a'].map((backendKey) => ({ backendKey, allowsDifferentBackends: true as const })),
    { isImplicit: true, sharingKey: '', key: '' },
    ...[[], ['a'], ['a', 'b'], ['*']].map((otherNamespaces) => ({ otherNamespaces })),
  )
  const steps = fc.array(fc.tuple(fc.nat(5), fc.constantFrom('a', 'b', 'c'), rules), { maxLength: 40, size: 'max' })

  const property = fc.property(steps, (changes) => {
    const usage = new ServicesSharingAddress()
    const users = new Map<string, SharingParams>()

    for (const [port, namespace, rule] of changes) {
      const name = String(port)
      const sharing = { ...buildSharingParams('k', port), namespace, ...rule }
      users.delete(name)
      const fits = users.values().every((other) => findSharingMismatch(sharing, other) === null)
      assert.equal(usage.findConflict(name, sharing) === null, fits)

      usage.remove(name)
      if (!fits) continue
      usage.add(name, sharing)
      users.set(name, sharing)
    }
  })

  await fc.assert(property, { numRuns: 300 })
})
