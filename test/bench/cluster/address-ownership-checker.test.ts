// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { WatchEvent } from '../../framework/apiserver/api-client.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import { AddressOwnershipChecker } from './address-ownership-checker.ts'

const holding = (name: string, ip?: string) => ({
  ...buildService(name),
  status: { loadBalancer: ip === undefined ? {} : { ingress: [{ ip }] } },
})
const buildEvent = (type: WatchEvent['type'], name: string, ip?: string): WatchEvent => ({
  type,
  object: holding(name, ip),
})

/** Each case has a name, the watch events, and the expected violations. */
const CASES: Readonly<{ name: string; events: WatchEvent[]; violations: string[] }>[] = [
  {
    name: 'accepts two Services with different addresses',
    events: [buildEvent('ADDED', 'a'), buildEvent('MODIFIED', 'a', '1'), buildEvent('ADDED', 'b', '2')],
    violations: [],
  },
  {
    name: 'accepts a repeated event with the same address',
    events: [buildEvent('ADDED', 'a', '1'), buildEvent('MODIFIED', 'a', '1')],
    violations: [],
  },
  {
    name: 'accepts the reuse of an address after its Service is deleted',
    events: [buildEvent('ADDED', 'a', '1'), buildEvent('DELETED', 'a', '1'), buildEvent('ADDED', 'b', '1')],
    violations: [],
  },
  {
    name: 'reports an address that two Services hold',
    events: [buildEvent('ADDED', 'a', '1'), buildEvent('ADDED', 'b', '1')],
    violations: ['1 went to b while a held it'],
  },
  {
    name: 'reports a Service that loses its address',
    events: [buildEvent('ADDED', 'a', '1'), buildEvent('MODIFIED', 'a')],
    violations: ['a lost 1'],
  },
  {
    name: 'reports a Service whose address changes',
    events: [buildEvent('ADDED', 'a', '1'), buildEvent('MODIFIED', 'a', '2')],
    violations: ['a lost 1 and got 2'],
  },
  {
    name: 'keeps tracking a duplicate address after its first holder is deleted',
    events: [
      buildEvent('ADDED', 'a', '1'),
      buildEvent('ADDED', 'b', '1'),
      buildEvent('DELETED', 'a', '1'),
      buildEvent('ADDED', 'c', '1'),
    ],
    violations: ['1 went to b while a held it', '1 went to c while b held it'],
  },
]
for (const { name, events, violations } of CASES) {
  test(`the benchmark's checker for duplicate and lost Service addresses ${name}`, () => {
    const checker = new AddressOwnershipChecker()
    for (const event of events) checker.onEvent(event)
    assert.deepEqual(checker.violations, violations)
  })
}

test('AddressOwnershipChecker releases Services missing from a relist and reports changed addresses', () => {
  const checker = new AddressOwnershipChecker()
  checker.replace([holding('a', '1'), holding('b', '2'), holding('c', '3')])
  checker.replace([holding('a', '1'), holding('c', '4'), holding('d', '2')])
  assert.deepEqual(checker.violations, ['c lost 3 and got 4'])
  assert.equal(checker.count, 3)
})
