// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, holds, pool, ports, service } from '../../test/ipam/objects.ts'
import { parseIp } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'
import { takenAddresses, unfitForPools, wronglyHeld } from './taken.ts'

const NODE = { name: 'n', addresses: [parseIp('192.0.2.3') ?? assert.fail()] }
const NETWORKS = [
  { prefix: '192.0.2.0/29', gateways: ['192.0.2.1'], nameServers: ['192.0.2.2'] },
  { prefix: '192.0.2.8/31', isSubnet: true },
  { prefix: '2001:db8::/64', gateways: ['2001:db8::1'] },
]
const TAKEN = takenAddresses({ nodes: new Map([['n', NODE]]), peers: [] }, NETWORKS, {
  answers: [{ address: '192.0.2.4', mac: '02:00:00:00:00:04' }],
})
const WHOLE = pool('a', '192.0.2.0/29')
const some = (count: number) => Array.from({ length: count }, (_, at) => service(`s${at}`))
const having = (address: string) => service('s', holds(address))
const dns = (one: Service): Service => ({ ...one, ...ports('UDP/53') })

function rig(pools: readonly Pool[], services: readonly Service[]) {
  const applicants = new Map<string, Applicant>(
    services.map((one) => [one.key, { service: one, readable: true, said: null }]),
  )
  const allocator = new Allocator(applicants)
  allocator.avoid(TAKEN)
  allocator.configure({ pools, heldPools: [] }, '')
  const decide = () =>
    Array.from(allocator.work()).flatMap((decision) => {
      if (!decision) return []
      const { lease, refusal, events } = decision.verdict
      const isWarned = events.some(({ reason }) => reason === 'addressTaken')
      return `${lease?.ips.join() ?? refusal?.message}${isWarned ? ' with a warning' : ''}`
    })
  return { allocator, decide }
}

const CASES: readonly (readonly [string, readonly Pool[], readonly Service[], readonly string[]])[] = [
  [
    "Allocator assigns free addresses of the node subnet, then an external host's address, and then none",
    [WHOLE],
    some(4),
    [
      '192.0.2.5',
      '192.0.2.6',
      '192.0.2.4 with a warning',
      'no available IPs: pool a is full: 3 of 8 in use, and 5 taken, which a Service only gets if it asks (192.0.2.0 is the first address of the network 192.0.2.0/29); add addresses to the pool, or remove the taken addresses from it so that another pool can be used',
    ],
  ],
  [
    'Allocator starts at .0 in a pool outside the node networks',
    [pool('a', '198.51.100.0/24')],
    some(1),
    ['198.51.100.0'],
  ],
  ['Allocator assigns both addresses of a /31', [pool('a', '192.0.2.8/31')], some(2), ['192.0.2.8', '192.0.2.9']],
  [
    'Allocator does not move a Service to another pool because of a probe reply',
    [pool('a', '192.0.2.4/32'), pool('b', '198.51.100.7/32')],
    some(2),
    ['192.0.2.4 with a warning', '198.51.100.7'],
  ],
  [
    "Allocator assigns the gateway's address on request, with a warning",
    [WHOLE],
    [service('s', asks({ loadBalancerIPs: '192.0.2.1' }))],
    ['192.0.2.1 with a warning'],
  ],
  [
    "Allocator assigns the name server's address to a DNS Service without a warning",
    [WHOLE],
    [dns(service('s', asks({ loadBalancerIPs: '192.0.2.2' })))],
    ['192.0.2.2'],
  ],
  ["Allocator lets a Service keep the gateway's address", [WHOLE], [service('s', holds('192.0.2.1'))], ['192.0.2.1']],
]
for (const [name, pools, services, expected] of CASES) {
  test(name, () => assert.deepEqual(rig(pools, services).decide(), expected))
}

test('Allocator withholds an excluded address after its Service is deleted, until the exclusion ends', () => {
  const { allocator, decide } = rig([pool('a', '192.0.2.1/32')], [service('old', holds('192.0.2.1')), service('new')])
  decide()
  allocator.gone('default/old')
  assert.match(decide().join(), /0 of 1 in use, and 1 taken/)
  assert.equal(allocator.ledger.counters()[0]?.availableIPv4, 0n)
  allocator.avoid(new Map())
  assert.deepEqual(decide(), ['192.0.2.1'])
})

test('Allocator skips the IPv6 network address and the gateway', () => {
  const { allocator } = rig([pool('a', '2001:db8::/64')], [])
  assert.deepEqual(allocator.ledger.freeIn('a', 'ipv6').next().value, parseIp('2001:db8::2'))
})

test("findMisassignedAddress reports gateway and name server addresses, but not hints or a DNS Service on the name server's address", () => {
  const services = [having('192.0.2.1'), having('192.0.2.2'), dns(having('192.0.2.2')), having('192.0.2.4')]
  assert.deepEqual(
    services.map((one) => wronglyHeld(one, TAKEN)?.by),
    ['gateway', 'nameServer', undefined, undefined],
  )
  assert.deepEqual(new Set(unfitForPools(TAKEN, services).map(({ by }) => by)), new Set(['node', 'gateway', 'network']))
})
