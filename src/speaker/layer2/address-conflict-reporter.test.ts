// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { AddressConflictReporter } from './address-conflict-reporter.ts'

const IP = '192.0.2.1'
const EXTERNAL_MAC = '02:00:00:00:00:ff'
const MEMBER_MAC = '02:00:00:00:00:01'
const buildConflict = (fields: Partial<{ ip: string; mac: string }> = {}) => ({
  ip: IP,
  mac: EXTERNAL_MAC,
  link: 'eth0',
  ...fields,
})
const buildAnnounced = (key: string, ...ips: readonly string[]): PlannedService => ({
  key,
  uid: `uid of ${key}`,
  l2: { announce: true, claims: ips.map((ip) => ({ ip, interfaces: 'all' })) },
  bgp: null,
  healthCheck: null,
})
const buildDeleted = (key: string): PlannedService => ({ key, uid: '', l2: null, bgp: null, healthCheck: null })

function createFixture(isMigrating = () => false) {
  let nowMs = 0
  const events: string[] = []
  const lines: string[] = []
  const conflicts = new AddressConflictReporter({
    node: 'n1',
    clock: { ...systemClock, monotonicMs: () => nowMs, wallMs: () => 1_700_000_000_000 + nowMs },
    log: createLog('all', (line) => lines.push(line)),
    isMember: (mac) => mac === MEMBER_MAC,
    isMigrating,
  })
  conflicts.onEvent(({ object, type, reason, uid, message }) => {
    assert.match(
      message,
      /host \(02:[0-9a-f:]+\) also uses the address \S+ Node n1 has seen that host on interface eth0/,
    )
    events.push(`${type} ${reason} ${object.namespace}/${object.name} (${uid})`)
  })
  const injectConflict = (ms: number, fields: Partial<{ ip: string; mac: string }> = {}) => {
    nowMs = ms
    conflicts.recordConflict(buildConflict(fields))
  }
  return { conflicts, events, lines, injectConflict }
}

test('AddressConflictReporter logs a persistent conflict and records an Event on each Service with the address', () => {
  const { conflicts, events, lines, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  conflicts.onPlanned(buildAnnounced('a/dns', IP, '192.0.2.2'))
  conflicts.onPlanned(buildAnnounced('a/other', '192.0.2.2'))
  injectConflict(0)
  assert.deepEqual(events, [])
  injectConflict(2001)
  const expected = ['Warning addressConflict a/web (uid of a/web)', 'Warning addressConflict a/dns (uid of a/dns)']
  assert.deepEqual(events, expected)
  const { level, event, ips, mac, services, interface: link } = JSON.parse(lines.join())
  assert.deepEqual(
    { level, event, ips, mac, services, link },
    {
      level: 'warn',
      event: 'addressConflict',
      ips: [IP],
      mac: EXTERNAL_MAC,
      services: ['a/web', 'a/dns'],
      link: 'eth0',
    },
  )
})

test('AddressConflictReporter reports an address at most once a minute, however many hosts claim it', () => {
  const { conflicts, events, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  const hosts = Array.from({ length: 9 }, (_, i) => ({ mac: `02:00:00:00:01:0${i}` }))
  for (const ms of [0, 3000, 30_000, 62_999]) for (const host of hosts) injectConflict(ms, host)
  assert.equal(events.length, 1)
  for (const host of hosts) injectConflict(63_000, host)
  assert.equal(events.length, 2)
})

test('AddressConflictReporter ignores peer speakers and addresses that are not announced', () => {
  const { conflicts, events, lines, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  for (const ms of [0, 3000, 90_000]) injectConflict(ms, { mac: MEMBER_MAC })
  for (const ms of [0, 3000, 90_000]) injectConflict(ms, { ip: '192.0.2.9' })
  assert.deepEqual([events, lines, [...conflicts.active()]], [[], [], []])
  assert.deepEqual([...conflicts.counts()], [[IP, 0]])
})

test('AddressConflictReporter tracks a shared address until its last Service is withdrawn', () => {
  const { conflicts, events, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  conflicts.onPlanned(buildAnnounced('a/dns', IP))
  conflicts.onPlanned(buildDeleted('a/web'))
  injectConflict(0)
  injectConflict(3000)
  assert.deepEqual(events, ['Warning addressConflict a/dns (uid of a/dns)'])
  conflicts.onPlanned({ ...buildDeleted('a/dns'), l2: { announce: false, reason: 'notOwner', message: '' } })
  injectConflict(90_000)
  injectConflict(95_000)
  assert.equal(events.length, 1)
  assert.deepEqual([...conflicts.counts()], [])
})

test('AddressConflictReporter matches a Service address that is not in canonical form', () => {
  const { conflicts, events, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', '2001:DB8:0::1'))
  injectConflict(0, { ip: '2001:db8::1' })
  injectConflict(3000, { ip: '2001:db8::1' })
  assert.equal(events.length, 1)
})

test('AddressConflictReporter lists the active Layer 2 address conflicts with ISO 8601 timestamps', () => {
  const { conflicts, injectConflict } = createFixture()
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  injectConflict(0)
  injectConflict(3000)
  injectConflict(4000)
  const times = { since: '2023-11-14T22:13:20.000Z', lastSeen: '2023-11-14T22:13:24.000Z' }
  assert.deepEqual([...conflicts.active()], [{ ip: IP, mac: EXTERNAL_MAC, interface: 'eth0', ...times, frames: 2 }])
  assert.deepEqual([...conflicts.counts()], [[IP, 2]])
})

for (const { host, isProxy, expected } of [
  { host: 'an ARP proxy', isProxy: true, expected: 0 },
  { host: 'an ordinary host', isProxy: false, expected: 1 },
]) {
  test(`AddressConflictReporter waits until it knows that the other host is ${host}`, async () => {
    const { conflicts, events, injectConflict } = createFixture()
    const identified = Promise.withResolvers<void>()
    let isKnownProxy = false
    conflicts.suppressReports(
      () => isKnownProxy,
      () => identified.promise,
    )
    conflicts.onPlanned(buildAnnounced('a/web', IP))
    for (const ms of [0, 2001]) injectConflict(ms)
    assert.deepEqual(events, [])
    isKnownProxy = isProxy
    identified.resolve()
    await new Promise(setImmediate)
    assert.equal(events.length, expected)
  })
}

test('AddressConflictReporter only notes an unknown host during a migration, and reports it if it persists afterwards', () => {
  let isMigrating = true
  const { conflicts, events, lines, injectConflict } = createFixture(() => isMigrating)
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  for (const ms of [0, 3000, 6000]) injectConflict(ms)
  assert.deepEqual([events, [...conflicts.active()], [...conflicts.counts()]], [[], [], [[IP, 0]]])
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).level),
    ['info'],
  )
  const [note] = conflicts.refreshNotes()
  assert.equal(note?.severity, 'note')
  assert.match(
    note.message,
    /^An unidentified host \(02:00:00:00:00:ff\) answered for 192.0.2.1 on interface eth0\. It may be a node .* no MAC addresses\.$/,
  )
  isMigrating = false
  injectConflict(7000)
  assert.deepEqual([events, conflicts.refreshNotes()], [[], []])
  injectConflict(10_000)
  assert.equal(events.length, 1)
})

test('AddressConflictReporter has no note about a MAC address that is known to belong to a node', () => {
  const { conflicts, lines, injectConflict } = createFixture(() => true)
  conflicts.onPlanned(buildAnnounced('a/web', IP))
  injectConflict(0, { mac: MEMBER_MAC })
  assert.deepEqual(lines, [])
  injectConflict(0)
  conflicts.suppressReports((mac) => mac === EXTERNAL_MAC)
  assert.deepEqual(conflicts.refreshNotes(), [])
})
