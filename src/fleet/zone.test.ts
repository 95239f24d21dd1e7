// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../lib/ip.ts'
import type { Target } from './targets.ts'
import { changed, changesOf, contentOf, type RecordSet, recordsOf, startOf, type ZoneContent } from './zone.ts'

const ZONE = 'lb.example.com'
const ips = (text: string) => text.split(' ').flatMap((one) => parseIp(one) ?? [])
const SETUP = {
  zones: [ZONE],
  nameServers: [
    { cluster: 'a', ips: ips('192.0.2.53') },
    { cluster: 'b', ips: ips('198.51.100.53 2001:db8::53') },
  ],
}
const target = (addresses: string, weight = 1, isServing = true): Target => {
  return { cluster: 'any', ips: ips(addresses), weight, isServing }
}

/** Returns a zone input with these hostnames and records, for a fleet in which every cluster is readable. */
function known(...names: readonly (readonly [string, readonly RecordSet[]])[]) {
  return { names: new Map(names), isComplete: true }
}

function shown(sets: readonly RecordSet[]): readonly string[] {
  return sets.map(({ name, type, ttlSeconds, contents }) => `${name} ${ttlSeconds} ${type} ${contents.join(' & ')}`)
}

/** Replaces the Lua script of an NS record by the plain list of its name servers. */
const servers = (line: string) =>
  line.replace(/NS "[^"]*" (.*) "}"/, (_, names: string) => `NS ${names.replace(/[",']/g, '')}`)

test('buildZoneContent and buildSoaRecord produce the NS, glue and SOA records of a zone', () => {
  assert.deepEqual(shown(contentOf(ZONE, SETUP, known()).sets).map(servers), [
    'lb.example.com. 3600 LUA NS ns-a.lb.example.com. ns-b.lb.example.com.',
    'ns-a.lb.example.com. 3600 A 192.0.2.53',
    'ns-b.lb.example.com. 3600 A 198.51.100.53',
    'ns-b.lb.example.com. 3600 AAAA 2001:db8::53',
  ])
  assert.deepEqual(shown([startOf(ZONE, SETUP)]), [
    'lb.example.com. 3600 SOA ns-a.lb.example.com. hostmaster.lb.example.com. 0 3600 600 604800 10',
  ])
})

const NAMES: readonly (readonly [string, readonly Target[], readonly string[]])[] = [
  [
    'returns a plain A record for a single serving cluster',
    [target('192.0.2.10'), target('192.0.2.60', 1, false)],
    ['A 192.0.2.10'],
  ],
  [
    'returns A and AAAA records for a dual-stack cluster',
    [target('2001:db8::1 192.0.2.10')],
    ['A 192.0.2.10', 'AAAA 2001:db8::1'],
  ],
  [
    'picks among several serving clusters by weight',
    [target('192.0.2.10', 70), target('192.0.2.60', 20)],
    [`LUA A "pickwrandom({{70,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  ],
  [
    'adds up the weights of clusters that share an address',
    [target('192.0.2.10', 70), target('192.0.2.60', 20), target('192.0.2.10', 5)],
    [`LUA A "pickwrandom({{75,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  ],
  [
    'returns a plain AAAA record if only one cluster has IPv6',
    [target('192.0.2.10'), target('192.0.2.60 2001:db8::1')],
    ['AAAA 2001:db8::1', `LUA A "pickwrandom({{1,'192.0.2.10'}," "{1,'192.0.2.60'}})"`],
  ],
  [
    'returns a plain A record if all clusters share one address',
    [target('192.0.2.10'), target('192.0.2.10')],
    ['A 192.0.2.10'],
  ],
]
for (const [name, targets, expected] of NAMES) {
  test(`buildHostnameRecords ${name}`, () => {
    const own = shown(recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets }))
    assert.deepEqual(
      own,
      expected.map((line) => `shop.lb.example.com. 10 ${line}`),
    )
  })
}

test('buildHostnameRecords splits the Lua script for many clusters into strings of at most 255 characters', () => {
  const targets = Array.from({ length: 20 }, (_, index) =>
    target(`2001:db8:aaaa:bbbb:cccc:dddd:eeee:${1000 + index}`, 1000),
  )
  const [program = ''] = recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets }).flatMap(({ contents }) => contents)
  const texts = program.split('"').filter((_, index) => index % 2 === 1)
  assert.equal(texts.join('').match(/2001:/g)?.length, 20)
  assert.ok(texts.every((text) => text.length <= 255))
})

test('buildZoneContent merges the LUA records of a hostname at the zone apex with the NS script', () => {
  const own = recordsOf(ZONE, { ttlSeconds: 10, targets: [target('192.0.2.10'), target('192.0.2.60')] })
  const [first = ''] = shown(contentOf(ZONE, SETUP, known([ZONE, own])).sets).map(servers)
  assert.match(first, /^lb\.example\.com\. 10 LUA NS ns-a\.lb\.example\.com\. .* & A "pickwrandom/)
})

test('buildZoneContent preserves the existing records of a hostname without a known address', () => {
  const records = recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets: [] })
  const { kept } = contentOf(ZONE, SETUP, known([`shop.${ZONE}`, records]))
  assert.deepEqual(kept, new Set(['shop.lb.example.com.']))
})

test('buildZoneContent adds SERVFAIL wildcards for unknown names while a cluster is unreadable', () => {
  const names = [`a.b.${ZONE}`, `*.c.${ZONE}`].map((name) => [name, []] as const)
  const { sets } = contentOf(ZONE, SETUP, { names: new Map(names), isComplete: false })
  const doubts = sets.filter(({ contents: [first = ''] }) => first.includes('cannot be read'))
  assert.deepEqual(
    doubts.map(({ name }) => name),
    ['*.lb.example.com.', '*.b.lb.example.com.', '*.a.b.lb.example.com.'],
  )
})

const set = (name: string, type: string, ...contents: readonly string[]): RecordSet => ({
  name,
  type,
  ttlSeconds: 10,
  contents,
})
const FOUND = [set('@', 'SOA', 'a'), set('x', 'A', '1', '2'), set('y', 'A', '1')]
const CHANGES: readonly (readonly [string, Partial<ZoneContent>, readonly string[]])[] = [
  ['ignores the order of records', { sets: [set('y', 'A', '1'), set('x', 'A', '2', '1')] }, []],
  ['replaces a changed address', { sets: [set('x', 'A', '1', '2'), set('y', 'A', '3')] }, ['y 10 A 3']],
  [
    'replaces a set with a changed TTL',
    { sets: [set('x', 'A', '1', '2'), { ...set('y', 'A', '1'), ttlSeconds: 5 }] },
    ['y 5 A 1'],
  ],
  [
    'deletes the old set when the type changes',
    { sets: [set('x', 'A', '1', '2'), set('y', 'LUA', 'A')] },
    ['y 10 A ', 'y 10 LUA A'],
  ],
  ['deletes the records of a removed name', { sets: [set('x', 'A', '1', '2')] }, ['y 10 A ']],
  ['does not delete the records of a preserved name', { sets: [set('x', 'A', '1', '2')], kept: new Set(['y']) }, []],
]
for (const [name, wanted, expected] of CHANGES) {
  test(`diffZoneRecords ${name}`, () => {
    const content = { sets: [], kept: new Set<string>(), ...wanted }
    const changes = changesOf(FOUND, content)
    assert.deepEqual(shown(changes), expected)
    assert.deepEqual(changesOf(changed(FOUND, content), content), [], 'no changes may remain after the update')
  })
}

test('contentOf keeps a wildcard in effect for the parents and children of another name below it', () => {
  const names = [`*.${ZONE}`, `a.b.${ZONE}`].map((name, index) => {
    return [name, recordsOf(name, { ttlSeconds: 10, targets: [target(`192.0.2.${index}`)] })] as const
  })
  const lines = shown(contentOf(ZONE, SETUP, known(...names)).sets).filter((line) => line.includes(' 10 A '))
  assert.deepEqual(lines.toSorted(), [
    '*.a.b.lb.example.com. 10 A 192.0.2.0',
    '*.b.lb.example.com. 10 A 192.0.2.0',
    '*.lb.example.com. 10 A 192.0.2.0',
    'a.b.lb.example.com. 10 A 192.0.2.1',
    'b.lb.example.com. 10 A 192.0.2.0',
  ])
})

test('contentOf adds no wildcard that is longer than a DNS name may be, which would make PowerDNS reject the zone', () => {
  const name = `${`${'x'.repeat(58)}.`.repeat(4)}xx.${ZONE}`
  assert.equal(name.length, 253)
  const { sets } = contentOf(ZONE, SETUP, { names: new Map([[name, []]]), isComplete: false })
  assert.ok(sets.every((one) => one.name.length <= 254))
})

test('applyZoneContent adds SERVFAIL for a hostname without a known address, unless the server has records for it', () => {
  const content = contentOf(ZONE, SETUP, known([`shop.${ZONE}`, []]))
  const forShop = (found: readonly RecordSet[]) =>
    shown(changed(found, content)).filter((line) => line.startsWith('shop.'))
  assert.match(forShop([]).join(), /^shop\S+ 10 LUA A "error\(/)
  assert.deepEqual(forShop([set(`shop.${ZONE}.`, 'A', '192.0.2.1')]), [`shop.${ZONE}. 10 A 192.0.2.1`])
  assert.deepEqual(changesOf(changed([], content), content), [])
})
