// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { Node } from '../../model/node/node.ts'
import { BgpDrainController, getNodeDrainReason, type NodeDrainReason } from './graceful-shutdown.ts'

const makeNode = (fields: Partial<Node> = {}): Node => ({
  name: 'n1',
  labels: {},
  addresses: [],
  networkUnavailable: false,
  isUnreachable: false,
  isNotReady: false,
  outOfService: false,
  excluded: false,
  leaving: null,
  drain: null,
  failbackRequest: null,
  cordoned: false,
  ...fields,
})
const DEFAULTS = { ignoreExcludeLabel: false, noReplacementPod: false, drainOnCordon: false }
const IGNORE_LABEL = { ...DEFAULTS, ignoreExcludeLabel: true }
const NO_REPLACEMENT_POD = { ...DEFAULTS, noReplacementPod: true }

const REASONS: readonly Readonly<{
  name: string
  input: Node | undefined
  settings: typeof DEFAULTS
  code: NodeDrainReason['code'] | null
}>[] = [
  { name: 'an ordinary node', input: makeNode(), settings: DEFAULTS, code: null },
  { name: 'null for an unknown Node', input: undefined, settings: DEFAULTS, code: null },
  {
    name: 'null for a Node whose network is unavailable',
    input: makeNode({ networkUnavailable: true }),
    settings: DEFAULTS,
    code: null,
  },
  {
    name: 'nodeBeingDeleted for a Node that is being deleted',
    input: makeNode({ leaving: 'deleted' }),
    settings: DEFAULTS,
    code: 'nodeBeingDeleted',
  },
  {
    name: 'nodeShuttingDown for a Node that is shutting down',
    input: makeNode({ leaving: 'shuttingDown', excluded: true }),
    settings: DEFAULTS,
    code: 'nodeShuttingDown',
  },
  {
    name: 'nodeLabeledExcludeBalancers for a Node with the exclude label',
    input: makeNode({ excluded: true }),
    settings: DEFAULTS,
    code: 'nodeLabeledExcludeBalancers',
  },
  {
    name: 'null if the exclude label is ignored',
    input: makeNode({ excluded: true }),
    settings: IGNORE_LABEL,
    code: null,
  },
  {
    name: 'nodeBeingDeleted even if the exclude label is ignored',
    input: makeNode({ excluded: true, leaving: 'deleted' }),
    settings: IGNORE_LABEL,
    code: 'nodeBeingDeleted',
  },
  {
    name: 'nodeDrained for a Node with the drain annotation',
    input: makeNode({ drain: 'new kernel' }),
    settings: DEFAULTS,
    code: 'nodeDrained',
  },
  {
    name: 'nodeDrained for an empty drain annotation on a Node with the exclude label',
    input: makeNode({ drain: '', excluded: true }),
    settings: DEFAULTS,
    code: 'nodeDrained',
  },
  { name: 'null for a cordoned Node by default', input: makeNode({ cordoned: true }), settings: DEFAULTS, code: null },
  {
    name: 'nodeDrained for a cordoned Node with --drain-on-cordon',
    input: makeNode({ cordoned: true }),
    settings: { ...DEFAULTS, drainOnCordon: true },
    code: 'nodeDrained',
  },
  {
    name: 'noReplacementPod if no Pod replaces the speaker',
    input: makeNode(),
    settings: NO_REPLACEMENT_POD,
    code: 'noReplacementPod',
  },
  {
    name: 'noReplacementPod even for an unknown Node',
    input: undefined,
    settings: NO_REPLACEMENT_POD,
    code: 'noReplacementPod',
  },
]
for (const { name, input, settings, code } of REASONS) {
  test(`as the reason to drain a node's BGP routes, getNodeDrainReason returns ${name}`, () => {
    const leaving = getNodeDrainReason(input, settings)
    assert.equal(leaving?.code ?? null, code)
    if (code?.startsWith('node')) assert.match(leaving?.message ?? '', /^node n1 is /)
  })
}

const NODE_DELETED: NodeDrainReason = { code: 'nodeBeingDeleted', message: 'node n1 is being deleted' }
const NODE_SHUTTING_DOWN: NodeDrainReason = { code: 'nodeShuttingDown', message: 'node n1 is shutting down' }

function start(drainMs: number) {
  const clock = new SimClock()
  const transitions: string[] = []
  const drain = new BgpDrainController({
    clock,
    drainMs,
    onChange: (state) => transitions.push(`${clock.monotonicMs()} ${state.phase}`),
  })
  return { clock, transitions, drain }
}

test('BgpDrainController drains a leaving node and withdraws its routes after the drain time', async () => {
  const { clock, transitions, drain } = start(3000)
  drain.update(null)
  await clock.advance(1000)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'serving' }, null])
  drain.update(NODE_DELETED)
  assert.deepEqual(drain.state, { phase: 'draining', leaving: NODE_DELETED, sinceMs: 1000 })
  await clock.advance(2999)
  assert.deepEqual([drain.state.phase, drain.remainingMs], ['draining', 1])
  await clock.advance(1)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'left', leaving: NODE_DELETED, announced: true }, 0])
  assert.deepEqual(transitions, ['1000 draining', '4000 left'])
})

test('BgpDrainController does not restart the drain timer when the reason for the drain is repeated or changes', async () => {
  const { clock, transitions, drain } = start(3000)
  drain.update(NODE_DELETED)
  await clock.advance(2000)
  drain.update({ ...NODE_DELETED })
  drain.update(NODE_SHUTTING_DOWN)
  assert.deepEqual(drain.state, { phase: 'draining', leaving: NODE_SHUTTING_DOWN, sinceMs: 0 })
  await clock.advance(1000)
  drain.update(NODE_DELETED)
  assert.deepEqual(drain.state, { phase: 'left', leaving: NODE_DELETED, announced: true })
  assert.deepEqual(transitions, ['0 draining', '3000 left'])
})

test('BgpDrainController cancels a BGP drain when its cause disappears, both before and after the routes are withdrawn', async () => {
  const { clock, transitions, drain } = start(3000)
  drain.update(NODE_DELETED)
  await clock.advance(1000)
  drain.update(null)
  await clock.advance(10_000)
  assert.deepEqual(transitions, ['0 draining', '1000 serving'])
  drain.update(NODE_DELETED)
  await clock.advance(5000)
  drain.update(null)
  drain.update(null)
  assert.deepEqual(transitions.slice(2), ['11000 draining', '14000 left', '16000 serving'])
  assert.equal(clock.pendingTimerCount, 0)
})

test("BgpDrainController withdraws the node's routes immediately if the drain time is 0", () => {
  const { clock, transitions, drain } = start(0)
  drain.update(NODE_DELETED)
  assert.deepEqual([drain.state, drain.remainingMs], [{ phase: 'left', leaving: NODE_DELETED, announced: true }, 0])
  drain.update(null)
  assert.deepEqual(transitions, ['0 left', '0 serving'])
  assert.equal(clock.pendingTimerCount, 0)
})

test('BgpDrainController skips draining for a node that has announced nothing', () => {
  const { clock, transitions, drain } = start(3000)
  drain.update(NODE_DELETED, { announced: false })
  assert.deepEqual(transitions, ['0 left'])
  assert.equal(clock.pendingTimerCount, 0)
})

test('BgpDrainController makes no state transition after it is stopped', async () => {
  const { clock, transitions, drain } = start(3000)
  drain.update(NODE_DELETED)
  drain.stop()
  await clock.advance(5000)
  assert.deepEqual(transitions, ['0 draining'])
})

test('BgpDrainController allows its onChange callback to call update re-entrantly', async () => {
  const clock = new SimClock()
  const transitions: string[] = []
  const drain: BgpDrainController = new BgpDrainController({
    clock,
    drainMs: 3000,
    onChange: ({ phase }) => {
      transitions.push(phase)
      if (phase === 'draining') drain.update(null)
    },
  })
  drain.update(NODE_DELETED)
  await clock.advance(5000)
  assert.deepEqual([transitions, drain.state.phase, clock.pendingTimerCount], [['draining', 'serving'], 'serving', 0])
})
