// SPDX-License-Identifier: Apache-2.0
/** Tests the diagnostic commands while the cluster's objects disagree or lag behind each other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { buildLoadBalancer, createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { BGP_PEERS, BGP_SESSION_STATES, SERVICES } from '../../kube/api-resources.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runGet } from '../get/main.ts'
import { runPeers } from '../peers/main.ts'

const TABLE = { output: 'table' }

const DUPLICATE_ADDRESS_CASES = [
  { line: 'get svc', run: runGet, expected: /next +192\.0\.2\.10 .*\nweb +192\.0\.2\.10 / },
  { line: 'get pools', run: runGet, expected: / 1\/10 / },
  { line: 'explain 192.0.2.10', run: runExplain, expected: /default\/next/ },
  { line: 'explain svc/next', run: runExplain, expected: /in use by default\/web/ },
]
for (const { line, run, expected } of DUPLICATE_ADDRESS_CASES) {
  test(`${line} works while two Services show an address that they cannot share, as during a move`, async () => {
    const context = createDiagnosedCluster()
    context.cluster.api.put(SERVICES, buildLoadBalancer('default/next', '192.0.2.10', { loadBalancerIP: '192.0.2.10' }))
    await context.run(() => run(context, line.split(' ').slice(1), TABLE))
    assert.match(context.stdout, expected)
  })
}

test('peers suggests creating a BGPPeer only if there is none', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.delete(BGP_SESSION_STATES, { namespace: NAMESPACE, name: 'node-1-tor' })
  await context.run(() => runPeers(context, [], TABLE))
  assert.match(context.stdout, /^No BGP sessions found\. A BGPPeer exists:/)
  context.cluster.api.delete(BGP_PEERS, { namespace: NAMESPACE, name: 'tor' })
  await context.run(() => runPeers(context, [], TABLE))
  assert.match(context.stdout, /^No BGP sessions found\. Create a BGPPeer\b/)
})

test('doctor tells a user who may not list BGPPeers that the copy in the report is not current', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.fail({ resource: 'bgppeers' }, 'forbidden')
  context.cluster.stopLeader()
  await context.run(() => runDoctor(context, TABLE))
  assert.match(
    context.stdout.replaceAll(/\s+/g, ' '),
    /list bgppeers[^?]*a copy of the BGPPeers either, because no controller is the leader/,
  )
})
