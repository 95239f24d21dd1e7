// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { mustParseIp } from '../../test/framework/builders/must-parse-ip.ts'
import { type Cidr, parseCidr } from '../net/prefix.ts'
import {
  AGENT_TABLES,
  decodeAgentReport,
  encodeAddressRecords,
  encodeAllowedInterfaceRecord,
  encodePortRecord,
  expandRecord,
  type ForwardingInterface,
  getEntryKey,
  type ServiceForwardingRules,
} from './agent-protocol.ts'
import { EntryTable } from './entry-table.ts'

const ADDRESS = mustParseIp('192.0.2.1')
const NONE: ServiceForwardingRules = { forwards: [], rejects: [] }
const REJECT: ServiceForwardingRules = { forwards: [], rejects: [ADDRESS] }
const forwardTo = (node: number): ServiceForwardingRules => ({
  forwards: [{ ip: ADDRESS, port: 80, targets: [mustParseIp(`10.0.0.${node}`)] }],
  rejects: [],
})
/** Formats a record as its kind, its port, and the last byte of the first target in `bucket`. */
const formatRecord = (record: Buffer, bucket = record) =>
  `${record[0] === 2 ? 'put' : 'delete'} ${record.readUInt16BE(2)} ${bucket[23]}`
const isBucket = (record: Buffer) => record[1] === 0x64
const summarize = (records: readonly Buffer[]) =>
  records.filter((record) => !isBucket(record)).map((record) => formatRecord(record, records.find(isBucket)))

type Step = [service: string, list: ServiceForwardingRules]
const CASES: Readonly<{ name: string; before: Step[]; step: Step; changes: string[]; allEntries: string[] }>[] = [
  {
    name: 'emits a put for a new Service',
    before: [],
    step: ['a', forwardTo(1)],
    changes: ['put 80 1'],
    allEntries: ['put 80 1'],
  },
  {
    name: 'emits nothing for an unchanged list',
    before: [['a', forwardTo(1)]],
    step: ['a', forwardTo(1)],
    changes: [],
    allEntries: ['put 80 1'],
  },
  {
    name: 'emits a put when the target node changes',
    before: [['a', forwardTo(1)]],
    step: ['a', forwardTo(2)],
    changes: ['put 80 2'],
    allEntries: ['put 80 2'],
  },
  {
    name: 'emits a delete when a Service is removed',
    before: [['a', forwardTo(1)]],
    step: ['a', NONE],
    changes: ['delete 80 0'],
    allEntries: [],
  },
  {
    name: 'replaces a forwarding entry with the reject rule',
    before: [['a', forwardTo(1)]],
    step: ['a', REJECT],
    changes: ['delete 80 0', 'put 0 0'],
    allEntries: ['put 0 0'],
  },
  {
    name: 'keeps the reject rule when one of two Services that share an address is removed',
    before: [
      ['a', REJECT],
      ['b', REJECT],
    ],
    step: ['a', NONE],
    changes: ['put 0 0'],
    allEntries: ['put 0 0'],
  },
  {
    name: "keeps the new Service's entry when the previous owner of the port is removed later",
    before: [
      ['a', forwardTo(1)],
      ['b', forwardTo(2)],
    ],
    step: ['a', NONE],
    changes: ['put 80 2'],
    allEntries: ['put 80 2'],
  },
]
for (const { name, before, step, changes, allEntries } of CASES) {
  test(`the table of connection forwarding entries ${name}`, () => {
    const entries = new EntryTable()
    for (const earlier of before) entries.set(...earlier)
    entries.drainChanges()
    entries.set(...step)
    assert.deepEqual([summarize(entries.drainChanges()), summarize(entries.all())], [changes, allEntries])
  })
}

test('the connection forwarding table adds one bucket for an address, regardless of its number of ports', () => {
  const entries = new EntryTable()

  entries.set('a', {
    forwards: [80, 443].map((port) => ({ ip: ADDRESS, port, targets: [mustParseIp('10.0.0.2')] })),
    rejects: [ADDRESS],
  })
  assert.deepEqual(
    entries
      .drainChanges()
      .filter(isBucket)
      .map((record) => formatRecord(record)),
    ['put 0 2'],
  )

  entries.set('a', REJECT)
  assert.deepEqual(
    entries
      .drainChanges()
      .filter(isBucket)
      .map((record) => formatRecord(record)),
    ['delete 0 0'],
  )
})

test('retained connection forwarding entries omit the reject rule, and the entries of any current Service take precedence over them', () => {
  const entries = new EntryTable()
  entries.set('old', { ...forwardTo(1), rejects: [ADDRESS] })
  entries.retain('old', 'copy')
  entries.set('old', NONE)
  assert.deepEqual(summarize(entries.all()), ['put 80 1'])
  entries.set('new', forwardTo(2))
  assert.deepEqual(summarize(entries.all()), ['put 80 2'])
  entries.set('copy', NONE)
  entries.set('new', NONE)
  assert.deepEqual(entries.all(), [])
})

test("the connection forwarding table replaces a port's entry when it gets source ranges, and deletes each range and interface by key", () => {
  const entries = new EntryTable()
  const [entry = assert.fail()] = forwardTo(1).forwards
  const set = (name: string, sourceRanges?: readonly Cidr[]) => {
    entries.set('a', { forwards: [{ ...entry, links: [{ name, role: 'ingress' }], sourceRanges }], rejects: [] })
    const changes = entries.drainChanges().filter((record) => !isBucket(record))
    return changes.map((record) => `${record.toString('hex', 0, 2)} ${record.toString('hex', 20, 22)} ${record[36]}`)
  }
  set('a')
  assert.deepEqual(set('b', [parseCidr('10.1.0.0/16') ?? assert.fail()]), [
    '020c 0000 0',
    '0314 6100 0',
    '0214 6200 0',
    '0244 0a01 16',
  ])
  assert.deepEqual(set('b'), ['0204 0000 0', '0214 6200 0', '0344 0a01 16'])
})

test('a connection forwarding entry is encoded in the documented 84-byte record layout', () => {
  const entry = { ip: ADDRESS, port: 443, targets: [undefined, mustParseIp('10.0.0.2')] }
  assert.deepEqual(
    [encodePortRecord(entry), ...encodeAddressRecords(entry)].map((record) => record.toString('hex')),
    ['020401bbc0000201', `02640000${'c0000201'.padEnd(64, '0')}0a000002`].map((hex) => hex.padEnd(168, '0')),
  )
})

test('encodeAddressRecords throws a RangeError for a target in another IP family or for more than three targets', () => {
  for (const targets of [[mustParseIp('fd00::1')], [ADDRESS, ADDRESS, ADDRESS, ADDRESS]]) {
    assert.throws(() => encodeAddressRecords({ ip: ADDRESS, port: 80, targets }), RangeError)
  }
})

test('the connection forwarding table sends each bucket of a balanced address, and retains only bucket 0', () => {
  const entries = new EntryTable()
  const buckets = Array.from({ length: 256 }, (_, at) => [mustParseIp(`10.0.1.${at}`)])
  const drainBuckets = () => {
    const bytes = Buffer.concat(entries.drainChanges().map(expandRecord))
    const records = Array.from({ length: bytes.length / 84 }, (_, at) => bytes.subarray(84 * at))
    return records.filter(isBucket).map((record) => formatRecord(record))
  }
  entries.set('a', { forwards: [{ ip: ADDRESS, port: 80, targets: [mustParseIp('10.0.0.7')], buckets }], rejects: [] })
  assert.deepEqual(drainBuckets(), ['put 0 7', ...buckets.map((_, at) => `put ${at + 1} ${at}`)])
  entries.retain('a', 'copy')
  entries.set('a', NONE)
  assert.deepEqual(drainBuckets(), ['put 0 7', ...buckets.map((_, at) => `delete ${at + 1} 0`)])
})

test("the decoder of the nftables agent's reports parses the documented layout and rejects short reports and other versions", () => {
  const bytes = Buffer.from(
    `0602000000000003${['4', '5', '6', '7', '800000009', '2000000000000', '0', 'a', 'b', 'c', 'd'].map((n) => n.padStart(16, '0')).join('')}`,
    'hex',
  )
  const counters = { found: 4, passed: 5, limited: 6, blocked: 7 }
  assert.deepEqual(decodeAgentReport(bytes), {
    errnos: AGENT_TABLES.map((table) => (table === 'forwarding' ? 2 : 0)),
    familiesWithoutDup: ['ipv6'],
    done: 3,
    counters,
    pingCounters: { accepted: 10, denied: 11, limited: 12 },
    deadPodResets: 13,
    countsDone: 8,
    openConnections: 9,
  })
  assert.equal(decodeAgentReport(bytes.fill(0xff, 44))?.openConnections, null)
  assert.equal(decodeAgentReport(bytes.subarray(0, -1)), undefined)
  assert.equal(decodeAgentReport(bytes.fill(1, 0, 1)), undefined)
})

const buildHostRules = (host: number): ServiceForwardingRules => {
  const address = mustParseIp(`192.0.2.${host}`)
  return {
    forwards: [80, 81].map((port) => ({ ip: address, port, targets: [mustParseIp('10.0.0.1')] })),
    rejects: [address],
  }
}

test('the connection forwarding table keeps only the reject rules of a namespace that is at its quota, without affecting others', () => {
  const entries = new EntryTable(10)
  for (const host of [1, 2, 3]) entries.set(`tenant/s${host}`, buildHostRules(host))
  entries.set('bank/db', buildHostRules(9))
  assert.deepEqual([entries.size, [...entries.overQuota]], [4 + 4 + 1 + 4, ['tenant/s3']])
  entries.retain('tenant/s1', 'tenant/s1 0')
  entries.set('tenant/s1', NONE)
  assert.equal(entries.size, 4 + 1 + 4)
  entries.set('tenant/s3', buildHostRules(3))
  assert.deepEqual([entries.size, entries.overQuota.size], [4 + 4 + 4, 0])
})

/** Returns the rules for one port of the address, with the given roles for the interface `ext`. */
const buildRulesWithRoles = (
  port: number,
  roles: readonly ForwardingInterface['role'][],
  targets = [mustParseIp('10.0.0.1')],
): ServiceForwardingRules => ({
  forwards: [{ ip: ADDRESS, port, targets, links: roles.map((role) => ({ name: 'ext', role })) }],
  rejects: [],
})

for (const role of ['asymmetric', 'transit'] as const) {
  test(`the connection forwarding table marks an interface as ${role} for an address only while all its forwarding Services agree`, async () => {
    const key = getEntryKey(encodeAllowedInterfaceRecord(ADDRESS, { name: 'ext', role }))
    const [loose, strict] = [buildRulesWithRoles(80, [role]), buildRulesWithRoles(81, ['ingress'])]
    const choices = [NONE, loose, strict, buildRulesWithRoles(82, [role], [])]
    const step = fc.record({
      service: fc.constantFrom('a', 'b', 'c'),
      list: fc.constantFrom(...choices),
      isRetained: fc.boolean(),
    })

    const property = fc.property(fc.array(step), (steps) => {
      const entries = new EntryTable()
      const lists = new Map<string, ServiceForwardingRules>()
      let isWritten = false

      for (const { service, list, isRetained } of steps) {
        const copy = `${service} copy`
        entries.set(copy, NONE)
        if (isRetained) entries.retain(service, copy)
        lists.set(copy, (isRetained && lists.get(service)) || NONE).set(service, list)
        entries.set(service, list)
        for (const record of entries.drainChanges()) if (getEntryKey(record) === key) isWritten = record[0] === 2

        const present = new Set(lists.values())
        const expected = present.has(loose) && !present.has(strict)
        assert.deepEqual([isWritten, entries.all().map(getEntryKey).includes(key)], [expected, expected])
      }
    })

    await fc.assert(property)
  })
}
