// SPDX-License-Identifier: Apache-2.0
/** Tests the commands while the speakers report that the cluster is split. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster, readClusterStatus } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { needsAttention } from '../../findings/finding.ts'
import { CONFIGURATION_STATES, NODES, PODS } from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'

const MESSAGE =
  "The cluster is split, because node-1 cannot reach node-2. Their speakers hear each other only on the clients' network. Each side keeps the Layer 2 addresses that it has. Check the links between the nodes' own addresses, and that port 7946 (TCP and UDP) is open between the two sides."

function createSplitCluster() {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(NODES, buildNodeObject('node-2'))
  api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: 'speaker-2', labels: { component: 'speaker' } },
    spec: { nodeName: 'node-2' },
    status: { phase: 'Running' },
  })

  const status = { conditions: [{ type: 'metallb.io/clusterSplit', status: 'True', message: MESSAGE }] }
  for (const node of ['node-1', 'node-2']) {
    api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: `speaker-${node}` }, status })
  }
  return context
}

test('status reports a split once, although both sides do', async () => {
  const { findings } = await readClusterStatus(createSplitCluster())

  assert.deepEqual(
    findings.filter(needsAttention).map(({ code, message, concerns }) => ({ code, message, concerns })),
    [{ code: 'clusterSplit', message: MESSAGE, concerns: ['Node node-1', 'Node node-2'] }],
  )
})

test('explain service says that the cluster is split, and what to check', async () => {
  const context = createSplitCluster()

  await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))

  assert.ok(context.stdout.replaceAll(/\s+/g, ' ').includes(MESSAGE), context.stdout)
})
