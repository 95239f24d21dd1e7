// SPDX-License-Identifier: Apache-2.0
/** Installs the chart with the lowest limits that public values files for MetalLB have. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../tools/generate/render-chart.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { buildE2eCluster } from '../framework/cluster/e2e-cluster.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'

const NAMESPACE_ARGS = ['-n', 'metallb-system']
const LIMITS = ['controller', 'speaker'].map(
  (name) => `--set=${name}.resources.limits.cpu=25m,${name}.resources.limits.memory=100Mi`,
)
/** How long the ready Pods must keep running. */
const OBSERVED_MS = 30_000

test('with limits of 25m and 100Mi, all Pods of the chart become ready without a restart', async (t) => {
  const directory = getSandboxDirectory() ?? assert.fail('this file must run in a sandbox')
  const cluster = await buildE2eCluster(directory, (line) => process.stderr.write(`${line}\n`))
  const helm = [ensureHelmBinary(), '--kubeconfig', cluster.server.kubeconfig, ...NAMESPACE_ARGS]
  await run([...helm, 'install', 'metallb', CHART_DIRECTORY, '--create-namespace', ...LIMITS])
  try {
    for (const workload of ['deployment/metallb-controller', 'daemonset/metallb-speaker']) {
      await runKubectl(cluster, 'rollout', 'status', workload, '--timeout=6m', ...NAMESPACE_ARGS)
    }
    await sleep(OBSERVED_MS)
    const restarts = '--output=jsonpath={.items[*].status.containerStatuses[*].restartCount}'
    // Two controllers, and three speakers with their nftables agents.
    assert.equal(await runKubectl(cluster, 'get', 'pods', restarts, ...NAMESPACE_ARGS), '0 0 0 0 0 0 0 0')
  } finally {
    t.diagnostic(await runKubectl(cluster, 'get', 'pods,events', ...NAMESPACE_ARGS))
  }
})
