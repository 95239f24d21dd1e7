// SPDX-License-Identifier: Apache-2.0
/** Selects the chart that the stages `upgrade`, `take-over`, `argo-cd` and `lifecycle` install. */
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseDocument } from 'yaml'
import { CHART_DIRECTORY } from '../../../tools/generate/render-chart.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'

/**
 * The chart's directory. METALLB_TEST_VALUES_ON is a comma-separated list of Boolean values. If it is set, this is a
 * copy of the chart in which these values are on by default, so that they reach every Helm command and Argo CD.
 */
export const CHART_UNDER_TEST = prepareChart(process.env['METALLB_TEST_VALUES_ON'], getSandboxDirectory())

function prepareChart(valuesOn: string | undefined, sandbox: string | null | undefined): string {
  if (!valuesOn || !sandbox) return CHART_DIRECTORY

  const chart = join(mkdtempSync(join(sandbox, 'chart-')), 'metallb')
  cpSync(CHART_DIRECTORY, chart, { recursive: true })

  // The templates take a value from files/defaults.yaml if a release with --reuse-values lacks it.
  for (const name of valuesOn.split(',')) {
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
