// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { RouterDiscoveryMessage } from '../net/router-advertisement.ts'
import { RouterDiscoverySession } from './router-discovery-session.ts'

const FRR: RouterDiscoveryMessage = { type: 'advertisement', lifetimeS: 30, linkLayer: null }
const SOLICITATION: RouterDiscoveryMessage = { type: 'solicitation', linkLayer: null }

function setUp(random = 0) {
  const clock = new SimClock()
  const sent: string[] = []
  const changes: string[] = []
  const link = new RouterDiscoverySession({
    clock,
    random: () => random,
    send: (type) => sent.push(`${type === 'advertisement' ? 'A' : 'S'}${clock.monotonicMs() / 1000}`),
    onChange: () => changes.push(link.neighbors.join(' ')),
  })
  return { clock, link, changes, sent: () => sent.splice(0).join(' ') }
}

test('IPv6 router discovery sends three initial advertisements and solicitations, then advertises every 10 s and solicits every 3 s', async () => {
  const { clock, sent, changes } = setUp()
  assert.equal(sent(), 'A0 S0')
  await clock.advance(25_000)
  assert.equal(sent(), 'A1 S1 A2 S2 S5 S8 S11 A12 S14 S17 S20 A22 S23')
  assert.deepEqual(changes, [])
})

test('IPv6 router discovery shortens the router advertisement interval by up to a quarter as jitter', async () => {
  const { clock, sent } = setUp(0.999)
  await clock.advance(18_000)
  assert.match(sent().replaceAll(/S\S+ ?/g, ''), /A2 A9\.50\d+ A17\.0\d+ ?$/)
})

test('IPv6 router discovery records a new router, advertises to it immediately, and stops soliciting', async () => {
  const { clock, link, sent, changes } = setUp()
  await clock.advance(5000)
  sent()
  link.handleMessage('fe80::1', FRR)
  assert.deepEqual([changes, sent()], [['fe80::1'], 'A5'])
  for (let round = 0; round < 6; round++) {
    await clock.advance(10_000)
    link.handleMessage('fe80::1', FRR)
  }
  assert.deepEqual(changes, ['fe80::1'])
  assert.doesNotMatch(sent(), /S/)
})

test('IPv6 router discovery delays its reply to a new router until 1 s after its previous router advertisement', async () => {
  const { clock, link, sent } = setUp()
  await clock.advance(12_400)
  sent()
  link.handleMessage('fe80::1', FRR)
  assert.equal(sent(), '')
  await clock.advance(2000)
  assert.equal(sent(), 'A13')
})

test('IPv6 router discovery replies to a flood of router solicitations at most once per second', async () => {
  const { clock, link, sent } = setUp()
  await clock.advance(5000)
  sent()
  for (let i = 0; i < 3000; i++) {
    link.handleMessage('fe80::2', SOLICITATION)
    await clock.advance(1)
  }
  assert.equal(sent(), 'A5 A6 A7 A8 S8')
  assert.deepEqual(link.neighbors, [])
})

/** An advertisement from a router: its time, sender and router lifetime. */
type ReceivedAdvertisement = readonly [atS: number, router: string, lifetimeS?: number]

const FULL: readonly ReceivedAdvertisement[] = ['a', 'b', 'c', 'd'].map((router) => [0, router])
const CASES: Readonly<{
  name: string
  advertisements: readonly ReceivedAdvertisement[]
  expected: readonly string[]
}>[] = [
  { name: 'records a router that advertises a lifetime of 0', advertisements: [[0, 'a', 0]], expected: ['a'] },
  {
    name: 'keeps a router despite a forged lifetime of 1 s',
    advertisements: [
      [0, 'a'],
      [1, 'a', 1],
      [9, 'b'],
    ],
    expected: ['a', 'a b'],
  },
  {
    name: 'ignores a fifth router while the other four are active',
    advertisements: [...FULL, [29, 'e']],
    expected: ['a', 'a b', 'a b c', 'a b c d'],
  },
  {
    name: 'replaces a stale router with a fifth one',
    advertisements: [...FULL, [20, 'a'], [30, 'e']],
    expected: ['a', 'a b', 'a b c', 'a b c d', 'a c d e'],
  },
  {
    name: 'tracks only four of 10,000 routers',
    advertisements: Array.from({ length: 10_000 }, (_, at): ReceivedAdvertisement => [at / 1000, `${at}`]),
    expected: ['0', '0 1', '0 1 2', '0 1 2 3'],
  },
]
for (const { name, advertisements, expected } of CASES) {
  test(`IPv6 router discovery for unnumbered BGP ${name}`, async () => {
    const { clock, link, changes } = setUp()
    for (const [atS, router, lifetimeS = 1800] of advertisements) {
      await clock.advance(1000 * atS - clock.monotonicMs())
      link.handleMessage(router, { ...FRR, lifetimeS })
    }
    await clock.advance(1_000_000)
    assert.deepEqual(changes, expected)
  })
}

test('IPv6 router discovery sends nothing after its session is closed', async () => {
  const { clock, link, sent } = setUp()
  sent()
  link.close()
  await clock.advance(60_000)
  assert.deepEqual([sent(), clock.pendingTimerCount], ['', 0])
})
