// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the alerts for conditions that develop over minutes or days. The clock is simulated; the allocation table,
 * counters and metrics are the controller's real ones.
 */
import { test } from 'node:test'
import { type InputSeries, type Moment, timeline, tryRules } from '../../lab/promtool.ts'
import { converge } from '../../src/ipam/converge.ts'
import { Ledger } from '../../src/ipam/ledger.ts'
import { Metrics } from '../../src/lib/metrics.ts'
import { Allocations } from '../../src/programs/controller/allocations.ts'
import {
  registerAllocatorMetrics,
  registerServiceMetrics,
  registerWebhookMetrics,
} from '../../src/programs/controller/metrics.ts'
import { registerClientMetrics } from '../../src/programs/daemon/client-metrics.ts'
import { registerProcessMetrics } from '../../src/programs/listeners/process-metrics.ts'
import { pool, service } from '../ipam/objects.ts'
import * as objects from '../model/objects.ts'
import { SimClock } from '../sim/clock.ts'
import { RULES, type Whose } from './alerts-rules.ts'

const STEPS_MS = { minute: 60_000, hour: 3_600_000 } as const
const DAY = 24
const YEAR = 365 * DAY
/** Prometheus must also scrape a speaker, or an alert about missing speakers would fire. */
const SPEAKER = 'metallb_build_info{program="speaker"}'

/** Simulates a leading controller with one pool, and records a scrape of its metrics every minute or hour. */
class Controller {
  /** Expiry time of the webhook certificate in Unix milliseconds. promtool starts its clock in 1970. */
  expiresAtMs = YEAR * STEPS_MS.hour
  readonly #step: keyof typeof STEPS_MS
  readonly #clock = new SimClock()
  readonly #allocations = new Allocations(this.#clock)
  readonly #metrics = new Metrics()
  readonly #ledger = new Ledger([])
  readonly #scrapes: Map<string, string>[] = []
  readonly #configuration = { ...objects.load(), problemsOf: () => [], updates: 0 }

  constructor(addresses: string, step: keyof typeof STEPS_MS) {
    this.#step = step
    this.setPool(addresses)
    registerProcessMetrics(this.#metrics, 'controller', this.#clock)
    registerClientMetrics(this.#metrics, { errors: () => 0, configuration: this.#configuration })
    registerAllocatorMetrics(this.#metrics, { counters: () => this.#ledger.counters(), allocations: this.#allocations })
    registerServiceMetrics(this.#metrics, { leads: () => true, services: new Map() })
    registerWebhookMetrics(this.#metrics, { expiresAtMs: () => this.expiresAtMs })
  }

  setPool(addresses: string): void {
    this.#ledger.setPools([pool('web', addresses)])
  }

  /** Loads an IPAddressPool with these addresses as if there were no previous configuration. */
  read(addresses: string): void {
    Object.assign(this.#configuration, objects.load(objects.pool('web', [addresses])))
  }

  create(name: string): void {
    const created = service(`default/${name}`)
    this.#allocations.onVerdict(created, converge(this.#ledger, created), this.#ledger)
  }

  delete(name: string): void {
    this.#ledger.release(`default/${name}`)
    this.#allocations.onGone(`default/${name}`)
  }

  /** Advances the clock by this many minutes or hours. Returns the index of the last scrape. */
  async pass(steps: number): Promise<number> {
    for (let step = 0; step < steps; step++) {
      await this.#clock.advance(STEPS_MS[this.#step])
      const lines = this.#metrics.render().matchAll(/^(metallb\S*) (\S+)$/gm)
      this.#scrapes.push(new Map([...lines].map(([, series = '', value = '']) => [series, value])))
    }
    return this.#scrapes.length - 1
  }

  /** Asserts which alerts of a rule set fire at the given moments. `extraSeries` are the series of other components. */
  async judge(whose: Whose, moments: readonly Moment[], given: readonly InputSeries[] = []): Promise<void> {
    const names = [...(this.#scrapes[0]?.keys() ?? [])]
    const valuesOf = (series: string) => timeline(this.#scrapes.map((scrape) => scrape.get(series)))
    const speaker = { series: SPEAKER, values: timeline(this.#scrapes.map(() => 1)) }
    const series = [...names.map((name) => ({ series: name, values: valuesOf(name) })), speaker, ...given]
    await tryRules({ rules: RULES[whose], series, moments, step: this.#step })
  }
}

test('MetalLBAllocationFailure fires when a Service has no address for five minutes', async (t) => {
  const controller = new Controller('192.0.2.1-192.0.2.2', 'minute')
  for (const name of ['first', 'second']) controller.create(name)
  const full = await controller.pass(15)
  controller.create('third')
  const early = await controller.pass(5)
  const late = await controller.pass(1)
  controller.delete('third')
  const after = await controller.pass(10)
  const usage = [75, 85, 95].map((percent) => `MetalLBAddressPoolUsage${percent}Percent`)
  for (const [whose, others] of [
    ['chart', ['MetalLBAddressPoolExhausted', ...usage]],
    ['availability', ['MetalLBPoolExhaustion']],
  ] as const) {
    await t.test(whose, async () => {
      const silent = [full, early, after].map((at) => ({ at, alerts: others }))
      await controller.judge(whose, [...silent, { at: late, alerts: ['MetalLBAllocationFailure', ...others] }])
    })
  }
})

test('MetalLBControllerDown fires when one of three controllers stops while another one leads', async (t) => {
  const leader = new Controller('192.0.2.0/27', 'minute')
  const [begin, end] = [5, 20]
  const last = await leader.pass(30)
  const changing = (series: string, usual: number, meanwhile: number | undefined): InputSeries => {
    const values = Array.from({ length: last + 1 }, (_, at) => (at >= begin && at <= end ? meanwhile : usual))
    return { series, values: timeline(values) }
  }
  const target = 'job="metallb-controller",instance="192.0.2.9:7472"'
  const deployment = 'deployment="controller",namespace="metallb-system"'
  const given = [
    changing(`up{${target}}`, 1, 0),
    changing(`metallb_build_info{program="controller",${target}}`, 1, undefined),
    changing(`kube_deployment_status_replicas_available{${deployment}}`, 3, 2),
    changing(`kube_deployment_spec_replicas{${deployment}}`, 3, 3),
  ]
  const silent = [begin - 1, begin, last].map((at) => ({ at, alerts: [] }))
  for (const whose of ['chart', 'availability', 'enterprise'] as const) {
    await t.test(whose, async () => {
      await leader.judge(whose, [...silent, { at: end, alerts: ['MetalLBControllerDown'] }], given)
    })
  }
})

/** An outage pattern: from the tenth minute on, one of several replicas responds to Prometheus only in some minutes. */
type Outage = Readonly<{
  name: string
  answers: (minute: number) => boolean
  /** First and last minute in which the alert fires. If absent, no alert fires. */
  speaker?: readonly [first: number, last: number]
  controller?: readonly [first: number, last: number]
}>
const [BEGIN, LAST] = [10, 59]
const OUTAGES: readonly Outage[] = [
  {
    name: 'is repeatedly down for three minutes and up for one',
    answers: (at) => at < BEGIN || (at - BEGIN) % 4 === 3,
    speaker: [BEGIN + 9, LAST],
    controller: [BEGIN + 19, LAST],
  },
  {
    // Prometheus 2 includes the scrape at the start of the ten-minute window. From version 3 on, the alert ends a
    // minute earlier.
    name: 'recovers after 20 minutes',
    answers: (at) => at < BEGIN || at >= BEGIN + 20,
    speaker: [BEGIN + 5, BEGIN + 24],
    controller: [BEGIN + 15, BEGIN + 24],
  },
  { name: 'misses a scrape', answers: (at) => at !== BEGIN },
  { name: 'misses its first scrape', answers: (at) => at !== 0 },
  { name: 'is down for four minutes while its node reboots', answers: (at) => at < BEGIN || at >= BEGIN + 4 },
]
for (const { name, answers, ...fires } of OUTAGES) {
  for (const [program, alert] of [
    ['speaker', 'MetalLBSpeakerDown'],
    ['controller', 'MetalLBControllerDown'],
  ] as const) {
    const [first, last] = fires[program] ?? [LAST + 1, LAST]
    test(`when a ${program} ${name}, the chart's rules fire ${first > last ? 'no alert' : alert}`, async () => {
      const leader = new Controller('192.0.2.0/27', 'minute')
      await leader.pass(LAST + 1)
      const minutes = Array.from({ length: LAST + 1 }, (_, at) => at)
      const target = 'job="metallb",instance="192.0.2.9:7472"'
      const built = minutes.map((at) => (answers(at) ? 1 : undefined))
      const given = [
        { series: `up{${target}}`, values: timeline(minutes.map((at) => Number(answers(at)))) },
        { series: `metallb_build_info{program="${program}",${target}}`, values: timeline(built) },
      ]
      const moments = minutes.map((at) => ({ at, alerts: at >= first && at <= last ? [alert] : [] }))
      await leader.judge('chart', moments, given)
    })
  }
}

test('MetalLBHighServiceAllocations fires when ten Services per minute are created for five minutes', async () => {
  const controller = new Controller('192.0.2.0/24', 'minute')
  const before = await controller.pass(5)
  for (let minute = 0; minute < 5; minute++) {
    for (let count = 0; count < 10; count++) controller.create(`${minute}-${count}`)
    await controller.pass(1)
  }
  const during = await controller.pass(1)
  const after = await controller.pass(10)
  const alerts = ['MetalLBHighServiceAllocations']
  await controller.judge('enterprise', [
    { at: before, alerts: [] },
    { at: during, alerts },
    { at: after, alerts: [] },
  ])
})

test('MetalLBStaleConfig and MetalLBConfigNotLoaded fire until an invalid initial configuration is corrected', async () => {
  const controller = new Controller('192.0.2.0/27', 'minute')
  controller.read('192.0.2.300/32')
  const wrong = await controller.pass(5)
  controller.read('192.0.2.0/27')
  const right = await controller.pass(1)
  const alerts = ['MetalLBStaleConfig', 'MetalLBConfigNotLoaded']
  await controller.judge('chart', [
    { at: 0, alerts: [] },
    { at: wrong, alerts },
    { at: right, alerts: [] },
  ])
})

test('MetalLBAddressPoolFullSoon fires for a pool that gains three Services per day, and resolves when the pool is enlarged', async () => {
  const controller = new Controller('192.0.2.0/27', 'hour')
  const moments: Moment[] = []
  for (let day = 1; day <= 7; day++) {
    for (let time = 0; time < 3; time++) {
      controller.create(`${day}-${time}`)
      await controller.pass(DAY / 3)
    }
    const at = day * DAY - 1
    moments.push({ at, alerts: day < 7 ? [] : ['MetalLBAddressPoolFullSoon'] })
  }
  controller.setPool('192.0.2.0/24')
  await controller.judge('chart', [...moments, { at: await controller.pass(2), alerts: [] }])
})

test('MetalLBAddressPoolFullSoon does not fire after a single burst of new Services', async () => {
  const controller = new Controller('192.0.2.0/27', 'hour')
  const moments = [{ at: await controller.pass(DAY), alerts: [] }]
  for (let count = 0; count < 20; count++) controller.create(String(count))
  for (let day = 1; day <= 7; day++) moments.push({ at: await controller.pass(DAY), alerts: [] })
  await controller.judge('chart', moments)
})

test('MetalLBCertificateExpiring fires in the last week of the webhook certificate, until it is renewed', async () => {
  const controller = new Controller('192.0.2.0/27', 'hour')
  controller.expiresAtMs = 9 * DAY * STEPS_MS.hour
  const before = await controller.pass(2 * DAY)
  const within = await controller.pass(DAY)
  controller.expiresAtMs = YEAR * STEPS_MS.hour
  const after = await controller.pass(1)
  const alerts = ['MetalLBCertificateExpiring']
  await controller.judge('chart', [
    { at: before, alerts: [] },
    { at: within, alerts },
    { at: after, alerts: [] },
  ])
})
