// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { Node } from '../../../model/node.ts'
import { Drain, type Leaving, leavingOf } from './leaving.ts'

const node = (fields: Partial<Node> = {}): Node => ({
  name: 'n1',
  labels: {},
  addresses: [],
  networkUnavailable: false,
  isLost: false,
  outOfService: false,
  excluded: false,
  leaving: null,
  drain: null,
  settle: null,
  cordoned: false,
  ...fields,
})
const NOTHING = { ignoreExcludeLabel: false, daemonSetDeleted: false, drainOnCordon: false }
const IGNORING = { ...NOTHING, ignoreExcludeLabel: true }
const DELETED = { ...NOTHING, daemonSetDeleted: true }

const REASONS: readonly (readonly [string, Node | undefined, typeof NOTHING, Leaving['code'] | null])[] = [
  ['nothing', node(), NOTHING, null],
  ['null for an unknown Node', undefined, NOTHING, null],
  ['null for a Node whose network is unavailable', node({ networkUnavailable: true }), NOTHING, null],
  ['nodeBeingDeleted for a Node that is being deleted', node({ leaving: 'deleted' }), NOTHING, 'nodeBeingDeleted'],
  [
    'nodeShuttingDown for a Node that is shutting down',
    node({ leaving: 'shuttingDown', excluded: true }),
    NOTHING,
    'nodeShuttingDown',
  ],
  [
    'nodeLabeledExcludeBalancers for a Node with the exclude label',
    node({ excluded: true }),
    NOTHING,
    'nodeLabeledExcludeBalancers',
  ],
  ['null if the exclude label is ignored', node({ excluded: true }), IGNORING, null],
  [
    'nodeBeingDeleted even if the exclude label is ignored',
    node({ excluded: true, leaving: 'deleted' }),
    IGNORING,
    'nodeBeingDeleted',
  ],
  ['nodeDrained for a Node with the drain annotation', node({ drain: 'new kernel' }), NOTHING, 'nodeDrained'],
  [
    'nodeDrained for an empty drain annotation on a Node with the exclude label',
    node({ drain: '', excluded: true }),
    NOTHING,
    'nodeDrained',
  ],
  ['null for a cordoned Node by default', node({ cordoned: true }), NOTHING, null],
  [
    'nodeDrained for a cordoned Node with --drain-on-cordon',
    node({ cordoned: true }),
    { ...NOTHING, drainOnCordon: true },
    'nodeDrained',
  ],
  ['daemonSetDeleted if the DaemonSet is deleted', node(), DELETED, 'daemonSetDeleted'],
  ['daemonSetDeleted even for an unknown Node', undefined, DELETED, 'daemonSetDeleted'],
]
for (const [name, given, said, code] of REASONS) {
  test(`getNodeDrainReason returns ${name}`, () => {
    const leaving = leavingOf(given, said)
    assert.equal(leaving?.code ?? null, code)
    if (code?.startsWith('node')) assert.match(leaving?.message ?? '', /^node n1 is /)
  })
}

const GOES: Leaving = { code: 'nodeBeingDeleted', message: 'node n1 is being deleted' }
const SHUTS: Leaving = { code: 'nodeShuttingDown', message: 'node n1 is shutting down' }

function start(drainMs: number) {
  const clock = new SimClock()
  const seen: string[] = []
  const drain = new Drain({ clock, drainMs, onChange: (state) => seen.push(`${clock.monotonicMs()} ${state.phase}`) })
  return { clock, seen, drain }
}

test('BgpDrainController drains a leaving node and withdraws its routes after the drain time', async () => {
  const { clock, seen, drain } = start(3000)
  drain.update(null)
  await clock.advance(1000)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'stays' }, null])
  drain.update(GOES)
  assert.deepEqual(drain.state, { phase: 'draining', leaving: GOES, sinceMs: 1000 })
  await clock.advance(2999)
  assert.deepEqual([drain.state.phase, drain.remainingMs], ['draining', 1])
  await clock.advance(1)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'left', leaving: GOES, announced: true }, 0])
  assert.deepEqual(seen, ['1000 draining', '4000 left'])
})

test('BgpDrainController does not restart the timer for a repeated or changed reason', async () => {
  const { clock, seen, drain } = start(3000)
  drain.update(GOES)
  await clock.advance(2000)
  drain.update({ ...GOES })
  drain.update(SHUTS)
  assert.deepEqual(drain.state, { phase: 'draining', leaving: SHUTS, sinceMs: 0 })
  await clock.advance(1000)
  drain.update(GOES)
  assert.deepEqual(drain.state, { phase: 'left', leaving: GOES, announced: true })
  assert.deepEqual(seen, ['0 draining', '3000 left'])
})

test('BgpDrainController cancels the drain when the reason clears, before or after the withdrawal', async () => {
  const { clock, seen, drain } = start(3000)
  drain.update(GOES)
  await clock.advance(1000)
  drain.update(null)
  await clock.advance(10_000)
  assert.deepEqual(seen, ['0 draining', '1000 stays'])
  drain.update(GOES)
  await clock.advance(5000)
  drain.update(null)
  drain.update(null)
  assert.deepEqual(seen.slice(2), ['11000 draining', '14000 left', '16000 stays'])
  assert.equal(clock.waiting, 0)
})

test('BgpDrainController withdraws immediately if the drain time is 0', () => {
  const { clock, seen, drain } = start(0)
  drain.update(GOES)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'left', leaving: GOES, announced: true }, 0])
  drain.update(null)
  assert.deepEqual(seen, ['0 left', '0 stays'])
  assert.equal(clock.waiting, 0)
})

test('BgpDrainController skips draining for a node that has announced nothing', () => {
  const { clock, seen, drain } = start(3000)
  drain.update(GOES, { announced: false })
  assert.deepEqual(seen, ['0 left'])
  assert.equal(clock.waiting, 0)
})

test('BgpDrainController makes no transition after stop', async () => {
  const { clock, seen, drain } = start(3000)
  drain.update(GOES)
  drain.stop()
  await clock.advance(5000)
  assert.deepEqual(seen, ['0 draining'])
})

test('BgpDrainController allows onChange to call update re-entrantly', async () => {
  const clock = new SimClock()
  const seen: string[] = []
  const drain: Drain = new Drain({
    clock,
    drainMs: 3000,
    onChange: ({ phase }) => {
      seen.push(phase)
      if (phase === 'draining') drain.update(null)
    },
  })
  drain.update(GOES)
  await clock.advance(5000)
  assert.deepEqual([seen, drain.state.phase, clock.waiting], [['draining', 'stays'], 'stays', 0])
})
