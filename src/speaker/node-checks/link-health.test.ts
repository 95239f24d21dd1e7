// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPool } from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { Finding } from '../../findings/finding.ts'
import { parseIp } from '../../net/ip.ts'
import { startLinkHealthChecks } from './link-health.ts'

const POOLS = [buildPool('v4', '192.0.2.0/24'), buildPool('v6', '2001:db8::/64')]

/** `losses` has the lost pings of each peer. `getAttemptMs` returns when the kernel last tried to resolve the gateway. */
function startChecks(
  losses: readonly number[],
  getAttemptMs: (nowMs: number) => number | null = () => null,
  { pools = POOLS, gateways = ['fe80::1'] } = {},
) {
  const clock = new SimClock()
  const startMs = clock.monotonicMs()
  const reports: (readonly Finding[])[] = []
  startLinkHealthChecks({
    node: 'z',
    listPools: () => pools,
    countPings: () => new Map(losses.map((lost, at) => [`n${at}`, { acked: 1, lost }])),
    listUnresolvedGateways() {
      const nowMs = clock.monotonicMs() - startMs
      const atMs = getAttemptMs(nowMs)
      if (atMs === null) return []
      return gateways.map((text) => ({
        gateway: parseIp(text) ?? assert.fail(),
        link: 'eth0',
        attemptAgeMs: nowMs - atMs,
      }))
    },
    report: (findings) => reports.push(findings),
    clock,
    signal: new AbortController().signal,
  })
  return { clock, reports }
}

for (const { name, losses, expected } of [
  { name: 'no peer', losses: [], expected: /^$/ },
  { name: 'a few losses to the only peer', losses: [5], expected: /^$/ },
  {
    name: 'losses to the only peer',
    losses: [6],
    expected: /^The link of n0 or z loses packets between these nodes\. Packet loss .* "ip -s link"\.$/,
  },
  { name: 'losses to both peers', losses: [3, 9], expected: /^The link of z loses/ },
  { name: 'losses to one of two peers', losses: [15, 2], expected: /^$/ },
  { name: 'losses to three of five peers', losses: [6, 6, 6, 0, 0], expected: /^$/ },
  {
    name: 'one loss each to 12 of 60 peers',
    losses: Array.from({ length: 60 }, (_, at) => Number(at < 12)),
    expected: /of z /,
  },
]) {
  test(`the link health check ${expected.test('') ? 'reports nothing for' : 'reports'} ${name}`, async () => {
    const { clock, reports } = startChecks(losses)
    await clock.advance(20_000)
    assert.match(reports.flatMap((findings) => findings.map(({ message }) => message)).join(), expected)
    assert.ok(reports.length <= 1)
  })
}

for (const { name, getAttemptMs, expected } of [
  { name: 'ignores a gateway that failed to resolve once, at boot', getAttemptMs: () => -10_000, expected: [] },
  {
    name: 'ignores two failures with a success between them',
    getAttemptMs: (ms: number) => (ms % 10_000 === 0 ? ms : null),
    expected: [],
  },
  {
    name: 'reports a gateway that keeps failing',
    getAttemptMs: (ms: number) => ms,
    expected: ['defaultGatewayUnreachable v6'],
  },
  {
    name: 'ends its finding when the gateway resolves',
    getAttemptMs: (ms: number) => (ms < 30_000 ? ms : null),
    expected: ['defaultGatewayUnreachable v6', ''],
  },
  {
    name: 'ends its finding when nothing needs the gateway',
    getAttemptMs: (ms: number) => Math.min(ms, 30_000),
    expected: ['defaultGatewayUnreachable v6', ''],
  },
]) {
  test(`the link health check ${name}`, async () => {
    const { clock, reports } = startChecks([], getAttemptMs)
    await clock.advance(100_000)
    assert.deepEqual(
      reports.map((findings) => findings.map(({ code, pools }) => `${code} ${pools?.join()}`).join()),
      expected,
    )
  })
}

test('the link health check ignores a dead gateway of an IP family that no pool has', async () => {
  const { clock, reports } = startChecks([], (ms) => ms, { pools: POOLS.slice(0, 1) })
  await clock.advance(100_000)
  assert.deepEqual(reports, [])
})

for (const { name, gateways, expected } of [
  {
    name: 'one dead gateway',
    gateways: ['fe80::1'],
    expected:
      'The default gateway fe80::1 on eth0 does not answer ARP/NDP. Replies that take the default route do not reach their clients. Correct the route, or repair the router.',
  },
  {
    name: 'two dead gateways',
    gateways: ['192.0.2.1', 'fe80::1'],
    expected:
      'The default gateways 192.0.2.1 on eth0 and fe80::1 on eth0 do not answer ARP/NDP. Replies that take the default route do not reach their clients. Correct the route, or repair the routers.',
  },
]) {
  test(`the link health check names ${name}`, async () => {
    const { clock, reports } = startChecks([], (ms) => ms, { gateways })
    await clock.advance(100_000)
    assert.equal(reports[0]?.[0]?.message, expected)
  })
}
