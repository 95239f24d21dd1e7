// SPDX-License-Identifier: Apache-2.0
/** The faults of the Layer 2 histories. To add one, add a row to the table. */
import { MEMBERLIST_PORT } from '../../framework/fake/speaker-cluster.ts'
import { SIM_GATEWAY } from '../../framework/fake/speaker-node.ts'
import { type Fault, type FaultEvent, pick } from './history.ts'
import type { Host, HostConditions, Layer2Cluster, NetworkFault } from './layer2-cluster.ts'
import { POOL, WORKLOADS } from './layer2-workloads.ts'

type Layer2Fault = Fault<Layer2Cluster>
type Switch = Exclude<keyof HostConditions, 'failbackRequests' | 'isInCluster'>

const DAY_MS = 86_400_000
/** The time from one speaker's start to the next one's shutdown in a rollout. */
const ROLLOUT_STEP_MS = 2500

export const LAYER2_FAULTS: Readonly<Record<string, Layer2Fault>> = {
  // Processes and machines
  crash: replaceSpeaker('crashes', async (cluster, host) => cluster.killSpeaker(host, 'exited')),
  powerLoss: replaceSpeaker('loses power', async (cluster, host) => cluster.killSpeaker(host, 'off')),
  shutdown: replaceSpeaker('shuts down', (cluster, host) => cluster.stopSpeaker(host)),
  hang: pauseSpeaker('hang', 'hangs in its main thread'),
  sigstop: pauseSpeaker('stop', 'gets SIGSTOP'),
  systemSleep: pauseSpeaker('sleep', 'goes into system sleep'),
  crashOfAll: crashAllSpeakers,
  startWhileCutOff,
  clockStep: stepWallClockBack,

  // The conditions of one node
  carrierLoss: flipCondition('hasCarrier', 'has no carrier on eth0'),
  clientCarrierLoss: flipCondition('hasClientCarrier', 'has no carrier on eth1'),
  failedHealthCheck: flipCondition('isHealthy', 'fails its health check'),
  forwardingChange: flipCondition('forwardsConnections', 'has its connection forwarding switched'),
  apiServerOutage: flipCondition('reachesApiServer', 'cannot reach the API server'),

  // The network
  gap: disturbNode('passes no packets, but keeps its carrier', isolate),
  lostPeers: disturbNode('reaches its gateway, but no peer', (cluster, host) => separate(cluster, [host])),
  blockedGossipPort: disturbNode('has its gossip port blocked', blockGossipPort, { needsPeriodicRepair: true }),
  packetLoss: loseOutgoingPackets,
  split: splitInTwo,

  // Operators
  drain: flipCondition('isDrained', 'is drained'),
  lastingDrain: drainForGood,
  failback: requestFailback,
  rollout: restartEachSpeaker,
  keyChange: changeKey,
  poolDeletion: deletePool,
  podMove: movePod,
  nodeJoin: addNode,
  nodeRemoval: removeNode,
}

/** Returns a fault that ends a node's speaker, and later starts a new one. */
function replaceSpeaker(phrase: string, end: (cluster: Layer2Cluster, host: Host) => Promise<void>): Layer2Fault {
  return async (cluster, { target, durationMs }) => {
    const host = cluster.pickNode(target)
    if (host.state !== 'running') return

    cluster.note(`${host.name} ${phrase}`)
    await end(cluster, host)
    await cluster.sleep(durationMs)

    cluster.note(`${host.name} starts`)
    await cluster.startSpeaker(host)
  }
}

function pauseSpeaker(way: 'hang' | 'stop' | 'sleep', phrase: string): Layer2Fault {
  return async (cluster, { target, durationMs }) => {
    const host = cluster.pickNode(target)
    if (host.state !== 'running') return

    cluster.note(`${host.name} ${phrase} for ${durationMs} ms`)
    await cluster.pauseSpeaker(host, way, durationMs)
  }
}

/** Returns a fault that inverts a condition of a node for a while. Two such faults can make the condition flap. */
function flipCondition(condition: Switch, phrase: string): Layer2Fault {
  return async (cluster, { target, durationMs }) => {
    const host = cluster.pickNode(target)
    const flip = () => cluster.update(host, { [condition]: !host.conditions[condition] })

    cluster.note(`${host.name} ${phrase} for ${durationMs} ms`)
    flip()
    await cluster.sleep(durationMs)
    flip()
  }
}

function disturbNode(
  phrase: string,
  buildFault: (cluster: Layer2Cluster, host: Host) => NetworkFault,
  { needsPeriodicRepair = false } = {},
): Layer2Fault {
  return async (cluster, { target, durationMs }) => {
    const host = cluster.pickNode(target)
    cluster.needsPeriodicRepair ||= needsPeriodicRepair

    cluster.note(`${host.name} ${phrase} for ${durationMs} ms`)
    await cluster.disturbNetwork(buildFault(cluster, host), durationMs)
  }
}

function isolate(cluster: Layer2Cluster, host: Host): NetworkFault {
  return (network) => network.partition([host.address], [SIM_GATEWAY, ...cluster.listOtherAddresses(host)])
}

/** Separates some nodes from the others. Both sides still reach the gateway and the clients. */
function separate(cluster: Layer2Cluster, side: readonly Host[]): NetworkFault {
  const addresses = side.map(({ address }) => address)

  return (network) => network.partition(addresses, cluster.listOtherAddresses(...side))
}

function blockGossipPort(cluster: Layer2Cluster, host: Host): NetworkFault {
  return (network) => {
    for (const other of cluster.listOtherAddresses(host)) network.blockPort(host.address, other, MEMBERLIST_PORT)
  }
}

async function loseOutgoingPackets(cluster: Layer2Cluster, { target, variant, durationMs }: FaultEvent): Promise<void> {
  const host = cluster.pickNode(target)
  const percent = pick([30, 70, 100], variant)

  cluster.note(`${host.name} loses ${percent} % of its packets to the other nodes for ${durationMs} ms`)
  await cluster.disturbNetwork((network) => network.setLoss(host.address, '*', percent / 100), durationMs)
}

async function splitInTwo(cluster: Layer2Cluster, { target, durationMs }: FaultEvent): Promise<void> {
  const half = Math.ceil(cluster.nodes.length / 2)
  const side = Array.from({ length: half }, (_, offset) => cluster.pickNode(target + offset))
  const names = side.map(({ name }) => name)

  cluster.note(`the cluster splits in two for ${durationMs} ms, with ${names.join(', ')} on one side`)
  await cluster.disturbNetwork(separate(cluster, side), durationMs)
}

async function crashAllSpeakers(cluster: Layer2Cluster, event: FaultEvent): Promise<void> {
  const staggerMs = pick([0, 100, 400], event.variant)
  const crash = replaceSpeaker('crashes', async (_, host) => cluster.killSpeaker(host, 'exited'))

  const crashes = cluster.nodes.map(async (_, index) => {
    await cluster.sleep(index * staggerMs)
    await crash(cluster, { ...event, target: event.target + index })
  })
  await Promise.all(crashes)
}

async function startWhileCutOff(cluster: Layer2Cluster, { target, durationMs }: FaultEvent): Promise<void> {
  const host = cluster.pickNode(target)
  if (host.state !== 'running') return

  cluster.note(`${host.name} shuts down`)
  await cluster.stopSpeaker(host)

  cluster.note(`${host.name} starts, and reaches no peer for ${durationMs} ms`)
  await Promise.all([cluster.disturbNetwork(separate(cluster, [host]), durationMs), cluster.startSpeaker(host)])
}

async function stepWallClockBack(cluster: Layer2Cluster): Promise<void> {
  cluster.note('the wall clock goes back by a day')
  cluster.clock.stepWallClock(-DAY_MS)
}

async function drainForGood(cluster: Layer2Cluster, { target }: FaultEvent): Promise<void> {
  const host = cluster.pickNode(target)

  cluster.note(`${host.name} is drained for good`)
  cluster.update(host, { isDrained: true })
}

async function requestFailback(cluster: Layer2Cluster, { target }: FaultEvent): Promise<void> {
  const host = cluster.pickNode(target)

  cluster.note(`an operator requests the failback of ${host.name}`)
  cluster.update(host, { failbackRequests: host.conditions.failbackRequests + 1 })
}

/** Restarts one speaker after the other. Like the DaemonSet controller, it waits for one that is not available. */
async function restartEachSpeaker(cluster: Layer2Cluster): Promise<void> {
  for (const host of cluster.hosts) {
    while (host.conditions.isInCluster && host.state !== 'running') await cluster.sleep(ROLLOUT_STEP_MS)
    if (!host.conditions.isInCluster) continue

    cluster.note(`a rollout replaces the speaker of ${host.name}`)
    await cluster.stopSpeaker(host)
    await cluster.startSpeaker(host)
    await cluster.sleep(ROLLOUT_STEP_MS)
  }
}

async function changeKey(cluster: Layer2Cluster): Promise<void> {
  cluster.note('the memberlist key is changed')
  cluster.key = cluster.key.map((byte) => byte + 1)

  await restartEachSpeaker(cluster)
}

async function deletePool(cluster: Layer2Cluster, { durationMs }: FaultEvent): Promise<void> {
  cluster.note(`the pool is deleted for ${durationMs} ms`)
  cluster.api.delete(POOL.kind, POOL.metadata.namespace, POOL.metadata.name)

  await cluster.sleep(durationMs)
  cluster.api.put(POOL)
}

/** Replaces the oldest Pod of a workload whose policy is Local. The old Pod terminates for a while. */
async function movePod(cluster: Layer2Cluster, { target, variant, durationMs }: FaultEvent): Promise<void> {
  const { workloads } = cluster
  const localWorkloads = WORKLOADS.filter(({ policy }) => policy === 'Local')
  const workload = pick(localWorkloads, variant)
  const [from = '', ...others] = workloads.getPlacement(workload).ready
  const to = cluster.pickNode(target).name

  cluster.note(`a Pod of ${workload.ips[0]} moves from ${from} to ${to}, and terminates for ${durationMs} ms`)
  workloads.place(workload, { ready: [...others, to], terminating: [from] })

  await cluster.sleep(durationMs)
  workloads.place(workload, { ready: workloads.getPlacement(workload).ready })
}

async function addNode(cluster: Layer2Cluster): Promise<void> {
  const host = cluster.hosts.find(({ conditions, state }) => !conditions.isInCluster && state === 'off')
  if (!host) return

  cluster.note(`${host.name} joins the cluster`)
  cluster.update(host, { isInCluster: true })
  await cluster.startSpeaker(host)
}

/** Deletes a Node object, and turns its machine off. */
async function removeNode(cluster: Layer2Cluster, { target }: FaultEvent): Promise<void> {
  const host = cluster.pickNode(target)
  if (host.state !== 'running' || cluster.nodes.length === 1) return

  cluster.note(`${host.name} is turned off, and leaves the cluster`)
  cluster.killSpeaker(host, 'off')
  cluster.update(host, { isInCluster: false })
}
