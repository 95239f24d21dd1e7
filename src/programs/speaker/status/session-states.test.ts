// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { BFD, PEERS, READINGS } from '../../../../test/speaker/peers-sample.ts'
import type { Open } from '../../../bgp/codec/message.ts'
import { Fault } from '../../../lib/fault.ts'
import { createLog } from '../../../lib/log.ts'
import type { ObjectEvent } from '../../../lib/object.ts'
import { Pace } from './pace.ts'
import { readSessionState, type SessionState, sessionStates } from './session-state.ts'
import { SessionStates } from './session-states.ts'

const SECOND = 1000

test('buildSessionStates returns one frr-k8s-compatible state per BGPPeer, with the reason if the session is down', () => {
  const states = sessionStates(READINGS)
  assert.deepEqual(
    [...states.values()].map((state) => Object.values(state).join(' | ')),
    [
      'iris1 | 10.0.0.1 |  | Established | up | tor-a |  | 30s | 150ms | ',
      'iris1 | fd00-0000-0000-0000-0000-0000-0000-0002 | red | Active | N/A | tor-b | cannot connect to fd00::2: connection refused |  |  | ',
      'iris1 | eth1 |  | Idle | N/A | uplink | no router has been heard on eth1 |  |  | ',
    ],
  )
  for (const state of states.values()) assert.deepEqual(readSessionState(state), state)
  assert.deepEqual(
    [...states.keys()].map((name) => name.replace(/[0-9a-f]{8}$/, '')),
    ['iris1-tor-a-', 'iris1-tor-b-', 'iris1-uplink-'],
  )
})

/** Returns the BGPSessionState name for peer `tor-a` with these fields changed. */
function nameWith(change: object, node = 'n'): string {
  const configured = (name: string) => {
    const peer = READINGS.configured(name)
    return name === 'tor-a' && peer ? { ...peer, ...change } : undefined
  }
  return [...sessionStates({ ...READINGS, node, configured }).keys()].join()
}

test('buildSessionStates changes the object name when the labels change, and keeps it valid for long node names', () => {
  const names = [nameWith({}), nameWith({ vrf: 'red' }), nameWith({ address: null, interface: 'eth0' })]
  assert.equal(new Set(names).size, 3)
  assert.match(nameWith({}, `${'a'.repeat(239)}.b`), /^a{239}-[0-9a-f]{8}$/)
})

/** Returns the BFD detection time and the graceful restart time of a session with these capabilities. */
function readTimers(ours: Open['capabilities'], theirs: Open['capabilities']): string {
  const peers = PEERS.slice(0, 1).map(({ session, ...view }) => {
    const [sent, received] = [
      { ...session.sent, capabilities: ours },
      { ...session.sent, capabilities: theirs },
    ]
    return { ...view, session: { ...session, sent, received } }
  })
  // The router accepts a packet only every 2 s, regardless of the local BFD profile.
  const [state] = sessionStates({
    ...READINGS,
    peers: () => peers,
    bfd: () => [{ ...BFD, intervalMs: 2000 }],
  }).values()
  return `${state?.bfdDetectionTime} ${state?.gracefulRestartTime}`
}

test("buildSessionStates reports the router's detection time, and graceful restart only if both sides support it", () => {
  const restart = { type: 'gracefulRestart', restarting: false, notification: true, restartSeconds: 120 } as const
  const enabled = [{ ...restart, families: [{ family: 'ipv4', preserved: true }] }] as const
  const helperOnly = [{ ...restart, families: [] }]
  assert.equal(readTimers(enabled, helperOnly), '6000ms 120s')
  assert.equal(readTimers(enabled, []), '6000ms ')
  assert.equal(readTimers(helperOnly, enabled), '6000ms ')
})

const NO_TIMERS = { holdTime: '', bfdDetectionTime: '', gracefulRestartTime: '' }
const TOR = { node: 'n', peer: '10.0.0.2', vrf: '', bfdStatus: 'N/A', bgpPeer: 'tor', ...NO_TIMERS }
const UP: SessionState = { ...TOR, bgpStatus: 'Established', message: '' }
const down = (message: string): SessionState => ({ ...TOR, bgpStatus: 'Active', message })

function event(type: ObjectEvent['type'], name: string, status?: SessionState): ObjectEvent {
  const metadata = { name, namespace: 'metallb-system', labels: {}, annotations: {} }
  const object = { apiVersion: 'metallb.io/v1beta1', kind: 'BGPSessionState', metadata, ...(status && { status }) }
  return { type, object }
}

function rig(left: Readonly<Record<string, SessionState>> = {}) {
  const clock = new SimClock()
  const calls: string[] = []
  const lines: string[] = []
  const faults: string[] = []
  let now: SessionState | null = null
  const call = (words: string) => {
    calls.push(`${Math.floor(clock.monotonicMs() / SECOND)} ${words}`)
    const code = faults.shift()
    if (code !== undefined) throw new Fault({ code }, code)
  }
  const states = new SessionStates({
    api: {
      write: async (_, { bgpStatus, message }) => call(`${bgpStatus} ${message}`.trim()),
      delete: async (name) => call(`delete ${name}`),
    },
    read: () => new Map(now ? [['n-tor', now]] : []),
    pace: new Pace(clock, { node: 'n', ring: () => new Set() }),
    clock,
    log: createLog('info', (line) => lines.push(line)),
  })
  for (const [name, status] of Object.entries(left)) assert.ok(states.take(event('applied', name, status)))
  const become = (state: SessionState | null, { isSilent = false } = {}) => {
    now = state
    if (!isSilent) states.changed()
  }
  return { clock, states, become, faults, lines, take: () => calls.splice(0) }
}

test('SessionStateReconciler writes BFD timers that change without an event', async () => {
  const { clock, states, become, take } = rig()
  const state = { ...UP, bfdStatus: 'up', bfdDetectionTime: '900ms' }
  states.begin()
  become(state)
  await clock.advance(20 * SECOND)
  assert.equal(take().length, 1)
  become({ ...state, bfdDetectionTime: '9000ms' }, { isSilent: true })
  await clock.advance(20 * SECOND)
  assert.equal(take().length, 1)
})

/** Cases of session states: the timeline and the expected writes, with times in seconds. */
const STORIES: [name: string, happens: readonly [number, SessionState | null][], written: readonly string[]][] = [
  [
    'writes only Established for a session that comes up immediately',
    [
      [0, down('')],
      [1, UP],
    ],
    ['1 Established'],
  ],
  [
    'writes a session that never comes up after 3 s',
    [
      [0, down('')],
      [1, down('refused')],
    ],
    ['3 Active refused'],
  ],
  [
    'adds the failure reason when a connection attempt times out',
    [
      [0, down('')],
      [10, down('no answer')],
    ],
    ['3 Active', '13 Active no answer'],
  ],
  [
    'does not write an outage shorter than 3 s',
    [
      [0, UP],
      [100, down('closed')],
      [102, UP],
    ],
    ['0 Established'],
  ],
  [
    'writes a lost session after 3 s',
    [
      [0, UP],
      [100, down('closed')],
    ],
    ['0 Established', '103 Active closed'],
  ],
  [
    'writes repeated outages and each recovery',
    Array.from({ length: 5 }, (_, turn) => [turn * 10, turn % 2 === 0 ? UP : down('closed')]),
    ['0 Established', '13 Active closed', '20 Established', '33 Active closed', '40 Established'],
  ],
  [
    'deletes the object of a removed session',
    [
      [0, UP],
      [100, null],
    ],
    ['0 Established', '100 delete n-tor'],
  ],
  [
    'writes a new failure reason after a minute',
    [
      [0, down('refused')],
      [100, down('bad AS')],
      [110, down('bad AS')],
    ],
    ['3 Active refused', '160 Active bad AS'],
  ],
  [
    'debounces two alternating failure reasons',
    Array.from({ length: 20 }, (_, turn) => [turn * 10, down(turn % 2 === 0 ? 'refused' : 'closed')]),
    ['3 Active refused', '250 Active closed'],
  ],
]
for (const [name, happens, written] of STORIES) {
  test(`SessionStateReconciler ${name}`, async () => {
    const { clock, states, become, take } = rig()
    states.begin()
    for (let second = 0; second < 400; second++) {
      for (const [, state] of happens.filter(([at]) => at === second)) become(state)
      await clock.advance(SECOND)
    }
    assert.deepEqual(take(), written)
    assert.equal(clock.waiting, 0)
  })
}

test('SessionStateReconciler limits a flapping session to about four writes a minute and writes its final state', async () => {
  const { clock, states, become, take } = rig()
  states.begin()
  for (let minute = 0; minute < 10; minute++) {
    for (let flap = 0; flap < 6; flap++) {
      become(down('closed'))
      await clock.advance(5 * SECOND)
      become(UP)
      await clock.advance(5 * SECOND)
    }
    const { length } = take()
    assert.ok(length >= 1 && length <= 5, `${length} writes in minute ${minute}`)
  }
  become(down('for good'))
  await clock.advance(120 * SECOND)
  assert.match(take().at(-1) ?? '', /Active for good$/)
})

test("SessionStateReconciler keeps a previous process's correct object and deletes its obsolete one", async () => {
  const { clock, states, become, take } = rig({ 'n-tor': UP, 'n-gone': UP })
  become(UP)
  assert.deepEqual(take(), [])
  states.begin()
  await clock.advance(10 * SECOND)
  assert.deepEqual(take(), ['0 delete n-gone'])
})

test('SessionStateReconciler recreates a deleted object and ignores the watch event of its creation', async () => {
  const { clock, states, become, take } = rig()
  states.begin()
  become(UP)
  await clock.advance(SECOND)
  states.take(event('applied', 'n-tor'))
  await clock.advance(SECOND)
  assert.deepEqual(take(), ['0 Established'])
  states.take(event('deleted', 'n-tor', UP))
  await clock.advance(SECOND)
  assert.deepEqual(take(), ['2 Established'])
})

test('SessionStateReconciler retries once a minute if the CRD is missing and does not retry an invalid object', async () => {
  const { clock, states, become, faults, lines, take } = rig()
  become(down('closed'))
  states.begin()
  await clock.advance(4 * SECOND)
  faults.push('notFound', 'invalid')
  become(UP)
  await clock.advance(300 * SECOND)
  assert.deepEqual(take(), ['3 Active closed', '4 Established', '64 Established'])
  assert.match(lines.join(), /the API server refuses a BGPSessionState/)
  states.close()
  become(null)
  await clock.advance(300 * SECOND)
  assert.deepEqual(take(), [])
})
