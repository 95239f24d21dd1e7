// SPDX-License-Identifier: Apache-2.0
/**
 * Lists every code block of the third-party MetalLB guides and the tests that cover it. test/conventions/guide-coverage.test.ts
 * checks this table against the existing tests.
 */

/**
 * Identifies the test that covers a code block of a guide. A string selects a group of files in which a test title
 * starts with the block's number: the API server tests (guides-*-cases.ts), the router tests (routers-*-cases.ts) or
 * the e2e tests with real Pods. Otherwise it is an explicit file and title, or the reason why there is no test.
 */
export type GuideTestLocation =
  | 'here'
  | 'wire'
  | 'whole'
  | Readonly<{ file: string; title: string }>
  | Readonly<{ not: string }>
/**
 * One code block of a guide. `outcome` states whether it works as written and, if not, what must change or what rejects
 * it and why.
 */
type GuideBlock = readonly [id: string, what: string, outcome: string, ...places: readonly GuideTestLocation[]]

/** Number of code blocks in each of the five guides. */
export const BLOCK_COUNT_PER_GUIDE = [26, 23, 22, 13, 20] as const

const goldenTest = (title: string): GuideTestLocation => ({ file: 'test/golden/third-party-guides.test.ts', title })
const untested = (reason: string): GuideTestLocation => ({ not: reason })

const INSTALLED: GuideTestLocation = {
  file: 'test/integration/apiserver/manifests.test.ts',
  title: 'one kubectl apply of the install manifests creates every object without a warning',
}
const e2eTest = (title: string): GuideTestLocation => ({ file: 'demo/cluster/scenario.ts', title })
const ADOPTED: GuideTestLocation = {
  file: 'test/integration/apiserver/migrate-from-metallb.long.test.ts',
  title:
    'the controller adopts Services from MetalLB without writing them, even if no speaker reports them, and stores the last valid configuration',
}
const BY_HELM: GuideTestLocation = {
  file: 'test/e2e/chart-cases.ts',
  title: 'a pool applied during helm install gets its first address announced within 20 s',
}
const BY_HELM_WITH_VALUES: GuideTestLocation = {
  file: 'test/e2e/chart-cases.ts',
  title: 'helm uninstall keeps the pool and the address, and a new installation with a guide’s values adopts them',
}
const chartTest = (title: string): GuideTestLocation => ({ file: 'test/packaging/guides-helm.test.ts', title })
const REPOSITORY = chartTest(
  '0.1, 2.2, 4.4: helm repo add, update and template work with the released chart repository',
)
const CLUSTER = chartTest('0.2, 0.3, 0.4: the chart renders the objects that the guides name, without an FRR container')
const VALUES = chartTest('4.3: the chart accepts legacy value names and prints notices for values without effect')
const dashboardTest = (title: string): GuideTestLocation => ({
  file: 'test/integration/apiserver/dashboards-cases.ts',
  title,
})
const FAILURES: GuideTestLocation = {
  file: 'test/integration/apiserver/alerts-failure-scenarios.ts',
  title: 'alerts when a router stops',
}
const SLOW: GuideTestLocation = {
  file: 'test/integration/apiserver/alerts-simulated-time.long.test.ts',
  title: 'MetalLBAllocationFailure fires when a Service has no address for five minutes',
}
const monitorTest = (title: string): GuideTestLocation => ({
  file: 'test/integration/apiserver/alerts-monitors-cases.ts',
  title,
})
const HEALTH: GuideTestLocation = {
  file: 'test/integration/netns/health-cases.ts',
  title: "the address moves when the owner's health check fails, and returns when it passes or fails on every node",
}
const PARTITION: GuideTestLocation = {
  file: 'test/integration/netns/failover-network-cases.ts',
  title: 'both sides of a partition announce every address, and the split brain ends within 2 s of healing',
}

export const GUIDE_BLOCKS: readonly GuideBlock[] = [
  ['0.1', 'add a chart repository', "corrected: the repository's address is ours", REPOSITORY],
  ['0.2', 'install in cluster a', 'as written', CLUSTER, BY_HELM],
  ['0.3', 'install in cluster b', 'as written', CLUSTER, BY_HELM],
  ['0.4', 'install in cluster c', 'as written', CLUSTER, BY_HELM],
  ['0.5', 'pool of cluster a', 'as written', 'here', 'wire'],
  ['0.6', 'pool of cluster b', 'as written', 'here', 'wire'],
  ['0.7', 'pool of cluster c', 'as written', 'here', 'wire'],
  ['0.8', 'apply them', 'as written', 'here', 'wire'],
  ['0.9', 'routers of cluster a', 'as written', 'here', 'wire'],
  ['0.10', 'routers of cluster b', 'as written', 'here', 'wire'],
  ['0.11', 'routers of cluster c', 'as written', 'here', 'wire'],
  ['0.12', 'apply them', 'as written', 'here', 'wire'],
  ['0.13', 'external DNS', 'configures another component; the API server accepts it', 'here'],
  [
    '0.14',
    'nginx in front of the clusters',
    'corrected: without `health_check`, which only NGINX Plus has',
    'here',
    'wire',
  ],
  [
    '0.15',
    'its Service',
    'refused: no pool contains the address; with such a pool, it is assigned',
    'here',
    goldenTest('multi-cluster guide: a global address that is in no pool is rejected'),
    goldenTest('multi-cluster guide: the global address is assigned when a pool contains it'),
    'wire',
  ],
  [
    '0.16',
    'an application',
    'as written; 0.14, 0.18 and 0.23 expect an address that only `metallb.universe.tf/loadBalancerIPs` gives it',
    'here',
    'wire',
  ],
  ['0.17', 'the same application in all clusters', 'as written', 'here', 'wire'],
  ['0.18', 'a script that monitors the clusters', 'corrected: an image with bash', 'here', 'wire'],
  ['0.19', 'Istio', 'belongs to Istio; without Istio, the API server refuses it', 'here'],
  ['0.20', 'routing in Istio', 'belongs to Istio; without Istio, the API server refuses it', 'here'],
  [
    '0.21',
    'Prometheus of several clusters',
    'corrected: the relabeling rule that joins address and port',
    'here',
    'wire',
    FAILURES,
  ],
  ['0.22', 'its dashboard', 'as written; only metrics from other clusters have the label `cluster`', 'here', 'wire'],
  ['0.23', 'failover between clusters', 'as written', 'wire'],
  [
    '0.24',
    'a session that does not come up',
    'corrected: the container is called `speaker`; there is none for FRR',
    'wire',
  ],
  ['0.25', 'an address that is not announced', 'as written', 'here', 'wire'],
  [
    '0.26',
    'connectivity between clusters',
    'as written, except ping and traceroute: replies to these depend on kube-proxy',
    'wire',
  ],

  ['1.1', 'Namespace', 'as written', 'here'],
  ['1.2', 'apply it', 'as written', 'here'],
  ['1.3', 'Deployment of the controller', 'corrected: our image', 'here'],
  ['1.4', 'DaemonSet of the speaker', 'corrected: our image', 'here', 'wire'],
  [
    '1.5',
    'memberlist Secret',
    'as written, before the first controller starts; later the Secret exists already',
    'here',
  ],
  [
    '1.6',
    'layer 2',
    'as written',
    'here',
    goldenTest('high availability guide: a Service gets an address from the Layer 2 pool'),
  ],
  [
    '1.7',
    'BGP',
    'as written',
    'here',
    goldenTest('high availability guide: the BGP pool skips .0, and three nodes advertise to two routers'),
    'wire',
  ],
  ['1.8', 'labels of nodes', 'as written', 'here', 'wire'],
  [
    '1.9',
    'node affinity of the speakers',
    'refused by Kubernetes, which requires a complete DaemonSet; it works as a patch',
    'here',
    'whole',
  ],
  [
    '1.10',
    'a Service',
    'as written',
    'here',
    goldenTest('high availability guide: a Service gets an address from the Layer 2 pool'),
  ],
  [
    '1.11',
    'a node is cordoned and drained',
    'as written, but nothing moves: a drained node keeps its speaker. `kubectl metallb drain` moves the addresses',
    'here',
    e2eTest('the announcing speaker is deleted'),
    'whole',
  ],
  ['1.12', 'without a controller', 'as written', 'here'],
  ['1.13', 'a partition', 'as written, but it cuts nothing: speakers use the network of their node', 'here', PARTITION],
  [
    '1.14',
    'memberlist environment variables',
    'refused by Kubernetes, which requires a complete DaemonSet; it works as a patch',
    'here',
  ],
  ['1.15', 'metrics of sessions', 'corrected: the label `peer` also has the port', 'here', 'wire'],
  [
    '1.16',
    'a ServiceMonitor',
    'as written',
    'here',
    monitorTest(
      '1.16: one ServiceMonitor scrapes the controller and the speakers, with the job name from a Service label',
    ),
  ],
  ['1.17', 'alerts', 'as written', FAILURES, SLOW],
  ['1.18', 'a dashboard', 'as written', dashboardTest('1.18: every panel of the high-availability dashboard has data')],
  ['1.19', 'an infrastructure node', 'as written', 'here'],
  ['1.20', 'disruption budgets', 'as written', 'here', 'whole'],
  [
    '1.21',
    'resources',
    "corrected: as the chart's `controller.resources` and `speaker.resources`",
    chartTest("1.21: the chart applies the guide's resource limits to the controller and the speaker"),
  ],
  [
    '1.22',
    'a script that checks health',
    'corrected: the command that counts pending Services',
    'here',
    'wire',
    'whole',
  ],
  ['1.23', 'troubleshooting commands', 'as written', 'here'],

  ['2.1', 'install from manifests', 'corrected: our file of the same name', INSTALLED, ADOPTED],
  ['2.2', 'install by Helm', "corrected: the repository's address is ours", REPOSITORY, BY_HELM],
  ['2.3', 'verify the installation', 'as written', 'here', e2eTest('metallb-ts is installed')],
  ['2.4', 'two pools', 'as written', 'here'],
  ['2.5', 'apply them', 'as written', 'here'],
  ['2.6', 'three peers', 'as written: only the node that has `sourceAddress` opens sessions', 'here', 'wire'],
  ['2.7', 'apply them', 'as written', 'here'],
  [
    '2.8a',
    'an advertisement',
    'as written',
    'here',
    goldenTest('routers guide: one advertisement reaches three routers'),
    'wire',
  ],
  [
    '2.8b',
    'an aggregate that is wider than its pool',
    'refused: the pool is narrower than `aggregationLength`; with a pool as wide, it works',
    'here',
    goldenTest('routers guide: an aggregate that is wider than the pool is rejected'),
    'wire',
  ],
  [
    '2.9',
    'a peer for each node',
    'as written; refused together with 2.6: two BGPPeers with one address',
    'here',
    goldenTest('routers guide: each node advertises only to its own router'),
    'wire',
  ],
  [
    '2.10',
    'ECMP',
    'as written',
    'here',
    goldenTest('routers guide: a second ECMP advertisement with the same localPref does not conflict'),
    'wire',
  ],
  ['2.11', 'ECMP on the router', 'as written on FRR; the lines for Cisco were not tried', 'wire'],
  [
    '2.12',
    'graceful restart',
    'corrected: with the BFDProfile that it names',
    'here',
    goldenTest('routers guide: the graceful restart peer is invalid without its BFDProfile'),
    'wire',
  ],
  [
    '2.13',
    'BFD',
    'as written; refused together with 2.6: two BGPPeers with one address',
    'here',
    goldenTest('routers guide: the BFD peer is rejected together with another peer at the same address'),
    'wire',
  ],
  ['2.14', 'verification commands', 'as written', 'here'],
  ['2.15', 'a monitoring script', 'as written', 'here', 'wire', 'whole'],
  [
    '2.16',
    'a session that does not come up',
    'as written, with the images whose tag ends in `-debug`',
    'here',
    'wire',
    'whole',
  ],
  [
    '2.17',
    'an advertisement for some Services',
    'as written; not announced together with 2.8a: their `localPref` values differ',
    'here',
    goldenTest(
      'routers guide: a filtered advertisement with a conflicting localPref is accepted, but its Service is not announced',
    ),
    'wire',
  ],
  [
    '2.18',
    'one of those Services',
    'as written',
    'here',
    'wire',
    goldenTest('routers guide: a filtered advertisement announces only the selected Service'),
  ],
  [
    '2.19',
    'prepending',
    'refused together with 2.8a: their `localPref` values differ; it works alone',
    'here',
    goldenTest('routers guide: a prepending advertisement on its own reaches only router-3'),
    'wire',
  ],
  ['2.20', 'a policy of the router', 'for a Cisco router, which we do not have; the same policy works on FRR', 'wire'],
  [
    '2.21',
    'a pinned Service',
    'as written',
    'here',
    goldenTest('routers guide: a Service pinned to one node is advertised only from that node'),
    'wire',
  ],
  ['2.22', 'a router that fails', 'as written', 'here', 'wire', 'whole'],

  ['3.1', 'install from manifests', 'corrected: our file of the same name', INSTALLED, ADOPTED],
  [
    '3.2',
    'a pool and its advertisement',
    'as written',
    'here',
    goldenTest('basics guide: a Service and an ingress get addresses from the Layer 2 pool'),
  ],
  ['3.3', 'apply them', 'as written', 'here'],
  ['3.4', 'a Deployment', 'as written', 'here'],
  ['3.5', 'apply it', 'as written', 'here'],
  ['3.6', 'its Service', 'as written', 'here', e2eTest('the client reaches all Pods')],
  ['3.7', 'apply it', 'as written', 'here'],
  ['3.8', 'get services', 'as written', 'here'],
  [
    '3.9',
    'BGP',
    'corrected: `peers` has names of BGPPeers, not of hosts',
    'here',
    goldenTest("basics guide: hostnames in an advertisement's peers cause a warning and no routes"),
    'wire',
  ],
  [
    '3.10',
    'one interface',
    'as written; refused together with 3.2: two pools with one range',
    'here',
    goldenTest('basics guide: a pool advertised on one interface assigns an address'),
  ],
  [
    '3.11',
    'a health check',
    'refused by Kubernetes: `healthCheckNodePort` needs the policy `Local`; with the annotation alone, it works',
    'here',
    HEALTH,
  ],
  ['3.12', 'an Ingress controller', 'as written', 'here'],
  ['3.13', 'troubleshooting commands', 'as written', 'here'],

  ['4.1', 'a network diagram', 'nothing to run', untested('there is nothing to run')],
  [
    '4.2',
    'a Cisco router',
    'for a Cisco router, which we do not have; the same policy works on FRR',
    untested('no Cisco router is available'),
    'wire',
  ],
  ['4.3', 'values of the chart', 'corrected: without the names of MetalLB’s images', VALUES, BY_HELM_WITH_VALUES],
  ['4.4', 'install by Helm', "corrected: the repository's address is ours", REPOSITORY, BY_HELM_WITH_VALUES],
  [
    '4.5',
    'pools for both protocols',
    'corrected: with the missing `---`, the Secret and the BFDProfile that it names',
    'here',
    goldenTest('enterprise guide: the Layer 2 and BGP pools assign an address'),
    'wire',
  ],
  [
    '4.6',
    'a primary and a secondary router',
    'as written, after 4.10',
    'here',
    goldenTest('enterprise guide: the primary and the secondary router both receive the route'),
    'wire',
  ],
  [
    '4.7',
    'zones',
    'as written',
    'here',
    goldenTest('enterprise guide: each Service gets an address from the pool of its zone'),
  ],
  [
    '4.8',
    'classes',
    'as written',
    'here',
    goldenTest(
      'enterprise guide: Services get addresses by class, and the frontend is announced from its dedicated node',
    ),
  ],
  [
    '4.9',
    'network policies',
    'corrected: the API server is in no namespace, so rules for it name only ports',
    'here',
    VALUES,
  ],
  ['4.10', 'passwords of peers', 'as written', 'here', 'wire'],
  [
    '4.11',
    'a hardened speaker',
    'refused by Kubernetes, which requires a complete DaemonSet; it works as a patch',
    'here',
    'whole',
  ],
  [
    '4.12',
    'monitors',
    'corrected: `(metallb_.*)` in the relabelling, which otherwise removes all metric names',
    'here',
    VALUES,
    monitorTest(
      '4.12: one ServiceMonitor per component scrapes the speakers only if the relabeling regex has a capture group',
    ),
  ],
  [
    '4.13',
    'a dashboard',
    'as written',
    dashboardTest('4.13: every panel of the enterprise dashboard has data for its namespace variable'),
  ],
  ['4.14', 'alerts', 'as written', FAILURES, SLOW],
  [
    '4.15',
    'frontends',
    'as written',
    'here',
    goldenTest(
      'enterprise guide: Services get addresses by class, and the frontend is announced from its dedicated node',
    ),
  ],
  [
    '4.16',
    'databases',
    'refused: the Services do not have the label that the pool selects; it works with the label',
    'here',
    goldenTest("enterprise guide: database Services without the pool's label get no address"),
  ],
  ['4.17', 'a diagnostic script', 'as written', 'wire', 'whole'],
  ['4.18', 'a session that does not come up', 'as written, with the images whose tag ends in `-debug`', 'wire'],
  [
    '4.19',
    'a layer 2 address that does not respond',
    'as written, with the images whose tag ends in `-debug`',
    'whole',
  ],
  [
    '4.20',
    'a speaker with more resources',
    'refused by Kubernetes, which requires a complete DaemonSet; it works as a patch',
    'here',
    'whole',
  ],
]
