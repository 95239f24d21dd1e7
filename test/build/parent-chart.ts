// SPDX-License-Identifier: Apache-2.0
/** Renders an umbrella chart that depends on this chart, which is how many users keep MetalLB in Git. */
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { CHART, helm } from '../../tools/chart.ts'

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
export function renderParent(values: string): string {
  const directory = scratchDirectory('parent')
  writeFileSync(join(directory, 'Chart.yaml'), PARENT)
  writeFileSync(join(directory, 'values.yaml'), values)
  cpSync(CHART, join(directory, 'charts/metallb'), { recursive: true })
  return helm(['template', 'home', directory, '--namespace', 'metallb-system'])
}
