// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { Cidr } from '../../net/prefix.ts'
import type { PeerRoute } from '../../plan/bgp.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { BgpAnnouncementReporter } from './bgp-announcement-reporter.ts'
import { BGP_SESSION_DOWN_REPORT_DELAY_MS } from './bgp-session-events.ts'

const DELETED: PlannedService = { key: 'a/web', uid: '', l2: null, bgp: null, healthCheck: null }

function createFixture() {
  const calls: string[] = []
  const messages: string[] = []
  let isReporter = true
  let sender: string | null = null
  const clock = new SimClock()
  const reporter = new BgpAnnouncementReporter({
    clock,
    node: 'n',
    reportsBgp: () => isReporter,
    otherSender: () => sender,
    event: ({ type, reason, message, object, uid }) => {
      messages.push(`${object.namespace}/${object.name}: ${message}`)
      calls.push(`${type} ${reason} ${object.namespace}/${object.name} ${uid}`)
    },
    setStatus: (_, status) => calls.push(status ? `routed ${status.peers.join()}` : 'not routed'),
  })
  const delegateReporting = () => (isReporter = false)
  const setRemoteSender = (node: string) => {
    sender = node
    reporter.onRemoteSessionsChange()
  }
  return { clock, reporter, messages, takeCalls: () => calls.splice(0), delegateReporting, setRemoteSender }
}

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

test("BgpAnnouncementReporter reports a Service's BGP peers, and emits a nodeAssigned Event for new prefixes but not for changed peers", () => {
  const { reporter, takeCalls } = createFixture()
  reporter.onSessionChange('tor', true)
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1)))
  reporter.onAnnouncementStart('a/web')
  assert.deepEqual(takeCalls(), ['routed tor', 'Normal nodeAssigned a/web u'])
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1), makeRoute(1, 'spine')))
  assert.deepEqual(takeCalls(), ['routed spine,tor'])
  reporter.onServicePlanned(makeBgpPlan(makeRoute(2)))
  assert.deepEqual(takeCalls(), ['routed tor', 'Normal nodeAssigned a/web u'])
  reporter.onServicePlanned({ ...makeBgpPlan(), bgp: NOT_ANNOUNCED })
  reporter.onAnnouncementStart('a/web')
  assert.deepEqual(takeCalls(), ['not routed'])
})

test('BgpAnnouncementReporter defers the BGP nodeAssigned Event until an established session carries the routes', () => {
  const { reporter, takeCalls, messages } = createFixture()
  for (const key of ['a/web', 'a/db', 'a/gone']) {
    reporter.onServicePlanned({ ...makeBgpPlan(makeRoute(1), makeRoute(1, 'spine')), key })
    reporter.onAnnouncementStart(key)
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

test('BgpAnnouncementReporter emits nodeAssigned when a BGPPeer replaces one without a session, even if the status object remains', () => {
  const { reporter, messages } = createFixture()
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1)))
  reporter.onAnnouncementStart('a/web')
  reporter.onServicePlanned({ ...makeBgpPlan(), bgp: NOT_ANNOUNCED })
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1, 'spine')))
  reporter.onSessionChange('spine', true)
  assert.deepEqual(messages, ['a/web: announcing from node "n" with protocol "bgp": routes are sent to spine'])
})

test('BgpAnnouncementReporter names another announcing node once if this node has no BGP session for several seconds', async () => {
  const { clock, reporter, messages, setRemoteSender } = createFixture()
  const begin = (key: string) => {
    reporter.onServicePlanned({ ...makeBgpPlan(makeRoute(1)), key })
    reporter.onAnnouncementStart(key)
  }

  begin('a/web')
  await clock.advance(BGP_SESSION_DOWN_REPORT_DELAY_MS)
  assert.deepEqual([messages, clock.pendingTimerCount], [[], 0])

  // Another node announces the Services, which is reported after the delay.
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

test('BgpAnnouncementReporter emits no Event if another node reports the BGP announcement', () => {
  const { reporter, takeCalls, delegateReporting } = createFixture()
  delegateReporting()
  reporter.onSessionChange('tor', true)
  reporter.onServicePlanned(makeBgpPlan(makeRoute(1)))
  reporter.onAnnouncementStart('a/web')
  assert.deepEqual(takeCalls(), ['routed tor'])
})
