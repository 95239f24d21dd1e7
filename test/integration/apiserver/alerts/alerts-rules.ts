// SPDX-License-Identifier: Apache-2.0
/** Loads the alert rules under test from the Helm chart and from the guides. */
import assert from 'node:assert/strict'
import { parse, parseAllDocuments } from 'yaml'
import { getNestedList, getNestedString, isRecord } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { readGuideBlock } from '../guides/guide-text.ts'

/**
 * Chart values for users of the Prometheus operator. On the chart's default port, the metrics would require a token.
 */
const OPERATOR_CHART_VALUES =
  'prometheus: { metricsPort: 7472, serviceMonitor: { enabled: true }, prometheusRule: { enabled: true } }'

/** Contents of a Prometheus rule file. */
type RuleFile = Readonly<{ groups: readonly unknown[] }>

/** The objects that the Helm chart renders for users of the Prometheus operator. */
export const operatorChartObjects: readonly Manifest[] = parseYamlDocuments(renderChart(OPERATOR_CHART_VALUES))

/** Alert rule sets by origin: the Helm chart, and the high-availability, enterprise and multi-cluster guides. */
export const ALERT_RULE_SETS = {
  chart: extractRuleFile(operatorChartObjects),
  availability: extractRuleFile(parseYamlDocuments(readGuideBlock('1.17-alerts.yaml'))),
  enterprise: extractRuleFile(parseYamlDocuments(readGuideBlock('4.14-alerts.yaml'))),
  clusters: parse(
    getNestedString(parseYamlDocuments(readGuideBlock('0.21-prometheus.yaml'))[1], 'data', 'metallb-alerts.yml'),
  ),
} as const satisfies Readonly<Record<string, RuleFile>>

export type RuleSetName = keyof typeof ALERT_RULE_SETS

/** Returns an alert rule of the chart with its `for` duration replaced by the given number of seconds. */
export function withPendingDuration(alert: string, seconds: number): object {
  const rules = getNestedList(ALERT_RULE_SETS.chart, 'groups').flatMap((group) => getNestedList(group, 'rules'))
  const rule = rules.find((one) => getNestedString(one, 'alert') === alert)
  assert.ok(isRecord(rule), `the chart has an alert ${alert}`)
  return { ...rule, for: `${seconds}s` }
}

/** Reports whether an alert rule has a `for` duration, so that it is pending before it fires. */
export function hasPendingDuration(ruleSet: RuleSetName, alert: string): boolean {
  const rules = getNestedList(ALERT_RULE_SETS[ruleSet], 'groups').flatMap((group) => getNestedList(group, 'rules'))
  return rules.some((rule) => getNestedString(rule, 'alert') === alert && getNestedString(rule, 'for') !== '')
}

export function parseYamlDocuments(text: string): readonly Manifest[] {
  return parseAllDocuments(text).map((document) => document.toJS())
}

/** Returns the rule file that the Prometheus operator would generate from the PrometheusRule among these objects. */
function extractRuleFile(objects: readonly Manifest[]): RuleFile {
  return {
    groups: getNestedList(
      objects.find(({ kind }) => kind === 'PrometheusRule'),
      'spec',
      'groups',
    ),
  }
}
