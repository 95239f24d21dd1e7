// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for BFD fuzz tests: a packet corpus, a mutator, and a fake fast path that records its configuration.
 * FUZZ_RUNS extends the runs.
 */
import assert from 'node:assert/strict'
import { CONTROL_BYTES, type ControlPacket } from '../../src/bfd/codec.ts'
import { initialSession, packetOf } from '../../src/bfd/fsm.ts'
import type { BfdEcho, BfdReflex, BfdReflexListener, BfdSession } from '../../src/lib/bfd-reflex.ts'

export const RUNS = Number(process.env['FUZZ_RUNS'] ?? '60000')
const PEER = 0x0102_0304
const timers = { desiredMinTxUs: 100_000, requiredMinRxUs: 100_000, detectMult: 4 }

/**
 * Returns valid control packets in all states from a peer that uses `localId` as the remote discriminator (0 if it is
 * unknown).
 */
export function corpus(ourId: number): ControlPacket[] {
  const session = { ...initialSession(PEER, timers), remoteId: ourId }
  return (['AdminDown', 'Down', 'Init', 'Up'] as const).flatMap((state) => {
    const packet = packetOf({ ...session, state })
    return [
      packet,
      { ...packet, poll: true },
      { ...packet, final: true },
      { ...packet, myId: PEER + 1 },
      { ...packet, myId: 0 },
    ]
  })
}

/**
 * Returns a mutated copy of a packet. Most mutations are small, because packets that stay valid reach the most code.
 */
export function mutate(good: Uint8Array, random: () => number): Uint8Array {
  const below = (limit: number): number => Math.floor(random() * limit)
  const bytes = Uint8Array.from(good)
  for (let times = below(4); times > 0; times--) {
    const at = below(bytes.length)
    const choices = [0, 255, below(256), (bytes[at] ?? 0) ^ (1 << below(8))]
    bytes[at] = choices[below(choices.length)] ?? 0
  }
  if (random() < 0.1) return bytes.subarray(0, below(bytes.length + 1))
  return random() < 0.1 ? Uint8Array.of(...bytes, ...new Uint8Array(below(224))) : bytes
}

/** Fake BFD fast path that only records the session configuration and counts sent packets. */
export class ListeningReflex implements BfdReflex {
  listener: BfdReflexListener | undefined
  ordered: BfdSession | undefined
  echo: BfdEcho | null = null
  /** Number of echo packets that have returned. */
  echoIn = 0
  /** Number of received control packets with the local discriminator. */
  controlIn = 0
  discriminator = 0
  sent = 0
  listen(listener: BfdReflexListener): void {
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
  setSession(_session: number, state: BfdSession): void {
    this.ordered = state
  }
  send(): void {
    this.sent++
  }
  setEcho(_session: number, echo: BfdEcho | null): void {
    this.echo = echo
  }
  sessionCounters(): ReturnType<BfdReflex['sessionCounters']> {
    return { controlIn: this.controlIn, controlOut: 0, echoIn: this.echoIn, echoOut: 0, looped: 0 }
  }
  isCutOff(): boolean {
    return false
  }
  closeSession(): void {}
  beat(): void {}
  counters(): ReturnType<BfdReflex['counters']> {
    return {
      sent: 0,
      unsent: 0,
      accepted: 0,
      told: 0,
      unproven: 0,
      dropped: { ttl: 0, flood: 0, oversized: 0, interface: 0 },
    }
  }
  close(): void {}
}

/** Asserts that a session configuration has the packet sizes and value ranges that the BFD fast path accepts. */
export function checkOrders(state: BfdSession | undefined): asserts state is BfdSession {
  assert.ok(state)
  const { packet, expected, intervalUs, detectUs, detectMult } = state
  assert.equal(packet.length, CONTROL_BYTES)
  assert.ok(expected.length <= 256)
  assert.ok(Number.isInteger(intervalUs) && (intervalUs === 0 || intervalUs >= 100_000) && intervalUs < 2 ** 32)
  assert.ok(Number.isInteger(detectUs) && detectUs >= 0 && detectUs < 255 * 2 ** 32)
  assert.ok(detectMult === 4)
}
