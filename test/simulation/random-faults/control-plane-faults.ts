// SPDX-License-Identifier: Apache-2.0
/** The faults of the control-plane histories. To add one, add a row to the table. */
import { CONTROL_PLANE_PORTS } from '../../../src/model/node/control-plane.ts'
import {
  type ControlPlaneCluster,
  type ControlPlaneNode,
  HEALTHY,
  type NetworkFault,
  type NodeConditions,
} from './control-plane-cluster.ts'
import type { Pause } from './control-plane-process.ts'
import { type Fault, type FaultEvent, pick } from './history.ts'

type ControlPlaneFault = Fault<ControlPlaneCluster>

export const CONTROL_PLANE_FAULTS: Readonly<Record<string, ControlPlaneFault>> = {
  // Processes and machines
  crash: replaceSpeaker('crashes', async (cluster, node) => cluster.killSpeaker(node, 'exited')),
  powerLoss: replaceSpeaker('loses power', async (cluster, node) => cluster.killSpeaker(node, 'off')),
  shutdown: replaceSpeaker('shuts down', (cluster, node) => cluster.stopSpeaker(node)),
  hang: pauseSpeaker('hang', 'hangs in its main thread'),
  sigstop: pauseSpeaker('stop', 'gets SIGSTOP'),
  startWhileCutOff,

  // The conditions of one node
  carrierLoss: setCondition('hasCarrier', false, 'has no carrier'),
  apiServerExit: setCondition('apiServer', 'exited', 'has no API server'),
  apiServerHang: setCondition('apiServer', 'hung', 'has an API server that hangs'),
  apiServerNotReady: setCondition('apiServer', 'notReady', 'has an API server that is not ready'),
  agentExit: setCondition('agent', 'missing', 'has no nftables agent'),
  agentHang: setCondition('agent', 'hung', 'has an nftables agent that hangs'),

  // The network. A side of a partition that has no majority also loses etcd's quorum.
  gap: disturbNode('passes no packets, but keeps its carrier', isolate),
  lostPeers: disturbNode('reaches its gateway, but no peer', (cluster, node) => separate(cluster, [node])),
  blockedGossipPort: disturbNode('has its gossip port blocked', blockGossipPort, { needsPeriodicRepair: true }),
  packetLoss: loseOutgoingPackets,
  split: splitInTwo,
}

/** Returns a fault that ends a node's speaker, and later starts a new one. */
function replaceSpeaker(
  phrase: string,
  end: (cluster: ControlPlaneCluster, node: ControlPlaneNode) => Promise<void>,
): ControlPlaneFault {
  return async (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)
    if (node.state !== 'running') return

    cluster.note(`${node.name} ${phrase}`)
    await end(cluster, node)
    await cluster.sleep(durationMs)

    cluster.note(`${node.name} starts`)
    await cluster.startSpeaker(node)
  }
}

function pauseSpeaker(way: Pause, phrase: string): ControlPlaneFault {
  return async (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)
    if (node.state !== 'running') return

    cluster.note(`${node.name} ${phrase} for ${durationMs} ms`)
    await cluster.pauseSpeaker(node, way, durationMs)
  }
}

/** Returns a fault that gives a condition of a node an unhealthy value for a while. */
function setCondition<Name extends keyof NodeConditions>(
  name: Name,
  value: NodeConditions[Name],
  phrase: string,
): ControlPlaneFault {
  return async (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)
    if (node.conditions[name] !== HEALTHY[name]) return

    cluster.note(`${node.name} ${phrase} for ${durationMs} ms`)
    cluster.update(node, { [name]: value })
    await cluster.sleep(durationMs)
    cluster.update(node, { [name]: HEALTHY[name] })
  }
}

function disturbNode(
  phrase: string,
  buildFault: (cluster: ControlPlaneCluster, node: ControlPlaneNode) => NetworkFault,
  { needsPeriodicRepair = false } = {},
): ControlPlaneFault {
  return async (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)
    cluster.needsPeriodicRepair ||= needsPeriodicRepair

    cluster.note(`${node.name} ${phrase} for ${durationMs} ms`)
    await cluster.disturbNetwork(buildFault(cluster, node), durationMs)
  }
}

function isolate(cluster: ControlPlaneCluster, node: ControlPlaneNode): NetworkFault {
  return (network) => network.partition([node.address], [cluster.gateway, ...cluster.listOtherAddresses(node)])
}

/** Separates some nodes from the others. Both sides still reach the gateway and the clients. */
function separate(cluster: ControlPlaneCluster, side: readonly ControlPlaneNode[]): NetworkFault {
  const addresses = side.map(({ address }) => address)

  return (network) => network.partition(addresses, cluster.listOtherAddresses(...side))
}

function blockGossipPort(cluster: ControlPlaneCluster, node: ControlPlaneNode): NetworkFault {
  return (network) => {
    for (const other of cluster.listOtherAddresses(node)) {
      network.blockPort(node.address, other, CONTROL_PLANE_PORTS.memberlist)
    }
  }
}

async function loseOutgoingPackets(cluster: ControlPlaneCluster, event: FaultEvent): Promise<void> {
  const node = cluster.pickNode(event.target)
  const percent = pick([30, 70, 100], event.variant)

  cluster.note(`${node.name} loses ${percent} % of its packets to the other speakers for ${event.durationMs} ms`)
  await cluster.disturbNetwork((network) => network.setLoss(node.address, '*', percent / 100), event.durationMs)
}

async function splitInTwo(cluster: ControlPlaneCluster, { target, durationMs }: FaultEvent): Promise<void> {
  const half = Math.ceil(cluster.nodes.length / 2)
  const side = Array.from({ length: half }, (_, offset) => pick(cluster.nodes, target + offset))
  const names = side.map(({ name }) => name)

  cluster.note(`the cluster splits in two for ${durationMs} ms, with ${names.join(', ')} on one side`)
  await cluster.disturbNetwork(separate(cluster, side), durationMs)
}

async function startWhileCutOff(cluster: ControlPlaneCluster, { target, durationMs }: FaultEvent): Promise<void> {
  const node = cluster.pickNode(target)
  if (node.state !== 'running') return

  cluster.note(`${node.name} shuts down`)
  await cluster.stopSpeaker(node)

  cluster.note(`${node.name} starts, and reaches no peer for ${durationMs} ms`)
  await Promise.all([cluster.disturbNetwork(separate(cluster, [node]), durationMs), cluster.startSpeaker(node)])
}
