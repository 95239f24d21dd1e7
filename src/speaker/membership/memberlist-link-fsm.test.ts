// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  advanceMemberlistLinkState,
  CONNECTED_LINK_STATE,
  type LinkEvent,
  type LinkObservation,
  type LinkState,
} from './memberlist-link-fsm.ts'

const UP: LinkObservation = {
  type: 'observed',
  nowMs: 500,
  hasCarrier: true,
  otherLinks: ['eth1'],
  hasJoined: true,
  hasLivePeer: true,
  lacksBgpSession: false,
}
const DOWN = { ...UP, hasCarrier: false }
const OUTAGE = {
  startMs: 500,
  peers: 'listed',
  hadPeers: true,
  intactLinks: ['eth1'],
  restoredLinks: [],
  withholdsRoutes: false,
} as const
const NO_CARRIER = { ...OUTAGE, phase: 'noCarrier' } as const
const REJOINING = { ...OUTAGE, phase: 'rejoining' } as const
const ISOLATED = { phase: 'isolated' } as const

const CASES: readonly Readonly<{ title: string; from: LinkState; event: LinkEvent; to: LinkState }>[] = [
  { title: 'stays connected with a carrier', from: CONNECTED_LINK_STATE, event: UP, to: CONNECTED_LINK_STATE },
  {
    title: 'stays connected as the last survivor',
    from: CONNECTED_LINK_STATE,
    event: { ...UP, hasLivePeer: false },
    to: CONNECTED_LINK_STATE,
  },
  {
    title: 'ignores a takeover while connected',
    from: CONNECTED_LINK_STATE,
    event: { type: 'takeover' },
    to: CONNECTED_LINK_STATE,
  },
  { title: 'begins an outage when the carrier is lost', from: CONNECTED_LINK_STATE, event: DOWN, to: NO_CARRIER },
  {
    title: 'records that no peer was alive when the carrier was lost',
    from: CONNECTED_LINK_STATE,
    event: { ...DOWN, hasLivePeer: false },
    to: { ...NO_CARRIER, hadPeers: false },
  },
  {
    title: 'presumes live peers before the first join',
    from: CONNECTED_LINK_STATE,
    event: { ...DOWN, hasJoined: false, hasLivePeer: false },
    to: { ...NO_CARRIER, peers: 'announcing' },
  },
  { title: 'rejoins when the carrier returns', from: NO_CARRIER, event: { ...UP, nowMs: 900 }, to: REJOINING },
  {
    title: 'continues the outage when the link flaps',
    from: REJOINING,
    event: { ...DOWN, nowMs: 900 },
    to: NO_CARRIER,
  },
  { title: 'ignores a late rejoin without carrier', from: NO_CARRIER, event: { type: 'rejoined' }, to: NO_CARRIER },
  { title: 'does not time out without carrier', from: NO_CARRIER, event: { type: 'rejoinTimedOut' }, to: NO_CARRIER },
  {
    title: 'records a takeover',
    from: NO_CARRIER,
    event: { type: 'takeover' },
    to: { ...NO_CARRIER, peers: 'announcing' },
  },
  {
    title: 'removes another link from the intact links when it also loses its carrier',
    from: NO_CARRIER,
    event: { ...DOWN, otherLinks: [] },
    to: { ...NO_CARRIER, intactLinks: [] },
  },
  {
    title: 'does not treat a link that returns with the memberlist link as intact',
    from: NO_CARRIER,
    event: { ...UP, otherLinks: ['eth1', 'eth0.7'] },
    to: REJOINING,
  },
  {
    title: 'records a link that returns before the memberlist link',
    from: { ...NO_CARRIER, intactLinks: [] },
    event: DOWN,
    to: { ...NO_CARRIER, intactLinks: [], restoredLinks: ['eth1'] },
  },
  {
    title: 'withholds routes when the last BGP session ends',
    from: NO_CARRIER,
    event: { ...DOWN, lacksBgpSession: true },
    to: { ...NO_CARRIER, withholdsRoutes: true },
  },
  {
    title: 'releases routes to a session on another link',
    from: { ...NO_CARRIER, withholdsRoutes: true },
    event: DOWN,
    to: NO_CARRIER,
  },
  {
    title: 'withholds routes from a session that returns with the carrier',
    from: { ...REJOINING, withholdsRoutes: true },
    event: UP,
    to: { ...REJOINING, withholdsRoutes: true },
  },
  {
    title: 'becomes connected when a peer responds',
    from: REJOINING,
    event: { type: 'rejoined' },
    to: CONNECTED_LINK_STATE,
  },
  {
    title: 'becomes isolated when no peer responds before the timeout',
    from: REJOINING,
    event: { type: 'rejoinTimedOut' },
    to: ISOLATED,
  },
  {
    title: 'connects after the timeout if it was alone before',
    from: { ...REJOINING, hadPeers: false },
    event: { type: 'rejoinTimedOut' },
    to: CONNECTED_LINK_STATE,
  },
  { title: 'stays isolated without a peer', from: ISOLATED, event: { ...UP, hasLivePeer: false }, to: ISOLATED },
  { title: 'leaves isolation when a peer is alive', from: ISOLATED, event: UP, to: CONNECTED_LINK_STATE },
  {
    title: 'remembers the isolation through the next outage',
    from: ISOLATED,
    event: { ...DOWN, hasLivePeer: false },
    to: { ...NO_CARRIER, peers: 'unreachable' },
  },
]
for (const { title, from, event, to } of CASES) {
  test(`the speaker's state machine for carrier loss and recovery (advanceMemberlistLinkState) ${title}`, () =>
    assert.deepEqual(advanceMemberlistLinkState(from, event), to))
}
