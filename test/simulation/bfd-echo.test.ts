// SPDX-License-Identifier: Apache-2.0
/** Tests the BFD Echo function (RFC 5880 §6.4) between two simulated routers: packet rates and failure detection. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADDRESS_A, ADDRESS_B, buildBfdConfig, killRouter, startBfdPair } from '../framework/fake/bfd-fixture.ts'

const ECHO = { echoMs: 20 }
const NO_ECHO = 'down peer: BFD: no echo packet returned for 60 ms (Echo Function Failed)'

test('BFD slows control packets to one per second and stays Up when both sides enable Echo', async () => {
  const { clock, a, b } = await startBfdPair(buildBfdConfig(ADDRESS_B, ECHO), buildBfdConfig(ADDRESS_A, ECHO))
  const [sentCount, before] = [a.sent.length, a.view.counters]
  await clock.advance(10_000)
  const { counters, echo, detectMs, intervalMs } = a.view
  assert.deepEqual([echo, intervalMs, detectMs], [{ intervalMs: 20, detectMs: 60 }, 1000, 3000])
  assert.ok(a.sent.length - sentCount <= 14, `${a.sent.length - sentCount} control packets in 10 s`)
  const [echoesSent, echoesReceived] = [counters.echoOut - before.echoOut, counters.echoIn - before.echoIn]
  assert.ok(
    echoesSent >= 500 && echoesSent <= 668 && Math.abs(echoesSent - echoesReceived) <= 2,
    `${echoesSent} echoes sent, ${echoesReceived} returned`,
  )
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})

test('BFD sends no Echo packets when only one side enables Echo', async () => {
  const { clock, a, b } = await startBfdPair(buildBfdConfig(ADDRESS_B, ECHO))
  await clock.advance(5000)
  assert.deepEqual(
    [a.view.echo, a.echoes, b.echoes, a.view.detectMs, b.view.remoteTimers?.echoMs],
    [null, 0, 0, 300, 20],
  )
})

test("BFD Echo uses the slower of the two intervals and the sender's detect multiplier", async () => {
  const { a, b } = await startBfdPair(
    buildBfdConfig(ADDRESS_B, { echoMs: 20, detectMult: 7 }),
    buildBfdConfig(ADDRESS_A, { echoMs: 50 }),
  )
  assert.deepEqual(
    [a.view.echo, b.view.echo],
    [
      { intervalMs: 50, detectMs: 350 },
      { intervalMs: 50, detectMs: 150 },
    ],
  )
})

test('multihop BFD sessions send no Echo packets', async () => {
  const { clock, a, b } = await startBfdPair(
    buildBfdConfig(ADDRESS_B, ECHO, { link: null }),
    buildBfdConfig(ADDRESS_A, ECHO, { link: null }),
  )
  await clock.advance(2000)
  assert.deepEqual([a.isUp, a.view.echo, a.echoes, b.echoes], [true, null, 0, 0])
})

test('BFD Echo detects a dead peer long before the control detection time expires', async () => {
  const { clock, network, a, b } = await startBfdPair(buildBfdConfig(ADDRESS_B, ECHO), buildBfdConfig(ADDRESS_A, ECHO))
  await clock.advance(2000)
  killRouter({ clock, network }, b)
  await clock.advance(65)
  assert.deepEqual([a.reports, a.view.diag], [['up peer', NO_ECHO], 'echoFailed'])
})

test('BFD takes both sides Down when only Echo packets are lost, and recovers afterwards', async () => {
  const { clock, a, b } = await startBfdPair(buildBfdConfig(ADDRESS_B, ECHO), buildBfdConfig(ADDRESS_A, ECHO))
  a.dropsEchoes = true
  assert.ok(await clock.runUntil(() => a.isUp === false && b.isUp === false, 200))
  const downReports = [a, b].map(({ reports }) => reports[1] ?? '')
  const signaledDown = 'down peer: BFD: the peer signaled Down (Echo Function Failed)'
  assert.ok(
    downReports.every((end) => end === NO_ECHO || end === signaledDown) && downReports.includes(NO_ECHO),
    downReports.join('; '),
  )
  a.dropsEchoes = false
  await clock.advance(3000)
  assert.deepEqual([a.isUp, b.isUp, a.view.upEvents, a.view.echo !== null], [true, true, 2, true])
})

test('BFD stays Up and keeps the fast control interval if Echo packets never return', async () => {
  const { clock, network, a, b } = await startBfdPair(buildBfdConfig(ADDRESS_B), buildBfdConfig(ADDRESS_A, ECHO))
  b.dropsEchoes = true
  a.configure(buildBfdConfig(ADDRESS_B, ECHO))
  await clock.advance(5000)
  assert.ok(a.echoes > 0)
  const { state, detectMs, intervalMs } = b.view
  assert.deepEqual([state, b.reports, b.events.filter((event) => event === 'bfdNoEcho').length], ['Up', ['up peer'], 1])
  assert.deepEqual([detectMs, intervalMs, a.reports], [300, 100, ['up peer']])
  killRouter({ clock, network }, a)
  await clock.advance(305)
  assert.equal(b.isUp, false)
})

test('BFD stays Up when a profile change enables or disables Echo', async () => {
  const { clock, a, b } = await startBfdPair()
  for (const echoMs of [20, null, 30, null]) {
    a.configure(buildBfdConfig(ADDRESS_B, { echoMs }))
    b.configure(buildBfdConfig(ADDRESS_A, { echoMs }))
    await clock.advance(3000)
    const detectMs = echoMs === null ? 300 : 3000
    assert.deepEqual([a.view.echo?.intervalMs ?? null, a.view.detectMs, b.view.detectMs], [echoMs, detectMs, detectMs])
  }
  assert.deepEqual([a.reports, b.reports], [['up peer'], ['up peer']])
})
