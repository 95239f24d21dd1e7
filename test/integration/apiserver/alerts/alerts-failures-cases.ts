// SPDX-License-Identifier: Apache-2.0
/**
 * Injects failures, records them and their recoveries with a real Prometheus, and evaluates the alert rules of the
 * chart and of three guides against the recording.
 */
import { test } from 'node:test'
import {
  formatSeriesValues,
  type InputSeries,
  testAlertRules,
  toInputSeries,
} from '../../../framework/netns/promtool.ts'
import { buildFailureScenarios, type FailureScenario, HEALTHY_KUBE_STATE_METRICS } from './alerts-failure-scenarios.ts'
import { ALERT_RULE_SETS, hasPendingDuration } from './alerts-rules.ts'
import { resampleScrapes, ScrapeRecorder, type ScrapeTimes } from './alerts-scrape-recorder.ts'
import { fixture } from './alerts-shared-fixture.ts'

/** Number of scrape targets: the controller and three speakers. */
const SCRAPE_TARGET_COUNT = 4
/** PromQL expression that has a value while the cluster is fully healthy. */
const HEALTHY_EXPR = [
  'sum(metallb_bgp_session_up) == 6',
  'sum(metallb_bfd_session_up) == 6',
  'sum(metallb_k8s_client_config_stale_bool) == 0',
  'sum(metallb_allocator_addresses_in_use_total) == 2',
  'min(metallb_speaker_memberlist_members) == 3',
].join(' and ')
/** Healthy minutes before and after a failure. No rule looks back further than the healthy period after it. */
const [HEALTHY_MINUTES_BEFORE, HEALTHY_MINUTES_AFTER] = [3, 60]
const RULE_SETS = ['chart', 'availability', 'enterprise', 'clusters'] as const

const recorder = new ScrapeRecorder(fixture.prometheus)
/** The latest healthy scrapes, which follow the previous failure and precede the next one. */
let healthyScrapes: ScrapeTimes = []

test('Prometheus reports a healthy cluster before any failure is injected', async () => {
  await fixture.configure()
  healthyScrapes = await recorder.waitForSteadyState(HEALTHY_EXPR, SCRAPE_TARGET_COUNT)
})

for (const [title, failure] of Object.entries(buildFailureScenarios(fixture))) {
  test(title, async (t) => {
    const before = resampleScrapes(healthyScrapes, HEALTHY_MINUTES_BEFORE)
    const during = resampleScrapes(await recordFailure(failure), failure.minutes + 1)
    healthyScrapes = await recorder.waitForSteadyState(HEALTHY_EXPR, SCRAPE_TARGET_COUNT)
    const scrapes = [...before, ...during, ...resampleScrapes(healthyScrapes, HEALTHY_MINUTES_AFTER)]
    const [begin, end] = [HEALTHY_MINUTES_BEFORE, HEALTHY_MINUTES_BEFORE + failure.minutes]
    const recorded = toInputSeries(await recorder.readSeries(scrapes), scrapes)
    const series = [...recorded, ...buildKubeStateSeries(failure, (at) => at >= begin && at <= end, scrapes.length)]
    for (const ruleSet of RULE_SETS) {
      const alerts = failure.fires[ruleSet] ?? []
      const moments = [
        { at: begin - 1, alerts: [] },
        { at: begin, alerts: alerts.filter((alert) => !hasPendingDuration(ruleSet, alert)) },
        { at: end, alerts },
        { at: scrapes.length - 1, alerts: [] },
      ]
      const labelledSeries = ruleSet === 'clusters' ? series.map(relabelToSingleJob) : series
      const ruleTest = { rules: ALERT_RULE_SETS[ruleSet], series: labelledSeries, moments }
      await t.test(
        `in the injected failure, the ${ruleSet} Prometheus rules fire ${alerts.join(', ') || 'no alert'}`,
        async () => await testAlertRules(ruleTest),
      )
    }
  })
}

/** Relabels a series for the multi-cluster guide, which uses one job for both the controller and the speakers. */
function relabelToSingleJob({ series, values }: InputSeries): InputSeries {
  return { series: series.replace(/job="metallb-\w+"/, 'job="metallb"'), values }
}

/** Injects the failure and repairs it again. Resolves with the scrapes that observed the failure. */
async function recordFailure({
  inject,
  observedExpr,
  targets = SCRAPE_TARGET_COUNT,
}: FailureScenario): Promise<ScrapeTimes> {
  const repair = await inject()
  try {
    return await recorder.waitForSteadyState(observedExpr, targets)
  } finally {
    await repair()
  }
}

/**
 * Builds the series that kube-state-metrics would report. `isFailing` returns whether the failure is active at a
 * scrape.
 */
function buildKubeStateSeries(
  { kubeStateMetrics = {} }: FailureScenario,
  isFailing: (at: number) => boolean,
  scrapes: number,
): InputSeries[] {
  const [healthyValues, failingValues] = [
    new Map(Object.entries(HEALTHY_KUBE_STATE_METRICS)),
    new Map(Object.entries(kubeStateMetrics)),
  ]
  return Array.from(healthyValues, ([series, value]) => {
    const getValue = (at: number) => (isFailing(at) ? failingValues.get(series) : undefined) ?? value
    return { series, values: formatSeriesValues(Array.from({ length: scrapes }, (_, at) => getValue(at))) }
  })
}
