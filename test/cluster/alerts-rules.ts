// SPDX-License-Identifier: Apache-2.0
/** Loads the alert rules under test from the Helm chart and from the guides. */
import assert from 'node:assert/strict'
import { parse, parseAllDocuments } from 'yaml'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { isRecord, listAt, textAt } from '../../src/lib/unchecked.ts'
import { render } from '../../tools/chart.ts'
import { guide } from './guide-text.ts'

/**
 * Chart values for users of the Prometheus operator. On the chart's default port, the metrics would require a token.
 */
const VALUES = 'prometheus: { metricsPort: 7472, serviceMonitor: { enabled: true }, prometheusRule: { enabled: true } }'

/** Contents of a Prometheus rule file. */
type Rules = Readonly<{ groups: readonly unknown[] }>

/** The objects that the Helm chart renders for users of the Prometheus operator. */
export const chart: readonly Manifest[] = documents(render(VALUES))

/** Alert rule sets by origin: the Helm chart, and the high-availability, enterprise and multi-cluster guides. */
export const RULES = {
  chart: rulesIn(chart),
  availability: rulesIn(documents(guide('1.17-alerts.yaml'))),
  enterprise: rulesIn(documents(guide('4.14-alerts.yaml'))),
  clusters: parse(textAt(documents(guide('0.21-prometheus.yaml'))[1], 'data', 'metallb-alerts.yml')),
} as const satisfies Readonly<Record<string, Rules>>

export type Whose = keyof typeof RULES

/** Returns an alert rule of the chart with its `for` duration replaced by the given number of seconds. */
export function hurried(alert: string, seconds: number): object {
  const rules = listAt(RULES.chart, 'groups').flatMap((group) => listAt(group, 'rules'))
  const rule = rules.find((one) => textAt(one, 'alert') === alert)
  assert.ok(isRecord(rule), `the chart has an alert ${alert}`)
  return { ...rule, for: `${seconds}s` }
}

/** Reports whether an alert rule has a `for` duration, so that it is pending before it fires. */
export function waits(whose: Whose, alert: string): boolean {
  const rules = listAt(RULES[whose], 'groups').flatMap((group) => listAt(group, 'rules'))
  return rules.some((rule) => textAt(rule, 'alert') === alert && textAt(rule, 'for') !== '')
}

export function documents(text: string): readonly Manifest[] {
  return parseAllDocuments(text).map((document) => document.toJS())
}

/** Returns the rule file that the Prometheus operator would generate from the PrometheusRule among these objects. */
function rulesIn(objects: readonly Manifest[]): Rules {
  return {
    groups: listAt(
      objects.find(({ kind }) => kind === 'PrometheusRule'),
      'spec',
      'groups',
    ),
  }
}
