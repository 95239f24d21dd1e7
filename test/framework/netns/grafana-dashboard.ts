// SPDX-License-Identifier: Apache-2.0
/** Extracts the queries of a Grafana dashboard and interpolates their variables as Grafana does. */

type Target = Readonly<{ refId?: string; expr: string; instant?: boolean }>
type FieldDefaults = Readonly<{
  color?: Readonly<{ mode: string; fixedColor?: string }>
  thresholds?: Readonly<{ steps: readonly Readonly<{ color: string }>[] }>
  mappings?: readonly Readonly<{ options: Readonly<{ match?: string; result?: Readonly<{ color?: string }> }> }>[]
}>
export type GrafanaPanel = Readonly<{
  id?: number
  type?: string
  title: string
  description?: string
  gridPos?: Readonly<Record<'x' | 'y' | 'w' | 'h', number>>
  targets: readonly Target[]
  fieldConfig?: Readonly<{ defaults: FieldDefaults }>
  /** The panels of a collapsed row. */
  panels?: readonly GrafanaPanel[]
}>
type Variable = Readonly<{ name: string; type: string; query: string | Readonly<{ query: string }> }>
export type GrafanaDashboard = Readonly<{
  uid?: string
  title: string
  links?: readonly Readonly<{ url: string }>[]
  templating?: Readonly<{ list: readonly Variable[] }>
  panels: readonly GrafanaPanel[]
}>

/** Parses dashboard JSON. A collapsed row is followed by its panels, as if it were expanded. */
export function parseDashboard(text: string): GrafanaDashboard {
  const dashboard: GrafanaDashboard = JSON.parse(text)
  const panels = dashboard.panels.flatMap((panel) =>
    panel.type === 'row' ? [{ ...panel, targets: [] }, ...(panel.panels ?? [])] : [panel],
  )
  return { ...dashboard, panels }
}

/** Returns the dashboard variables that are defined as `label_values(series, label)`. */
export function listLabelQueries({ templating }: GrafanaDashboard): { name: string; series: string; label: string }[] {
  return (templating?.list ?? []).flatMap(({ name, query }) => {
    const text = typeof query === 'string' ? query : query.query
    const [, series = '', label = ''] = /^label_values\((.*), *(\w+)\)$/.exec(text) ?? []
    return label === '' ? [] : [{ name, series, label }]
  })
}

/** Returns Grafana's built-in time variables for the given time range, step and scrape interval, all in seconds. */
export function buildTimeVariables({
  rangeS,
  stepS,
  scrapeS,
}: Record<'rangeS' | 'stepS' | 'scrapeS', number>): VariableValues {
  const rateS = Math.max(stepS + scrapeS, 4 * scrapeS)
  return { __range: `${rangeS}s`, __interval: `${stepS}s`, __rate_interval: `${rateS}s` }
}

type VariableValues = Readonly<Record<string, string>>

/**
 * Replaces `$name` and `${name}` in a query, but not regular expression references such as `$1`. Throws if a variable
 * has no value.
 */
export function interpolateVariables(expr: string, values: VariableValues): string {
  return expr.replaceAll(/\$(?:([a-z_]\w*)|\{(\w+)\})/g, (_, plain?: string, braced?: string) => {
    const name = plain ?? braced ?? ''
    const value = values[name]
    if (value === undefined) throw new Error(`the dashboard has no variable ${name}: ${expr}`)
    return value
  })
}
