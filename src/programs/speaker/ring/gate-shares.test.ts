// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { GateKey } from '../../../plan/gate.ts'
import { GateShares } from './gate-shares.ts'

const CASES: [string, Readonly<Record<string, readonly GateKey[]>>, readonly GateKey[]][] = [
  ['yields nothing without requests', {}, []],
  ['orders the checks of one namespace by port', { a: ['100/', '80/healthz', '80/'] }, ['80/', '80/healthz', '100/']],
  [
    'interleaves a large namespace with a small one',
    { a: ['10/', '11/', '12/', '13/'], b: ['80/'] },
    ['10/', '80/', '11/', '12/', '13/'],
  ],
  ['ignores the order in which namespaces were added', { b: ['80/'], a: ['11/', '10/'] }, ['10/', '80/', '11/']],
  [
    'yields a check that several namespaces request once',
    { a: ['80/', '81/'], b: ['10/', '80/'] },
    ['80/', '10/', '81/'],
  ],
]
for (const [name, asked, expected] of CASES) {
  test(`HealthCheckQuota.listRoundRobin ${name}`, () => {
    const shares = new GateShares()
    for (const [namespace, gates] of Object.entries(asked)) {
      for (const gate of gates) for (const service of ['web', 'dns']) shares.add(gate, `${namespace}/${service}`)
    }
    assert.deepEqual([...shares.inTurns()], expected)
    assert.equal(shares.size, expected.length)
  })
}

test('HealthCheckQuota keeps a health check until its last Service in any namespace is removed', () => {
  const shares = new GateShares()
  const services = ['a/web', 'a/dns', 'b/web']
  for (const service of [...services, 'a/web']) shares.add('80/', service)
  shares.add('81/', 'a/web')
  for (const [at, namespaces] of [['a', 'b'], ['a', 'b'], ['b']].entries()) {
    assert.deepEqual(shares.namespacesOf('80/'), namespaces)
    assert.deepEqual([...shares.servicesOf('80/')].toSorted(), services.slice(at).toSorted())
    shares.remove('80/', services[at] ?? '')
    shares.remove('80/', 'a/unknown')
  }
  assert.deepEqual([shares.has('80/'), shares.size, [...shares.inTurns()]], [false, 1, ['81/']])
})
