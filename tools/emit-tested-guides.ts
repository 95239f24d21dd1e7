// SPDX-License-Identifier: Apache-2.0

import { GUIDE_BLOCKS } from '../test/integration/apiserver/guide-blocks.ts'
import { findGuideTestFile } from '../test/integration/apiserver/guide-test-index.ts'
import type { GuideTestLocation } from '../test/integration/apiserver/guide-test-locations.ts'

/** Guide titles, indexed by the first number of their block IDs. */
const GUIDES = [
  'How to Configure MetalLB for Multi-Cluster Load Balancing',
  'How to Configure MetalLB for High Availability',
  'How to Configure MetalLB BGP Mode with Multiple Upstream Routers for Kubernetes',
  'Load Balancing with MetalLB',
  'A guide for enterprises: MetalLB with BGP, zones, classes, network policies and monitoring',
]
/** Describes how a code block is tested, keyed by the path prefix of the test file. The first match wins. */
const TEST_KIND_BY_PATH_PREFIX = {
  'test/golden/': 'simulation',
  'test/packaging/': 'Helm',
  'test/e2e/': 'Pods',
  'demo/cluster/': 'Pods',
  'test/integration/netns/': 'packets',
  'test/integration/apiserver/alerts': 'Prometheus',
  'test/integration/apiserver/routers-fleet': 'three clusters at once',
  'test/integration/apiserver/routers': 'routers',
  'test/integration/apiserver/dashboards': 'Prometheus',
  'test/integration/apiserver/': 'API server',
}

const INTRODUCTION = `<!-- Generated from test/integration/apiserver/guide-blocks.ts by tools/generate.ts: do not edit. -->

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
export function emitTestedGuidesDoc(): string {
  const guides = GUIDES.map((title, guide) => {
    const blocks = GUIDE_BLOCKS.filter(([id]) => id.startsWith(`${guide}.`))
    const rows = blocks.map(([id, what, outcome, ...testRefs]) => {
      return `| ${id} | ${what} | ${outcome} | ${[...new Set(testRefs.map((testRef) => formatTestLink(id, testRef)))].join(', ')} |`
    })
    return `## ${title}\n\n| block | content | outcome | tested with |\n|---|---|---|---|\n${rows.join('\n')}\n`
  })
  return [INTRODUCTION, ...guides].join('\n')
}

function formatTestLink(id: string, testRef: GuideTestLocation): string {
  if (typeof testRef === 'object' && 'not' in testRef) return testRef.not
  const file = findGuideTestFile(id, testRef) ?? ''
  const [, name = file] = Object.entries(TEST_KIND_BY_PATH_PREFIX).find(([prefix]) => file.startsWith(prefix)) ?? []
  return `[${name}](../../${file})`
}
