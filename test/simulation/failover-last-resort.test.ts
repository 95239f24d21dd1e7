// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that a node which cannot forward traffic ranks last in the Layer 2 election. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { buildPoolObject } from '../framework/builders/model/kube-objects.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const GATEWAY = '10.20.255.254'
const LABELS = {
  'node-role.kubernetes.io/control-plane': '',
  'node.kubernetes.io/exclude-from-external-load-balancers': '',
}

const buildLinks = (carrier: boolean) => ['eth0', { name: 'vmbr0', isBridged: true, carrier, addresses: [] }]
const listOwners = (cluster: SimSpeakerCluster) => cluster.ips.map((ip) => cluster.listResponders(ip).join())
const countOwned = (cluster: SimSpeakerCluster, number: number) =>
  cluster.listOwnedAddresses(cluster.getNode(number)).length

/** Advances time, and fails if an address changes its owner meanwhile. */
async function assertNoMove(cluster: SimSpeakerCluster, forMs: number): Promise<void> {
  const owners = listOwners(cluster)
  for (let elapsedMs = 0; elapsedMs < forMs; elapsedMs += 250) {
    await cluster.advance(250)
    assert.deepEqual(listOwners(cluster), owners)
  }
}

function reportGateway({ membership }: SimSpeakerNode, state: 'answering' | 'silent'): void {
  const results = { answering: new Set<string>(), silent: new Set<string>(), intervalMs: 2000 }
  membership.lastResort.setGateways({ ...results, [state]: new Set([GATEWAY]) })
}

async function startWithGateway(): Promise<SimSpeakerCluster> {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 })
  cluster.api.put(buildPoolObject('a', ['10.20.0.0/17'], { gateways: [GATEWAY] }))
  for (const node of cluster.nodes) reportGateway(node, 'answering')
  await cluster.advance(1000)
  assert.ok(countOwned(cluster, 0) > 0 && countOwned(cluster, 1) > 0)
  return cluster
}

test('a joining node takes no address until it is ready, and keeps them when its readiness flaps', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 2 })
  cluster.setNodeState(1, 'False')
  await cluster.start([{}])
  const record = cluster.startRecording()
  const joined = await cluster.restart(1)
  const codes: string[] = []
  joined.membership.lastResort.onFindings((findings) => codes.push(...findings.map(({ code }) => code)))
  await assertNoMove(cluster, 2000)
  assert.equal(countOwned(cluster, 1), 0)
  cluster.setNodeState(1, 'True')
  await cluster.advance(2000)
  assert.ok(countOwned(cluster, 1) > 0 && cluster.hasUniqueOwners())
  assert.equal(record.stop().maxUnansweredMs, 0)
  for (const status of ['False', 'Unknown', 'True']) {
    cluster.setNodeState(1, status)
    await assertNoMove(cluster, 1500)
  }
  assert.deepEqual(codes, ['notReadyIgnored'])
})

test('a speaker that starts with Ready=Unknown takes its addresses', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 2 })
  cluster.setNodeState(1, 'Unknown')
  await cluster.start([{}, {}])
  await cluster.advance(2000)
  assert.ok(countOwned(cluster, 1) > 0 && cluster.hasUniqueOwners())
})

test('speakers ignore readiness while a MetalLB speaker is a member', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 12 })
  cluster.setNodeState(1, 'False')
  await cluster.start([{}, {}])
  const upstream = await SimUpstreamSpeaker.join(cluster, 2)
  await cluster.advance(3000)
  assert.deepEqual(
    listOwners(cluster),
    cluster.ips.map((ip) => upstream.electOwner(ip)),
  )
  assert.ok(countOwned(cluster, 1) > 0)
})

test('a labelled control-plane node announces while the only worker has no speaker, is not ready or is dead', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 2 })
  cluster.setNodeState(0, 'True', LABELS)
  cluster.setNodeState(1, 'False')
  await cluster.start([{}])
  assert.equal(countOwned(cluster, 0), 8)
  const worker = await cluster.restart(1)
  await assertNoMove(cluster, 2000)
  cluster.setNodeState(1, 'True')
  await cluster.advance(2000)
  assert.deepEqual([countOwned(cluster, 0), countOwned(cluster, 1)], [0, 8])
  cluster.crash(worker)
  await cluster.advance(DETECTOR_GRACE_MS + 2000)
  assert.equal(countOwned(cluster, 0), 8)
})

test('a node that loses the gateway yields after three probe intervals, and returns only when it is stable', async () => {
  const cluster = await startWithGateway()
  const [node, owners] = [cluster.getNode(1), listOwners(cluster)]
  reportGateway(node, 'silent')
  await assertNoMove(cluster, 5750)
  await cluster.advance(1000)
  assert.deepEqual([countOwned(cluster, 0), countOwned(cluster, 1)], [8, 0])
  for (const state of ['answering', 'silent', 'answering', 'answering'] as const) {
    reportGateway(node, state)
    await assertNoMove(cluster, 14_000)
  }
  await cluster.advance(3000)
  assert.deepEqual(listOwners(cluster), owners)
})

test('a restart of the gateway moves no address, although the nodes notice it at different times', async () => {
  const cluster = await startWithGateway()
  for (const state of ['silent', 'answering'] as const) {
    reportGateway(cluster.getNode(0), state)
    await assertNoMove(cluster, 3000)
    reportGateway(cluster.getNode(1), state)
    await assertNoMove(cluster, 10_000)
  }
})

test('a speaker that restarts without reaching the gateway takes no address', async () => {
  const cluster = await startWithGateway()
  await cluster.terminate(cluster.getNode(1))
  const node = await cluster.addSpeaker(1)
  reportGateway(node, 'silent')
  await cluster.runUntilSettled(node.speaker.start())
  await cluster.advance(1000)
  assert.deepEqual([countOwned(cluster, 0), countOwned(cluster, 1)], [8, 0])
})

test('a bridge that loses its carrier twice gets addresses back only when it is stable, or the only one', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, interfaces: ['vmbr0'] }, { links: buildLinks(true) })
  const share = countOwned(cluster, 1)
  const setCarrier = async (number: number, carrier: boolean) => {
    cluster.setLinks(cluster.getNode(number), buildLinks(carrier))
    await cluster.advance((carrier ? 0 : DETECTOR_GRACE_MS) + 1000)
    return countOwned(cluster, 1)
  }
  const counts: number[] = []
  for (const carrier of [false, true, false, true, false, true]) counts.push(await setCarrier(1, carrier))
  assert.deepEqual(counts, [0, share, 0, 0, 0, 0])
  assert.deepEqual([await setCarrier(0, false), await setCarrier(0, true)], [8, 0])
  await cluster.advance(28_000 - DETECTOR_GRACE_MS)
  assert.ok(share > 0 && countOwned(cluster, 1) === share)
})
