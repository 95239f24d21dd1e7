// SPDX-License-Identifier: Apache-2.0
/** Tests how `runRevert` brings frr-k8s back. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeRevertCluster, SPEAKERS } from '../../../../test/framework/fake/revert-cluster.ts'
import { BFD_PROFILES, BGP_PEERS, DAEMON_SETS, NODES, PODS, SERVICE_BGP_STATUSES } from '../../../kube/api-resources.ts'
import { buildNodeExclusionPatch, FRR_CONFIGURATIONS, RETIRED_BY_ANNOTATION } from '../../../kube/frr-k8s.ts'
import { getNestedField } from '../../../lib/unstructured.ts'

const { namespace } = SPEAKERS
const FRR = { namespace, name: 'frr-k8s', uid: 'frr' }
const LABELS = { component: 'frr' }
const POD_STATUSES = {
  pending: { phase: 'Pending' },
  unready: { phase: 'Running' },
  ready: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] },
}
type PodState = keyof typeof POD_STATUSES
/** Times before and after the creation of MetalLB's speakers. */
const [EARLIER, LATER] = ['2000-01-01T00:00:00Z', '2100-01-01T00:00:00Z']

function buildDaemonSet(affinity?: object) {
  const template = { spec: { containers: [{ name: 'frr' }], ...(affinity && { affinity }) } }
  return { kind: 'DaemonSet', metadata: FRR, spec: { selector: { matchLabels: LABELS }, template } }
}

function putFrrPod({ api }: FakeRevertCluster, node: string, state: PodState, creationTimestamp = EARLIER): void {
  const metadata = { namespace, name: `frr-${node}`, labels: LABELS, ownerReferences: [FRR], creationTimestamp }
  api.put(PODS, { metadata, spec: { nodeName: node }, status: POD_STATUSES[state] })
}

/** Returns a cluster whose frr-k8s has Pods in these states, on n1 and n2. */
function createCluster(states: readonly PodState[], { hasBfd = false } = {}): FakeRevertCluster {
  const cluster = new FakeRevertCluster({ bgpMode: 'frr-k8s' })
  cluster.api.put(DAEMON_SETS, { ...buildDaemonSet(), status: { desiredNumberScheduled: 2 } })
  for (const [index, state] of states.entries()) putFrrPod(cluster, `n${index + 1}`, state)

  const spec = { myASN: 64500, peerASN: 64501, peerAddress: '192.0.2.254', ...(hasBfd && { bfdProfile: 'fast' }) }
  cluster.api.put(BGP_PEERS, { metadata: { namespace, name: 'a' }, spec })
  for (const name of ['n1', 'n2']) cluster.api.put(NODES, { metadata: { name, labels: { rack: name } } })
  cluster.api.put(BFD_PROFILES, { metadata: { namespace, name: 'fast' }, spec: {} })
  return cluster
}

const listDeletions = ({ api }: FakeRevertCluster) =>
  api.writes.flatMap(({ verb, name }) => (verb === 'delete' ? name : []))

const WAIT_CASES: readonly Readonly<{ name: string; states: PodState[]; hasBfd: boolean; reason: RegExp }>[] = [
  { name: 'lacks a Pod', states: ['ready'], hasBfd: false, reason: /has not created all its Pods/ },
  { name: 'is not ready', states: ['ready', 'unready'], hasBfd: false, reason: /it has not started on n2/ },
  { name: 'does not run, with BFD', states: ['pending', 'unready'], hasBfd: true, reason: /it has not started on n1/ },
]
for (const { name, states, hasBfd, reason } of WAIT_CASES) {
  test(`runRevert deletes no speaker, and does not advise --skip-node, while frr-k8s ${name}`, async () => {
    const cluster = createCluster(states, { hasBfd })

    assert.equal(await cluster.run({ isConfirmed: true }), 2)

    assert.match(cluster.context.stderr, reason)
    assert.doesNotMatch(cluster.context.stderr, /--skip-node/)
    assert.deepEqual(listDeletions(cluster), [])
  })
}

const FRR_WRITES = { verb: 'create', resource: FRR_CONFIGURATIONS.plural } as const

for (const code of ['unavailable', 'notFound'] as const) {
  test(`runRevert deletes no speaker while a write of an FRRConfiguration fails with ${code}`, async () => {
    const cluster = createCluster(['ready', 'ready'])
    cluster.api.fail(FRR_WRITES, code)

    assert.equal(await cluster.run(), 2)

    assert.match(cluster.context.stderr, /timed out after 30 s waiting for frr-k8s's webhook/)
    assert.deepEqual(listDeletions(cluster), [])
  })
}

for (const { name, code, times } of [
  { name: 'has become reachable', code: 'unavailable', times: 5 },
  { name: 'denies the probe', code: 'forbidden', times: Infinity },
] as const) {
  test(`runRevert replaces the speakers, and stores no FRRConfiguration, if frr-k8s's webhook ${name}`, async () => {
    const cluster = createCluster(['ready', 'ready'])
    cluster.api.fail(FRR_WRITES, code, { times })

    assert.equal(await cluster.run(), 0)

    assert.deepEqual(listDeletions(cluster), ['old-n1', 'old-n2'])
    assert.equal(cluster.api.get(FRR_CONFIGURATIONS, { namespace, name: 'metallb-revert-probe' }), undefined)
  })
}

test('runRevert waits for the webhook of an external frr-k8s in its namespace', async () => {
  const cluster = new FakeRevertCluster({ bgpMode: 'frr-k8s', speakerFlags: ['--frrk8s-namespace=routing'] })
  const external = { ...FRR, namespace: 'routing' }
  cluster.api.put(DAEMON_SETS, { ...buildDaemonSet(), metadata: external, status: { desiredNumberScheduled: 1 } })
  const metadata = { namespace: 'routing', name: 'frr-n1', labels: LABELS, ownerReferences: [external] }
  cluster.api.put(PODS, { metadata, spec: { nodeName: 'n1' }, status: POD_STATUSES.ready })
  cluster.api.fail({ ...FRR_WRITES, namespace: 'routing' }, 'unavailable')

  assert.equal(await cluster.run(), 2)

  assert.match(cluster.context.stderr, /waiting for frr-k8s's webhook/)
  assert.deepEqual(listDeletions(cluster), [])
})

test('runRevert does not wait for frr-k8s on a skipped node, and asks its other Pods for the routes', async () => {
  const cluster = createCluster(['ready', 'pending'])

  await cluster.run({ skippedNodes: ['n2'] })

  assert.match(cluster.context.stdout, /^n1: .*routes to 2 of 2/m)
  assert.deepEqual(listDeletions(cluster), ['old-n1', 'old-n2'])
})

test('runRevert with BFD restarts the frr-k8s of each node once, after our speaker has freed the port', async () => {
  const cluster = createCluster(['unready', 'unready'], { hasBfd: true })
  const { clock } = cluster.context
  cluster.api.onWrite(({ verb, name }) => {
    const node = /^frr-(n\d)$/.exec(name)?.[1]
    if (verb !== 'delete' || node === undefined) return

    clock.after(1000, () => putFrrPod(cluster, node, 'unready', LATER))
    clock.after(20_000, () => putFrrPod(cluster, node, 'ready', LATER))
  })

  assert.equal(await cluster.run({ isConfirmed: true }), 0)
  assert.deepEqual(listDeletions(cluster), ['old-n1', 'frr-n1', 'old-n2', 'frr-n2'])
})

/** Lets both nodes announce web-n1, so that web-n2 is the only Service with a single node. */
function shareFirstService({ api }: FakeRevertCluster): void {
  const status = { node: 'n2', serviceNamespace: 'default', serviceName: 'web-n1' }
  api.put(SERVICE_BGP_STATUSES, { metadata: { namespace, name: 'shared' }, status })
}

test('runRevert with BFD and --dry-run names the downtime, and the Services that only one node announces', async () => {
  const cluster = createCluster([], { hasBfd: true })
  shareFirstService(cluster)

  assert.equal(await cluster.run({ isDryRun: true }), 0)

  assert.match(cluster.context.stdout, /In turn, the BGP routes of n1 and n2 are missing for about 35 s, because/)
  assert.match(cluster.context.stdout, /Only one node announces Service default\/web-n2, so expect an outage/)
})

test('runRevert with BFD does not count a skipped node as an announcer, and asks before an outage', async () => {
  const cluster = createCluster([], { hasBfd: true })
  shareFirstService(cluster)

  assert.deepEqual([await cluster.run({ skippedNodes: ['n2'] }), cluster.api.writes], [1, []])
  assert.match(cluster.context.stdout, /Only one node announces Service default\/web-n1,/)
})

/** Restricts the peer with BFD to the node of this name. */
function selectBfdNode({ api }: FakeRevertCluster, rack: string): void {
  api.patch(BGP_PEERS, { namespace, name: 'a' }, { spec: { nodeSelectors: [{ matchLabels: { rack } }] } })
}

for (const { node, expected } of [
  { node: 'n1', expected: /routes of n1 are missing.*\n.*Only one node announces Service default\/web-n1,/ },
  { node: 'none', expected: /^(?!.*Downtime)/s },
]) {
  test(`runRevert warns only about the nodes that a peer with BFD selects (${node})`, async () => {
    const cluster = createCluster([], { hasBfd: true })
    selectBfdNode(cluster, node)

    assert.equal(await cluster.run({ isDryRun: true }), 0)

    assert.match(cluster.context.stdout, expected)
  })
}

test('runRevert waits for frr-k8s to be ready on a node that no peer with BFD selects', async () => {
  const cluster = createCluster(['unready', 'unready'], { hasBfd: true })
  selectBfdNode(cluster, 'n1')

  assert.equal(await cluster.run({ isConfirmed: true }), 2)

  assert.match(cluster.context.stderr, /it has not started on n2/)
  assert.deepEqual(listDeletions(cluster), [])
})

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'
const requireNodes = (term: object) => ({ nodeAffinity: { [REQUIRED]: { nodeSelectorTerms: [term] } } })
const AFFINITY_CASES = [
  { name: 'no affinity', affinity: undefined },
  { name: 'an affinity to a label', affinity: requireNodes({ matchExpressions: [{ key: 'a', operator: 'Exists' }] }) },
  {
    name: 'an exclusion of its own',
    affinity: requireNodes({ matchFields: [{ key: 'metadata.name', operator: 'NotIn', values: ['n9'] }] }),
  },
  { name: 'only a Pod affinity', affinity: { podAntiAffinity: { [REQUIRED]: [{ topologyKey: 'rack' }] } } },
]
for (const { name, affinity } of AFFINITY_CASES) {
  test(`runRevert undoes an unfinished removal of an frr-k8s with ${name}, before Helm runs`, async () => {
    const cluster = createCluster([])
    const { api } = cluster
    const original = buildDaemonSet(affinity)
    Object.assign(cluster.behavior, { otherManifests: [original], helmFailsAt: 0 })
    api.put(DAEMON_SETS, { ...original, metadata: { ...FRR, annotations: { [RETIRED_BY_ANNOTATION]: 'metallb' } } })
    api.patch(DAEMON_SETS, FRR, buildNodeExclusionPatch(original, 'n1'))
    for (const node of ['n1', 'n2']) api.put(FRR_CONFIGURATIONS, { metadata: { namespace, name: `metallb-${node}` } })

    await cluster.run()

    const daemonSet = api.get(DAEMON_SETS, FRR)
    assert.deepEqual(getNestedField(daemonSet, 'spec', 'template'), original.spec.template)
    assert.deepEqual(getNestedField(daemonSet, 'metadata', 'annotations'), {})
    assert.equal(api.get(FRR_CONFIGURATIONS, { namespace, name: 'metallb-n1' }), undefined)
    assert.ok(api.get(FRR_CONFIGURATIONS, { namespace, name: 'metallb-n2' }))
  })
}

test('runRevert deletes the FRRConfiguration of an excluded node in its second run, if the first has failed to', async () => {
  const cluster = createCluster([])
  const { api } = cluster
  const original = buildDaemonSet()
  Object.assign(cluster.behavior, { otherManifests: [original] })
  api.put(DAEMON_SETS, { ...original, metadata: { ...FRR, annotations: { [RETIRED_BY_ANNOTATION]: 'metallb' } } })
  api.patch(DAEMON_SETS, FRR, buildNodeExclusionPatch(original, 'n1'))
  api.put(FRR_CONFIGURATIONS, { metadata: { namespace, name: 'metallb-n1' } })
  api.fail({ verb: 'delete', resource: FRR_CONFIGURATIONS.plural }, 'unavailable', { times: 1 })

  await cluster.run()
  await cluster.run()

  assert.equal(api.get(FRR_CONFIGURATIONS, { namespace, name: 'metallb-n1' }), undefined)
})
