// SPDX-License-Identifier: Apache-2.0
/** Tests what `explain service` says about a node that has lost power. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStandingField } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { hashBackendSpec } from '../../cluster-state/controller-report.ts'
import { parsePodSummary } from '../../findings/service-backends.ts'
import { ADDRESS_ASSIGNED_CONDITION } from '../../ipam/service-status.ts'
import { CONFIGURATION_STATES, ENDPOINT_SLICES, NODES, PODS, SERVICES } from '../../kube/api-resources.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { runExplain } from './main.ts'

/** node-1 announces default/web. In the election, node-5 comes before it, and node-2 after it. */
const NODE_NAMES = ['node-1', 'node-2', 'node-5']

type Outage = Readonly<{ node: string; reporters: readonly string[]; args?: readonly string[]; isNotReady?: boolean }>

async function explainDuringOutage({ node: dead, reporters, args = [], isNotReady = false }: Outage) {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  context.clock.stepWallClock(3_600_000)
  const formatAgo = (seconds: number) => new Date(context.clock.wallMs() - 1000 * seconds).toISOString()

  const conditions = [
    { type: ADDRESS_ASSIGNED_CONDITION, status: 'True', reason: 'Assigned', lastTransitionTime: formatAgo(600) },
  ]
  api.patch(SERVICES, { namespace: 'default', name: 'web' }, { status: { conditions } })

  api.delete(PODS, { namespace: NAMESPACE, name: 'speaker-1' })
  for (const node of NODE_NAMES) {
    const ready = { type: 'Ready', status: isNotReady && node === dead ? 'Unknown' : 'True' }
    api.put(NODES, buildNodeObject(node, {}, { conditions: [ready] }))

    const metadata = { namespace: NAMESPACE, name: `speaker-${node}` }
    const state = { running: { startedAt: formatAgo(600) } }
    api.put(PODS, {
      metadata: { ...metadata, labels: { component: 'speaker', 'app.kubernetes.io/component': 'speaker' } },
      spec: { nodeName: node, containers: [{ name: 'speaker', args }] },
      status: { phase: 'Running', containerStatuses: [{ name: 'speaker', state }] },
    })

    const isReporter = reporters.includes(node)
    const report = {
      conditions: [{ type: 'metallb.io/speakerUnreachable', status: 'True', message: 'no answer' }],
      findings: [{ code: 'speakerUnreachable', message: 'no answer', cause: 'NoResponse', peerNodes: [dead] }],
    }
    api.put(CONFIGURATION_STATES, {
      metadata: { ...metadata, managedFields: [{ time: formatAgo(isReporter ? 5 : 60) }] },
      status: { ...buildStandingField(), ...(isReporter && report) },
    })
  }

  api.put(ENDPOINT_SLICES, {
    metadata: { namespace: 'default', name: 'web', labels: { 'kubernetes.io/service-name': 'web' } },
    endpoints: NODE_NAMES.map((nodeName, i) => ({ addresses: [`10.244.${i}.5`], nodeName })),
  })
  const pods = NODE_NAMES.map(() => ({ ...parsePodSummary({}), isReady: true }))
  const { spec } = buildLoadBalancer('default/web', '')
  const metadata = { namespace: 'default', name: 'web', labels: {}, annotations: {} }
  const service = new ObjectTrimmer(SERVICES).trim({ apiVersion: 'v1', kind: 'Service', metadata, spec })
  const specHash = hashBackendSpec(service ?? assert.fail('the Service is invalid'))
  const backends = { selector: { app: 'web' }, pods, isComplete: true, ports: [] }
  publishReport(context, { backends: [{ service: 'default/web', specHash, backends }] })

  const status = await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))
  return { status, text: context.stdout.replaceAll(/\s+/g, ' ') }
}

for (const args of [[], ['--l2-failback=10m']]) {
  const setting = args[0] ?? 'the default failback'

  test(`explain service names a dead node as the reason for a move, with ${setting}`, async () => {
    const { status, text } = await explainDuringOutage({ node: 'node-5', reporters: ['node-1', 'node-2'], args })
    assert.match(text, /LAYER 2 ✗ node-5: does not answer the other speakers, so node-1 announces the address instead/)
    assert.match(text, /BGP ✗ node-5: does not answer the other speakers/)
    assert.match(
      text,
      /PODS 3 of 3 are ready ✗ node-5: does not answer the other speakers, so the Pods on this node may be down/,
    )
    assert.doesNotMatch(text, /failback/)
    assert.equal(status, 1)
  })

  test(`explain service does not call a node dead that only one of two speakers reports, with ${setting}`, async () => {
    const { status, text } = await explainDuringOutage({ node: 'node-5', reporters: ['node-2'], args })
    assert.match(text, /LAYER 2 node-5: does not answer the speaker on node-2 \(no other speaker reports that\)/)
    assert.doesNotMatch(text, /does not answer the other speakers|so node-1 announces|failback/)
    assert.equal(status, 0)
  })
}

test('explain service still names the dead node as the reason after Kubernetes has noticed it', async () => {
  const { text } = await explainDuringOutage({ node: 'node-5', reporters: [], isNotReady: true })
  assert.match(text, /node-5: does not report to Kubernetes, so node-1 announces the address instead/)
  assert.match(text, /node-5: does not report to Kubernetes, so the Pods on this node may be down/)
})

test("explain service does not present the age of the address as the duration of a dead node's outage", async () => {
  const { text } = await explainDuringOutage({ node: 'node-5', reporters: ['node-1', 'node-2'] })
  assert.match(text, /^Service default\/web has [^(]* PROBLEMS/)
})

test('explain service does not call a dead node a standby', async () => {
  const { text } = await explainDuringOutage({ node: 'node-2', reporters: ['node-1', 'node-5'] })
  assert.match(text, /LAYER 2 ✗ node-2: does not answer the other speakers, so its state is not known ✓ node-1/)
})
