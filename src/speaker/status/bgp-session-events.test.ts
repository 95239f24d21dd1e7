// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import { BgpSessionEventRecorder, MIN_BGP_SESSION_EVENT_INTERVAL_MS } from './bgp-session-events.ts'

const SECOND_MS = 1000

function createFixture() {
  const clock = new SimClock()
  const written: EventWrite[] = []
  const uids = new Map([['tor', 'u']])
  const events = new BgpSessionEventRecorder({
    clock,
    namespace: 'metallb-system',
    node: 'n',
    event: (event) => written.push(event),
    getPeerUid: (peer) => uids.get(peer),
  })
  const takeEvents = () =>
    written.splice(0).map(({ reason, object, message }) => {
      return `${object.name} ${reason.replace('BGPSession', '')} ${/: (.*)/.exec(message)?.[1] ?? ''}`.trim()
    })
  return { clock, events, written, takeEvents, uids }
}

test('BgpSessionEventRecorder emits a Warning for a BGP session with limitations, even if the session was already reported as up', async () => {
  const { clock, events, written } = createFixture()
  events.up('tor')
  events.up('tor', 'the session lacks IPv6')
  await clock.advance(MIN_BGP_SESSION_EVENT_INTERVAL_MS)
  const expected = written.map(({ type, reason }) => `${type} ${reason}`)
  assert.deepEqual(expected, ['Normal BGPSessionUp', 'Normal BGPSessionUp', 'Warning BGPSessionLimited'])
  assert.equal(written.at(-1)?.message, 'node "n" has a BGP session with peer "tor", but the session lacks IPv6')
})

test('BgpSessionEventRecorder emits Events on the BGPPeer when a session comes up and goes down', () => {
  const { events, written } = createFixture()

  events.up('tor')
  events.down('tor', 'the hold time is over')

  const object = { kind: 'BGPPeer', namespace: 'metallb-system', name: 'tor' }
  assert.deepEqual(written, [
    { object, uid: 'u', type: 'Normal', reason: 'BGPSessionUp', message: 'node "n" has a BGP session with peer "tor"' },
    {
      object,
      uid: 'u',
      type: 'Warning',
      reason: 'BGPSessionDown',
      message: 'node "n" has lost its BGP session with peer "tor": the hold time is over',
    },
  ])

  written.length = 0
  events.up('spine')
  assert.deepEqual(
    written.map((event) => 'uid' in event),
    [false],
  )
})

test('BgpSessionEventRecorder emits BGPSessionDown if the configuration allows no session', () => {
  const { events, takeEvents } = createFixture()
  events.impossible('tor', 'passive is true')
  assert.deepEqual(takeEvents(), ['tor Down passive is true'])
})

test('BgpSessionEventRecorder names the node, the peer and the cause if a session never comes up', async () => {
  const { clock, events, written } = createFixture()

  events.failed('tor', 'refused')
  await clock.advance(MIN_BGP_SESSION_EVENT_INTERVAL_MS)

  assert.equal(written[0]?.message, 'node "n" has no BGP session with peer "tor": refused')
})

/** Cases of failed attempts: the timeline and the expected Events, with times in seconds. */
const ATTEMPTS: Readonly<{
  name: string
  timeline: readonly [number, 'up' | 'down' | 'failed', string][]
  expected: readonly string[]
}>[] = [
  {
    name: 'ignores a failure if the second attempt succeeds',
    timeline: [
      [0, 'failed', 'refused'],
      [5, 'up', ''],
    ],
    expected: ['5 Up'],
  },
  {
    name: 'reports a repeated failure cause once',
    timeline: [
      [0, 'failed', 'refused'],
      [7, 'failed', 'refused'],
      [90, 'failed', 'refused'],
    ],
    expected: ['10 Down refused'],
  },
  {
    name: 'reports each of two alternating failure causes once',
    timeline: Array.from({ length: 20 }, (_, attempt) => [
      attempt * 10,
      'failed',
      attempt % 2 === 0 ? 'refused' : 'bad AS',
    ]),
    expected: ['10 Down refused', '70 Down bad AS'],
  },
  {
    name: 'reports a failure cause that differs from the reason why the session went down',
    timeline: [
      [0, 'up', ''],
      [100, 'down', 'closed'],
      [101, 'failed', 'no answer'],
      [130, 'failed', 'no answer'],
    ],
    expected: ['0 Up', '100 Down closed', '160 Down no answer'],
  },
  {
    name: 'reports the same failure cause again after the session was up',
    timeline: [
      [0, 'failed', 'refused'],
      [100, 'up', ''],
      [200, 'down', 'closed'],
      [201, 'failed', 'refused'],
    ],
    expected: ['10 Down refused', '100 Up', '200 Down closed', '260 Down refused'],
  },
]
for (const { name, timeline, expected } of ATTEMPTS) {
  test(`when emitting Events for failed BGP connection attempts, BgpSessionEventRecorder ${name}`, async () => {
    const { clock, events, takeEvents } = createFixture()
    const actual: string[] = []
    const collect = () =>
      actual.push(...takeEvents().map((one) => one.replace('tor', String(clock.monotonicMs() / SECOND_MS))))
    for (let second = 0; second < 400; second++) {
      for (const [, transition, reason] of timeline.filter(([at]) => at === second)) {
        events[transition]('tor', transition === 'up' ? '' : reason)
      }
      collect()
      await clock.advance(SECOND_MS)
      collect()
    }
    assert.deepEqual(actual, expected)
    assert.equal(clock.pendingTimerCount, 0)
  })
}

/** Cases of session transitions: the timeline and the expected Events, with times in seconds. */
const FLAP_CASES: Readonly<{
  name: string
  timeline: readonly [number, 'up' | 'down'][]
  expected: readonly string[]
}>[] = [
  { name: 'reports a stable session once', timeline: [[0, 'up']], expected: ['0 Up'] },
  {
    name: 'ignores a duplicate up notification',
    timeline: [
      [0, 'up'],
      [90, 'up'],
    ],
    expected: ['0 Up'],
  },
  {
    name: 'reports a single short flap',
    timeline: [
      [0, 'up'],
      [100, 'down'],
      [105, 'up'],
    ],
    expected: ['0 Up', '100 Down', '105 Up'],
  },
  {
    name: 'suppresses a second flap within a minute',
    timeline: [
      [0, 'up'],
      [100, 'down'],
      [105, 'up'],
      [110, 'down'],
      [115, 'up'],
    ],
    expected: ['0 Up', '100 Down', '105 Up'],
  },
  {
    name: 'reports a session that stays down after flapping when the minute ends',
    timeline: [
      [0, 'up'],
      [100, 'down'],
      [105, 'up'],
      [110, 'down'],
    ],
    expected: ['0 Up', '100 Down', '105 Up', '160 Down'],
  },
  {
    name: 'reports a session that stays up after flapping when the minute ends',
    timeline: [
      [0, 'up'],
      [10, 'down'],
      [20, 'up'],
    ],
    expected: ['0 Up', '10 Down', '60 Up'],
  },
  {
    name: 'reports a second outage exactly one minute after the first',
    timeline: [
      [0, 'up'],
      [10, 'down'],
      [60, 'up'],
      [70, 'down'],
    ],
    expected: ['0 Up', '10 Down', '60 Up', '70 Down'],
  },
]
for (const { name, timeline, expected } of FLAP_CASES) {
  test(`when emitting Events for a flapping or stable BGP session, BgpSessionEventRecorder ${name}`, async () => {
    const { clock, events, takeEvents } = createFixture()
    const actual: string[] = []
    const collect = () =>
      actual.push(...takeEvents().map((one) => `${clock.monotonicMs() / SECOND_MS} ${one.split(' ')[1]}`))
    for (let second = 0; second < 300; second++) {
      for (const [, transition] of timeline.filter(([at]) => at === second)) {
        events[transition]('tor', transition === 'up' ? '' : 'why')
      }
      collect()
      await clock.advance(SECOND_MS)
      collect()
    }
    assert.deepEqual(actual, expected)
    assert.equal(clock.pendingTimerCount, 0)
  })
}

test('BgpSessionEventRecorder emits no further Event for a session that flaps within the minute and stays down', async () => {
  const { clock, events, takeEvents } = createFixture()
  events.up('tor')
  events.down('tor', 'first')
  assert.deepEqual(takeEvents(), ['tor Up', 'tor Down first'])
  await clock.advance(MIN_BGP_SESSION_EVENT_INTERVAL_MS - SECOND_MS)
  events.up('tor')
  events.down('tor', 'second')
  events.up('tor')
  events.down('tor', 'third')
  assert.deepEqual(takeEvents(), [])
  await clock.advance(10 * MIN_BGP_SESSION_EVENT_INTERVAL_MS)
  assert.deepEqual(takeEvents(), [])
})

test('BgpSessionEventRecorder limits 1,000 flaps in ten minutes to one Event per minute, peer and reason', async () => {
  const { clock, events, takeEvents } = createFixture()
  const counts: number[] = []
  for (let minute = 0; minute < 10; minute++) {
    for (let flap = 0; flap < 100; flap++) {
      for (const peer of ['tor', 'spine']) events.up(peer)
      for (const peer of ['tor', 'spine']) events.down(peer, 'why')
      await clock.advance(MIN_BGP_SESSION_EVENT_INTERVAL_MS / 100)
    }
    counts.push(takeEvents().length)
  }
  assert.ok(
    counts.every((count) => count <= 4),
    counts.join(),
  )
  assert.ok(Math.min(...counts) > 0, counts.join())
})

test('BgpSessionEventRecorder resets the rate limit for a BGPPeer that is recreated with a new UID', async () => {
  const { clock, events, written, takeEvents, uids } = createFixture()
  events.up('tor')
  uids.delete('tor')
  events.down('tor', 'no such peer any more')
  assert.deepEqual(takeEvents(), ['tor Up', 'tor Down no such peer any more'])
  uids.set('tor', 'v')
  await clock.advance(SECOND_MS)
  events.up('tor')
  assert.deepEqual(
    written.map(({ uid, reason }) => `${uid} ${reason}`),
    ['v BGPSessionUp'],
  )
})

test('BgpSessionEventRecorder emits no pending Event after close', async () => {
  const { clock, events, takeEvents } = createFixture()
  events.up('tor')
  events.down('tor', 'why')
  events.up('tor')
  takeEvents()
  events.close()
  await clock.advance(2 * MIN_BGP_SESSION_EVENT_INTERVAL_MS)
  assert.deepEqual(takeEvents(), [])
})
