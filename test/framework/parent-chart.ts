// SPDX-License-Identifier: Apache-2.0
/** Renders an umbrella chart that depends on this chart, which is how many users keep MetalLB in Git. */
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CHART_DIRECTORY, runHelm } from '../../tools/generate/render-chart.ts'
import { createScratchDirectory } from './apiserver/scratch-directory.ts'

const PARENT = `
apiVersion: v2
name: home
version: 0.1.0
dependencies: [{name: metallb, version: ">=0.0.0-0", condition: metallb.enabled}]
`

/**
 * Runs `helm template` on an umbrella chart that depends on this chart, in the namespace metallb-system. `values` is
 * the umbrella chart's values.yaml.
 */
export function renderParentChart(values: string): string {
  const directory = createScratchDirectory('parent')
  writeFileSync(join(directory, 'Chart.yaml'), PARENT)
  writeFileSync(join(directory, 'values.yaml'), values)
  cpSync(CHART_DIRECTORY, join(directory, 'charts/metallb'), { recursive: true })
  return runHelm(['template', 'home', directory, '--namespace', 'metallb-system'])
}
