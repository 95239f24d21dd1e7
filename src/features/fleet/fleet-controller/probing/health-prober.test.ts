// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import type { HealthCheckConfig } from '../../policy/global-service.ts'
import {
  MAX_CONCURRENT_PROBES,
  MemberHealthProber,
  MIN_CONCURRENT_PROBES_PER_TENANT,
  type ProbedMember,
} from './health-prober.ts'

const CHECK: HealthCheckConfig = {
  probe: { type: 'tcp', port: null },
  intervalMs: 5000,
  timeoutMs: 1000,
  successThreshold: 2,
  failureThreshold: 3,
}
/** An invalid probe address. No connection is opened, so the probe fails immediately in simulated time. */
const INVALID_ADDRESS = 'nowhere'

function buildMembers(count: number, check: HealthCheckConfig = CHECK): Map<string, ProbedMember> {
  return new Map(
    Array.from({ length: count }, (_, index) => [
      `member-${index}`,
      { check, probeAddresses: [INVALID_ADDRESS], tenant: '' },
    ]),
  )
}

function createFixture() {
  const clock = new SimClock()
  const changes: { key: string; atMs: number }[] = []
  const onChange = (key: string) => void changes.push({ key, atMs: clock.monotonicMs() })
  return { clock, changes, prober: new MemberHealthProber({ clock, random: () => 0.3, onChange }) }
}

for (const count of [10, 100, 2000]) {
  test(`MemberHealthProber spreads the first probes of ${count} members evenly over the interval`, async () => {
    const { clock, changes, prober } = createFixture()
    prober.set(buildMembers(count))
    await clock.advance(5050)
    assert.equal(changes.length, count)
    const tenths = Array.from({ length: 10 }, (_, index) =>
      changes.filter(({ atMs }) => Math.floor(atMs / 505) === index),
    )
    for (const tenth of tenths) {
      const share = tenth.length / (count / 10)
      assert.ok(share > 0 && share <= 2 && (count < 2000 || (share > 0.8 && share < 1.2)), `${tenth.length}`)
    }
    prober.close()
    assert.equal(clock.pendingTimerCount, 0)
  })
}

test('MemberHealthProber marks a member down after three failed probes, one interval apart', async () => {
  const { clock, changes, prober } = createFixture()
  prober.set(buildMembers(1))
  await clock.advance(20_000)
  const [first = 0, down = 0, ...more] = changes.map(({ atMs }) => atMs)
  assert.deepEqual(more, [])
  assert.equal(down - first, 10_000)
  const { health, reason } = prober.getHistory('member-0') ?? {}
  assert.deepEqual(
    { health, reason },
    { health: 'down', reason: `'${INVALID_ADDRESS}' is not an IP address with a port` },
  )
})

test('MemberHealthProber probes a cluster with a 1 h interval within seconds after it is added, and after the interval is shortened', async () => {
  const { clock, changes, prober } = createFixture()
  prober.set(buildMembers(3, { ...CHECK, intervalMs: 3_600_000 }))
  await clock.advance(5050)
  assert.equal(changes.length, 3)
  prober.set(buildMembers(3))
  await clock.advance(10_050)
  assert.deepEqual(
    [...buildMembers(3).keys()].map((key) => prober.getHistory(key)?.health),
    ['down', 'down', 'down'],
  )
})

test('MemberHealthProber keeps the health history of the remaining members of a GlobalService and drops that of removed members', async () => {
  const { clock, prober } = createFixture()
  prober.set(buildMembers(2))
  await clock.advance(20_000)
  const before = prober.getHistory('member-0')
  prober.set(
    new Map([...buildMembers(1), ['member-1', { check: CHECK, probeAddresses: [], tenant: '' }], ...buildMembers(0)]),
  )
  assert.equal(prober.getHistory('member-0'), before)
  assert.equal(prober.getHistory('member-1'), undefined)
})

for (const attackers of [1, 20]) {
  test(`MemberHealthProber does not delay a tenant's probes while those of ${attackers} other tenants hang`, async () => {
    const clock = new SimClock()
    const started = { hanging: 0, healthy: 0 }
    const prober = new MemberHealthProber({
      clock,
      random: () => 0.3,
      onChange() {},
      probe(address, _check, onEnd) {
        if (address === INVALID_ADDRESS) {
          started.hanging++
          return
        }
        started.healthy++
        onEnd({ reason: '', isUnresponsive: false })
      },
    })

    const hanging = [...buildMembers(1500)].map(
      ([key, one], index) => [key, { ...one, tenant: `/${index % attackers}` }] as const,
    )
    prober.set(new Map(hanging))
    await clock.advance(5050)

    prober.set(
      new Map<string, ProbedMember>([
        ...hanging,
        ['victim', { check: CHECK, probeAddresses: ['healthy'], tenant: 'bank/a' }],
      ]),
    )
    await clock.advance(15_050)

    assert.ok(started.healthy >= 3, `${started.healthy} probes in three intervals`)
    assert.ok(started.hanging <= MAX_CONCURRENT_PROBES + attackers * MIN_CONCURRENT_PROBES_PER_TENANT)
    prober.close()
  })
}

const DUAL_STACK = ['192.0.2.1:80', '[2001:db8::1]:80']
for (const { probeAddresses, failing, expected } of [
  { probeAddresses: DUAL_STACK, failing: 'neither', expected: 'up' },
  ...DUAL_STACK.map((address) => ({ probeAddresses: DUAL_STACK, failing: address, expected: 'down' })),
  { probeAddresses: ['192.0.2.1:80', '192.0.2.2:80'], failing: '192.0.2.1:80', expected: 'up' },
]) {
  test(`MemberHealthProber finds a member at ${probeAddresses.join(' and ')} ${expected} if ${failing} fails`, async () => {
    const clock = new SimClock()
    const prober = new MemberHealthProber({
      clock,
      random: () => 0.3,
      onChange() {},
      probe: (address, _check, onEnd) => onEnd({ reason: address === failing ? 'refused' : '', isUnresponsive: false }),
    })
    prober.set(new Map([['member', { check: CHECK, probeAddresses, tenant: '' }]]))
    await clock.advance(20_000)
    assert.equal(prober.getHistory('member')?.health, expected)
  })
}
