// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildRoute, EGRESS } from '../../test/framework/builders/bgp/rib-fixture.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { Rib } from './rib.ts'
import { UpdateSender } from './update-sender.ts'

/** Creates an UpdateSender with a fake socket that accepts a configurable number of messages. */
function createFixture(routes: number) {
  const clock = new SimClock()
  const rib = new Rib({ slicePrefixes: 2 })
  rib.establish('p', EGRESS)
  for (let at = 0; at < routes; at++) {
    rib.set(`s${at}`, [{ peer: 'p', route: buildRoute(`203.0.113.${at}/32`, { communities: [at] }) }])
  }
  const socket = { sent: 0, capacity: Number.POSITIVE_INFINITY, waitingBytes: 0 }
  const pollTimesMs: number[] = []
  let ready = 0
  const sender = new UpdateSender({
    rib,
    peer: 'p',
    clock,
    send: () => ++socket.sent < socket.capacity,
    waitingBytes: () => {
      pollTimesMs.push(clock.monotonicMs())
      return socket.waitingBytes
    },
    onReady: () => ready++,
  })
  const run = (): number => [...sender.run()].length
  return { clock, rib, sender, socket, pollTimesMs, run, isReady: () => ready > 0 }
}

test('UpdateSender sends all pending UPDATEs in one run and yields between them', () => {
  const { sender, socket, run } = createFixture(10)
  assert.equal(sender.isFlushed, false)
  assert.equal(run(), 15)
  assert.deepEqual([socket.sent, sender.isFlushed, run()], [10, true, 0])
})

test('UpdateSender polls a full socket with backoff and resumes below the low-water mark', async () => {
  const { clock, sender, socket, pollTimesMs, run, isReady } = createFixture(10)
  socket.capacity = 4
  socket.waitingBytes = 65_536
  run()
  run()
  assert.deepEqual([socket.sent, sender.isFlushed], [4, false])
  await clock.advance(230)
  assert.deepEqual(pollTimesMs, [5, 15, 35, 75, 125, 175, 225])
  socket.waitingBytes = 32_768
  await clock.advance(50)
  assert.equal(isReady(), false)
  socket.waitingBytes = 32_767
  await clock.advance(50)
  assert.equal(isReady(), true)
  socket.capacity = Number.POSITIVE_INFINITY
  run()
  assert.deepEqual([socket.sent, sender.isFlushed], [10, true])
})

test('UpdateSender sends route changes that were made under TCP backpressure in the next round of BGP UPDATEs', async () => {
  const { rib, sender, socket, run, clock } = createFixture(3)
  socket.capacity = 1
  run()
  rib.set('s0', [])
  socket.capacity = Number.POSITIVE_INFINITY
  await clock.advance(5)
  run()
  assert.deepEqual([socket.sent, sender.isFlushed], [4, true])
})

test('UpdateSender.waitForFlush resolves when everything is sent or the session ends', async () => {
  for (const closesSession of [false, true]) {
    const { sender, socket, run, clock } = createFixture(3)
    socket.capacity = 1
    run()
    const flushed = sender.waitForFlush()
    if (closesSession) sender.close()
    else {
      socket.capacity = Number.POSITIVE_INFINITY
      await clock.advance(5)
      run()
    }
    await flushed
    await sender.waitForFlush()
    assert.deepEqual([socket.sent, clock.pendingTimerCount, run()], [closesSession ? 1 : 3, 0, 0])
  }
})

test('UpdateSender stops sending BGP UPDATEs when the session ends in the middle of a batch', () => {
  const { rib, sender, socket, run } = createFixture(5)
  socket.capacity = 2
  const first = sender.run()
  first.next()
  rib.close('p')
  sender.close()
  sender.close()
  assert.deepEqual([[...first].length, run(), socket.sent], [0, 0, 0])
})
