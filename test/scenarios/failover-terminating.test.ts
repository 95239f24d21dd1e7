// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that all speakers agree on whether ready endpoints take precedence over terminating ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'
import { PlainMember, ranking } from '../sim/speaker-node-plain.ts'

const NODES = ['node0', 'node1']
const IP = '10.20.0.1'
const [FIRST = '', SECOND = ''] = ranking(NODES, IP)
const TERMINATING = { ready: false, serving: true, terminating: true }

/**
 * Creates or updates a Service with policy Local. Its endpoints on FIRST have the given conditions, and its endpoint on
 * SECOND is ready.
 */
function putService(
  cluster: SpeakerCluster,
  name: string,
  ...pods: readonly Readonly<Record<string, boolean>>[]
): void {
  const [service, slice] = serviceObjects(IP, { 'metallb.io/allow-shared-ip': 'key' }, { isLocal: true })
  assert.ok(service && slice)
  const endpoints = [
    ...pods.map((conditions, index) => ({ addresses: [`10.1.1.${index}`], nodeName: FIRST, conditions })),
    { addresses: ['10.1.0.2'], nodeName: SECOND, conditions: { ready: true } },
  ]
  const labels = { 'kubernetes.io/service-name': name }
  cluster.api.put({ ...service, metadata: { ...service.metadata, name } })
  cluster.api.put({ ...slice, endpoints, metadata: { ...slice.metadata, name, labels } })
}

async function assertAnswering(cluster: SpeakerCluster, node: string): Promise<void> {
  await cluster.advance(1_000)
  assert.deepEqual(cluster.answering(IP), [node])
}

test('a shared address leaves a terminating Pod even if one Service has publishNotReadyAddresses', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2, services: 0 })
  for (const name of ['tcp', 'udp']) putService(cluster, name, { ready: true })
  await assertAnswering(cluster, FIRST)
  putService(cluster, 'tcp', TERMINATING)
  putService(cluster, 'udp', { ...TERMINATING, ready: true })
  await assertAnswering(cluster, SECOND)
})

test('ready endpoints are not preferred over terminating ones while a MetalLB speaker is in the memberlist', async () => {
  const cluster = new SpeakerCluster({ nodes: 3, services: 0 })
  await cluster.start([{}, {}])
  const metallb = await PlainMember.join(cluster, 2, new Uint8Array())
  putService(cluster, 'web', TERMINATING)
  await assertAnswering(cluster, FIRST)
  await cluster.awaited(metallb.gossip.leave(1_000))
  metallb.halt()
  await assertAnswering(cluster, SECOND)
})

test("one speaker with --prefer-ready-endpoints=false makes all speakers use MetalLB's rule", async () => {
  const cluster = new SpeakerCluster({ nodes: 3, services: 0 })
  await cluster.start([{}, {}, { calm: { prefersReady: false } }])
  putService(cluster, 'web', TERMINATING)
  await assertAnswering(cluster, FIRST)
  await cluster.terminate(cluster.node(2))
  await assertAnswering(cluster, SECOND)
})

for (const { name, pods } of [
  { name: 'beside', pods: [TERMINATING, { ready: true }] },
  { name: 'in place of', pods: [{ ready: true }] },
]) {
  test(`an address returns to a new Pod ${name} a terminating one only after kube-proxy had time to sync`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 2, services: 0 })
    putService(cluster, 'web', TERMINATING)
    await assertAnswering(cluster, SECOND)
    putService(cluster, 'web', ...pods)
    await assertAnswering(cluster, SECOND)
    await cluster.advance(500)
    await assertAnswering(cluster, FIRST)
  })
}

test('an address stays on a node where one of two ready Pods terminates', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2, services: 0 })
  putService(cluster, 'web', { ready: true }, { ready: true })
  await assertAnswering(cluster, FIRST)
  putService(cluster, 'web', TERMINATING, { ready: true })
  await assertAnswering(cluster, FIRST)
})
