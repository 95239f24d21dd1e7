// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPoolObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { parseIp } from '../../net/ip.ts'
import { convertCidrToRange, parseCidr } from '../../net/prefix.ts'
import { type InfrastructureAddresses, lintPoolOverlaps } from './pool-overlaps.ts'

function listMessages(infrastructure: InfrastructureAddresses): readonly string[] {
  const problems = lintPoolOverlaps(buildPoolObject('lan', ['192.0.2.1-192.0.2.20']), infrastructure)
  return Array.from(problems, ({ message }) => message)
}

test('lintPoolOverlaps suggests the ranges around an address that is in use', () => {
  const ip = parseIp('192.0.2.10') ?? assert.fail()

  const messages = listMessages({ taken: [{ ip, kind: 'gateway', description: 'a gateway' }], networks: [] })

  assert.deepEqual(messages, [
    '"192.0.2.1-192.0.2.20" contains addresses that are already in use: 192.0.2.10 is a gateway. A Service gets such an address only by requesting it explicitly. Write 192.0.2.1-192.0.2.9, 192.0.2.11-192.0.2.20 instead, and also leave out the addresses of DHCP and other hosts.',
  ])
})

for (const use of ['Pod', 'Service'] as const) {
  test(`lintPoolOverlaps names the ${use} network that a pool overlaps`, () => {
    const text = '192.0.2.0/24'
    const range = convertCidrToRange(parseCidr(text) ?? assert.fail())

    const messages = listMessages({ taken: [], networks: [{ use, text, range }] })

    assert.deepEqual(messages, [
      `"192.0.2.1-192.0.2.20" overlaps the ${use} network 192.0.2.0/24. A Service could get an address that the cluster also uses internally. Choose addresses outside that network.`,
    ])
  })
}
