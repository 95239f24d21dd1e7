// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { HealthCheck } from '../../../fleet/global-service.ts'
import { MOST_AT_ONCE, type ProbedMember, Prober, RESERVED_PROBES_PER_TENANT } from './prober.ts'

const CHECK: HealthCheck = {
  probe: { type: 'tcp', port: null },
  intervalMs: 5000,
  timeoutMs: 1000,
  passes: 2,
  fails: 3,
}
/** An invalid probe address. No connection is opened, so the probe fails immediately in simulated time. */
const NOWHERE = 'nowhere'

function members(count: number, check: HealthCheck = CHECK): Map<string, ProbedMember> {
  return new Map(Array.from({ length: count }, (_, at) => [`member-${at}`, { check, places: [NOWHERE], tenant: '' }]))
}

function scene() {
  const clock = new SimClock()
  const changes: { key: string; atMs: number }[] = []
  const onChange = (key: string) => void changes.push({ key, atMs: clock.monotonicMs() })
  return { clock, changes, prober: new Prober({ clock, random: () => 0.3, onChange }) }
}

for (const count of [10, 100, 2000]) {
  test(`MemberHealthProber spreads the first probes of ${count} members evenly over the interval`, async () => {
    const { clock, changes, prober } = scene()
    prober.set(members(count))
    await clock.advance(5050)
    assert.equal(changes.length, count)
    const tenths = Array.from({ length: 10 }, (_, at) => changes.filter(({ atMs }) => Math.floor(atMs / 505) === at))
    for (const tenth of tenths) {
      const share = tenth.length / (count / 10)
      assert.ok(share > 0 && share <= 2 && (count < 2000 || (share > 0.8 && share < 1.2)), `${tenth.length}`)
    }
    prober.close()
    assert.equal(clock.waiting, 0)
  })
}

test('MemberHealthProber marks a member down after three failed probes, one interval apart', async () => {
  const { clock, changes, prober } = scene()
  prober.set(members(1))
  await clock.advance(20_000)
  const [first = 0, down = 0, ...more] = changes.map(({ atMs }) => atMs)
  assert.deepEqual(more, [])
  assert.equal(down - first, 10_000)
  const { health, why } = prober.sighting('member-0') ?? {}
  assert.deepEqual({ health, why }, { health: 'down', why: `'${NOWHERE}' is no IP address with a port` })
})

test('MemberHealthProber probes within seconds of adding a member with a 1 h interval, and of shortening the interval', async () => {
  const { clock, changes, prober } = scene()
  prober.set(members(3, { ...CHECK, intervalMs: 3_600_000 }))
  await clock.advance(5050)
  assert.equal(changes.length, 3)
  prober.set(members(3))
  await clock.advance(10_050)
  assert.deepEqual(
    [...members(3).keys()].map((key) => prober.sighting(key)?.health),
    ['down', 'down', 'down'],
  )
})

test('MemberHealthProber keeps the history of remaining members and drops that of removed ones', async () => {
  const { clock, prober } = scene()
  prober.set(members(2))
  await clock.advance(20_000)
  const before = prober.sighting('member-0')
  prober.set(new Map([...members(1), ['member-1', { check: CHECK, places: [], tenant: '' }], ...members(0)]))
  assert.equal(prober.sighting('member-0'), before)
  assert.equal(prober.sighting('member-1'), undefined)
})

for (const attackers of [1, 20]) {
  test(`MemberHealthProber does not delay a tenant's probes while those of ${attackers} other tenants hang`, async () => {
    const clock = new SimClock()
    const started = { hanging: 0, healthy: 0 }
    const prober = new Prober({
      clock,
      random: () => 0.3,
      onChange() {},
      probe(place, _check, onEnd) {
        if (place === NOWHERE) return void started.hanging++
        started.healthy++
        onEnd('', false)
      },
    })
    const hanging = [...members(1500)].map(([key, one], at) => [key, { ...one, tenant: `/${at % attackers}` }] as const)
    prober.set(new Map(hanging))
    await clock.advance(5050)
    prober.set(
      new Map<string, ProbedMember>([...hanging, ['victim', { check: CHECK, places: ['healthy'], tenant: 'bank/a' }]]),
    )
    await clock.advance(15_050)
    assert.ok(started.healthy >= 3, `${started.healthy} probes in three intervals`)
    assert.ok(started.hanging <= MOST_AT_ONCE + attackers * RESERVED_PROBES_PER_TENANT)
    prober.close()
  })
}
