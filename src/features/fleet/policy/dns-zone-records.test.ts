// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import {
  applyZoneContent,
  buildHostnameRecords,
  buildSoaRecord,
  buildZoneContent,
  type DnsRecordSet,
  type DnsZoneContent,
  diffZoneRecords,
} from './dns-zone-records.ts'
import type { TrafficTarget } from './traffic-targets.ts'

const ZONE = 'lb.example.com'
const parseIps = (text: string) => text.split(' ').flatMap((one) => parseIp(one) ?? [])
const DNS_CONFIG = {
  zones: [ZONE],
  nameServers: [
    { cluster: 'a', ips: parseIps('192.0.2.53') },
    { cluster: 'b', ips: parseIps('198.51.100.53 2001:db8::53') },
  ],
}
const buildTarget = (addresses: string, weight = 1, isServing = true): TrafficTarget => {
  return { cluster: 'any', ips: parseIps(addresses), weight, isServing }
}

/** Returns a zone input with these hostnames and records, for a fleet in which every cluster is readable. */
function buildCompleteInput(...names: readonly (readonly [string, readonly DnsRecordSet[]])[]) {
  return { names: new Map(names), isComplete: true }
}

function formatRecordSets(sets: readonly DnsRecordSet[]): readonly string[] {
  return sets.map(({ name, type, ttlSeconds, contents }) => `${name} ${ttlSeconds} ${type} ${contents.join(' & ')}`)
}

/** Replaces the Lua script of an NS record by the plain list of its name servers. */
const simplifyNsScript = (line: string) =>
  line.replace(/NS "[^"]*" (.*) "}"/, (_, names: string) => `NS ${names.replace(/[",']/g, '')}`)

test('buildZoneContent and buildSoaRecord produce the NS, glue and SOA records of a zone', () => {
  assert.deepEqual(
    formatRecordSets(buildZoneContent(ZONE, DNS_CONFIG, buildCompleteInput()).sets).map(simplifyNsScript),
    [
      'lb.example.com. 3600 LUA NS ns-a.lb.example.com. ns-b.lb.example.com.',
      'ns-a.lb.example.com. 3600 A 192.0.2.53',
      'ns-b.lb.example.com. 3600 A 198.51.100.53',
      'ns-b.lb.example.com. 3600 AAAA 2001:db8::53',
    ],
  )
  assert.deepEqual(formatRecordSets([buildSoaRecord(ZONE, DNS_CONFIG)]), [
    'lb.example.com. 3600 SOA ns-a.lb.example.com. hostmaster.lb.example.com. 0 3600 600 604800 10',
  ])
})

const NAMES: readonly Readonly<{ name: string; targets: readonly TrafficTarget[]; expected: readonly string[] }>[] = [
  {
    name: 'returns a plain A record for a single serving cluster',
    targets: [buildTarget('192.0.2.10'), buildTarget('192.0.2.60', 1, false)],
    expected: ['A 192.0.2.10'],
  },
  {
    name: 'returns A and AAAA records for a dual-stack cluster',
    targets: [buildTarget('2001:db8::1 192.0.2.10')],
    expected: ['A 192.0.2.10', 'AAAA 2001:db8::1'],
  },
  {
    name: 'picks among several serving clusters by weight',
    targets: [buildTarget('192.0.2.10', 70), buildTarget('192.0.2.60', 20)],
    expected: [`LUA A "pickwrandom({{70,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  },
  {
    name: 'adds up the weights of clusters that share an address',
    targets: [buildTarget('192.0.2.10', 70), buildTarget('192.0.2.60', 20), buildTarget('192.0.2.10', 5)],
    expected: [`LUA A "pickwrandom({{75,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  },
  {
    name: 'returns a plain AAAA record if only one cluster has IPv6',
    targets: [buildTarget('192.0.2.10'), buildTarget('192.0.2.60 2001:db8::1')],
    expected: ['AAAA 2001:db8::1', `LUA A "pickwrandom({{1,'192.0.2.10'}," "{1,'192.0.2.60'}})"`],
  },
  {
    name: 'returns a plain A record if all clusters share one address',
    targets: [buildTarget('192.0.2.10'), buildTarget('192.0.2.10')],
    expected: ['A 192.0.2.10'],
  },
]
for (const { name, targets, expected } of NAMES) {
  test(`when building the DNS records of a GlobalService hostname, buildHostnameRecords ${name}`, () => {
    const hostnameRecords = formatRecordSets(buildHostnameRecords(`shop.${ZONE}`, { ttlSeconds: 10, targets }))
    assert.deepEqual(
      hostnameRecords,
      expected.map((line) => `shop.lb.example.com. 10 ${line}`),
    )
  })
}

test('buildHostnameRecords splits the Lua script for many clusters into strings of at most 255 characters', () => {
  const targets = Array.from({ length: 20 }, (_, index) =>
    buildTarget(`2001:db8:aaaa:bbbb:cccc:dddd:eeee:${1000 + index}`, 1000),
  )
  const [script = ''] = buildHostnameRecords(`shop.${ZONE}`, { ttlSeconds: 10, targets }).flatMap(
    ({ contents }) => contents,
  )
  const texts = script.split('"').filter((_, index) => index % 2 === 1)
  assert.equal(texts.join('').match(/2001:/g)?.length, 20)
  assert.ok(texts.every((text) => text.length <= 255))
})

test('buildZoneContent merges the PowerDNS LUA records of a hostname at the zone apex with the Lua script for the NS records', () => {
  const hostnameRecords = buildHostnameRecords(ZONE, {
    ttlSeconds: 10,
    targets: [buildTarget('192.0.2.10'), buildTarget('192.0.2.60')],
  })
  const [first = ''] = formatRecordSets(
    buildZoneContent(ZONE, DNS_CONFIG, buildCompleteInput([ZONE, hostnameRecords])).sets,
  ).map(simplifyNsScript)
  assert.match(first, /^lb\.example\.com\. 10 LUA NS ns-a\.lb\.example\.com\. .* & A "pickwrandom/)
})

test('buildZoneContent preserves the existing records of a hostname without a known address', () => {
  const records = buildHostnameRecords(`shop.${ZONE}`, { ttlSeconds: 10, targets: [] })
  const { preservedNames } = buildZoneContent(ZONE, DNS_CONFIG, buildCompleteInput([`shop.${ZONE}`, records]))
  assert.deepEqual(preservedNames, new Set(['shop.lb.example.com.']))
})

test('buildZoneContent adds SERVFAIL wildcards for unknown names while a cluster is unreadable', () => {
  const names = [`a.b.${ZONE}`, `*.c.${ZONE}`].map((name) => [name, []] as const)
  const { sets } = buildZoneContent(ZONE, DNS_CONFIG, { names: new Map(names), isComplete: false })
  const servfailSets = sets.filter(({ contents: [first = ''] }) => first.includes('cannot be read'))
  assert.deepEqual(
    servfailSets.map(({ name }) => name),
    ['*.lb.example.com.', '*.b.lb.example.com.', '*.a.b.lb.example.com.'],
  )
})

const buildRecordSet = (name: string, type: string, ...contents: readonly string[]): DnsRecordSet => ({
  name,
  type,
  ttlSeconds: 10,
  contents,
})
const CURRENT = [buildRecordSet('@', 'SOA', 'a'), buildRecordSet('x', 'A', '1', '2'), buildRecordSet('y', 'A', '1')]
const CHANGES: readonly Readonly<{ name: string; desired: Partial<DnsZoneContent>; expected: readonly string[] }>[] = [
  {
    name: 'ignores the order of records',
    desired: { sets: [buildRecordSet('y', 'A', '1'), buildRecordSet('x', 'A', '2', '1')] },
    expected: [],
  },
  {
    name: 'replaces a changed address',
    desired: { sets: [buildRecordSet('x', 'A', '1', '2'), buildRecordSet('y', 'A', '3')] },
    expected: ['y 10 A 3'],
  },
  {
    name: 'replaces a set with a changed TTL',
    desired: { sets: [buildRecordSet('x', 'A', '1', '2'), { ...buildRecordSet('y', 'A', '1'), ttlSeconds: 5 }] },
    expected: ['y 5 A 1'],
  },
  {
    name: 'deletes the old set when the type changes',
    desired: { sets: [buildRecordSet('x', 'A', '1', '2'), buildRecordSet('y', 'LUA', 'A')] },
    expected: ['y 10 A ', 'y 10 LUA A'],
  },
  {
    name: 'deletes the records of a removed name',
    desired: { sets: [buildRecordSet('x', 'A', '1', '2')] },
    expected: ['y 10 A '],
  },
  {
    name: 'does not delete the records of a preserved name',
    desired: { sets: [buildRecordSet('x', 'A', '1', '2')], preservedNames: new Set(['y']) },
    expected: [],
  },
]
for (const { name, desired, expected } of CHANGES) {
  test(`when computing the changes to a DNS zone, diffZoneRecords ${name}`, () => {
    const content = { sets: [], preservedNames: new Set<string>(), ...desired }
    const changes = diffZoneRecords(CURRENT, content)
    assert.deepEqual(formatRecordSets(changes), expected)
    assert.deepEqual(
      diffZoneRecords(applyZoneContent(CURRENT, content), content),
      [],
      'no changes may remain after the update',
    )
  })
}

test('the fleet DNS zone keeps a wildcard in effect for the parents and children of another name below the wildcard', () => {
  const names = [`*.${ZONE}`, `a.b.${ZONE}`].map((name, index) => {
    return [name, buildHostnameRecords(name, { ttlSeconds: 10, targets: [buildTarget(`192.0.2.${index}`)] })] as const
  })
  const lines = formatRecordSets(buildZoneContent(ZONE, DNS_CONFIG, buildCompleteInput(...names)).sets).filter((line) =>
    line.includes(' 10 A '),
  )
  assert.deepEqual(lines.toSorted(), [
    '*.a.b.lb.example.com. 10 A 192.0.2.0',
    '*.b.lb.example.com. 10 A 192.0.2.0',
    '*.lb.example.com. 10 A 192.0.2.0',
    'a.b.lb.example.com. 10 A 192.0.2.1',
    'b.lb.example.com. 10 A 192.0.2.0',
  ])
})

test('the fleet DNS zone gets no wildcard that is longer than a DNS name may be, which would make PowerDNS reject the zone', () => {
  const name = `${`${'x'.repeat(58)}.`.repeat(4)}xx.${ZONE}`
  assert.equal(name.length, 253)
  const { sets } = buildZoneContent(ZONE, DNS_CONFIG, { names: new Map([[name, []]]), isComplete: false })
  assert.ok(sets.every((one) => one.name.length <= 254))
})

test('applyZoneContent adds SERVFAIL for a hostname without a known address, unless the server has records for it', () => {
  const content = buildZoneContent(ZONE, DNS_CONFIG, buildCompleteInput([`shop.${ZONE}`, []]))
  const listShopRecords = (found: readonly DnsRecordSet[]) =>
    formatRecordSets(applyZoneContent(found, content)).filter((line) => line.startsWith('shop.'))
  assert.match(listShopRecords([]).join(), /^shop\S+ 10 LUA A "error\(/)
  assert.deepEqual(listShopRecords([buildRecordSet(`shop.${ZONE}.`, 'A', '192.0.2.1')]), [
    `shop.${ZONE}. 10 A 192.0.2.1`,
  ])
  assert.deepEqual(diffZoneRecords(applyZoneContent([], content), content), [])
})
