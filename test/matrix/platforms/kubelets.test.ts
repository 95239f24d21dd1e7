// SPDX-License-Identifier: Apache-2.0
/**
 * Runs check-cluster.ts, the script of the hosted jobs (tools/test/hosted-platform), against the local cluster with
 * kubelets.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { ensureHelmBinary } from '../../../tools/generate/render-chart.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { buildE2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

test('doctor --probe agrees with a client on a cluster with kubelets and kube-proxy', async () => {
  const cluster = await buildE2eCluster(getSandboxDirectory() ?? assert.fail('no sandbox'), () => {})
  const { kubectl, kubeconfig } = cluster.server
  const context = (await runKubectl(cluster, 'config', 'current-context')).trim()
  const path = [dirname(kubectl), dirname(ensureHelmBinary()), process.env['PATH']].join(':')
  const flags = ['--context', context, '--addresses', '192.168.1.240-192.168.1.250']
  const args = [
    join(import.meta.dirname, 'check-cluster.ts'),
    ...flags,
    '--',
    'ip',
    'netns',
    'exec',
    cluster.client.name,
  ]
  const env = { ...process.env, PATH: path, KUBECONFIG: kubeconfig }
  const [status] = await once(spawn(process.execPath, args, { env, stdio: ['ignore', 'inherit', 'inherit'] }), 'exit')
  assert.equal(status, 0, 'check-cluster.ts failed; see its output above')
})
