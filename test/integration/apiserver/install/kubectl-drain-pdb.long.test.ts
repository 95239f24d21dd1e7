// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl drain` with the chart installed, against a real API server, controller manager and scheduler. There
 * are no kubelets: the test marks scheduled Pods as ready and removes evicted ones.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { getNestedField, getNestedString } from '../../../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, ensureHelmBinary, runHelm } from '../../../../tools/generate/render-chart.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { ManagedChildProcess } from '../../../framework/apiserver/child-process.ts'
import { runKubectl } from '../../../framework/apiserver/kubectl.ts'
import { ensureKubernetesBinaries } from '../../../framework/apiserver/kubernetes-binaries.ts'
import { createNode } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { parseCodeBlocks } from '../../../framework/markdown-blocks.ts'
import { eventually, pollUntil } from '../../../framework/netns/poll.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const PDB_PATH = '/apis/policy/v1/namespaces/metallb-system/poddisruptionbudgets/metallb-controller'
const TIMEOUT_MS = 60_000
const PIN_TO_NODE_A = 'controller.nodeSelector.kubernetes\\.io/hostname=a'

let server: ApiServer
let components: readonly ManagedChildProcess[] = []
let kubelets: Promise<void>
const stopping = new AbortController()

before(async () => {
  const [directory, logs] = [await ensureKubernetesBinaries('node'), createScratchDirectory('drain')]
  server = await startApiServer({
    audit: false,
    flags: {
      'disable-admission-plugins': 'ServiceAccount,TaintNodesByCondition',
      'allow-privileged': 'true',
    },
  })
  const common = [`--kubeconfig=${server.kubeconfig}`, '--leader-elect=false', '--secure-port=0']
  const start = (name: string, ...flags: readonly string[]) =>
    new ManagedChildProcess(name, [join(directory, name), ...common, ...flags], join(logs, `${name}.log`))
  components = [
    start('kube-controller-manager', '--controllers=deployment,replicaset,daemonset,disruption'),
    start('kube-scheduler'),
  ]
  await ensureNode('a')
  kubelets = runFakeKubelets()
})
after(async () => {
  stopping.abort()
  await kubelets
  await Promise.all(components.map((child) => child.terminate()))
  await server.stop()
})

async function ensureNode(name: string): Promise<void> {
  if (await kubectl('get', 'node', name, '--ignore-not-found')) return
  await createNode(server.client, name, { address: '192.0.2.11', labels: { 'kubernetes.io/os': 'linux' } })
  const allocatable = { cpu: '4', memory: '8Gi', pods: '110' }
  await server.client.patchStatus({ apiVersion: 'v1', kind: 'Node', metadata: { name } }, { allocatable })
}

async function runFakeKubelets(): Promise<void> {
  const ready = { status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] } }
  for (; !stopping.signal.aborted; await sleep(100)) {
    for (const pod of (await server.client.list('/api/v1/pods')).items) {
      const path = `/api/v1/namespaces/${pod.metadata.namespace}/pods/${pod.metadata.name}`
      if (getNestedField(pod, 'metadata', 'deletionTimestamp')) {
        await server.client.send('DELETE', `${path}?gracePeriodSeconds=0`)
      } else if (
        getNestedString(pod, 'spec', 'nodeName') !== '' &&
        getNestedString(pod, 'status', 'phase') === 'Pending'
      ) {
        await server.client.send('PATCH', `${path}/status`, { body: ready, type: 'application/merge-patch+json' })
      }
    }
  }
}

const kubectl = (...args: readonly string[]) => runKubectl({ server }, '--namespace', 'metallb-system', ...args)

/** Installs or upgrades the chart with these `--set` values, and waits until all controllers run. */
async function install(...values: readonly string[]): Promise<void> {
  await kubectl('uncordon', 'a')
  const commonFlags = ['--kubeconfig', server.kubeconfig, '--namespace', 'metallb-system', '--create-namespace']
  runHelm([
    'upgrade',
    '--install',
    'metallb',
    CHART_DIRECTORY,
    '--reset-values',
    ...commonFlags,
    ...values.flatMap((value) => ['--set', value]),
  ])
  await kubectl('rollout', 'status', 'deployment/metallb-controller', `--timeout=${TIMEOUT_MS}ms`)
}

async function allowsOneDisruption(): Promise<true | undefined> {
  return getNestedField(await server.client.get(PDB_PATH), 'status', 'disruptionsAllowed') === 1 || undefined
}

const drain = (timeoutMs = TIMEOUT_MS) => kubectl('drain', 'a', '--ignore-daemonsets', `--timeout=${timeoutMs}ms`)

test('kubectl drain succeeds on a single-node cluster with the default chart values', async () => {
  await install()
  assert.match(await drain(), /node\/a drained/)
})

test('kubectl drain succeeds on the only one of three nodes that may run controllers', async () => {
  await Promise.all(['b', 'c'].map(ensureNode))
  await install(PIN_TO_NODE_A)
  assert.match(await drain(), /node\/a drained/)
})

test('kubectl drain of the only controller node is blocked when podDisruptionBudget.enabled is set, as documented', async () => {
  await install(PIN_TO_NODE_A, 'podDisruptionBudget.enabled=true')
  await pollUntil(allowsOneDisruption, () => 'the PodDisruptionBudget does not allow a disruption', TIMEOUT_MS)
  await assert.rejects(drain(3000), /would violate the pod's disruption budget/)
})

/** Runs the shell blocks of a page that apply an example, and waits until all controllers run. */
async function applyExample(page: string, variables: NodeJS.ProcessEnv = {}): Promise<void> {
  const blocks = parseCodeBlocks(readFileSync(join(ROOT, page), 'utf8')).filter(({ text }) =>
    text.includes('examples/'),
  )
  const PATH = [dirname(server.kubectl), dirname(ensureHelmBinary()), process.env['PATH']].join(delimiter)
  const env = { ...process.env, ...variables, PATH, KUBECONFIG: server.kubeconfig }
  await promisify(execFile)('sh', ['-ec', blocks.map(({ text }) => text).join('')], { cwd: ROOT, env })
  await kubectl('rollout', 'status', 'deployment/metallb-controller', `--timeout=${TIMEOUT_MS}ms`)
}

/** Waits until the Pods with this label run on these nodes, one on each. */
async function waitForPlacement(label: string, nodes: readonly string[]): Promise<void> {
  await eventually(async () => {
    const { items } = await server.client.list(`/api/v1/pods?labelSelector=${encodeURIComponent(label)}`)
    assert.deepEqual(items.map((pod) => getNestedString(pod, 'spec', 'nodeName')).toSorted(), nodes)
  }, TIMEOUT_MS)
}

test('the examples on a cluster of three nodes', async (t) => {
  const nodes = ['a', 'b', 'c']
  await Promise.all(nodes.map(ensureNode))
  await install()

  await t.test('high-availability puts a controller and a Pod of the application on each node', async () => {
    await applyExample('docs/guides/high-availability.md')
    await waitForPlacement('app.kubernetes.io/component=controller', nodes)
    await waitForPlacement('app.kubernetes.io/name=portal', nodes)
  })

  await t.test('production adds NetworkPolicies, and the Secrets that its BGPPeers name', async () => {
    await applyExample('examples/production/README.md', { EDGE_A_PASSWORD: 'first', EDGE_B_PASSWORD: 'second' })
    await kubectl('get', 'networkpolicies', 'metallb-controller', 'default-deny')
    const secrets = await kubectl('get', 'bgppeers', '-o', 'jsonpath={.items[*].spec.passwordSecret.name}')
    const passwords = await kubectl('get', 'secrets', ...secrets.split(' '), '-o', 'jsonpath={.items[*].data.password}')
    assert.deepEqual(passwords.split(' ').map(atob), ['first', 'second'])
  })

  await t.test('kubectl drain succeeds on one node, and the application regains its three Pods', async () => {
    // The node lifecycle controller, which adds this taint to a cordoned node, does not run here.
    await kubectl('taint', 'node', 'a', 'node.kubernetes.io/unschedulable:NoSchedule')
    assert.match(await drain(), /node\/a drained/)
    const isHealthy = '--for=jsonpath={.status.currentHealthy}=3'
    await kubectl('wait', '--namespace=default', 'pdb/portal', isHealthy, `--timeout=${TIMEOUT_MS}ms`)
  })

  await t.test('kubectl drain of a second node is blocked', async () => {
    await assert.rejects(
      kubectl('drain', 'b', '--ignore-daemonsets', '--timeout=3s'),
      /metallb-controller.*would violate the pod's disruption budget/,
    )
  })
})
