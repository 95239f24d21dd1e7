// SPDX-License-Identifier: Apache-2.0
/**
 * Injects failures, records them and their recoveries with a real Prometheus, and evaluates the alert rules of the
 * chart and of three guides against the recording.
 */
import { test } from 'node:test'
import { type InputSeries, inputSeries, timeline, tryRules } from '../../lab/promtool.ts'
import { type Failure, failuresOf, KUBE } from './alerts-failures.ts'
import { scene } from './alerts-open.ts'
import { Recorder, type Scrapes, stretched } from './alerts-recorder.ts'
import { RULES, waits } from './alerts-rules.ts'

/** Number of scrape targets: the controller and three speakers. */
const TARGETS = 4
/** PromQL expression that has a value while the cluster is fully healthy. */
const WELL = [
  'sum(metallb_bgp_session_up) == 6',
  'sum(metallb_bfd_session_up) == 6',
  'sum(metallb_k8s_client_config_stale_bool) == 0',
  'sum(metallb_allocator_addresses_in_use_total) == 2',
  'min(metallb_speaker_ring_members) == 3',
].join(' and ')
/** Healthy minutes before and after a failure. No rule looks back further than the healthy period after it. */
const [BEFORE, AFTER] = [3, 60]
const WHOSE = ['chart', 'availability', 'enterprise', 'clusters'] as const

const recorder = new Recorder(scene.prometheus)
/** The latest healthy scrapes, which follow the previous failure and precede the next one. */
let well: Scrapes = []

test('Prometheus reports a healthy cluster before any failure is injected', async () => {
  await scene.configure()
  well = await recorder.steady(WELL, TARGETS)
})

for (const [title, failure] of Object.entries(failuresOf(scene))) {
  test(title, async (t) => {
    const before = stretched(well, BEFORE)
    const during = stretched(await play(failure), failure.minutes + 1)
    well = await recorder.steady(WELL, TARGETS)
    const scrapes = [...before, ...during, ...stretched(well, AFTER)]
    const [begin, end] = [BEFORE, BEFORE + failure.minutes]
    const recorded = inputSeries(await recorder.recorded(scrapes), scrapes)
    const series = [...recorded, ...kubeSeries(failure, (at) => at >= begin && at <= end, scrapes.length)]
    for (const whose of WHOSE) {
      const alerts = failure.fires[whose] ?? []
      const moments = [
        { at: begin - 1, alerts: [] },
        { at: begin, alerts: alerts.filter((alert) => !waits(whose, alert)) },
        { at: end, alerts },
        { at: scrapes.length - 1, alerts: [] },
      ]
      const own = whose === 'clusters' ? series.map(inOneJob) : series
      const trial = { rules: RULES[whose], series: own, moments }
      await t.test(`${whose} rules fire ${alerts.join(', ') || 'no alert'}`, async () => await tryRules(trial))
    }
  })
}

/** Relabels a series for the multi-cluster guide, which uses one job for both the controller and the speakers. */
function inOneJob({ series, values }: InputSeries): InputSeries {
  return { series: series.replace(/job="metallb-\w+"/, 'job="metallb"'), values }
}

/** Injects the failure and repairs it again. Resolves with the scrapes that observed the failure. */
async function play({ begin, seen, targets = TARGETS }: Failure): Promise<Scrapes> {
  const repair = await begin()
  try {
    return await recorder.steady(seen, targets)
  } finally {
    await repair()
  }
}

/**
 * Builds the series that kube-state-metrics would report. `isFailing` returns whether the failure is active at a
 * scrape.
 */
function kubeSeries({ kube = {} }: Failure, lasts: (at: number) => boolean, scrapes: number): InputSeries[] {
  const [usual, meanwhile] = [new Map(Object.entries(KUBE)), new Map(Object.entries(kube))]
  return Array.from(usual, ([series, value]) => {
    const valueAt = (at: number) => (lasts(at) ? meanwhile.get(series) : undefined) ?? value
    return { series, values: timeline(Array.from({ length: scrapes }, (_, at) => valueAt(at))) }
  })
}
