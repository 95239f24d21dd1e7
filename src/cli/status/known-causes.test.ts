// SPDX-License-Identifier: Apache-2.0
/** Tests that the CLI reports a known cause instead of its symptoms. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNode } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import {
  buildHostnameSelector,
  buildL2Advertisement,
  buildNodeObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { describeCompetingLoadBalancer } from '../../findings/competing-load-balancers.ts'
import { CONFIGURATION_STATES, L2_ADVERTISEMENTS, NODES, PODS, SERVICES } from '../../kube/api-resources.ts'

function putSpeakerState({ cluster }: FakeCommandContext, status: object): void {
  cluster.api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: 'speaker-node-1' }, status })
}

const buildProbeFailure = (code: string) => ({
  l2Probe: { failures: [{ code, addresses: ['192.0.2.10'], message: 'another host answers' }] },
})

for (const { name, manager, ip, state } of [
  { name: "ServiceLB has written a node's address", manager: 'k3s', ip: '10.0.0.1', state: {} },
  {
    name: 'kube-vip also answers for the address',
    manager: 'kube-vip',
    ip: '192.0.2.10',
    state: buildProbeFailure('duplicateResponder'),
  },
]) {
  test(`status says how to turn off the other load balancer if ${name}`, async () => {
    const context = createDiagnosedCluster()
    const { message, fix } = describeCompetingLoadBalancer(manager, false)
    const conditions = [{ type: 'metallb.io/AddressAssigned', status: 'False', reason: 'OtherLoadBalancer', message }]
    context.cluster.api.put(NODES, buildNode('node-1', '10.0.0.1'))
    const service = buildLoadBalancer('default/web', ip)
    const managedFields = [{ manager, fieldsV1: { 'f:status': { 'f:loadBalancer': {} } } }]
    context.cluster.api.put(SERVICES, {
      ...service,
      metadata: { ...service.metadata, managedFields },
      status: { loadBalancer: { ingress: [{ ip }] }, conditions },
    })
    putSpeakerState(context, state)
    const { findings } = await readClusterStatus(context)
    assert.deepEqual(
      findings.map((finding) => [finding.code, finding.fix]),
      [['otherLoadBalancer', fix]],
    )
  })
}

const PROXY_ARP = { conditions: [{ type: 'metallb.io/proxyArp', status: 'True', message: 'a router, or an attacker' }] }

for (const { name, state, address = '10.0.2.15', ready = 'True', expected } of [
  { name: 'without a symptom', state: {}, expected: ['warning duplicateNodeAddress'] },
  { name: 'instead of proxy ARP', state: PROXY_ARP, expected: ['warning duplicateNodeAddress'] },
  ...['addressConflict', 'duplicateResponder'].map((code) => ({
    name: `instead of ${code}`,
    state: buildProbeFailure(code),
    expected: ['error duplicateNodeAddress'],
  })),
  { name: 'only if there are any', state: PROXY_ARP, address: '10.0.2.16', expected: ['warning proxyArp'] },
  { name: 'unless one of them is gone', state: {}, ready: 'Unknown', expected: ['error nodeLost'] },
] as readonly Readonly<{ name: string; state: object; address?: string; ready?: string; expected: string[] }>[]) {
  test(`status reports Nodes with the same InternalIP ${name}`, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    const status = { addresses: [{ type: 'InternalIP', address }], conditions: [{ type: 'Ready', status: ready }] }
    api.put(NODES, buildNode('node-1', '10.0.2.15'))
    api.put(NODES, buildNodeObject('node-2', {}, status))
    api.put(PODS, {
      metadata: {
        namespace: NAMESPACE,
        name: 'speaker-2',
        labels: { component: 'speaker', 'app.kubernetes.io/component': 'speaker' },
      },
      spec: { nodeName: 'node-2' },
      status: { phase: 'Running' },
    })
    putSpeakerState(context, state)

    const { findings } = await readClusterStatus(context)

    assert.deepEqual(
      findings.map(({ severity, code }) => `${severity} ${code}`),
      expected,
    )
    if (findings[0]?.code === 'duplicateNodeAddress') assert.match(findings[0].message, /10.0.2.15.*--node-ip/)
  })
}

const selectAppOnNode = (app: string, node: string) => ({
  serviceSelectors: [{ matchLabels: { app } }],
  nodeSelectors: [buildHostnameSelector(node)],
})

test('status names the advertisements that select no common node for a shared address', async () => {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(NODES, buildNodeObject('node-2'))
  api.put(L2_ADVERTISEMENTS, buildL2Advertisement('lan', selectAppOnNode('web', 'node-1')))
  api.put(L2_ADVERTISEMENTS, buildL2Advertisement('wide', selectAppOnNode('mail', 'node-2')))
  for (const [app, port] of Object.entries({ web: 80, mail: 25 })) {
    const service = buildLoadBalancer(`default/${app}`, '192.0.2.10', { ports: [{ port, protocol: 'TCP' }] })
    const annotations = { ...service.metadata.annotations, 'metallb.io/allow-shared-ip': 'key' }
    api.put(SERVICES, { ...service, metadata: { ...service.metadata, annotations, labels: { app } } })
  }
  putSpeakerState(context, {})

  const { findings } = await readClusterStatus(context)

  const found = findings.filter(({ code }) => code === 'sharedIPNodeMismatch')
  assert.deepEqual(
    found.map((finding) => [finding.severity, finding.code, finding.concerns?.toSorted()]),
    [['warning', 'sharedIPNodeMismatch', ['Service default/mail', 'Service default/web']]],
  )
  assert.match(found[0]?.message ?? '', /192\.0\.2\.10 .* L2Advertisements lan and wide /)
})
