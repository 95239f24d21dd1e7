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

/** Names with their records, where every cluster is read. */
function known(...names: readonly (readonly [string, readonly RecordSet[]])[]) {
  return { names: new Map(names), isComplete: true }
}

function shown(sets: readonly RecordSet[]): readonly string[] {
  return sets.map(({ name, type, ttlSeconds, contents }) => `${name} ${ttlSeconds} ${type} ${contents.join(' & ')}`)
}

/** What stands in a list of records for the program that lists the name servers. */
const servers = (line: string) =>
  line.replace(/NS "[^"]*" (.*) "}"/, (_, names: string) => `NS ${names.replace(/[",']/g, '')}`)

test('who answers for the zone', () => {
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
  ['one cluster serves', [target('192.0.2.10'), target('192.0.2.60', 1, false)], ['A 192.0.2.10']],
  ['one with two families', [target('2001:db8::1 192.0.2.10')], ['A 192.0.2.10', 'AAAA 2001:db8::1']],
  [
    'several by weight',
    [target('192.0.2.10', 70), target('192.0.2.60', 20)],
    [`LUA A "pickwrandom({{70,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  ],
  [
    'several, of which two have one address: it gets the weight of both',
    [target('192.0.2.10', 70), target('192.0.2.60', 20), target('192.0.2.10', 5)],
    [`LUA A "pickwrandom({{75,'192.0.2.10'}," "{20,'192.0.2.60'}})"`],
  ],
  [
    'several, of which one has IPv6',
    [target('192.0.2.10'), target('192.0.2.60 2001:db8::1')],
    ['AAAA 2001:db8::1', `LUA A "pickwrandom({{1,'192.0.2.10'}," "{1,'192.0.2.60'}})"`],
  ],
  ['all share one address', [target('192.0.2.10'), target('192.0.2.10')], ['A 192.0.2.10']],
]
for (const [name, targets, expected] of NAMES) {
  test(`names: ${name}`, () => {
    const own = shown(recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets }))
    assert.deepEqual(
      own,
      expected.map((line) => `shop.lb.example.com. 10 ${line}`),
    )
  })
}

test('names: of many clusters, no text in a record is longer than PowerDNS keeps whole', () => {
  const targets = Array.from({ length: 20 }, (_, index) =>
    target(`2001:db8:aaaa:bbbb:cccc:dddd:eeee:${1000 + index}`, 1000),
  )
  const [program = ''] = recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets }).flatMap(({ contents }) => contents)
  const texts = program.split('"').filter((_, index) => index % 2 === 1)
  assert.equal(texts.join('').match(/2001:/g)?.length, 20)
  assert.ok(texts.every((text) => text.length <= 255))
})

test('names: that of the zone itself has its programs beside that of the name servers', () => {
  const own = recordsOf(ZONE, { ttlSeconds: 10, targets: [target('192.0.2.10'), target('192.0.2.60')] })
  const [first = ''] = shown(contentOf(ZONE, SETUP, known([ZONE, own])).sets).map(servers)
  assert.match(first, /^lb\.example\.com\. 10 LUA NS ns-a\.lb\.example\.com\. .* & A "pickwrandom/)
})

test('names: without a known address, the name is kept as it is', () => {
  const records = recordsOf(`shop.${ZONE}`, { ttlSeconds: 10, targets: [] })
  const { kept } = contentOf(ZONE, SETUP, known([`shop.${ZONE}`, records]))
  assert.deepEqual(kept, new Set(['shop.lb.example.com.']))
})

test('names: while a cluster cannot be read, no name is denied that it may have', () => {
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
  ['nothing, whatever the order', { sets: [set('y', 'A', '1'), set('x', 'A', '2', '1')] }, []],
  ['another address', { sets: [set('x', 'A', '1', '2'), set('y', 'A', '3')] }, ['y 10 A 3']],
  ['another TTL', { sets: [set('x', 'A', '1', '2'), { ...set('y', 'A', '1'), ttlSeconds: 5 }] }, ['y 5 A 1']],
  ['another type', { sets: [set('x', 'A', '1', '2'), set('y', 'LUA', 'A')] }, ['y 10 A ', 'y 10 LUA A']],
  ['a name that is gone', { sets: [set('x', 'A', '1', '2')] }, ['y 10 A ']],
  ['a name that is kept', { sets: [set('x', 'A', '1', '2')], kept: new Set(['y']) }, []],
]
for (const [name, wanted, expected] of CHANGES) {
  test(`changes: ${name}`, () => {
    const content = { sets: [], kept: new Set<string>(), ...wanted }
    const changes = changesOf(FOUND, content)
    assert.deepEqual(shown(changes), expected)
    assert.deepEqual(changesOf(changed(FOUND, content), content), [], 'and then it is as wanted')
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

test('changed answers SERVFAIL for a name without a known address, unless the server has records for it', () => {
  const content = contentOf(ZONE, SETUP, known([`shop.${ZONE}`, []]))
  const forShop = (found: readonly RecordSet[]) =>
    shown(changed(found, content)).filter((line) => line.startsWith('shop.'))
  assert.match(forShop([]).join(), /^shop\S+ 10 LUA A "error\(/)
  assert.deepEqual(forShop([set(`shop.${ZONE}.`, 'A', '192.0.2.1')]), [`shop.${ZONE}. 10 A 192.0.2.1`])
  assert.deepEqual(changesOf(changed([], content), content), [])
})
