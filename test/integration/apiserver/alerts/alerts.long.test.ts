// SPDX-License-Identifier: Apache-2.0
/**
 * Injects failures, records them and their recoveries with a real Prometheus, and evaluates the chart's alert rules
 * against the recording. Prometheus also evaluates one of the rules live.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mention } from '../../../framework/mention.ts'
import { SLOW_POLLING, waitUntil } from '../../../framework/netns/poll.ts'
import type { Prometheus } from '../../../framework/netns/prometheus.ts'
import { testAlertRules, toInputSeries } from '../../../framework/netns/promtool.ts'
import { NODE_NAMES } from '../routers/routers-fixture.ts'
import { buildFailureScenarios, type FailureScenario } from './alerts-failure-scenarios.ts'
import { AlertsFixture } from './alerts-fixture.ts'
import { CHART_RULES, getAlertRule } from './alerts-rules.ts'
import { resampleScrapes, ScrapeRecorder, type ScrapeTimes } from './alerts-scrape-recorder.ts'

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

test("the chart's alerts fire during each failure of a cluster, and resolve after its repair", async (t) => {
  const liveRule = { ...getAlertRule('MetalLBBGPSessionDown'), for: '2s' }
  const fixture = await AlertsFixture.start({ groups: [{ name: 'live', rules: [liveRule] }] })
  t.after(async () => await fixture.close())
  await fixture.configure()
  const recorder = new ScrapeRecorder(fixture.prometheus)
  for (const [title, failure] of Object.entries(buildFailureScenarios(fixture))) {
    await t.test(title, async () => await assertRecordedAlerts(recorder, failure))
  }
  await t.test('an alert goes from pending to firing in a live Prometheus and resolves after recovery', async () => {
    await assertLiveAlert(fixture)
  })
})

/** Asserts that exactly the expected alerts fire during the failure, and none before or after it. */
async function assertRecordedAlerts(recorder: ScrapeRecorder, failure: FailureScenario): Promise<void> {
  const recordHealthy = async () => await recorder.waitForSteadyState(HEALTHY_EXPR, SCRAPE_TARGET_COUNT)
  const before = resampleScrapes(await recordHealthy(), HEALTHY_MINUTES_BEFORE)
  const during = resampleScrapes(await recordFailure(recorder, failure), failure.minutes + 1)
  const after = resampleScrapes(await recordHealthy(), HEALTHY_MINUTES_AFTER)
  const scrapes = [...before, ...during, ...after]
  await testAlertRules({
    rules: CHART_RULES,
    series: toInputSeries(await recorder.readSeries(scrapes), scrapes),
    moments: [
      { at: before.length - 1, alerts: [] },
      { at: before.length, alerts: failure.fires.filter((alert) => getAlertRule(alert)['for'] === undefined) },
      { at: before.length + failure.minutes, alerts: failure.fires },
      { at: scrapes.length - 1, alerts: [] },
    ],
  })
}

/** Injects the failure and repairs it again. Resolves with the scrapes that observed the failure. */
async function recordFailure(
  recorder: ScrapeRecorder,
  { inject, observedExpr, targets = SCRAPE_TARGET_COUNT }: FailureScenario,
): Promise<ScrapeTimes> {
  const repair = await inject()
  try {
    return await recorder.waitForSteadyState(observedExpr, targets)
  } finally {
    await repair()
  }
}

async function assertLiveAlert(fixture: AlertsFixture): Promise<void> {
  const { prometheus, routers } = fixture
  await waitForFiringAlerts(prometheus, 0)
  const startS = Date.now() / 1000

  await routers.stopRouter('router-2')
  await waitForFiringAlerts(prometheus, 3)
  const summaries = new Set((await prometheus.listAlerts()).map(({ annotations }) => String(annotations['summary'])))
  assert.equal(summaries.size, NODE_NAMES.length)
  for (const node of NODE_NAMES) {
    const expected = mention(`speaker-${node}`, 'no BGP session', `${routers.getAddress('router-2')}:179`)
    assert.ok(
      summaries.values().some((summary) => expected.test(summary)),
      [...summaries].join('\n'),
    )
  }

  await fixture.startRouter('router-2')
  await waitForFiringAlerts(prometheus, 0)
  assert.ok(
    (await findFirstAlertTime(prometheus, 'pending', startS)) <
      (await findFirstAlertTime(prometheus, 'firing', startS)),
  )
}

async function waitForFiringAlerts(prometheus: Prometheus, count: number): Promise<void> {
  await waitUntil(
    async () => {
      const alerts = await prometheus.listAlerts()
      return alerts.filter(({ state }) => state === 'firing').length === count
    },
    `${count} alerts fire`,
    SLOW_POLLING,
  )
}

/** Returns the first time after `startS` at which an alert was in this state. Both times are Unix seconds. */
async function findFirstAlertTime(
  prometheus: Prometheus,
  state: 'pending' | 'firing',
  startS: number,
): Promise<number> {
  const span = { startS, endS: Date.now() / 1000, stepS: 0.1 }
  const [series] = await prometheus.queryRange(`count(ALERTS{alertstate="${state}"})`, span)
  const [first] = series?.values ?? []
  assert.ok(first, `no alert was ${state}`)
  return first[0]
}
