// SPDX-License-Identifier: Apache-2.0
/** Fixture for BgpSession tests: sessions on a simulated network, and a scripted peer that sends arbitrary messages. */
import assert from 'node:assert/strict'
import type { BgpSessionConfig, NegotiatedSession } from '../../src/bgp/capability-negotiation.ts'
import { decodeBgpMessage, encodeBgpMessage } from '../../src/bgp/codec/codec.ts'
import { BgpMessageFramer } from '../../src/bgp/codec/framer.ts'
import {
  type AddressFamily,
  type BgpMessage,
  INITIAL_CODEC_OPTIONS,
  type OpenMessage,
  type UpdateMessage,
} from '../../src/bgp/codec/message-types.ts'
import { BgpSession, type SendMessageFn } from '../../src/bgp/session.ts'
import type { Clock } from '../../src/lib/clock.ts'
import type { ByteStream, SocketAddress, SocketFactory } from '../../src/net/socket-interfaces.ts'
import { SimClock } from '../framework/fake/clock.ts'
import { SimNetwork } from '../framework/fake/network.ts'
import { SuspendableClock } from '../framework/fake/suspendable-clock.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'

export const LOCAL_ADDRESS = '10.0.0.1'
export const PEER_ADDRESS = '10.0.0.2'
const PORT = 179

export const LOCAL_SESSION_CONFIG: BgpSessionConfig = {
  localAsn: 64_500,
  remoteAs: 64_501,
  routerId: 0x0a_00_00_01,
  holdMs: 90_000,
  keepaliveMs: null,
  connectMs: null,
  passive: false,
  families: ['ipv4', 'ipv6'],
  extendedNextHop: false,
  gracefulRestart: null,
  hostname: null,
}
export const PEER_SESSION_CONFIG: BgpSessionConfig = {
  ...LOCAL_SESSION_CONFIG,
  localAsn: 64_501,
  remoteAs: 64_500,
  routerId: 0x0a_00_00_02,
}

/** Simulated clock, network and random source for BgpSession tests. Runs with the same seed are identical. */
export class BgpSessionSimulation {
  readonly clock = new SimClock()
  readonly network: SimNetwork
  readonly random: () => number

  constructor(seed = 1) {
    this.network = new SimNetwork(this.clock, { seed })
    this.random = createSeededRandom(seed)
  }

  nowSeconds(): number {
    return this.clock.monotonicMs() / 1000
  }

  async waitUntil(condition: () => boolean, limitMs: number, description: string): Promise<void> {
    assert.ok(
      await this.clock.runUntil(condition, limitMs),
      `timed out after ${limitMs / 1000} s waiting until ${description}`,
    )
  }
}

export type SessionHostOptions = Readonly<{
  address: string
  peer: string
  config: BgpSessionConfig
  restarting?: boolean
  /** Whether the host listens for a connection from the peer. */
  listens?: boolean
}>

/** A BgpSession on its own simulated host, with a record of its events, UPDATEs and dial attempts. */
export class BgpSessionHost {
  readonly session: BgpSession
  readonly process: SuspendableClock
  readonly log: string[] = []
  readonly updates: UpdateMessage[] = []
  /** Times of the dial attempts, in simulated seconds. */
  readonly dials: number[] = []
  negotiated: NegotiatedSession | null = null
  local: SocketAddress | null = null
  send: SendMessageFn = () => assert.fail('cannot send: the session was never established')

  constructor(
    sim: BgpSessionSimulation,
    host: SocketFactory,
    { address, peer, config, restarting = false }: SessionHostOptions,
  ) {
    this.process = new SuspendableClock(sim.clock)
    this.session = new BgpSession({
      config,
      restarting,
      clock: this.process,
      random: sim.random,
      connect: async () => {
        this.dials.push(sim.nowSeconds())
        const stream = await host.connectStream({ address: peer, port: PORT }, { timeoutMs: 10_000 })
        return Object.assign(stream, { local: { address, port: 40_000 } })
      },
      onEstablished: (negotiated, send, local) => {
        this.local = local
        this.negotiated = negotiated
        this.send = send
        this.log.push('up')
      },
      onDown: (reason) => this.log.push(`down: ${reason}`),
      onFailed: (reason) => this.log.push(`failed: ${reason}`),
      onUpdate: (update) => this.updates.push(update),
      onRefresh: (family: AddressFamily) => this.log.push(`refresh ${family}`),
    })
  }

  /** Creates a simulated host with a BgpSession that is not started yet. */
  static async create(sim: BgpSessionSimulation, options: SessionHostOptions): Promise<BgpSessionHost> {
    const host = sim.network.addHost(options.address)
    const speaker = new BgpSessionHost(sim, host, options)
    if (options.listens === true) {
      const local = { address: options.address, port: PORT }
      await host.listenStreams({ local, onReceived: (stream) => speaker.session.accept(stream), onError: assert.fail })
    }
    return speaker
  }

  get state(): string {
    return this.session.getStatus().state
  }

  get isUp(): boolean {
    return this.state === 'Established'
  }
}

/** Creates and starts two peered BGP sessions. By default `near` dials, and `far` is passive and listens. */
export async function startSessionPair(
  sim: BgpSessionSimulation,
  near: Partial<SessionHostOptions> = {},
  far: Partial<SessionHostOptions> = {},
): Promise<{ near: BgpSessionHost; far: BgpSessionHost }> {
  const speakers = {
    near: await BgpSessionHost.create(sim, {
      address: LOCAL_ADDRESS,
      peer: PEER_ADDRESS,
      config: LOCAL_SESSION_CONFIG,
      ...near,
    }),
    far: await BgpSessionHost.create(sim, {
      address: PEER_ADDRESS,
      peer: LOCAL_ADDRESS,
      config: toPassiveConfig(PEER_SESSION_CONFIG),
      listens: true,
      ...far,
    }),
  }
  speakers.near.session.start()
  speakers.far.session.start()
  return speakers
}

export function toPassiveConfig(config: BgpSessionConfig): BgpSessionConfig {
  return { ...config, passive: true }
}

/** The OPEN message that the scripted BGP peer sends by default. */
export const PEER_OPEN: OpenMessage = {
  type: 'open',
  asn: 64_501,
  holdSeconds: 90,
  routerId: 0x0a_00_00_02,
  capabilities: [
    { type: 'multiprotocol', family: 'ipv4' },
    { type: 'fourOctetAs', asn: 64_501 },
  ],
}

export const encodeTestMessage = (message: BgpMessage): Uint8Array => encodeBgpMessage(message, INITIAL_CODEC_OPTIONS)

/**
 * The remote end of one BGP connection, controlled by the test. It sends arbitrary messages and decodes those that it
 * receives.
 */
export class ScriptedBgpPeer {
  readonly receivedMessages: BgpMessage[] = []
  readonly #stream: ByteStream
  isClosed = false

  constructor(stream: ByteStream, { neverReads = false }: Readonly<{ neverReads?: boolean }> = {}) {
    this.#stream = stream
    if (neverReads) return
    const framer = new BgpMessageFramer()
    stream.listen({
      onData: (bytes) => {
        framer.push(bytes)
        for (let next = framer.next(4096); next instanceof Uint8Array; next = framer.next(4096)) {
          const message = decodeBgpMessage(next, INITIAL_CODEC_OPTIONS)
          if (!('malformed' in message)) this.receivedMessages.push(message)
        }
      },
      onEnd: () => stream.end(),
      onClose: () => {
        this.isClosed = true
      },
    })
  }

  get messageNames(): string[] {
    return this.receivedMessages.map((one) =>
      one.type === 'notification' ? `${one.type} ${one.code}/${one.subcode}` : one.type,
    )
  }

  /** The last received message as `code/subcode` if it is a NOTIFICATION, otherwise undefined. */
  get notification(): string | undefined {
    const last = this.receivedMessages.at(-1)
    return last?.type === 'notification' ? `${last.code}/${last.subcode}` : undefined
  }

  sendRaw(bytes: Uint8Array): void {
    this.#stream.write(bytes)
  }

  sendMessages(...messages: readonly BgpMessage[]): void {
    this.sendRaw(Buffer.concat(messages.map(encodeTestMessage)))
  }

  /** Sends an OPEN and the KEEPALIVE that moves the session to Established. */
  sendHandshake(open: OpenMessage = PEER_OPEN): void {
    this.sendMessages(open, { type: 'keepalive' })
  }

  keepAlive(clock: Clock, everyMs: number): void {
    clock.after(everyMs, () => {
      if (this.isClosed) return
      this.sendMessages({ type: 'keepalive' })
      this.keepAlive(clock, everyMs)
    })
  }

  end(): void {
    this.#stream.end()
  }

  destroy(): void {
    this.#stream.destroy()
  }
}

/** Starts a BGP session against a host that passes each incoming connection to the given script. */
export async function startWithScriptedPeer(
  sim: BgpSessionSimulation,
  script: (peer: ScriptedBgpPeer, nth: number) => void,
  {
    config = LOCAL_SESSION_CONFIG,
    neverReads = false,
  }: Readonly<{ config?: BgpSessionConfig; neverReads?: boolean }> = {},
): Promise<{ near: BgpSessionHost; peers: ScriptedBgpPeer[] }> {
  const peers: ScriptedBgpPeer[] = []
  const onReceived = (stream: ByteStream): void => {
    const peer = new ScriptedBgpPeer(stream, { neverReads })
    script(peer, peers.push(peer))
  }
  const host = sim.network.addHost(PEER_ADDRESS)
  await host.listenStreams({ local: { address: PEER_ADDRESS, port: PORT }, onReceived, onError: assert.fail })
  const near = await BgpSessionHost.create(sim, { address: LOCAL_ADDRESS, peer: PEER_ADDRESS, config })
  near.session.start()
  return { near, peers }
}
