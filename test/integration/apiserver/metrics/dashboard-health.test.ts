// SPDX-License-Identifier: Apache-2.0
/** Checks with promtool that the overview dashboard shows each kind of unhealthy Service. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { parseDashboard } from '../../../framework/netns/grafana-dashboard.ts'

const OVERVIEW = new URL('../../../../deploy/helm/metallb/files/dashboards/overview.json', import.meta.url)
const SPEAKER = { 'metallb_build_info{program="speaker"}': 1 }
const HEALTHY = { ...SPEAKER, 'metallb_services_unannounced{reason="noSession"}': 0 }

for (const { name, samples, expected = 1 } of [
  { name: 'a healthy cluster', samples: HEALTHY, expected: 0 },
  {
    name: 'a Service without an address',
    samples: { ...HEALTHY, 'metallb_service_unhealthy{condition="AddressAssigned",reason="poolExhausted"}': 1 },
  },
  { name: 'an unannounced Service', samples: { ...HEALTHY, 'metallb_services_unannounced{reason="noEndpoints"}': 1 } },
  {
    name: 'a Service whose TCP probes fail on two ports',
    samples: {
      ...HEALTHY,
      'metallb_data_path_probe_failed{service="shop/web",port="80",outcome="reset"}': 1,
      'metallb_data_path_probe_failed{service="shop/web",port="443",outcome="reset"}': 1,
    },
  },
  {
    name: 'an address whose Layer 2 probe fails from two nodes',
    samples: {
      ...HEALTHY,
      'metallb_layer2_probe_failed{instance="a",ip="192.0.2.1",code="addressConflict"}': 1,
      'metallb_layer2_probe_failed{instance="b",ip="192.0.2.1",code="addressConflict"}': 1,
    },
  },
  { name: 'a cluster in which no leader reports on the Services', samples: SPEAKER },
]) {
  test(`the dashboard's graph of unhealthy Services shows ${expected || 'nothing'} for ${name}`, () => {
    const { panels } = parseDashboard(readFileSync(OVERVIEW, 'utf8'))
    const panel = panels.find(({ title }) => title === 'Unhealthy Services by reason')
    assert.ok(panel)
    const queries = panel.targets.map(({ expr }) => `(${expr.replaceAll('$cluster', '.*')})`)
    const group = {
      interval: '1m',
      input_series: Object.entries(samples).map(([series, value]) => ({ series, values: String(value) })),
      promql_expr_test: [
        { expr: `sum(${queries.join(' or ')})`, exp_samples: expected ? [{ labels: '{}', value: expected }] : [] },
      ],
    }
    const file = join(createScratchDirectory('dashboard'), 'test.json')
    writeFileSync(file, JSON.stringify({ tests: [group] }))
    const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
    assert.equal(status, 0, `${stdout}${stderr}`)
  })
}
