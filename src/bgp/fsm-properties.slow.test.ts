// SPDX-License-Identifier: Apache-2.0
/**
 * Property tests for the BGP state machine: invariants that must hold for any sequence of events. Sequences are
 * reproducible from their seed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSeededRandom } from '../../test/framework/seeded-random.ts'
import { INITIAL_CAPABILITY_FALLBACK } from './capability-fallback.ts'
import { type BgpSessionConfig, buildLocalOpen } from './capability-negotiation.ts'
import type { BgpMessage, OpenMessage } from './codec/message-types.ts'
import {
  type BgpFsmAction,
  type BgpFsmEvent,
  type BgpFsmState,
  createInitialBgpSession,
  stepBgpSession,
} from './fsm.ts'
import type { BgpTimerName } from './timers.ts'

const NO_BYTES = new Uint8Array(0)
const config: BgpSessionConfig = {
  localAsn: 64_500,
  remoteAs: 64_501,
  routerId: 2,
  holdMs: 90_000,
  keepaliveMs: null,
  connectMs: null,
  passive: false,
  families: ['ipv4', 'ipv6'],
  extendedNextHop: true,
  gracefulRestart: { restartSeconds: 60 },
  hostname: 'node1',
}

const makeOpen = (fields: Partial<BgpSessionConfig>, restarting: boolean): OpenMessage =>
  buildLocalOpen({ ...config, localAsn: 64_501, ...fields }, { restarting, fallback: INITIAL_CAPABILITY_FALLBACK })
const makeNotification = (code: number, subcode: number): BgpMessage => ({
  type: 'notification',
  code,
  subcode,
  data: NO_BYTES,
  reason: '',
})
/** Messages to pick from, weighted towards those that advance the state so that every state is reached. */
const MESSAGES: readonly BgpMessage[] = [
  ...Array.from({ length: 6 }, (_, at) => makeOpen({ routerId: 1 + (at % 3) }, at > 3)),
  makeOpen({ holdMs: 0 }, false),
  makeOpen({ localAsn: 1 }, false),
  ...Array.from({ length: 8 }, () => ({ type: 'keepalive' }) as const),
  { type: 'update', reach: [], unreach: [], attributes: {}, endOfRib: 'ipv4', updateError: null },
  { type: 'routeRefresh', afi: 1, safi: 1, family: 'ipv4', subtype: 0 },
  makeNotification(6, 7),
  makeNotification(6, 9),
  makeNotification(2, 4),
]

/** Model of a session's environment: its open connections, pending dials and running timers. */
class FsmEnvironment {
  readonly open = new Set<number>()
  readonly dials = new Set<number>()
  readonly armed = new Set<BgpTimerName>()
  isUp = false

  execute(action: BgpFsmAction): void {
    switch (action.type) {
      case 'connect':
        assert.equal(this.dials.size, 0, 'at most one dial may be pending')
        this.dials.add(action.id)
        break
      case 'adopt':
        this.open.add(action.id)
        break
      case 'send':
        assert.ok(
          this.open.has(action.id),
          `${action.message.type} was sent on connection #${action.id}, which is not open`,
        )
        break
      case 'close':
        this.open.delete(action.id)
        this.dials.delete(action.id)
        break
      case 'arm':
        assert.ok(action.ms >= 0 && action.ms <= 65_535_000)
        this.armed.add(action.timer)
        break
      case 'disarm':
        for (const timer of action.timers) this.armed.delete(timer)
        break
      case 'established':
      case 'down':
        assert.equal(this.isUp, action.type === 'down')
        this.isUp = action.type === 'established'
        break
      case 'deliver':
        assert.ok(this.isUp)
        break
      default: // The remaining actions do not change the environment.
    }
  }
}

/** Generates a random event that is possible in the current environment. */
function generateEvent(env: FsmEnvironment, random: () => number): BgpFsmEvent {
  const { open: ids, dials, armed } = env
  const pick = <Item>(items: readonly Item[]): Item => {
    const item = items[Math.floor(random() * items.length)]
    assert.ok(item !== undefined)
    return item
  }
  const events: (() => BgpFsmEvent | null)[] = [
    () => ({ type: 'start' }),
    () =>
      random() < 0.2 ? { type: 'stop', reason: { kind: pick(['drain', 'restart', 'removed']), text: 'x' } } : null,
    () => (random() < 0.2 ? { type: 'peerDown', reason: 'BFD', independent: random() < 0.3 } : null),
    () => (random() < 0.2 ? { type: 'peerUp' } : null),
    () => {
      const intervals = { keepaliveMs: pick([null, 1000, 60_000]), connectMs: pick([null, 1000, 20_000]) }
      return random() < 0.2 ? { type: 'configure', intervals } : null
    },
    () => ({ type: 'accepted' }),
    () => (dials.size > 0 ? { type: 'connected', id: pick([...dials]) } : null),
    () => (dials.size > 0 ? { type: 'connectFailed', id: pick([...dials]), reason: 'x' } : null),
    () => (ids.size > 0 && random() < 0.3 ? { type: 'closed', id: pick([...ids]), reason: 'x' } : null),
    ...Array.from({ length: 5 }, () => () => {
      return ids.size > 0 ? ({ type: 'message', id: pick([...ids]), message: pick(MESSAGES) } as const) : null
    }),
    () => {
      const malformed = { code: 1, subcode: 1, data: NO_BYTES, reason: 'x' }
      return ids.size > 0 && random() < 0.3 ? { type: 'malformed', id: pick([...ids]), malformed } : null
    },
    () => (armed.size > 0 ? { type: 'expired', timer: pick([...armed]) } : null),
    () => ({ type: 'sent' }),
  ]
  return pick(events)() ?? generateEvent(env, random)
}

/** Updates the environment for an event before the state machine receives it. */
function applyEventToEnvironment(env: FsmEnvironment, event: BgpFsmEvent): void {
  if (event.type === 'connected' || event.type === 'connectFailed') env.dials.delete(event.id)
  if (event.type === 'connected') env.open.add(event.id)
  if (event.type === 'closed') env.open.delete(event.id)
  if (event.type === 'expired') env.armed.delete(event.timer)
}

function assertInvariants(session: BgpFsmState, env: FsmEnvironment): void {
  const { state, primary, colliding, dialling, negotiated, enabled } = session
  const known = [primary, colliding].flatMap((one) => (one === null ? [] : [one.id]))
  assert.deepEqual(env.open, new Set(known), 'the state machine must track exactly the open connections')
  assert.deepEqual([...env.dials], dialling === null ? [] : [dialling])
  assert.equal(env.isUp, state === 'Established')
  assert.equal(primary !== null, ['OpenSent', 'OpenConfirm', 'Established'].includes(state))
  assert.equal(negotiated !== null, ['OpenConfirm', 'Established'].includes(state))
  if (colliding !== null) assert.notEqual(primary, null)
  if (state === 'Idle' || state === 'Active' || state === 'Established') assert.equal(dialling, null)
  if (!enabled) assert.equal(state, 'Idle')
  assert.equal(session.stale.length > 0, env.armed.has('stale'))
  if (typeof session.bfd === 'object') assert.ok(state === 'Established' && session.stale.length > 0)
  assert.deepEqual(
    [...env.armed].filter((timer) => timer !== 'stale').toSorted(),
    listExpectedTimers(session).toSorted(),
    state,
  )
}

/** Returns exactly the timers that must be running in the session's state. Every state needs a timer that ends it. */
function listExpectedTimers({
  state,
  enabled,
  config: { passive },
  colliding,
  negotiated,
}: BgpFsmState): BgpTimerName[] {
  const live: BgpTimerName[] = negotiated === null || negotiated.holdMs === 0 ? [] : ['hold', 'keepalive']
  const other: BgpTimerName[] = colliding === null ? [] : ['collisionHold']
  switch (state) {
    case 'Idle':
      return enabled ? ['idleHold'] : []
    case 'Connect':
      return ['connectRetry']
    case 'Active':
      return passive ? [] : ['connectRetry']
    case 'OpenSent':
      return ['hold', ...other]
    case 'OpenConfirm':
      return [...new Set<BgpTimerName>(['hold', ...live]), ...other]
    case 'Established':
      return [...live, 'sendHold', 'stable', ...other]
  }
}

for (const passive of [false, true]) {
  test(`BGP FSM (${passive ? 'passive' : 'active'}) never leaks a connection and runs the right timers under random events`, () => {
    const reached = new Set<string>()
    for (let seed = 1; seed <= 300; seed++) {
      const random = createSeededRandom(seed)
      const env = new FsmEnvironment()
      let session = createInitialBgpSession({ ...config, passive }, seed % 2 === 0)

      for (let count = 0; count < 200; count++) {
        const event = generateEvent(env, random)
        applyEventToEnvironment(env, event)
        const [next, actions] = stepBgpSession(session, event)
        for (const action of actions) env.execute(action)

        const responses = actions.filter(({ type }) => type === 'adopt' || type === 'refuse')
        assert.equal(responses.length, event.type === 'accepted' ? 1 : 0)
        session = next
        // The `settled` timer expires once per session and is irrelevant afterwards.
        if (session.state === 'Established' && event.type === 'expired' && event.timer === 'stable') {
          env.armed.add('stable')
        }

        assertInvariants(session, env)
        reached.add(`${session.state}${session.colliding === null ? '' : ' and another'}`)
      }
    }

    const all = ['Idle', 'Active', 'OpenSent', 'OpenConfirm', 'Established', ...(passive ? [] : ['Connect'])]
    const two = ['OpenSent and another', 'OpenConfirm and another', 'Established and another']
    assert.deepEqual([...reached].toSorted(), [...all, ...two].toSorted())
  })
}
