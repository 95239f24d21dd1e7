// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { MemberlistCounters, MemberView } from '../../gossip/memberlist.ts'
import { GOSSIP_DROP_REASONS } from '../../gossip/messages.ts'
import { createLog } from '../../lib/log.ts'
import { createZeroCounters } from '../../lib/metric-types.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import { MemberlistJoinLoop } from './join-loop.ts'

const JOIN_TIMEOUT_MS = 10_000
const COUNTERS: MemberlistCounters = {
  drops: createZeroCounters(GOSSIP_DROP_REASONS),
  sent: 0,
  received: 0,
  healthScore: 0,
  queued: 0,
  unapplied: 0,
}
const peers = Array.from({ length: 40 }, (_, at): SocketAddress => ({ address: `10.0.0.${at + 10}`, port: 7946 }))

test('MemberlistJoinLoop contacts 40 unresponsive speakers within two seconds, so that they do not block live ones', async () => {
  const clock = new SimClock()
  const attempts: { atMs: number; address: string }[] = []
  const joinLoop = new MemberlistJoinLoop({
    node: 'new',
    clock,
    log: createLog('none'),
    discovery: { listPeers: async () => peers },
    onDiscovered: () => {},
    gossip: {
      members: () => [],
      counters: (): MemberlistCounters => assert.fail('counters must not be read while joins are pending'),
      join: (batch) => {
        for (const { address } of batch) attempts.push({ atMs: clock.monotonicMs(), address })
        return new Promise((resolve) => clock.after(JOIN_TIMEOUT_MS, () => resolve(0)))
      },
    },
  })

  const startMs = clock.monotonicMs()
  void joinLoop.run()
  await clock.advance(2000)
  joinLoop.stop()

  assert.equal(new Set(attempts.map(({ address }) => address)).size, peers.length)
  assert.deepEqual(
    [...new Set(attempts.map(({ atMs }) => atMs - startMs))],
    [0, 250, 500, 750, 1000],
    'speakers must be contacted in batches',
  )
})

test('MemberlistJoinLoop does not miss a speaker that is a member at another address than the discovered one', async () => {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the join loop reads only these fields
  const moved = { name: 'b', address: '10.0.0.22', port: 7946, state: 'alive' } as MemberView
  const joinLoop = new MemberlistJoinLoop({
    node: 'a',
    clock: new SimClock(),
    log: createLog('none'),
    discovery: {
      listPeers: async () => ['b', 'c'].map((node, at) => ({ node, address: `10.0.0.${at + 2}`, port: 7946 })),
    },
    onDiscovered: () => {},
    gossip: {
      members: () => [moved],
      counters: () => COUNTERS,
      join: async (batch) => batch.length,
    },
  })
  await joinLoop.run()
  joinLoop.stop()
  assert.deepEqual(joinLoop.listMissing(), ['10.0.0.3'])
})

test('MemberlistJoinLoop does not blame the key for a missing speaker if all answered after the last unreadable message', async () => {
  let answerCount = 1
  const joinLoop = new MemberlistJoinLoop({
    node: 'a',
    clock: new SimClock(),
    log: createLog('none'),
    discovery: { listPeers: async () => peers.slice(0, 1) },
    onDiscovered: () => {},
    gossip: {
      members: () => [],
      counters: () => ({ ...COUNTERS, drops: { ...COUNTERS.drops, notDecrypted: 3 } }),
      join: async () => answerCount,
    },
  })
  await joinLoop.run()

  answerCount = 0
  await joinLoop.run()
  joinLoop.stop()

  assert.equal(joinLoop.hasKeyMismatch, false)
})
