// SPDX-License-Identifier: Apache-2.0
/** Tests what `status` and `doctor` say about a server of k3s or RKE2 that runs ServiceLB. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServerNode } from '../../../test/framework/builders/diagnostics/servicelb-nodes.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  readClusterStatus,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { NODES, SERVICES } from '../../kube/api-resources.ts'

const WEB = buildLoadBalancer('default/web', '192.0.2.10')
const WITH_FINALIZER = {
  ...WEB,
  metadata: { ...WEB.metadata, finalizers: ['service.kubernetes.io/load-balancer-cleanup'] },
}

async function listFindings(server: Parameters<typeof buildServerNode>[1], service: object) {
  const context = createDiagnosedCluster()
  context.cluster.api.put(NODES, buildServerNode('node-1', server))
  context.cluster.api.put(SERVICES, service)
  return (await readClusterStatus(context)).findings
}

function buildUnassigned(reason: string, ingress: readonly object[]) {
  const conditions = [{ type: 'metallb.io/AddressAssigned', status: 'False', reason, message: 'No address.' }]
  return { ...buildLoadBalancer('default/web', ''), status: { loadBalancer: { ingress }, conditions } }
}

test('status fails before ServiceLB has changed an address, and withholds the patch for its finalizer', async () => {
  const [finding, ...others] = await listFindings({}, WITH_FINALIZER)

  assert.deepEqual([finding?.code, finding?.severity, others], ['otherLoadBalancer', 'error', []])
  assert.equal(
    finding?.message,
    'ServiceLB is enabled on the k3s server node-1. ' +
      'It replaces or removes the address of a Service when the Pods of that Service change. ' +
      'On each such server, add the line "disable+: [servicelb]" to the configuration of k3s, and restart k3s.',
  )
  assert.match(finding.fix, /servicelb\.yaml && sudo systemctl restart k3s$/)
})

test('status says how to turn off the ServiceLB of RKE2', async () => {
  const [finding] = await listFindings({ distribution: 'rke2', args: ['server', '--enable-servicelb'] }, WEB)
  assert.match(finding?.message ?? '', /RKE2 server node-1\..* enable-servicelb .* RKE2_ENABLE_SERVICELB/)
})

test('status suggests the patch for the finalizer once ServiceLB is off', async () => {
  const findings = await listFindings({ args: ['server', '--disable', 'servicelb'] }, WITH_FINALIZER)
  assert.deepEqual(
    findings.map(({ code }) => code),
    ['leftoverFinalizer'],
  )
})

test('status only warns of ServiceLB while no Service has an address from a pool', async () => {
  const findings = await listFindings({}, buildUnassigned('NoPools', [{ ip: '10.0.0.1' }]))
  assert.equal(findings.find(({ code }) => code === 'otherLoadBalancer')?.severity, 'warning')
})

test('status reports a Service whose status was emptied together with ServiceLB', async () => {
  const findings = await listFindings({}, buildUnassigned('OtherLoadBalancer', []))

  assert.deepEqual(
    findings.map(({ severity, concerns }) => [severity, concerns]),
    [['error', ['Node node-1', 'Service default/web']]],
  )
  assert.match(findings[0]?.message ?? '', /^ServiceLB is enabled on the k3s server node-1\./)
})
