// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { L2AnnouncementReporter } from './l2-announcement-reporter.ts'

const makeClaim = (ip: string, interfaces: AddressClaim['interfaces'] = 'all'): AddressClaim => ({ ip, interfaces })
const makeL2Plan = (...claims: readonly AddressClaim[]): PlannedService => ({
  key: 'a/web',
  uid: 'u',
  l2: { announce: true, claims },
  bgp: null,
  healthCheck: null,
})
const DELETED: PlannedService = { key: 'a/web', uid: '', l2: null, bgp: null, healthCheck: null }

function createFixture(...local: readonly string[]) {
  const calls: string[] = []
  const messages: string[] = []
  let interfaces = new Set(local)
  const reporter = new L2AnnouncementReporter({
    node: 'n',
    localInterfaces: () => interfaces,
    answeringInterfaces: () => [...interfaces],
    event: ({ type, reason, message, object, uid }) => {
      messages.push(`${object.namespace}/${object.name}: ${message}`)
      calls.push(
        `${type} ${reason} ${object.namespace}/${object.name} ${uid} ${/\d+(?:\.\d+){3}|2001:db8::1/.exec(message)?.[0] ?? ''}`.trim(),
      )
    },
    setStatus: (_, status) => calls.push(status ? `answer ${status.interfaces?.join() ?? 'all'}` : 'no answer'),
  })
  const setInterfaces = (...names: readonly string[]) => {
    interfaces = new Set(names)
    reporter.onInterfacesChange()
  }
  return { reporter, setInterfaces, messages, takeCalls: () => calls.splice(0) }
}

const ROWS: Readonly<{ name: string; plan: PlannedService; expected: readonly string[] }>[] = [
  {
    name: 'sets the Layer 2 status of a Service announced on all interfaces',
    plan: makeL2Plan(makeClaim('192.0.2.1')),
    expected: ['answer all'],
  },
  {
    name: 'lists the named interfaces if one of them exists',
    plan: makeL2Plan(makeClaim('192.0.2.1', ['eth0', 'eth9'])),
    expected: ['answer eth0,eth9'],
  },
  {
    name: 'emits announceFailed if the named interface does not exist',
    plan: makeL2Plan(makeClaim('192.0.2.1', ['eth9'])),
    expected: ['no answer', 'Warning announceFailed a/web u 192.0.2.1'],
  },
  {
    name: 'sets the Layer 2 status of an IPv6-only Service',
    plan: makeL2Plan(makeClaim('2001:db8::1')),
    expected: ['answer all'],
  },
  {
    name: 'uses the interfaces of the first address if it is IPv6',
    plan: makeL2Plan(makeClaim('2001:db8::1', ['eth0']), makeClaim('192.0.2.1')),
    expected: ['answer eth0'],
  },
  {
    name: 'emits announceFailed for an IPv6 address whose interface does not exist',
    plan: makeL2Plan(makeClaim('2001:db8::1', ['eth9'])),
    expected: ['no answer', 'Warning announceFailed a/web u 2001:db8::1'],
  },
  { name: 'clears the Layer 2 status of a deleted Service', plan: DELETED, expected: ['no answer'] },
]
for (const { name, plan, expected } of ROWS) {
  test(`L2AnnouncementReporter ${name}`, () => {
    const { reporter, takeCalls } = createFixture('eth0')
    reporter.onServicePlanned(plan)
    assert.deepEqual(takeCalls(), expected)
  })
}

test("L2AnnouncementReporter emits a nodeAssigned Event when a Service's address changes, but not for an unchanged announcement", () => {
  const { reporter, takeCalls } = createFixture('eth0')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  assert.deepEqual(takeCalls(), ['answer all', 'answer all'])
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.2')))
  assert.deepEqual(takeCalls(), ['answer all', 'Normal nodeAssigned a/web u'])
})

test('L2AnnouncementReporter updates the status when an interface appears, and emits announceFailed once when it disappears', () => {
  const { reporter, setInterfaces, takeCalls } = createFixture('eth0')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1', ['eth9'])))
  takeCalls()
  setInterfaces('eth0', 'eth9')
  assert.deepEqual(takeCalls(), ['answer eth9'])
  setInterfaces('eth0')
  setInterfaces('eth0', 'eth1')
  assert.deepEqual(takeCalls(), ['no answer', 'Warning announceFailed a/web u 192.0.2.1', 'no answer'])
  reporter.onServicePlanned(DELETED)
  takeCalls()
  setInterfaces('eth9')
  assert.deepEqual(takeCalls(), [])
})

test('L2AnnouncementReporter emits no Event for a deleted Service', () => {
  const { reporter, takeCalls } = createFixture('eth0')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  reporter.onAnnouncementStart('a/web')
  reporter.onServicePlanned(DELETED)
  reporter.onAnnouncementStart('a/web')
  assert.deepEqual(takeCalls(), ['answer all', 'Normal nodeAssigned a/web u', 'no answer'])
})

test('L2AnnouncementReporter emits announceFailed once, with the local interfaces, if no node has the named interface', () => {
  const { reporter, takeCalls, messages, setInterfaces } = createFixture('eth1', 'eth0')
  const message = 'No node that could announce 192.0.2.1 has interface eth9'
  const failing: PlannedService = { ...makeL2Plan(), l2: { announce: false, reason: 'announceFailed', message } }
  reporter.onServicePlanned(failing)
  reporter.onServicePlanned(failing)
  assert.deepEqual(takeCalls(), ['no answer', 'Warning announceFailed a/web u 192.0.2.1', 'no answer'])
  assert.deepEqual(messages.splice(0), [`a/web: ${message}. Usable interfaces on node n: eth0 and eth1.`])
  setInterfaces('eth0', 'eth1', 'eth9')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1', ['eth9'])))
  reporter.onServicePlanned(failing)
  assert.equal(messages.length, 1)
})

test('L2AnnouncementReporter clears the status of a Service while all its addresses are yielded', () => {
  const yielded = new Set<string>()
  const statuses: boolean[] = []
  const reporter = new L2AnnouncementReporter({
    node: 'n',
    localInterfaces: () => new Set(['eth0']),
    answeringInterfaces: () => ['eth0'],
    isYielded: (ip) => yielded.has(ip),
    event: () => assert.fail('a yield needs no Event'),
    setStatus: (_, status) => statuses.push(status !== null),
  })
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1'), makeClaim('2001:db8::1')))

  for (const ip of ['192.0.2.1', '2001:db8::1']) {
    yielded.add(ip)
    reporter.onYieldChange()
  }
  yielded.clear()
  reporter.onYieldChange()

  assert.deepEqual(statuses, [true, true, false, true])
})
