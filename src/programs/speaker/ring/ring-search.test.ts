// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { GossipCounters } from '../../../gossip/session.ts'
import { createLog } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { RingSearch } from './ring-search.ts'

const NO_ANSWER_MS = 10_000
const places = Array.from({ length: 40 }, (_, at): SocketAddress => ({ address: `10.0.0.${at + 10}`, port: 7946 }))

test('MemberlistJoinLoop contacts 40 unresponsive speakers within two seconds, so that they do not block live ones', async () => {
  const clock = new SimClock()
  const asked: { atMs: number; place: string }[] = []
  const search = new RingSearch({
    node: 'new',
    clock,
    log: createLog('none'),
    discovery: { peers: async () => places },
    onPlaces: () => {},
    gossip: {
      members: () => [],
      counters: (): GossipCounters => assert.fail('counters must not be read while joins are pending'),
      join: (few) => {
        for (const { address } of few) asked.push({ atMs: clock.monotonicMs(), place: address })
        return new Promise((resolve) => clock.after(NO_ANSWER_MS, () => resolve(0)))
      },
    },
  })
  const startMs = clock.monotonicMs()
  void search.run()
  await clock.advance(2000)
  search.stop()
  assert.equal(new Set(asked.map(({ place }) => place)).size, places.length)
  assert.deepEqual(
    [...new Set(asked.map(({ atMs }) => atMs - startMs))],
    [0, 250, 500, 750, 1000],
    'speakers must be contacted in batches',
  )
})
