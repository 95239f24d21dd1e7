// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthCheckKey } from '../../plan/health-check.ts'
import { HealthCheckNamespaceQuota } from './namespace-quota.ts'

const CASES: Readonly<{
  name: string
  requested: Readonly<Record<string, readonly HealthCheckKey[]>>
  expected: readonly HealthCheckKey[]
}>[] = [
  { name: 'yields nothing without requests', requested: {}, expected: [] },
  {
    name: 'orders the checks of one namespace by port',
    requested: { a: ['100/', '80/healthz', '80/'] },
    expected: ['80/', '80/healthz', '100/'],
  },
  {
    name: 'interleaves a large namespace with a small one',
    requested: { a: ['10/', '11/', '12/', '13/'], b: ['80/'] },
    expected: ['10/', '80/', '11/', '12/', '13/'],
  },
  {
    name: 'ignores the order in which namespaces were added',
    requested: { b: ['80/'], a: ['11/', '10/'] },
    expected: ['10/', '80/', '11/'],
  },
  {
    name: 'yields a check that several namespaces request once',
    requested: { a: ['80/', '81/'], b: ['10/', '80/'] },
    expected: ['80/', '10/', '81/'],
  },
]
for (const { name, requested, expected } of CASES) {
  test(`when listing the health checks of all namespaces in round-robin order, HealthCheckNamespaceQuota ${name}`, () => {
    const quota = new HealthCheckNamespaceQuota()
    for (const [namespace, checks] of Object.entries(requested)) {
      for (const check of checks) for (const service of ['web', 'dns']) quota.add(check, `${namespace}/${service}`)
    }
    assert.deepEqual([...quota.listRoundRobin()], expected)
    assert.equal(quota.size, expected.length)
  })
}

test('HealthCheckNamespaceQuota keeps a health check until the last Service that uses it, in any namespace, is removed', () => {
  const quota = new HealthCheckNamespaceQuota()
  const services = ['a/web', 'a/dns', 'b/web']
  for (const service of [...services, 'a/web']) quota.add('80/', service)
  quota.add('81/', 'a/web')
  for (const [at, namespaces] of [['a', 'b'], ['a', 'b'], ['b']].entries()) {
    assert.deepEqual(quota.listNamespaces('80/'), namespaces)
    assert.deepEqual([...quota.listServices('80/')].toSorted(), services.slice(at).toSorted())
    quota.remove('80/', services[at] ?? '')
    quota.remove('80/', 'a/unknown')
  }
  assert.deepEqual([quota.has('80/'), quota.size, [...quota.listRoundRobin()]], [false, 1, ['81/']])
})
