// SPDX-License-Identifier: Apache-2.0
/** Selects the chart that the stages `upgrade`, `take-over`, `argo-cd` and `lifecycle` install. */
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseDocument } from 'yaml'
import { CHART_DIRECTORY } from '../../../tools/generate/render-chart.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'

/** The Boolean Helm values that METALLB_TEST_VALUES_ON names, separated by commas. */
export const VALUES_ON = (process.env['METALLB_TEST_VALUES_ON'] ?? '').split(',').filter(Boolean)

/**
 * The chart's directory. With `VALUES_ON`, this is a copy of the chart in which these values are on by default, so that
 * they reach every Helm command and Argo CD.
 */
export const CHART_UNDER_TEST = prepareChart(getSandboxDirectory())

function prepareChart(sandbox: string | null | undefined): string {
  if (VALUES_ON.length === 0 || !sandbox) return CHART_DIRECTORY

  const chart = join(mkdtempSync(join(sandbox, 'chart-')), 'metallb')
  cpSync(CHART_DIRECTORY, chart, { recursive: true })

  // The templates take a value from files/defaults.yaml if a release with --reuse-values lacks it.
  for (const name of VALUES_ON) {
    turnOn(join(chart, 'values.yaml'), name.split('.'))
    turnOn(join(chart, 'files/defaults.yaml'), [name])
  }
  return chart
}

function turnOn(file: string, path: readonly string[]): void {
  const document = parseDocument(readFileSync(file, 'utf8'))
  if (!document.hasIn(path)) throw new Error(`METALLB_TEST_VALUES_ON: the chart has no value ${path.join('.')}`)

  document.setIn(path, true)
  writeFileSync(file, document.toString())
}
