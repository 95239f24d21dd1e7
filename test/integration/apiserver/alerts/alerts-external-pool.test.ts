// SPDX-License-Identifier: Apache-2.0
/** Evaluates the chart's alerts with promtool on the metrics of a controller whose pool has no advertisement. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Controller } from '../../../../src/controller/controller.ts'
import { registerServiceMetrics } from '../../../../src/controller/metrics.ts'
import type { SpeakerStatusReader } from '../../../../src/controller/options.ts'
import { findNotAnnouncedReason } from '../../../../src/controller/status/not-announced-reason.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { MetricRegistry } from '../../../../src/lib/metric-registry.ts'
import { registerProcessMetrics } from '../../../../src/server/process-metrics.ts'
import { buildCoreObject, buildNodeObject, buildPoolObject } from '../../../framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../framework/fake/clock.ts'
import { MemoryApiServer } from '../../../framework/fake/memory-api-server.ts'
import { formatSeriesValues, testAlertRules } from '../../../framework/netns/promtool.ts'
import { CHART_RULES } from './alerts-rules.ts'

const NO_ANNOUNCEMENTS: SpeakerStatusReader = {
  startWatch: () => ({
    isAnnounced: () => false,
    getDownSessions: () => ({ all: [], hasOnlyInactiveStatuses: false }),
    getSessionCounts: () => new Map(),
    setLostNodes() {},
    ready: Promise.resolve(),
    stop() {},
  }),
  diagnose: (service, clusterState, reports) =>
    findNotAnnouncedReason(service, {
      ...reports,
      api: { request: () => assert.fail() },
      speakers: { listRunning: () => Promise.resolve(new Set<string>()) },
      podSecurityCheck: { getCreationFailure: () => Promise.resolve(null) },
      clusterState,
    }),
}

test('MetalLBServiceNotAnnounced fires for an unadvertised pool only while that is not acknowledged', async (t) => {
  const [api, clock, metrics] = [new MemoryApiServer(), new SimClock(), new MetricRegistry()]
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  api.apply(buildNodeObject('node-1'), buildCoreObject('Service', 'web', { spec }, { namespace: 'shop' }))
  const client = api.createClient()
  const common = { namespace: 'metallb-system', classes: [], fillDefaults: true, clock, log: createLog('none') }
  const controller = new Controller({ ...common, source: client, sink: client, announcements: NO_ANNOUNCEMENTS })
  t.after(() => controller.stop())
  await controller.start()
  registerProcessMetrics(metrics, 'controller')
  registerServiceMetrics(metrics, controller.view)

  const pool = buildPoolObject('routed', ['198.51.100.0/28'])
  const scrapes: Map<string, string>[] = []
  for (const acknowledged of ['unadvertisedPool', '', 'unadvertisedPool']) {
    const annotations = { 'metallb.io/acknowledged-warnings': acknowledged }
    api.apply({ ...pool, metadata: { ...pool.metadata, annotations } })
    for (let minute = 0; minute < 10; minute++) {
      await controller.idle()
      await clock.advance(60_000)
      const lines = (await metrics.render()).matchAll(/^(metallb\S*) (\S+)$/gm)
      const speaker = ['metallb_build_info{program="speaker"}', '1'] as const
      scrapes.push(new Map([speaker, ...lines.map(([, series = '', value = '']) => [series, value] as const)]))
    }
  }
  await testAlertRules({
    rules: CHART_RULES,
    series: [...new Set(scrapes.flatMap((scrape) => [...scrape.keys()]))].map((series) => ({
      series,
      values: formatSeriesValues(scrapes.map((scrape) => scrape.get(series))),
    })),
    moments: [
      { at: 9, alerts: [] },
      { at: 19, alerts: ['MetalLBServiceNotAnnounced'] },
      { at: 29, alerts: [] },
    ],
  })
})
