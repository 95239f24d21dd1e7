// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AddressConflictRow, PoolStatusRow, ServiceStatusRow } from '../diagnostics/status-response.ts'
import { buildPoolBlocks, findServicesInRange, indexUsedAddresses } from './pool-cells.ts'

const buildServiceRow = (
  service: string,
  ip: string,
  state: ServiceStatusRow['state'] = 'Announced',
): ServiceStatusRow => {
  return { service, state, addresses: [ip], pool: 'lan', code: null, message: '', since: null, announcers: [] }
}
const SERVICES = [
  buildServiceRow('a/web', '192.0.2.1'),
  buildServiceRow('a/dns', '192.0.2.2'),
  buildServiceRow('a/dns-tcp', '192.0.2.2'),
  buildServiceRow('a/silent', '192.0.2.3', 'NotAnnounced'),
  buildServiceRow('a/disputed', '192.0.2.4'),
  buildServiceRow('a/six', '2001:db8::5'),
]
const CONFLICTS: AddressConflictRow[] = [
  {
    service: 'a/disputed',
    address: '192.0.2.4',
    message: '192.0.2.4 is also claimed by 02:00:00:00:00:01',
    since: null,
    lastSeen: null,
  },
]
const USED_ADDRESSES = indexUsedAddresses(SERVICES, CONFLICTS)

const CASES: Readonly<{ name: string; fields: Partial<PoolStatusRow>; expected: string }>[] = [
  {
    name: 'draws one cell per address of a range',
    fields: { addresses: ['192.0.2.0-192.0.2.5'] },
    expected: 'free used shared unhealthy conflict free',
  },
  {
    name: 'draws one cell per address of a CIDR',
    fields: { addresses: ['192.0.2.2/31'] },
    expected: 'shared unhealthy',
  },
  {
    name: 'marks the addresses that avoidBuggyIPs excludes',
    fields: { addresses: ['192.0.2.0/31'], avoidBuggyIps: true },
    expected: 'never used',
  },
  {
    name: 'draws each address block separately',
    fields: { addresses: ['192.0.2.1/32', '192.0.2.9/32'] },
    expected: 'used | free',
  },
  {
    name: 'draws only the used addresses of a very large block',
    fields: { addresses: ['2001:db8::/64'] },
    expected: 'used',
  },
  { name: 'skips an invalid address block', fields: { addresses: ['nonsense'] }, expected: '' },
]
for (const { name, fields, expected } of CASES) {
  test(`the UI's grid of pool addresses ${name} (cells: ${expected})`, () => {
    const pool = { name: 'lan', addresses: [], autoAssign: true, avoidBuggyIps: false, ipv4: null, ipv6: null }
    const blocks = buildPoolBlocks({ ...pool, ...fields }, USED_ADDRESSES)
    assert.equal(blocks.map(({ cells }) => cells.map(({ state }) => state).join(' ')).join(' | '), expected)
  })
}

test("the UI's pool grid divides a large address block into ranges, each with its fraction in use", () => {
  const pool = {
    name: 'lan',
    addresses: ['192.0.0.0/16'],
    autoAssign: true,
    avoidBuggyIps: false,
    ipv4: null,
    ipv6: null,
  }
  const cells = buildPoolBlocks(pool, USED_ADDRESSES)[0]?.cells ?? []
  assert.equal(cells.length, 128)
  const [, used] = cells
  assert.equal(used?.title, '192.0.2.0-192.0.3.255: 4 of 512 in use')
  assert.equal(used.fill, 4 / 512)
  assert.equal(used.href, '#range/192.0.2.0-192.0.3.255')
  assert.equal(findServicesInRange('192.0.2.0-192.0.3.255', SERVICES).length, 5)
})
