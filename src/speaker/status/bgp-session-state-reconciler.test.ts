// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SAMPLE_PEER_STATS, SAMPLE_PEERS } from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { OpenMessage } from '../../bgp/codec/message-types.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { type BgpSessionStatus, buildSessionStates, parseBgpSessionStateStatus } from './bgp-session-state-content.ts'
import { SessionStateReconciler } from './bgp-session-state-reconciler.ts'
import { ClusterRateLimiter } from './cluster-rate-limiter.ts'

const SECOND_MS = 1000

test('buildSessionStates returns one frr-k8s-compatible state per BGPPeer, with the reason if the session is down', () => {
  const states = buildSessionStates(SAMPLE_PEER_STATS)
  assert.deepEqual(
    [...states.values()].map((state) => Object.values(state).join(' | ')),
    [
      'iris1 | 10.0.0.1 |  | Established | up | tor-a |  | ipv4 |  | 30s | ',
      'iris1 | fd00-0000-0000-0000-0000-0000-0000-0002 | red | Active | N/A | tor-b |  |  | cannot connect to fd00::2: connection refused |  | ',
      'iris1 | eth1 |  | Idle | N/A | uplink |  |  | no router has been heard on eth1 |  | ',
    ],
  )
  for (const state of states.values()) assert.deepEqual(parseBgpSessionStateStatus(state), state)
  assert.deepEqual(
    [...states.keys()].map((name) => name.replace(/[0-9a-f]{8}$/, '')),
    ['iris1-tor-a-', 'iris1-tor-b-', 'iris1-uplink-'],
  )
})

test('buildSessionStates marks a local peer, and says that its uplink is not checked while the session is established', () => {
  const [up, down] = buildSessionStates({ ...SAMPLE_PEER_STATS, isLocal: () => true }).values()
  assert.deepEqual([up?.peerLocation, down?.peerLocation], ['Local', 'Local'])
  assert.match(up?.message ?? '', /its sessions with the routers are not checked/)
  assert.equal(down?.message, 'cannot connect to fd00::2: connection refused')
})

/** Returns the BGPSessionState name for peer `tor-a` with these fields changed. */
function buildName(change: object, node = 'n'): string {
  const configured = (name: string) => {
    const peer = SAMPLE_PEER_STATS.configured(name)
    return name === 'tor-a' && peer ? { ...peer, ...change } : undefined
  }
  return [...buildSessionStates({ ...SAMPLE_PEER_STATS, node, configured }).keys()].join()
}

test("buildSessionStates changes a BGPSessionState's name when its labels change, and keeps the name valid for long node names", () => {
  const names = [buildName({}), buildName({ vrf: 'red' }), buildName({ address: null, interface: 'eth0' })]
  assert.equal(new Set(names).size, 3)
  assert.match(buildName({}, `${'a'.repeat(239)}.b`), /^a{239}-[0-9a-f]{8}$/)
})

/** Returns the graceful restart time of a session with these capabilities. */
function readRestartTime(local: OpenMessage['capabilities'], remote: OpenMessage['capabilities']) {
  const peers = SAMPLE_PEERS.slice(0, 1).map(({ session, ...view }) => {
    const [sent, received] = [
      { ...session.sent, capabilities: local },
      { ...session.sent, capabilities: remote },
    ]
    return { ...view, session: { ...session, sent, received } }
  })
  const [state] = buildSessionStates({
    ...SAMPLE_PEER_STATS,
    peers: () => peers,
  }).values()
  return state?.gracefulRestartTime
}

test('buildSessionStates reports graceful restart only if both sides support it', () => {
  const restart = { type: 'gracefulRestart', restarting: false, notification: true, restartSeconds: 120 } as const
  const enabled = [{ ...restart, families: [{ family: 'ipv4', preserved: true }] }] as const
  const helperOnly = [{ ...restart, families: [] }]
  assert.equal(readRestartTime(enabled, helperOnly), '120s')
  assert.equal(readRestartTime(enabled, []), '')
  assert.equal(readRestartTime(helperOnly, enabled), '')
})

const NOT_NEGOTIATED = { addressFamilies: '', holdTime: '', gracefulRestartTime: '' }
const TOR = {
  node: 'n',
  peer: '10.0.0.2',
  vrf: '',
  bfdStatus: 'N/A',
  bgpPeer: 'tor',
  peerLocation: '',
  ...NOT_NEGOTIATED,
}
const UP: BgpSessionStatus = { ...TOR, bgpStatus: 'Established', message: '' }
const makeDownState = (message: string): BgpSessionStatus => ({ ...TOR, bgpStatus: 'Active', message })

function makeEvent(type: ObjectWatchEvent['type'], name: string, status?: BgpSessionStatus): ObjectWatchEvent {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  const object = { apiVersion: 'metallb.io/v1beta1', kind: 'BGPSessionState', metadata, ...(status && { status }) }
  return { type, object }
}

function createFixture(leftovers: Readonly<Record<string, BgpSessionStatus>> = {}) {
  const clock = new SimClock()
  const calls: string[] = []
  const lines: string[] = []
  const errorCodes: string[] = []
  let now: BgpSessionStatus | null = null
  const call = (description: string) => {
    calls.push(`${Math.floor(clock.monotonicMs() / SECOND_MS)} ${description}`)
    const code = errorCodes.shift()
    if (code !== undefined) throw new OperationalError({ code }, code)
  }
  const states = new SessionStateReconciler({
    api: {
      write: async (_, { bgpStatus, message }) => call(`${bgpStatus} ${message}`.trim()),
      delete: async (name) => call(`delete ${name}`),
    },
    read: () => new Map(now ? [['n-tor', now]] : []),
    rateLimiter: new ClusterRateLimiter(clock, { node: 'n', liveSpeakers: () => new Set() }),
    clock,
    log: createLog('info', (line) => lines.push(line)),
  })
  for (const [name, status] of Object.entries(leftovers)) assert.ok(states.onEvent(makeEvent('applied', name, status)))
  const setState = (state: BgpSessionStatus | null) => {
    now = state
    states.requestSync()
  }
  return { clock, states, setState, errorCodes, lines, takeCalls: () => calls.splice(0) }
}

/** Cases of session states: the timeline and the expected writes, with times in seconds. */
const TIMELINE_CASES: Readonly<{
  name: string
  timeline: readonly [number, BgpSessionStatus | null][]
  written: readonly string[]
}>[] = [
  {
    name: 'writes only Established for a session that comes up immediately',
    timeline: [
      [0, makeDownState('')],
      [1, UP],
    ],
    written: ['1 Established'],
  },
  {
    name: 'writes a session that never comes up after 3 s',
    timeline: [
      [0, makeDownState('')],
      [1, makeDownState('refused')],
    ],
    written: ['3 Active refused'],
  },
  {
    name: 'adds the failure reason when a connection attempt times out',
    timeline: [
      [0, makeDownState('')],
      [10, makeDownState('no answer')],
    ],
    written: ['3 Active', '13 Active no answer'],
  },
  {
    name: 'does not write an outage shorter than 3 s',
    timeline: [
      [0, UP],
      [100, makeDownState('closed')],
      [102, UP],
    ],
    written: ['0 Established'],
  },
  {
    name: 'writes a lost session after 3 s',
    timeline: [
      [0, UP],
      [100, makeDownState('closed')],
    ],
    written: ['0 Established', '103 Active closed'],
  },
  {
    name: 'writes repeated outages and each recovery',
    timeline: Array.from({ length: 5 }, (_, step) => [step * 10, step % 2 === 0 ? UP : makeDownState('closed')]),
    written: ['0 Established', '13 Active closed', '20 Established', '33 Active closed', '40 Established'],
  },
  {
    name: 'deletes the object of a removed session',
    timeline: [
      [0, UP],
      [100, null],
    ],
    written: ['0 Established', '100 delete n-tor'],
  },
  {
    name: 'writes a new failure reason after a minute',
    timeline: [
      [0, makeDownState('refused')],
      [100, makeDownState('bad AS')],
      [110, makeDownState('bad AS')],
    ],
    written: ['3 Active refused', '160 Active bad AS'],
  },
  {
    name: 'debounces two alternating failure reasons',
    timeline: Array.from({ length: 20 }, (_, step) => [
      step * 10,
      makeDownState(step % 2 === 0 ? 'refused' : 'closed'),
    ]),
    written: ['3 Active refused', '250 Active closed'],
  },
]
for (const { name, timeline, written } of TIMELINE_CASES) {
  test(`when maintaining BGPSessionState objects, SessionStateReconciler ${name}`, async () => {
    const { clock, states, setState, takeCalls } = createFixture()
    states.start()
    for (let second = 0; second < 400; second++) {
      for (const [, state] of timeline.filter(([at]) => at === second)) setState(state)
      await clock.advance(SECOND_MS)
    }
    assert.deepEqual(takeCalls(), written)
    assert.equal(clock.pendingTimerCount, 0)
  })
}

test('SessionStateReconciler limits a flapping session to about four writes a minute and writes its final state', async () => {
  const { clock, states, setState, takeCalls } = createFixture()
  states.start()
  for (let minute = 0; minute < 10; minute++) {
    for (let flap = 0; flap < 6; flap++) {
      setState(makeDownState('closed'))
      await clock.advance(5 * SECOND_MS)
      setState(UP)
      await clock.advance(5 * SECOND_MS)
    }
    const { length } = takeCalls()
    assert.ok(length >= 1 && length <= 5, `${length} writes in minute ${minute}`)
  }
  setState(makeDownState('for good'))
  await clock.advance(120 * SECOND_MS)
  assert.match(takeCalls().at(-1) ?? '', /Active for good$/)
})

for (const { name, problem, remedy } of [
  { name: 'the BFD profile is removed', problem: { ...UP, bfdStatus: 'down' }, remedy: UP },
  { name: 'BFD comes up', problem: { ...UP, bfdStatus: 'down' }, remedy: { ...UP, bfdStatus: 'up' } },
  { name: 'a missing capability is enabled', problem: { ...UP, message: 'the session lacks ipv6' }, remedy: UP },
  { name: 'the BGPPeer is deleted', problem: makeDownState('refused'), remedy: null },
]) {
  test(`SessionStateReconciler ends a problem despite the rate limit when ${name}`, async () => {
    const { clock, states, setState, takeCalls } = createFixture()
    states.start()
    for (const state of [...['30s', '33s', '36s'].map((holdTime) => ({ ...UP, holdTime })), problem]) {
      setState(state)
      await clock.advance(5 * SECOND_MS)
    }
    assert.equal(takeCalls().length, 4)
    setState(remedy)
    await clock.advance(SECOND_MS)
    assert.equal(takeCalls().length, 1)
  })
}

test('SessionStateReconciler keeps a correct BGPSessionState left by a previous process and deletes an obsolete one', async () => {
  const { clock, states, setState, takeCalls } = createFixture({ 'n-tor': UP, 'n-gone': UP })
  setState(UP)
  assert.deepEqual(takeCalls(), [])
  states.start()
  await clock.advance(10 * SECOND_MS)
  assert.deepEqual(takeCalls(), ['0 delete n-gone'])
})

test('SessionStateReconciler recreates a deleted object and ignores the watch event of its creation', async () => {
  const { clock, states, setState, takeCalls } = createFixture()
  states.start()
  setState(UP)
  await clock.advance(SECOND_MS)
  states.onEvent(makeEvent('applied', 'n-tor'))
  await clock.advance(SECOND_MS)
  assert.deepEqual(takeCalls(), ['0 Established'])
  states.onEvent(makeEvent('deleted', 'n-tor', UP))
  await clock.advance(SECOND_MS)
  assert.deepEqual(takeCalls(), ['2 Established'])
})

test('SessionStateReconciler retries once a minute if the CRD is missing and does not retry an invalid object', async () => {
  const { clock, states, setState, errorCodes, lines, takeCalls } = createFixture()
  setState(makeDownState('closed'))
  states.start()
  await clock.advance(4 * SECOND_MS)
  errorCodes.push('notFound', 'invalid')
  setState(UP)
  await clock.advance(300 * SECOND_MS)
  assert.deepEqual(takeCalls(), ['3 Active closed', '4 Established', '64 Established'])
  assert.match(lines.join(), /the API server refuses a BGPSessionState/)
  states.close()
  setState(null)
  await clock.advance(300 * SECOND_MS)
  assert.deepEqual(takeCalls(), [])
})
