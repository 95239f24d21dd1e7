// SPDX-License-Identifier: Apache-2.0
/**
 * Simulates all members of a memberlist except one real speaker, as far as that speaker can observe. The members ack
 * its pings, serve push/pull, ping it once per second, and retransmit broadcasts as often as real members do. Its BFD
 * mesh peers run real BFD sessions. The members know an earlier instance of the speaker, as in a rolling update.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { BfdMeshSessions } from '../../src/bfd/mesh-sessions.ts'
import { computeRetransmitLimit } from '../../src/gossip/broadcast-queue.ts'
import { encodeGossipMessage } from '../../src/gossip/codec.ts'
import { LAN_GOSSIP_CONFIG } from '../../src/gossip/config.ts'
import {
  MEMBERLIST_VERSIONS,
  type Member,
  parseMemberAddress,
  toAliveMessage,
  toPushPullMemberState,
} from '../../src/gossip/member.ts'
import type { GossipMessage, PushPullMemberState } from '../../src/gossip/messages.ts'
import { PushPullTransport } from '../../src/gossip/push-pull.ts'
import { decodeGossipPacket, encodeGossipPacket, type GossipWireConfig } from '../../src/gossip/udp-packet-codec.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { DatagramSocket } from '../../src/net/socket-interfaces.ts'
import { startBfdFastPath } from '../../src/os/bfd-fast-path.ts'
import { createLinuxSocketFactory } from '../../src/os/memberlist-sockets.ts'
import { decodeSpeakerMetadata, encodeSpeakerMetadata, type SpeakerMetadata } from '../../src/plan/members/node-meta.ts'
import { selectBfdMeshPeers } from '../../src/speaker/membership/bfd-mesh-peer-selection.ts'

type MemberNode = Readonly<{ name: string; address: string }>
export type SimulatedMemberlistOptions = Readonly<{
  real: MemberNode
  others: readonly MemberNode[]
  port: number
  key: Uint8Array
}>

type SimulatedMember = Readonly<{ member: Member; address: string; socket: DatagramSocket }>

const EMPTY_BYTES = new Uint8Array(0)
const onError = (error: Error) => assert.fail(error)

export class SimulatedMemberlist {
  readonly #options: SimulatedMemberlistOptions
  readonly #envelope: GossipWireConfig
  readonly #members: SimulatedMember[] = []
  readonly #meshSessions: BfdMeshSessions[] = []
  readonly #bfdPeerNames: readonly string[]
  readonly #realMetadata = Promise.withResolvers<SpeakerMetadata>()
  /** Metadata of the real speaker, on which the simulated members base theirs. */
  #baseMetadata: SpeakerMetadata | null = null

  constructor(options: SimulatedMemberlistOptions) {
    this.#options = options
    this.#envelope = { key: options.key, label: '', compress: true, verifyIncoming: true, verifyOutgoing: true }
    this.#bfdPeerNames = selectBfdMeshPeers(
      options.real.name,
      options.others.map(({ name }) => name),
    )
  }

  /** Binds the sockets. Each member advertises `metadata` with a distinct instance ID and MAC address. */
  async open(metadata: SpeakerMetadata): Promise<void> {
    const { others, port } = this.#options
    const network = createLinuxSocketFactory()
    this.#baseMetadata = metadata
    for (const [index, { name, address }] of others.entries()) {
      const onReceived = (bytes: Uint8Array) => this.#receive(index, bytes)
      const socket = await network.bindDatagrams({ local: { address, port }, onReceived, onError })
      const identity = {
        name,
        address: parseMemberAddress(address) ?? EMPTY_BYTES,
        port,
        versions: MEMBERLIST_VERSIONS,
      }
      const member: Member = {
        ...identity,
        meta: this.#encodeMeta(index, {}),
        state: 'alive',
        incarnation: 1,
        sinceMs: 0,
      }
      this.#members.push({ member, address, socket })
    }
    const { real } = this.#options
    const before = { name: real.name, address: parseMemberAddress(real.address) ?? EMPTY_BYTES, state: 'left' } as const
    const restarted = { ...this.#pickRandomMember().member, ...before }
    const pushPull = new PushPullTransport({
      self: this.#pickRandomMember().member,
      network,
      clock,
      envelope: this.#envelope,
      timeoutMs: LAN_GOSSIP_CONFIG.tcpTimeoutMs,
      getMaxMessageBytes: () => 2 ** 24,
      hosts: () => new Set([this.#options.real.address]),
      states: () => [...this.#members.map(({ member }) => member), restarted].map(toPushPullMemberState),
      onStates: (states) => this.#onRemoteStates(states),
      onDrop: (reason) => assert.fail(reason),
      onEviction: () => {},
    })
    const onReceived = pushPull.serve.bind(pushPull)
    await network.listenStreams({ local: { address: '0.0.0.0', port }, onReceived, onError })
  }

  /** Waits until the real speaker has joined, then starts pinging it and starts the BFD sessions. */
  async start(): Promise<void> {
    const { real, key } = this.#options
    const { bfdPort: port, instanceId } = await this.#realMetadata.promise
    for (const { member, address } of this.#members.filter((candidate) =>
      this.#bfdPeerNames.includes(candidate.member.name),
    )) {
      const endpoint = {
        local: { address, port },
        instanceId: decodeSpeakerMetadata(member.meta)?.instanceId ?? '',
        key,
      }
      const deps = { fastPath: startBfdFastPath(), random: Math.random, log: createLog('none') }
      const hooks = { onUp() {}, onLost() {}, onPaused() {} }
      const sessions = new BfdMeshSessions({ ...endpoint, ...deps, ...hooks, intervalMs: 100, multiplier: 4 })
      sessions.set([{ ...real, port, instanceId }])
      this.#meshSessions.push(sessions)
    }
    setInterval(() => {
      const from = this.#pickRandomMember()
      const source = { sourceAddress: from.member.address, sourcePort: from.member.port, sourceNode: from.member.name }
      this.#send(from, { type: 'ping', sequence: 1, node: real.name, ...source })
    }, LAN_GOSSIP_CONFIG.probeIntervalMs)
  }

  /** Whether all BFD mesh sessions with the real speaker are up. */
  get areBfdSessionsUp(): boolean {
    return this.#meshSessions.every((sessions) => sessions.isUp(this.#options.real.name))
  }

  /**
   * Simulates a speaker restart on a node that is not a BFD peer of the real speaker: the old instance leaves, and a
   * new one joins and starts announcing.
   */
  async replace(nth: number): Promise<void> {
    const member = this.#members.filter((candidate) => !this.#bfdPeerNames.includes(candidate.member.name))[nth]?.member
    assert(member)
    await this.#broadcast({ type: 'dead', incarnation: member.incarnation, node: member.name, from: member.name })
    const start = randomBytes(8).toString('hex')
    for (const announces of [false, true]) {
      member.incarnation++
      member.meta = this.#encodeMeta(nth, { instanceId: start, announces })
      await this.#broadcast(toAliveMessage(member))
    }
  }

  /**
   * Sends a broadcast as often as the retransmit limit, which is how often each member of a real cluster receives it.
   */
  async #broadcast(message: GossipMessage): Promise<void> {
    for (
      let left = computeRetransmitLimit(LAN_GOSSIP_CONFIG.retransmitMult, this.#members.length + 1);
      left > 0;
      left--
    ) {
      this.#send(this.#pickRandomMember(), message)
      await sleep(LAN_GOSSIP_CONFIG.gossipIntervalMs / LAN_GOSSIP_CONFIG.gossipNodes)
    }
  }

  #encodeMeta(index: number, fields: Partial<SpeakerMetadata>): Uint8Array {
    assert(this.#baseMetadata)
    const mac = `02:00:00:01:${[index >> 8, index & 255].map((byte) => byte.toString(16).padStart(2, '0')).join(':')}`
    return encodeSpeakerMetadata({
      ...this.#baseMetadata,
      instanceId: randomBytes(8).toString('hex'),
      macs: [mac],
      ...fields,
    })
  }

  #onRemoteStates(states: readonly PushPullMemberState[]): void {
    const meta = states.find(({ name, state }) => name === this.#options.real.name && state === 'alive')?.meta
    const metadata = meta && decodeSpeakerMetadata(meta)
    if (metadata) this.#realMetadata.resolve(metadata)
  }

  #receive(index: number, bytes: Uint8Array): void {
    const [simulated, messages] = [this.#members[index], decodeGossipPacket(bytes, this.#envelope)]
    assert(simulated && !('malformed' in messages))
    for (const message of messages) {
      if (message.type === 'ping') {
        this.#send(simulated, { type: 'ack', sequence: message.sequence, payload: EMPTY_BYTES })
      }
    }
  }

  #pickRandomMember(): SimulatedMember {
    return (
      this.#members[Math.floor(Math.random() * this.#members.length)] ?? assert.fail('there are no simulated members')
    )
  }

  #send({ socket }: SimulatedMember, message: GossipMessage): void {
    const { real, port } = this.#options
    socket.send(
      { address: real.address, port },
      encodeGossipPacket([encodeGossipMessage(message)], this.#envelope, { crc: true }),
    )
  }
}
