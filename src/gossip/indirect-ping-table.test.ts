// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IndirectPingTable } from './probe-runner.ts'

const TO = { address: '10.0.0.1', port: 7946 }

function buildRequest(sequence: number, wantsNack = true): { to: typeof TO; sequence: number; wantsNack: boolean } {
  return { to: TO, sequence, wantsNack }
}

test("IndirectPingTable returns an acked indirect gossip ping once, with the requester's sequence number", () => {
  const table = new IndirectPingTable(500)
  table.add(7, buildRequest(1), 0)
  assert.equal(table.ack(8), undefined)
  assert.equal(table.ack(7)?.sequence, 1)
  assert.equal(table.ack(7), undefined)
  assert.equal(table.nextMs(), undefined)
})

test('for an indirect gossip ping, IndirectPingTable sends the requested nack before the timeout and still accepts a later ack', () => {
  const table = new IndirectPingTable(500)
  table.add(7, buildRequest(1), 0)
  table.add(8, buildRequest(2, false), 100)
  table.add(9, buildRequest(3), 200)

  assert.equal(table.nextMs(), 400)
  assert.deepEqual(
    table.expire(399).map(({ sequence }) => sequence),
    [],
  )

  assert.deepEqual(
    table.expire(400).map(({ sequence }) => sequence),
    [1],
  )
  assert.equal(table.ack(7)?.sequence, 1)
  assert.equal(table.nextMs(), 600, "the second request expires when the third one's nack is due")

  assert.deepEqual(
    table.expire(600).map(({ sequence }) => sequence),
    [3],
  )

  assert.deepEqual([table.ack(8), table.nextMs()], [undefined, 700])
  assert.deepEqual([table.expire(700), table.nextMs()], [[], undefined])
})

test('IndirectPingTable holds at most 512 indirect gossip pings and accepts new ones after they expire', () => {
  const table = new IndirectPingTable(500)
  let served = 0
  for (let localSequence = 0; localSequence < 1_000; localSequence++) {
    if (table.add(localSequence, buildRequest(localSequence), 0)) served++
  }
  assert.equal(served, 512)
  table.expire(500)
  assert.ok(table.add(2_000, buildRequest(1), 500))
})

test('IndirectPingTable.clear drops pending indirect gossip pings without sending acks or nacks', () => {
  const table = new IndirectPingTable(500)
  table.add(7, buildRequest(1), 0)
  table.clear()
  assert.deepEqual([table.expire(9_000), table.ack(7)], [[], undefined])
})
