// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceLifecycle,
  INITIAL_LIFECYCLE,
  type LifecycleEffect,
  type LifecycleEvent,
  type LifecycleState,
} from './lifecycle-fsm.ts'

const SYNCING = INITIAL_LIFECYCLE
const JOINING: LifecycleState = { ...SYNCING, phase: 'joining' }
const JOINED: LifecycleState = { ...SYNCING, phase: 'running' }
const ANNOUNCING: LifecycleState = { ...JOINED, pendingProtocols: [] }
const STOPPING: LifecycleState = { ...SYNCING, phase: 'stopping' }
const RESYNCING = { recovery: 'resyncing', pauseCount: 1 } as const
const REPLANNING = { recovery: 'replanning', pauseCount: 1 } as const
const PLANNED = { type: 'planned', configuredProtocols: ['layer2', 'bgp'], isResponderSuspended: false } as const
const PLANNED_WHILE_SUSPENDED = { ...PLANNED, isResponderSuspended: true }

type Case = Readonly<{
  title: string
  from: LifecycleState
  event: LifecycleEvent
  /** The state fields that are expected to change. Defaults to none. */
  changes?: Partial<LifecycleState>
  /** The expected effects. Defaults to none. */
  effects?: readonly LifecycleEffect[]
}>

const CASES: readonly Case[] = [
  {
    title: 'starts joining after the initial sync',
    from: SYNCING,
    event: { type: 'synced' },
    changes: { phase: 'joining' },
  },
  {
    title: 'starts running after the memberlist join',
    from: JOINING,
    event: { type: 'joined' },
    changes: { phase: 'running' },
  },
  { title: 'ignores a join before the initial sync', from: SYNCING, event: { type: 'joined' } },
  { title: 'ignores a sync while running', from: ANNOUNCING, event: { type: 'synced' } },
  { title: 'starts no protocol while syncing', from: SYNCING, event: PLANNED },
  { title: 'starts no protocol while joining', from: JOINING, event: PLANNED },
  {
    title: 'starts both protocols after the first plan that follows the join',
    from: JOINED,
    event: PLANNED,
    changes: { pendingProtocols: [] },
    effects: ['startBgp', 'startLayer2'],
  },
  { title: 'does not start a protocol twice', from: ANNOUNCING, event: PLANNED },
  {
    title: 'starts no protocol without a valid configuration',
    from: JOINED,
    event: { ...PLANNED, configuredProtocols: [] },
  },
  {
    title: 'starts Layer 2 while the BGP configuration is invalid',
    from: JOINED,
    event: { ...PLANNED, configuredProtocols: ['layer2'] },
    changes: { pendingProtocols: ['bgp'] },
    effects: ['startLayer2'],
  },
  {
    title: 'starts BGP once its configuration becomes valid',
    from: { ...JOINED, pendingProtocols: ['bgp'] },
    event: PLANNED,
    changes: { pendingProtocols: [] },
    effects: ['startBgp'],
  },
  {
    title: 'starts only BGP while the responder is suspended',
    from: { ...JOINED, ...RESYNCING },
    event: PLANNED_WHILE_SUSPENDED,
    changes: { pendingProtocols: ['layer2'] },
    effects: ['startBgp'],
  },
  {
    title: 'starts Layer 2 during a resync if the pause did not suspend the responder',
    from: { ...JOINED, ...RESYNCING },
    event: PLANNED,
    changes: { pendingProtocols: [] },
    effects: ['startBgp', 'startLayer2'],
  },
  { title: 'begins a resync after a pause', from: ANNOUNCING, event: { type: 'paused' }, changes: RESYNCING },
  {
    title: 'begins a resync after a pause during startup',
    from: SYNCING,
    event: { type: 'paused' },
    changes: RESYNCING,
  },
  {
    title: 'keeps the responder suspended until the resync completes',
    from: { ...ANNOUNCING, ...RESYNCING },
    event: PLANNED_WHILE_SUSPENDED,
  },
  {
    title: 'replans all Services after the resync',
    from: { ...ANNOUNCING, ...RESYNCING },
    event: { type: 'resynced', pauseCount: 1 },
    changes: REPLANNING,
    effects: ['replanAll'],
  },
  {
    title: 'ignores a resync that began before the latest pause',
    from: { ...ANNOUNCING, ...RESYNCING, pauseCount: 2 },
    event: { type: 'resynced', pauseCount: 1 },
  },
  { title: 'ignores a resync outside a recovery', from: ANNOUNCING, event: { type: 'resynced', pauseCount: 0 } },
  {
    title: 'restarts the recovery after a pause during replanning',
    from: { ...ANNOUNCING, ...REPLANNING },
    event: { type: 'paused' },
    changes: { recovery: 'resyncing', pauseCount: 2 },
  },
  {
    title: 'resumes the responder after replanning',
    from: { ...ANNOUNCING, ...REPLANNING },
    event: PLANNED_WHILE_SUSPENDED,
    changes: { recovery: 'none' },
    effects: ['resumeResponder'],
  },
  {
    title: 'resumes the responder before it starts Layer 2',
    from: { ...JOINED, ...REPLANNING, pendingProtocols: ['layer2'] },
    event: PLANNED_WHILE_SUSPENDED,
    changes: { recovery: 'none', pendingProtocols: [] },
    effects: ['resumeResponder', 'startLayer2'],
  },
  {
    title: 'resumes the responder but starts no protocol while joining',
    from: { ...JOINING, ...REPLANNING },
    event: PLANNED_WHILE_SUSPENDED,
    changes: { recovery: 'none' },
    effects: ['resumeResponder'],
  },
  { title: 'stops while syncing', from: SYNCING, event: { type: 'stop' }, changes: { phase: 'stopping' } },
  { title: 'stops while announcing', from: ANNOUNCING, event: { type: 'stop' }, changes: { phase: 'stopping' } },
  { title: 'ignores a join that completes after the stop', from: STOPPING, event: { type: 'joined' } },
  {
    title: 'ignores a resync that completes after the stop',
    from: { ...STOPPING, ...RESYNCING },
    event: { type: 'resynced', pauseCount: 1 },
  },
  {
    title: 'does not resume the responder after the stop',
    from: { ...STOPPING, ...REPLANNING },
    event: PLANNED_WHILE_SUSPENDED,
  },
]

for (const { title, from, event, changes, effects = [] } of CASES) {
  test(`the speaker's lifecycle state machine (advanceLifecycle) ${title}`, () => {
    assert.deepEqual(advanceLifecycle(from, event), { state: { ...from, ...changes }, effects })
  })
}
