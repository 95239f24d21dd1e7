// SPDX-License-Identifier: Apache-2.0
/** The faults of processes and of the network, which the Layer 2 and the control-plane histories share. */
import type { FaultyNetwork, Machine } from './faulty-network.ts'
import { type Fault, type FaultEvent, pick } from './history.ts'
import type { RollCallDelivery } from './roll-call-medium.ts'

/** What these faults need from a cluster. */
export interface SpeakerCluster {
  readonly nodes: readonly Machine[]
  readonly network: FaultyNetwork
  readonly setup: Readonly<{ rollCall: RollCallDelivery }>
  note(sentence: string): void
  sleep(durationMs: number): Promise<void>
  pickNode(selector: number): Machine
  /** Starts a speaker on a machine that has none. Resolves once its process exists, which is before it is ready. */
  startSpeaker(node: Machine): Promise<void>
  /** Ends a speaker without warning. With `off`, its machine stops too. */
  killSpeaker(node: Machine, state: 'off' | 'exited'): void
  /** Sends SIGTERM to a speaker, and resolves when it has exited. */
  stopSpeaker(node: Machine): Promise<void>
  /** `hang` blocks only the main thread, and `stop` is SIGSTOP. Resolves when the speaker runs again. */
  pauseSpeaker(node: Machine, way: 'hang' | 'stop', durationMs: number): Promise<void>
}

export const SPEAKER_FAULTS = {
  crash: replaceSpeaker('crashes', async (cluster, node) => cluster.killSpeaker(node, 'exited')),
  powerLoss: replaceSpeaker('loses power', async (cluster, node) => cluster.killSpeaker(node, 'off')),
  shutdown: replaceSpeaker('shuts down', (cluster, node) => cluster.stopSpeaker(node)),
  hang: hitSpeaker('hangs in its main thread', (cluster, node, ms) => cluster.pauseSpeaker(node, 'hang', ms)),
  sigstop: hitSpeaker('gets SIGSTOP', (cluster, node, ms) => cluster.pauseSpeaker(node, 'stop', ms)),
  startWhileCutOff: hitSpeaker('restarts, and then reaches no peer', restartWhileCutOff),

  blackhole: hitNode('passes no packets, but keeps its carrier', ({ network }, node, ms) =>
    network.blackhole(node, ms),
  ),
  deafness: receiveNothing,
  lostPeers: hitNode('reaches its gateway, but no peer', ({ network }, node, ms) => network.separate([node], ms)),
  blockedGossipPort: hitNode('has its gossip port blocked', ({ network }, node, ms) =>
    network.blockGossipPort(node, ms),
  ),
  packetLoss: loseOutgoingPackets,
  split: splitInTwo,
} satisfies Record<string, Fault<SpeakerCluster>>

type NodeFault = (cluster: SpeakerCluster, node: Machine, durationMs: number) => Promise<void>

/** Returns a fault that affects one node for a while. `phrase` follows the node's name in the journal. */
function hitNode(phrase: string, play: NodeFault): Fault<SpeakerCluster> {
  return (cluster, { target, durationMs }) => {
    const node = cluster.pickNode(target)

    cluster.note(`${node.name} ${phrase} for ${durationMs} ms`)
    return play(cluster, node, durationMs)
  }
}

/** Like `hitNode`, but does nothing unless the node's speaker is running. */
function hitSpeaker(phrase: string, play: NodeFault): Fault<SpeakerCluster> {
  return async (cluster, event) => {
    if (cluster.pickNode(event.target).state === 'running') await hitNode(phrase, play)(cluster, event)
  }
}

/** Returns a fault that ends a node's speaker, and later starts a new one. */
function replaceSpeaker(phrase: string, end: NodeFault): Fault<SpeakerCluster> {
  return hitSpeaker(`${phrase}, and has no speaker`, async (cluster, node, durationMs) => {
    await end(cluster, node, durationMs)
    await cluster.sleep(durationMs)

    cluster.note(`${node.name} starts`)
    await cluster.startSpeaker(node)
  })
}

async function restartWhileCutOff(cluster: SpeakerCluster, node: Machine, durationMs: number): Promise<void> {
  await cluster.stopSpeaker(node)

  await Promise.all([cluster.network.separate([node], durationMs), cluster.startSpeaker(node)])
}

/** Without the roll call, such a node takes all addresses. docs/reference/limits.md says so. */
async function receiveNothing(cluster: SpeakerCluster, { target, durationMs }: FaultEvent): Promise<void> {
  if (cluster.setup.rollCall === 'blocked') return
  const node = cluster.pickNode(target)

  cluster.note(`${node.name} receives nothing, but still sends, for ${durationMs} ms`)
  await cluster.network.deafen(node, durationMs)
}

async function loseOutgoingPackets(
  cluster: SpeakerCluster,
  { target, variant, durationMs }: FaultEvent,
): Promise<void> {
  const node = cluster.pickNode(target)
  const percent = pick([30, 70, 100], variant)

  cluster.note(`${node.name} loses ${percent} % of its packets to the other nodes for ${durationMs} ms`)
  await cluster.network.losePackets(node, percent / 100, durationMs)
}

async function splitInTwo(cluster: SpeakerCluster, { target, durationMs }: FaultEvent): Promise<void> {
  const half = Math.ceil(cluster.nodes.length / 2)
  const side = Array.from({ length: half }, (_, offset) => pick(cluster.nodes, target + offset))
  const names = side.map(({ name }) => name)

  cluster.note(`the cluster splits in two for ${durationMs} ms, with ${names.join(', ')} on one side`)
  await cluster.network.separate(side, durationMs)
}
