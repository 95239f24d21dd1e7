// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for BFD fuzz tests: a packet corpus, a mutator, and a fake fast path that records its configuration.
 * FUZZ_RUNS extends the runs.
 */
import assert from 'node:assert/strict'
import { type BfdControlPacket, CONTROL_PACKET_BYTES } from '../../src/bfd/codec.ts'
import { buildControlPacket, createInitialBfdState } from '../../src/bfd/fsm.ts'
import type {
  BfdEchoConfig,
  BfdFastPath,
  BfdFastPathListener,
  BfdFastPathSession,
} from '../../src/net/bfd-fast-path.ts'

export const FUZZ_RUNS = Number(process.env['FUZZ_RUNS'] ?? '60000')
const PEER_DISCRIMINATOR = 0x0102_0304
const timers = { desiredMinTxUs: 100_000, requiredMinRxUs: 100_000, detectMult: 4 }

/**
 * Returns valid control packets in all states from a peer that uses `localId` as the remote discriminator (0 if it is
 * unknown).
 */
export function buildBfdCorpus(localId: number): BfdControlPacket[] {
  const session = { ...createInitialBfdState(PEER_DISCRIMINATOR, timers), remoteId: localId }
  return (['AdminDown', 'Down', 'Init', 'Up'] as const).flatMap((state) => {
    const packet = buildControlPacket({ ...session, state })
    return [
      packet,
      { ...packet, poll: true },
      { ...packet, final: true },
      { ...packet, myId: PEER_DISCRIMINATOR + 1 },
      { ...packet, myId: 0 },
    ]
  })
}

/**
 * Returns a mutated copy of a packet. Most mutations are small, because packets that stay valid reach the most code.
 */
export function mutateBfdPacket(valid: Uint8Array, random: () => number): Uint8Array {
  const randomBelow = (limit: number): number => Math.floor(random() * limit)
  const bytes = Uint8Array.from(valid)
  for (let times = randomBelow(4); times > 0; times--) {
    const offset = randomBelow(bytes.length)
    const choices = [0, 255, randomBelow(256), (bytes[offset] ?? 0) ^ (1 << randomBelow(8))]
    bytes[offset] = choices[randomBelow(choices.length)] ?? 0
  }
  if (random() < 0.1) return bytes.subarray(0, randomBelow(bytes.length + 1))
  return random() < 0.1 ? Uint8Array.of(...bytes, ...new Uint8Array(randomBelow(224))) : bytes
}

/** Fake BFD fast path that only records the session configuration and counts sent packets. */
export class RecordingBfdFastPath implements BfdFastPath {
  listener: BfdFastPathListener | undefined
  sessionConfig: BfdFastPathSession | undefined
  echo: BfdEchoConfig | null = null
  /** Number of echo packets that have returned. */
  echoIn = 0
  /** Number of received control packets with the local discriminator. */
  controlIn = 0
  discriminator = 0
  sent = 0
  listen(listener: BfdFastPathListener): void {
    this.listener = listener
  }
  openSocket(): number {
    return 1
  }
  closeSocket(): void {}
  openSession(_socket: number, { discriminator }: { discriminator: number }): number {
    this.discriminator = discriminator
    return 2
  }
  setSession(_session: number, state: BfdFastPathSession): void {
    this.sessionConfig = state
  }
  send(): void {
    this.sent++
  }
  setEcho(_session: number, echo: BfdEchoConfig | null): void {
    this.echo = echo
  }
  sessionCounters(): ReturnType<BfdFastPath['sessionCounters']> {
    return { controlIn: this.controlIn, controlOut: 0, echoIn: this.echoIn, echoOut: 0, looped: 0 }
  }
  readSilenceMs(): number {
    return 0
  }
  isDeviceDeleted(): boolean {
    return false
  }
  closeSession(): void {}
  heartbeat(): void {}
  counters(): ReturnType<BfdFastPath['counters']> {
    return {
      sent: 0,
      sendErrors: 0,
      accepted: 0,
      reported: 0,
      authFailed: 0,
      dropped: { ttl: 0, flood: 0, oversized: 0, interface: 0 },
    }
  }
  close(): void {}
}

/** Asserts that a session configuration has the packet sizes and value ranges that the BFD fast path accepts. */
export function assertValidSessionConfig(state: BfdFastPathSession | undefined): asserts state is BfdFastPathSession {
  assert.ok(state)
  const { packet, expected, intervalUs, detectUs, detectMult } = state
  assert.equal(packet.length, CONTROL_PACKET_BYTES)
  assert.ok(expected.length <= 256)
  assert.ok(Number.isInteger(intervalUs) && (intervalUs === 0 || intervalUs >= 100_000) && intervalUs < 2 ** 32)
  assert.ok(Number.isInteger(detectUs) && detectUs >= 0 && detectUs < 255 * 2 ** 32)
  assert.ok(detectMult === 4)
}
