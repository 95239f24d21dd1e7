// SPDX-License-Identifier: Apache-2.0
/** Loads the alert rules under test from the Helm chart. */
import assert from 'node:assert/strict'
import { parseAllDocuments } from 'yaml'
import { getNestedList, getNestedString, isRecord } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'

/**
 * Chart values for users of the Prometheus operator. On the chart's default port, the metrics would require a token.
 */
const OPERATOR_CHART_VALUES =
  'prometheus: { metricsPort: 7472, serviceMonitor: { enabled: true }, prometheusRule: { enabled: true } }'

/** The objects that the Helm chart renders for users of the Prometheus operator. */
export const operatorChartObjects: readonly Manifest[] = parseYamlDocuments(renderChart(OPERATOR_CHART_VALUES))

const prometheusRule = operatorChartObjects.find(({ kind }) => kind === 'PrometheusRule')
/** The rule file that the Prometheus operator would generate from the chart's PrometheusRule. */
export const CHART_RULES = { groups: getNestedList(prometheusRule, 'spec', 'groups') }

/** Returns the chart's rule for an alert. Fails if there is none. */
export function getAlertRule(alert: string): Readonly<Record<string, unknown>> {
  const rules = CHART_RULES.groups.flatMap((group) => getNestedList(group, 'rules'))
  const rule = rules.find((one) => getNestedString(one, 'alert') === alert)
  assert.ok(isRecord(rule), `the chart has no alert ${alert}`)
  return rule
}

export function parseYamlDocuments(text: string): readonly Manifest[] {
  return parseAllDocuments(text).map((document) => document.toJS())
}
