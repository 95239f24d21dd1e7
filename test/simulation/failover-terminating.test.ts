// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that all speakers agree on whether ready endpoints take precedence over terminating ones. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildServiceObjects, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { rankByHash, SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const NODES = ['node0', 'node1']
const IP = '10.20.0.1'
const [FIRST = '', SECOND = ''] = rankByHash(NODES, IP)
const TERMINATING = { ready: false, serving: true, terminating: true }

/**
 * Creates or updates a Service with policy Local. Its endpoints on FIRST have the given conditions, and its endpoint on
 * SECOND is ready.
 */
function putService(
  cluster: SimSpeakerCluster,
  name: string,
  ...pods: readonly Readonly<Record<string, boolean>>[]
): void {
  const [service, slice] = buildServiceObjects(IP, { 'metallb.io/allow-shared-ip': 'key' }, { isLocal: true })
  assert.ok(service && slice)
  const endpoints = [
    ...pods.map((conditions, index) => ({ addresses: [`10.1.1.${index}`], nodeName: FIRST, conditions })),
    { addresses: ['10.1.0.2'], nodeName: SECOND, conditions: { ready: true } },
  ]
  const labels = { 'kubernetes.io/service-name': name }
  cluster.api.put({ ...service, metadata: { ...service.metadata, name } })
  cluster.api.put({ ...slice, endpoints, metadata: { ...slice.metadata, name, labels } })
}

async function assertOwner(cluster: SimSpeakerCluster, node: string): Promise<void> {
  await cluster.advance(1_000)
  assert.deepEqual(cluster.listResponders(IP), [node])
}

test('a shared address moves away from the node of a terminating Pod even if one Service has publishNotReadyAddresses', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 0 })
  for (const name of ['tcp', 'udp']) putService(cluster, name, { ready: true })
  await assertOwner(cluster, FIRST)
  putService(cluster, 'tcp', TERMINATING)
  putService(cluster, 'udp', { ...TERMINATING, ready: true })
  await assertOwner(cluster, SECOND)
})

test('ready endpoints are not preferred over terminating ones while a MetalLB speaker is in the memberlist', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 0 })
  await cluster.start([{}, {}])
  const metallb = await SimUpstreamSpeaker.join(cluster, 2, new Uint8Array())
  putService(cluster, 'web', TERMINATING)
  await assertOwner(cluster, FIRST)
  await cluster.runUntilSettled(metallb.gossip.leave(1_000))
  metallb.halt()
  await assertOwner(cluster, SECOND)
})

test('one speaker with --prefer-ready-endpoints=false makes all speakers treat terminating endpoints as MetalLB does', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 0 })
  await cluster.start([{}, {}, { electionOptions: { prefersReady: false } }])
  putService(cluster, 'web', TERMINATING)
  await assertOwner(cluster, FIRST)
  await cluster.terminate(cluster.getNode(2))
  await assertOwner(cluster, SECOND)
})

for (const { name, pods } of [
  { name: 'beside', pods: [TERMINATING, { ready: true }] },
  { name: 'in place of', pods: [{ ready: true }] },
]) {
  test(`an address returns to a new Pod ${name} a terminating one only after kube-proxy had time to sync`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 0 })
    putService(cluster, 'web', TERMINATING)
    await assertOwner(cluster, SECOND)
    putService(cluster, 'web', ...pods)
    await assertOwner(cluster, SECOND)
    await cluster.advance(500)
    await assertOwner(cluster, FIRST)
  })
}

test("an address moves to a node's first Pod only after kube-proxy had time to sync", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 0 })
  putService(cluster, 'web')
  await assertOwner(cluster, SECOND)

  putService(cluster, 'web', { ready: true })

  await assertOwner(cluster, SECOND)
  await cluster.advance(500)
  await assertOwner(cluster, FIRST)
})

test("a node's first Pod gets the address at once when the last other Pod terminates", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 0 })
  const [service, slice] = buildServiceObjects(IP, {}, { isLocal: true })
  assert.ok(service && slice)
  const onFirst = (conditions: object) => ({ addresses: ['10.1.0.1'], nodeName: FIRST, conditions })
  const onSecond = { addresses: ['10.1.0.2'], nodeName: SECOND, conditions: { ready: true } }
  cluster.api.put(service)
  cluster.api.put({ ...slice, endpoints: [onFirst({ ready: true })] })
  await assertOwner(cluster, FIRST)

  cluster.api.put({ ...slice, endpoints: [onFirst({ ready: true }), onSecond] })
  await cluster.advance(100)
  cluster.api.put({ ...slice, endpoints: [onFirst(TERMINATING), onSecond] })

  await assertOwner(cluster, SECOND)
})

test("an address that has moved to a node's first Pod stays there when the delay of another node ends", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 0 })
  const [late = '', early = '', old = ''] = rankByHash([...NODES, 'node2'], IP)
  const [service, slice] = buildServiceObjects(IP, {}, { isLocal: true })
  assert.ok(service && slice)
  const putPods = (conditionsByNode: Record<string, object>) => {
    const endpoints = Object.entries(conditionsByNode).map(([nodeName, conditions], index) => ({
      addresses: [`10.1.${index}.1`],
      nodeName,
      conditions,
    }))
    cluster.api.put({ ...slice, endpoints })
  }
  const ready = { ready: true }
  cluster.api.put(service)
  putPods({ [old]: ready })
  await assertOwner(cluster, old)

  putPods({ [old]: ready, [early]: ready })
  await cluster.advance(1_500)
  putPods({ [old]: ready, [early]: ready, [late]: ready })
  putPods({ [old]: TERMINATING, [early]: ready, [late]: ready })
  await cluster.advance(400)
  assert.deepEqual(cluster.listResponders(IP), [late])

  await assertOwner(cluster, late)
})

test('an address stays on a node where one of two ready Pods terminates', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 0 })
  putService(cluster, 'web', { ready: true }, { ready: true })
  await assertOwner(cluster, FIRST)
  putService(cluster, 'web', TERMINATING, { ready: true })
  await assertOwner(cluster, FIRST)
})
