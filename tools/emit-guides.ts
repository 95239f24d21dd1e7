// SPDX-License-Identifier: Apache-2.0

import { BLOCKS, type Place } from '../test/cluster/guide-blocks.ts'
import { fileOf } from '../test/cluster/guide-places.ts'

/** Guide titles, indexed by the first number of their block IDs. */
const GUIDES = [
  'How to Configure MetalLB for Multi-Cluster Load Balancing',
  'How to Configure MetalLB for High Availability',
  'How to Configure MetalLB BGP Mode with Multiple Upstream Routers for Kubernetes',
  'Load Balancing with MetalLB',
  'A guide for enterprises: MetalLB with BGP, zones, classes, network policies and monitoring',
]
/** Describes how a code block is tested, keyed by the path prefix of the test file. The first match wins. */
const TRIED_WITH = {
  'test/worlds/': 'simulation',
  'test/build/': 'Helm',
  'test/cluster-whole/': 'Pods',
  'lab/whole-cluster/': 'Pods',
  'test/lab/': 'packets',
  'test/cluster/alerts': 'Prometheus',
  'test/cluster/routers-fleet': 'three clusters at once',
  'test/cluster/routers': 'routers',
  'test/cluster/dashboards': 'Prometheus',
  'test/cluster/': 'API server',
}

const INTRODUCTION = `<!-- Generated from test/cluster/guide-blocks.ts by tools/generate.ts: do not edit. -->

# Guides to MetalLB, tested

People set up MetalLB by guides from the web. We try the blocks of code in five of them with metallb-ts: manifests,
commands, scripts, alerts and dashboards. A block is **as written** if it works without a change, and **corrected** if it
works with the change that the table names. If a block is **refused**, the table says why. Numbers count the blocks of
each guide. The last column links to the tests that show the outcome, and says what they use.
`

/**
 * Renders docs/dev/guides-tested.md, which lists the test outcome of each code block in five third-party MetalLB
 * guides.
 */
export function emitGuides(): string {
  const guides = GUIDES.map((title, guide) => {
    const blocks = BLOCKS.filter(([id]) => id.startsWith(`${guide}.`))
    const rows = blocks.map(([id, what, outcome, ...places]) => {
      return `| ${id} | ${what} | ${outcome} | ${[...new Set(places.map((place) => linkTo(id, place)))].join(', ')} |`
    })
    return `## ${title}\n\n| block | what | outcome | tried with |\n|---|---|---|---|\n${rows.join('\n')}\n`
  })
  return [INTRODUCTION, ...guides].join('\n')
}

function linkTo(id: string, place: Place): string {
  if (typeof place === 'object' && 'not' in place) return place.not
  const file = fileOf(id, place) ?? ''
  const [, name = file] = Object.entries(TRIED_WITH).find(([beginning]) => file.startsWith(beginning)) ?? []
  return `[${name}](../../${file})`
}
