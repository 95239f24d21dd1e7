// SPDX-License-Identifier: Apache-2.0
/** Types of the guide coverage table (guide-blocks.ts), and references to the tests that it lists. */

/**
 * Identifies the test that covers a code block of a guide. A string selects a group of files in which a test title
 * starts with the block's number: the API server tests (guides-*.long.test.ts), the router tests (routers-*-cases.ts) or
 * the e2e tests with real Pods. Otherwise it is an explicit file and title, or the reason why there is no test.
 */
export type GuideTestLocation =
  | 'apiserver'
  | 'routers'
  | 'e2e'
  | Readonly<{ file: string; title: string }>
  | Readonly<{ not: string }>
/**
 * One code block of a guide. `outcome` states whether it works as written and, if not, what must change or what rejects
 * it and why.
 */
export type GuideBlock = readonly [
  id: string,
  what: string,
  outcome: string,
  ...locations: readonly GuideTestLocation[],
]

export const goldenTest = (title: string): GuideTestLocation => ({
  file: 'test/golden/third-party-guides.test.ts',
  title,
})
export const untested = (reason: string): GuideTestLocation => ({ not: reason })

export const INSTALLED: GuideTestLocation = {
  file: 'test/integration/apiserver/manifests.test.ts',
  title: 'one kubectl apply of the install manifests creates every object without a warning',
}
export const e2eTest = (title: string): GuideTestLocation => ({ file: 'demo/cluster/scenario.ts', title })
export const ADOPTED: GuideTestLocation = {
  file: 'test/integration/apiserver/migrate-from-metallb.long.test.ts',
  title:
    'the controller adopts Services from MetalLB without writing them, even if no speaker reports them, and stores the last valid configuration',
}
export const BY_HELM: GuideTestLocation = {
  file: 'test/e2e/chart.long.test.ts',
  title: 'a pool applied during helm install gets its first address announced',
}
export const BY_HELM_WITH_VALUES: GuideTestLocation = {
  file: 'test/e2e/chart.long.test.ts',
  title: 'helm uninstall keeps the pool and the address, and a new installation with a guide’s values adopts them',
}
export const chartTest = (title: string): GuideTestLocation => ({ file: 'test/packaging/guides-helm.test.ts', title })
export const REPOSITORY = chartTest(
  '0.1, 2.2, 4.4: helm repo add, update and template work with the released chart repository',
)
export const CLUSTER = chartTest(
  '0.2, 0.3, 0.4: the chart renders the objects that the guides name, without an FRR container',
)
export const VALUES = chartTest(
  '4.3: the chart accepts legacy value names and prints notices for values without effect',
)
export const dashboardTest = (title: string): GuideTestLocation => ({
  file: 'test/integration/apiserver/dashboards.long.test.ts',
  title,
})
export const FAILURES: GuideTestLocation = {
  file: 'test/integration/apiserver/alerts-failure-scenarios.ts',
  title: 'alerts when a router stops',
}
export const SLOW: GuideTestLocation = {
  file: 'test/integration/apiserver/alerts-simulated-time.long.test.ts',
  title: 'MetalLBAllocationFailure fires when a Service has no address for five minutes',
}
export const monitorTest = (title: string): GuideTestLocation => ({
  file: 'test/integration/apiserver/alerts-monitors-cases.ts',
  title,
})
export const HEALTH: GuideTestLocation = {
  file: 'test/integration/netns/health-check.long.test.ts',
  title: "the address moves when the owner's health check fails, and returns when it passes or fails on every node",
}
export const PARTITION: GuideTestLocation = {
  file: 'test/integration/netns/failover-network.long.test.ts',
  title: 'both sides of a partition announce every address, and the split brain ends within 2 s of healing',
}
