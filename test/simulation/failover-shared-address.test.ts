// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that speakers replan all Services of a shared address when one of them, or a node, changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServiceObjects, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { rankByHash } from '../framework/fake/upstream-speaker.ts'

const NODES = ['node0', 'node1', 'node2']
const IP = '10.20.0.1'
const [A = '', B = '', C = ''] = rankByHash(NODES, IP)
const OPT_IN = { 'metallb.io/allow-shared-ip': 'key', 'metallb.io/allow-different-backends': 'true' }
const TERMINATING = { ready: false, serving: true, terminating: true }

/** Creates or updates a Service with policy Local. `old` is older than `new`, although its name sorts after it. */
function putService(cluster: SimSpeakerCluster, name: 'old' | 'new', pods: Readonly<Record<string, object>>): void {
  const [service, slice] = buildServiceObjects(IP, OPT_IN, { isLocal: true })
  assert.ok(service && slice)
  const creationTimestamp = name === 'old' ? '2026-01-01T00:00:00Z' : '2026-01-02T00:00:00Z'
  const endpoints = Object.entries(pods).map(([nodeName, conditions]) => ({
    addresses: ['10.1.0.1'],
    nodeName,
    conditions,
  }))
  const labels = { 'kubernetes.io/service-name': name }
  cluster.api.put({ ...service, metadata: { ...service.metadata, name, creationTimestamp } })
  cluster.api.put({ ...slice, endpoints, metadata: { ...slice.metadata, name, labels } })
}

async function assertOwner(cluster: SimSpeakerCluster, node: string): Promise<void> {
  await cluster.advance(1_500)
  assert.deepEqual(cluster.listResponders(IP), [node])
}

test('an address that Services with different Pods share follows their Pods, and has one owner', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 })
  putService(cluster, 'old', { [A]: {}, [B]: {} })
  putService(cluster, 'new', { [C]: {} })
  await assertOwner(cluster, A)
  putService(cluster, 'new', { [B]: {}, [C]: {} })
  await assertOwner(cluster, B)
  putService(cluster, 'old', {})
  putService(cluster, 'new', { [C]: {} })
  await assertOwner(cluster, C)
})

test('Services with different Pods return together to a new Pod, after kube-proxy had time to sync', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 })
  putService(cluster, 'old', { [A]: {}, [B]: {} })
  putService(cluster, 'new', { [A]: TERMINATING, [B]: {} })
  await assertOwner(cluster, B)
  putService(cluster, 'new', { [A]: {}, [B]: {} })
  await assertOwner(cluster, B)
  await assertOwner(cluster, A)
})

test('Services with different Pods fail over together to their next common node', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 })
  putService(cluster, 'old', { [A]: {}, [B]: {}, [C]: {} })
  putService(cluster, 'new', { [A]: {}, [C]: {} })
  await assertOwner(cluster, A)
  await cluster.terminate(cluster.getNode(NODES.indexOf(A)))
  await assertOwner(cluster, C)
})

test('a shared address leaves a node that fails the health check of the newer Service, and returns when that Service goes', async () => {
  const sharingKey = { 'metallb.io/allow-shared-ip': 'key' }
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 })
  for (const object of buildServiceObjects(IP, sharingKey)) cluster.api.put(object)
  await assertOwner(cluster, A)

  cluster.getNode(NODES.indexOf(C)).healthyPorts.add(8080)
  for (const object of buildServiceObjects(IP, { ...sharingKey, 'metallb.io/healthCheckNodePort': '8080' })) {
    cluster.api.put({ ...object, metadata: { ...object.metadata, namespace: 'other' } })
  }
  await cluster.advance(10_000)
  await assertOwner(cluster, C)

  cluster.api.delete('Service', 'other', 'web-10-20-0-1')
  await assertOwner(cluster, A)
})
