// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import type { Cidr } from '../../net/prefix.ts'
import type { PeerRoute } from '../../plan/bgp.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { AnnouncementReporter } from './announcement-reporter.ts'
import { BGP_SESSION_DOWN_REPORT_DELAY_MS } from './bgp-session-events.ts'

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
  let wasRouted = false
  let isReporter = true
  let sender: string | null = null
  const clock = new SimClock()
  const reporter = new AnnouncementReporter({
    clock,
    node: 'n',
    localInterfaces: () => interfaces,
    answeringInterfaces: () => [...interfaces],
    reportsBgp: () => isReporter,
    otherSender: () => sender,
    event: ({ type, reason, message, object, uid }) => {
      messages.push(`${object.namespace}/${object.name}: ${message}`)
      calls.push(
        `${type} ${reason} ${object.namespace}/${object.name} ${uid} ${/\d+(?:\.\d+){3}|2001:db8::1|(?<=")bgp(?=")/.exec(message)?.[0] ?? ''}`.trim(),
      )
    },
    setBgpStatus: (_, status) => {
      if (status ?? wasRouted) calls.push(status ? `routed ${status.peers.join()}` : 'not routed')
      wasRouted = status !== null
    },
    setL2Status: (_, status) => calls.push(status ? `answer ${status.interfaces?.join() ?? 'all'}` : 'no answer'),
  })
  const setInterfaces = (...names: readonly string[]) => {
    interfaces = new Set(names)
    reporter.onInterfacesChange()
  }
  const delegateReporting = () => (isReporter = false)
  const setRemoteSender = (node: string) => {
    sender = node
    reporter.onRemoteSessionsChange()
  }
  return {
    clock,
    reporter,
    setInterfaces,
    messages,
    takeCalls: () => calls.splice(0),
    delegateReporting,
    setRemoteSender,
  }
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
  test(`when reporting a Service's announcement in its status and Events, AnnouncementReporter ${name}`, () => {
    const { reporter, takeCalls } = createFixture('eth0')
    reporter.onServicePlanned(plan)
    assert.deepEqual(takeCalls(), expected)
  })
}

test("AnnouncementReporter emits a nodeAssigned Event when a Service's address changes, but not for an unchanged announcement", () => {
  const { reporter, takeCalls } = createFixture('eth0')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  assert.deepEqual(takeCalls(), ['answer all', 'answer all'])
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.2')))
  assert.deepEqual(takeCalls(), ['answer all', 'Normal nodeAssigned a/web u'])
})

test('AnnouncementReporter updates the status when an interface appears, and emits announceFailed once when it disappears', () => {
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

test('AnnouncementReporter emits no Event for a deleted Service', () => {
  const { reporter, takeCalls } = createFixture('eth0')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1')))
  reporter.onAnnouncementStart('a/web', 'layer2')
  reporter.onServicePlanned(DELETED)
  reporter.onAnnouncementStart('a/web', 'layer2')
  assert.deepEqual(takeCalls(), ['answer all', 'Normal nodeAssigned a/web u', 'no answer'])
})

const makeRoute = (last: number, peer = 'tor'): PeerRoute => {
  const prefix: Cidr = { family: 'ipv4', first: 0xc000_0200n + BigInt(last), prefixBits: 32 }
  const rest = { localPref: null, communities: [], largeCommunities: [], med: null, prepend: [] }
  return { peer, route: { prefix, ...rest } }
}
const makeBgpPlan = (...routes: readonly PeerRoute[]): PlannedService => ({
  ...DELETED,
  uid: 'u',
  bgp: { announce: true, routes },
})
const NOT_ANNOUNCED = { announce: false, reason: 'noPeer', message: '' } as const

test("AnnouncementReporter reports a Service's BGP peers, and emits a nodeAssigned Event for new prefixes but not for changed peers", () => {
  const { reporter, takeCalls } = createFixture()
  reporter.onSessionChange('tor', true)
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1)))
  reporter.onAnnouncementStart('a/web', 'bgp')
  assert.deepEqual(takeCalls(), ['no answer', 'routed tor', 'Normal nodeAssigned a/web u bgp'])
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1), makeRoute(1, 'spine')))
  assert.deepEqual(takeCalls(), ['no answer', 'routed spine,tor'])
  reporter.onServicePlanned(makeBgpPlan(makeRoute(2)))
  assert.deepEqual(takeCalls(), ['no answer', 'routed tor', 'Normal nodeAssigned a/web u bgp'])
  reporter.onServicePlanned({ ...makeBgpPlan(), bgp: NOT_ANNOUNCED })
  reporter.onAnnouncementStart('a/web', 'bgp')
  assert.deepEqual(takeCalls(), ['no answer', 'not routed'])
})

test('AnnouncementReporter reports Layer 2 and BGP separately for a Service announced by both', () => {
  const { reporter, takeCalls } = createFixture('eth0')
  reporter.onSessionChange('tor', true)
  reporter.onServicePlanned({ ...makeL2Plan(makeClaim('192.0.2.1')), bgp: { announce: true, routes: [makeRoute(1)] } })
  reporter.onAnnouncementStart('a/web', 'layer2')
  reporter.onAnnouncementStart('a/web', 'bgp')
  const assigned = ['Normal nodeAssigned a/web u', 'Normal nodeAssigned a/web u bgp']
  assert.deepEqual(takeCalls(), ['answer all', 'routed tor', ...assigned])
  reporter.onServicePlanned({ ...makeL2Plan(makeClaim('192.0.2.1')), bgp: NOT_ANNOUNCED })
  reporter.onAnnouncementStart('a/web', 'bgp')
  assert.deepEqual(takeCalls(), ['answer all', 'not routed'])
})

test('AnnouncementReporter defers the BGP nodeAssigned Event until an established session carries the routes', () => {
  const { reporter, takeCalls, messages } = createFixture()
  for (const key of ['a/web', 'a/db', 'a/gone']) {
    reporter.onServicePlanned({ ...makeBgpPlan(makeRoute(1), makeRoute(1, 'spine')), key })
    reporter.onAnnouncementStart(key, 'bgp')
  }
  reporter.onSessionChange('other', true)
  reporter.onSessionChange('tor', false)
  assert.ok(!takeCalls().some((line) => line.startsWith('Normal')))
  reporter.onServicePlanned({ ...DELETED, key: 'a/gone' })
  reporter.onServicePlanned({ ...makeBgpPlan(makeRoute(1, 'other')), key: 'a/db' })
  reporter.onSessionChange('tor', true)
  reporter.onSessionChange('spine', true)
  reporter.onSessionChange('tor', true)
  assert.deepEqual(messages, [
    'a/db: announcing from node "n" with protocol "bgp": routes are sent to other',
    'a/web: announcing from node "n" with protocol "bgp": routes are sent to tor',
  ])
})

test('AnnouncementReporter emits nodeAssigned when a BGPPeer replaces one without a session, even if the status object remains', () => {
  const { reporter, messages } = createFixture()
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1)))
  reporter.onAnnouncementStart('a/web', 'bgp')
  reporter.onServicePlanned({ ...makeBgpPlan(), bgp: NOT_ANNOUNCED })
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1, 'spine')))
  reporter.onSessionChange('spine', true)
  assert.deepEqual(messages, ['a/web: announcing from node "n" with protocol "bgp": routes are sent to spine'])
})

test('AnnouncementReporter names another announcing node once if this node has no BGP session for several seconds', async () => {
  const { clock, reporter, messages, setRemoteSender } = createFixture()
  const begin = (key: string) => {
    reporter.onServicePlanned({ ...makeBgpPlan(makeRoute(1)), key })
    reporter.onAnnouncementStart(key, 'bgp')
  }
  begin('a/web')
  await clock.advance(BGP_SESSION_DOWN_REPORT_DELAY_MS)
  assert.deepEqual([messages, clock.pendingTimerCount], [[], 0])
  setRemoteSender('n2')
  begin('a/db')
  await clock.advance(BGP_SESSION_DOWN_REPORT_DELAY_MS - 1)
  assert.deepEqual(messages, [])
  await clock.advance(1)
  setRemoteSender('n3')
  reporter.onSessionChange('tor', true)
  await clock.advance(BGP_SESSION_DOWN_REPORT_DELAY_MS)
  assert.deepEqual(
    messages,
    ['a/web', 'a/db'].map((key) => `${key}: announcing from node "n2" with protocol "bgp"`),
  )
})

test('AnnouncementReporter emits announceFailed once, with the local interfaces, if no node has the named interface', () => {
  const { reporter, takeCalls, messages, setInterfaces } = createFixture('eth1', 'eth0')
  const message = 'no node that could answer for 192.0.2.1 has interface eth9'
  const failing: PlannedService = { ...makeL2Plan(), l2: { announce: false, reason: 'announceFailed', message } }
  reporter.onServicePlanned(failing)
  reporter.onServicePlanned(failing)
  assert.deepEqual(takeCalls(), ['no answer', 'Warning announceFailed a/web u 192.0.2.1', 'no answer'])
  assert.deepEqual(messages.splice(0), [`a/web: ${message}; node n has eth0 and eth1`])
  setInterfaces('eth0', 'eth1', 'eth9')
  reporter.onServicePlanned(makeL2Plan(makeClaim('192.0.2.1', ['eth9'])))
  reporter.onServicePlanned(failing)
  assert.equal(messages.length, 1)
})

test('AnnouncementReporter emits only the Layer 2 Event if another node reports the BGP announcement', () => {
  const { reporter, takeCalls, delegateReporting } = createFixture('eth0')
  delegateReporting()
  reporter.onServicePlanned({ ...makeL2Plan(makeClaim('192.0.2.1')), bgp: { announce: true, routes: [makeRoute(1)] } })
  reporter.onAnnouncementStart('a/web', 'layer2')
  reporter.onAnnouncementStart('a/web', 'bgp')
  assert.deepEqual(takeCalls(), ['answer all', 'routed tor', 'Normal nodeAssigned a/web u'])
})
