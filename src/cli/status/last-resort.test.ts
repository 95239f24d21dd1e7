// SPDX-License-Identifier: Apache-2.0
/** Tests that `status` and `explain` agree with the speakers about nodes that rank last. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStandingField } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { CONFIGURATION_STATES, NODES, PODS } from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const POD_LABELS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const LABELLED = {
  'node-role.kubernetes.io/control-plane': '',
  'node.kubernetes.io/exclude-from-external-load-balancers': '',
}
const NOT_READY = { conditions: [{ type: 'Ready', status: 'False' }] }
const EXPLAIN = ['service', 'default/web']

/** node-1 announces default/web, although node-5 comes first by the hash. `speaker` has the standing of node-5's speaker. */
const CASES: readonly Readonly<{
  name: string
  node: ReturnType<typeof buildNodeObject>
  speaker?: Parameters<typeof buildStandingField>
  explain?: string[]
  expected: RegExp
}>[] = [
  {
    name: 'status notes a joining node instead of warning that it has no speaker',
    node: buildNodeObject('node-5', {}, NOT_READY),
    expected:
      /NODES 1 of 2 can announce .*does not report node-5 as ready yet\. \(nodeNotReady\) .*only the addresses that no other node can/,
  },
  {
    name: 'status names the label of a control-plane node, which needs no speaker',
    node: buildNodeObject('node-5', LABELLED),
    expected:
      /^(?!.*speakerMissing).*node-5 is a control-plane node with the exclude label, so it announces only if no other node can/,
  },
  {
    name: 'status follows --ignore-exclude-lb=false of the speakers',
    node: buildNodeObject('node-5', LABELLED),
    speaker: [{}, { ignoreExcludeLabel: false }],
    expected: /node-5 has the label exclude-from-external-load-balancers/,
  },
  {
    name: 'explain says that a node is not ready, for both protocols',
    node: buildNodeObject('node-5', {}, NOT_READY),
    speaker: [{ lastResort: { isNotReady: true, hasExcludeLabel: false } }],
    explain: EXPLAIN,
    expected:
      /node-5: not chosen: the node is not ready yet, so it ranks last.* node-5 is not ready yet, and other nodes announce/,
  },
  {
    name: 'explain does not blame readiness if the speaker has seen its node ready',
    node: buildNodeObject('node-5', {}, NOT_READY),
    speaker: [{ lastResort: { isNotReady: false, hasExcludeLabel: false } }],
    explain: EXPLAIN,
    expected: /^(?!.*not ready yet).*would normally announce the address/,
  },
]
for (const { name, node, speaker, explain, expected } of CASES) {
  test(name, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    api.put(NODES, node)
    if (speaker) {
      for (const nodeName of ['node-1', node.metadata.name]) {
        const metadata = { namespace: NAMESPACE, name: `speaker-${nodeName}`, labels: POD_LABELS }
        api.put(PODS, { metadata, spec: { nodeName }, status: { phase: 'Running' } })

        const [published, flags] = speaker
        const status = buildStandingField(nodeName === 'node-1' ? {} : published, flags)
        api.put(CONFIGURATION_STATES, { metadata, status })
      }
    }
    const options = { output: 'table' }
    await context.run(() => (explain ? runExplain(context, explain, options) : runStatus(context, options)))
    assert.match(context.stdout.replaceAll(/\s+/g, ' '), expected)
  })
}
