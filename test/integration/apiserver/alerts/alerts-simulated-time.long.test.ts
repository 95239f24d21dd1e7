// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the alerts for conditions that develop over minutes or days. The clock is simulated; the allocation table,
 * counters and metrics are the controller's real ones.
 */
import { test } from 'node:test'
import { AllocationCounters } from '../../../../src/controller/allocation-counters.ts'
import {
  registerAllocatorMetrics,
  registerServiceMetrics,
  registerWebhookMetrics,
} from '../../../../src/controller/metrics.ts'
import { registerK8sClientMetrics } from '../../../../src/daemon/k8s-client-metrics.ts'
import { buildDataPathReport } from '../../../../src/features/data-path-probe/report.ts'
import { registerDataPathMetrics } from '../../../../src/features/data-path-probe/speaker/setup.ts'
import { AllocationTable } from '../../../../src/ipam/allocation-table.ts'
import { convergeService } from '../../../../src/ipam/converge-service.ts'
import { MetricRegistry } from '../../../../src/lib/metric-registry.ts'
import { registerProcessMetrics } from '../../../../src/server/process-metrics.ts'
import { buildPool, buildService } from '../../../framework/builders/ipam/parsed-objects.ts'
import * as objects from '../../../framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../framework/fake/clock.ts'
import {
  type AlertExpectation,
  formatSeriesValues,
  type InputSeries,
  testAlertRules,
} from '../../../framework/netns/promtool.ts'
import { CHART_RULES } from './alerts-rules.ts'

const STEPS_MS = { minute: 60_000, hour: 3_600_000 } as const
const HOURS_PER_DAY = 24
const HOURS_PER_YEAR = 365 * HOURS_PER_DAY
/** Prometheus must also scrape a speaker, or an alert about missing speakers would fire. */
const SPEAKER_SERIES = 'metallb_build_info{program="speaker"}'

/** Simulates a leading controller with one pool, and records a scrape of its metrics every minute or hour. */
class SimulatedController {
  /** Expiry time of the webhook certificate in Unix milliseconds. promtool starts its clock in 1970. */
  expiresAtMs = HOURS_PER_YEAR * STEPS_MS.hour
  readonly #step: keyof typeof STEPS_MS
  readonly #clock = new SimClock()
  readonly #allocations = new AllocationCounters(this.#clock)
  readonly #metrics = new MetricRegistry()
  readonly #allocationTable = new AllocationTable([])
  readonly #scrapes: Map<string, string>[] = []
  readonly #configuration = { ...objects.loadTestConfig(), listReportedProblems: () => [], updates: 0 }

  constructor(addresses: string, step: keyof typeof STEPS_MS) {
    this.#step = step
    this.setPool(addresses)
    registerProcessMetrics(this.#metrics, 'controller')
    registerK8sClientMetrics(this.#metrics, { getErrorCount: () => 0, configuration: this.#configuration })
    registerAllocatorMetrics(this.#metrics, {
      getPoolCounters: () => this.#allocationTable.getCounters(),
      allocations: this.#allocations,
    })
    registerServiceMetrics(this.#metrics, { isLeader: () => true, services: new Map() })
    registerWebhookMetrics(this.#metrics, { expiresAtMs: () => this.expiresAtMs })
  }

  setPool(addresses: string): void {
    this.#allocationTable.setPools([buildPool('web', addresses)])
  }

  /** Loads an IPAddressPool with these addresses as if there were no previous configuration. */
  loadPoolConfig(addresses: string): void {
    Object.assign(this.#configuration, objects.loadTestConfig(objects.buildPoolObject('web', [addresses])))
  }

  create(name: string): void {
    const created = buildService(`default/${name}`)
    this.#allocations.recordResult(created, convergeService(this.#allocationTable, created), this.#allocationTable)
  }

  delete(name: string): void {
    this.#allocationTable.release(`default/${name}`)
    this.#allocations.onServiceRemoved(`default/${name}`)
  }

  /** Advances the clock by this many minutes or hours. Returns the index of the last scrape. */
  async advance(steps: number): Promise<number> {
    for (let step = 0; step < steps; step++) {
      await this.#clock.advance(STEPS_MS[this.#step])
      const lines = (await this.#metrics.render()).matchAll(/^(metallb\S*) (\S+)$/gm)
      this.#scrapes.push(new Map([...lines].map(([, series = '', value = '']) => [series, value])))
    }
    return this.#scrapes.length - 1
  }

  /** Asserts which alerts of the chart fire at the given moments. `extraSeries` are the series of other components. */
  async assertAlerts(moments: readonly AlertExpectation[], extraSeries: readonly InputSeries[] = []): Promise<void> {
    const names = [...(this.#scrapes[0]?.keys() ?? [])]
    const buildTimeline = (series: string) => formatSeriesValues(this.#scrapes.map((scrape) => scrape.get(series)))
    const speaker = { series: SPEAKER_SERIES, values: formatSeriesValues(this.#scrapes.map(() => 1)) }
    const series = [...names.map((name) => ({ series: name, values: buildTimeline(name) })), speaker, ...extraSeries]
    await testAlertRules({ rules: CHART_RULES, series, moments, step: this.#step })
  }
}

test('MetalLBAllocationFailure fires when a Service has no address for five minutes', async () => {
  const controller = new SimulatedController('192.0.2.1-192.0.2.2', 'minute')
  for (const name of ['first', 'second']) controller.create(name)
  const full = await controller.advance(15)
  controller.create('third')
  const early = await controller.advance(5)
  const late = await controller.advance(1)
  controller.delete('third')
  const after = await controller.advance(10)
  const usage = [75, 85, 95].map((percent) => `MetalLBAddressPoolUsage${percent}Percent`)
  const poolAlerts = ['MetalLBAddressPoolExhausted', ...usage]
  await controller.assertAlerts([
    ...[full, early, after].map((at) => ({ at, alerts: poolAlerts })),
    { at: late, alerts: ['MetalLBAllocationFailure', ...poolAlerts] },
  ])
})

test('MetalLBGatewayUnreachable fires when a gateway is silent for a minute', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'minute')
  const last = await controller.advance(10)
  const values = formatSeriesValues(Array.from({ length: last + 1 }, (_, at) => Number(at < 4 || at > 6)))
  const moments = [...[4, 7].map((at) => ({ at, alerts: [] })), { at: 5, alerts: ['MetalLBGatewayUnreachable'] }]
  await controller.assertAlerts(moments, [{ series: 'metallb_gateway_up{gateway="192.0.2.1"}', values }])
})

test('MetalLBNodeFlapping fires while a node has three losses in the past hour, and not for two on each of two nodes', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'minute')
  await controller.advance(5)
  const series = Object.entries({ a: [1, 2, 3, 3, 2], b: [2, 2, 2, 2, 2] }).map(([node, losses]) => ({
    series: `metallb_controller_recent_node_losses{node="${node}"}`,
    values: formatSeriesValues(losses),
  }))
  const moments = [...[1, 4].map((at) => ({ at, alerts: [] })), { at: 2, alerts: ['MetalLBNodeFlapping'] }]
  await controller.assertAlerts(moments, series)
})

test('MetalLBDataPathFailed fires as a warning when a probe fails for five minutes, and not for a shorter failure', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'minute')
  const last = await controller.advance(30)
  const speaker = new MetricRegistry()
  const target = { service: 'shop/web', address: '192.0.2.1', port: 80, protocol: 'layer2', node: 'node-3' } as const
  registerDataPathMetrics(speaker, () => buildDataPathReport([{ ...target, outcome: 'timeout', probedAtMs: 1 }], 1))
  const [, series = ''] = /^(metallb_data_path_probe_failed\S+) 1$/m.exec(await speaker.render()) ?? []
  const failingMinutes = new Set([2, 3, 4, 10, 11, 12, 13, 14, 15, 16])
  const values = formatSeriesValues(
    Array.from({ length: last + 1 }, (_, at) => (failingMinutes.has(at) ? 1 : undefined)),
  )
  const withoutAlert = [4, 8, 14, 21].map((at) => ({ at, alerts: [] }))
  const moments = [
    ...withoutAlert,
    { at: 15, severity: 'warning', alerts: ['MetalLBDataPathFailed'] },
    { at: 15, severity: 'critical', alerts: [] },
  ]
  await controller.assertAlerts(moments, [{ series, values }])
})

test('MetalLBAddressUnresponsive fires as a warning when the ARP probes of an address fail for five minutes', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'minute')
  const last = await controller.advance(15)
  const values = formatSeriesValues(Array.from({ length: last + 1 }, (_, at) => Number(at >= 2 && at <= 8)))
  const moments = [
    ...[6, 9].map((at) => ({ at, alerts: [] })),
    { at: 7, severity: 'warning', alerts: ['MetalLBAddressUnresponsive'] },
    { at: 7, severity: 'critical', alerts: [] },
  ]
  const series = 'metallb_layer2_probe_failed{ip="192.0.2.1",code="addressUnresponsive"}'
  await controller.assertAlerts(moments, [{ series, values }])
})

test('MetalLBControllerDown fires when one of three controllers stops while another one leads', async () => {
  const leader = new SimulatedController('192.0.2.0/27', 'minute')
  const [begin, end] = [5, 20]
  const last = await leader.advance(30)
  const buildOutageSeries = (series: string, usual: number, duringOutage: number | undefined): InputSeries => {
    const values = Array.from({ length: last + 1 }, (_, at) => (at >= begin && at <= end ? duringOutage : usual))
    return { series, values: formatSeriesValues(values) }
  }
  const target = 'job="metallb-controller",instance="192.0.2.9:7472"'
  const extraSeries = [
    buildOutageSeries(`up{${target}}`, 1, 0),
    buildOutageSeries(`metallb_build_info{program="controller",${target}}`, 1, undefined),
  ]
  const withoutAlert = [begin - 1, begin, last].map((at) => ({ at, alerts: [] }))
  await leader.assertAlerts([...withoutAlert, { at: end, alerts: ['MetalLBControllerDown'] }], extraSeries)
})

/** An outage pattern: from the tenth minute on, one of several replicas responds to Prometheus only in some minutes. */
type Outage = Readonly<{
  name: string
  isUp: (minute: number) => boolean
  /** First and last minute in which the alert fires. If absent, no alert fires. */
  speaker?: readonly [first: number, last: number]
  controller?: readonly [first: number, last: number]
  /** A minute in which the result depends on the version of Prometheus. */
  uncheckedMinute?: number
}>
const [BEGIN, LAST] = [10, 59]
const OUTAGES: readonly Outage[] = [
  {
    name: 'is repeatedly down for three minutes and up for one',
    isUp: (at) => at < BEGIN || (at - BEGIN) % 4 === 3,
    speaker: [BEGIN + 9, LAST],
    controller: [BEGIN + 19, LAST],
  },
  {
    // Prometheus 2 includes the scrape at the start of the ten-minute window. From version 3 on, the alert ends a
    // minute earlier.
    name: 'recovers after 20 minutes',
    isUp: (at) => at < BEGIN || at >= BEGIN + 20,
    speaker: [BEGIN + 5, BEGIN + 24],
    controller: [BEGIN + 15, BEGIN + 24],
    uncheckedMinute: BEGIN + 24,
  },
  { name: 'misses a scrape', isUp: (at) => at !== BEGIN },
  { name: 'misses its first scrape', isUp: (at) => at !== 0 },
  { name: 'is down for four minutes while its node reboots', isUp: (at) => at < BEGIN || at >= BEGIN + 4 },
]
for (const { name, isUp, uncheckedMinute, ...fires } of OUTAGES) {
  for (const { program, alert } of [
    { program: 'speaker', alert: 'MetalLBSpeakerDown' },
    { program: 'controller', alert: 'MetalLBControllerDown' },
  ] as const) {
    const [first, last] = fires[program] ?? [LAST + 1, LAST]
    test(`when a ${program} ${name}, the Helm chart's Prometheus rules fire ${first > last ? 'no alert' : alert}`, async () => {
      const leader = new SimulatedController('192.0.2.0/27', 'minute')
      await leader.advance(LAST + 1)
      const minutes = Array.from({ length: LAST + 1 }, (_, at) => at)
      const target = 'job="metallb",instance="192.0.2.9:7472"'
      const built = minutes.map((at) => (isUp(at) ? 1 : undefined))
      const extraSeries = [
        { series: `up{${target}}`, values: formatSeriesValues(minutes.map((at) => Number(isUp(at)))) },
        { series: `metallb_build_info{program="${program}",${target}}`, values: formatSeriesValues(built) },
      ]
      const checkedMinutes = minutes.filter((at) => at !== uncheckedMinute)
      const moments = checkedMinutes.map((at) => ({ at, alerts: at >= first && at <= last ? [alert] : [] }))
      await leader.assertAlerts(moments, extraSeries)
    })
  }
}

test('MetalLBStaleConfig and MetalLBConfigNotLoaded fire until an invalid initial configuration is corrected', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'minute')
  controller.loadPoolConfig('192.0.2.300/32')
  const invalid = await controller.advance(5)
  controller.loadPoolConfig('192.0.2.0/27')
  const corrected = await controller.advance(1)
  const alerts = ['MetalLBStaleConfig', 'MetalLBConfigNotLoaded']
  await controller.assertAlerts([
    { at: 0, alerts: [] },
    { at: invalid, alerts },
    { at: corrected, alerts: [] },
  ])
})

test('MetalLBAddressPoolFullSoon fires for a pool that gains three Services per day, and resolves when the pool is enlarged', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'hour')
  const moments: AlertExpectation[] = []
  for (let day = 1; day <= 7; day++) {
    for (let time = 0; time < 3; time++) {
      controller.create(`${day}-${time}`)
      await controller.advance(HOURS_PER_DAY / 3)
    }
    const at = day * HOURS_PER_DAY - 1
    moments.push({ at, alerts: day < 7 ? [] : ['MetalLBAddressPoolFullSoon'] })
  }
  controller.setPool('192.0.2.0/24')
  await controller.assertAlerts([...moments, { at: await controller.advance(2), alerts: [] }])
})

test('MetalLBAddressPoolFullSoon does not fire after a single burst of new Services', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'hour')
  const moments = [{ at: await controller.advance(HOURS_PER_DAY), alerts: [] }]
  for (let count = 0; count < 20; count++) controller.create(String(count))
  for (let day = 1; day <= 7; day++) moments.push({ at: await controller.advance(HOURS_PER_DAY), alerts: [] })
  await controller.assertAlerts(moments)
})

test('MetalLBCertificateExpiring fires in the last week of the webhook certificate, until it is renewed', async () => {
  const controller = new SimulatedController('192.0.2.0/27', 'hour')
  controller.expiresAtMs = 9 * HOURS_PER_DAY * STEPS_MS.hour
  const before = await controller.advance(2 * HOURS_PER_DAY)
  const within = await controller.advance(HOURS_PER_DAY)
  controller.expiresAtMs = HOURS_PER_YEAR * STEPS_MS.hour
  const after = await controller.advance(1)
  const alerts = ['MetalLBCertificateExpiring']
  await controller.assertAlerts([
    { at: before, alerts: [] },
    { at: within, alerts },
    { at: after, alerts: [] },
  ])
})
