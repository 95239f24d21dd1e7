// SPDX-License-Identifier: Apache-2.0
/**
 * Rate limit for accepting TCP connections, by source. Accepting a connection costs a third of a millisecond even if it
 * is then rejected, and a rejected client can reconnect immediately. The kernel therefore randomly drops three of four
 * new connections from a source that exceeds the limit. A legitimate client at that source retries after a second and
 * gets through.
 *
 * Speakers connect with a TTL of 255, which every router decrements, and connections that arrive with TTL 255 always
 * pass. A Pod that uses its Node's address therefore cannot lock out that Node's speaker.
 */
import type { Server, Socket } from 'node:net'
import { parseIp } from '../lib/ip.ts'
import { remember } from '../lib/remember.ts'
import { sourceOf } from '../lib/room.ts'
import { descriptorOf } from './descriptor.ts'
import { loadNative } from './native.ts'
import {
  AND,
  encodeFilter,
  type Instruction,
  JUMP_EQUAL,
  JUMP_GREATER_OR_EQUAL,
  LOAD_BYTE,
  LOAD_WORD,
  RETURN,
  statement,
} from './neighbor-filter.ts'

const WINDOW_MS = 1000
/**
 * Number of connections per window at which a source is throttled. It exceeds the needs of a busy API server or a
 * memberlist member.
 */
const MANY = 128
const SLOWED_MS = 10_000
const ONE_IN = 4
/** Maximum number of throttled sources. A new source replaces the oldest. */
const MOST_SOURCES = 32

/**
 * Special BPF offsets of the IP header and of a random number (linux/filter.h). Ordinary offsets address the TCP
 * payload.
 */
const NETWORK = 0xfff0_0000
const CHANCE = 0xffff_f038
const VERSION = 0xf0
const MOST_HOPS = 255
/** Return values of the filter, which select the listener that receives the connection (see `tcpChoose`). */
const SERVER = 0
const PIT = 1

/**
 * Applies the per-source accept rate limit to a server. Call it before the server listens. Unix sockets are exempt,
 * because they check the peer's user ID.
 */
export function holdBackRushes(server: Server): void {
  const rush = new Rush()
  const drop = dropperOf(server)
  let timer: NodeJS.Timeout | undefined
  const update = () => {
    clearTimeout(timer)
    const sources = rush.sources(performance.now())
    drop(sources)
    if (sources.length > 0) timer = setTimeout(update, WINDOW_MS).unref()
  }
  server.on('connection', ({ remoteAddress }: Socket) => {
    if (remoteAddress !== undefined && rush.came(sourceOf(remoteAddress), performance.now())) update()
  })
  server.once('close', () => {
    clearTimeout(timer)
    drop([])
  })
}

/** Counts connections per source and identifies the sources that exceed the rate limit. */
export class Rush {
  readonly #counts = new Map<string, number>()
  readonly #untilMs = new Map<string, number>()
  #windowMs = 0

  /** Records a connection. Returns true if its source becomes throttled as a result. */
  came(source: string, nowMs: number): boolean {
    if (nowMs - this.#windowMs >= WINDOW_MS) {
      this.#counts.clear()
      this.#windowMs = nowMs
    }
    const count = (this.#counts.get(source) ?? 0) + 1
    this.#counts.set(source, count)
    if (count < MANY) return false
    const isNew = !this.#untilMs.has(source)
    remember(this.#untilMs, { key: source, value: nowMs + SLOWED_MS, most: MOST_SOURCES })
    return isNew
  }

  /** Returns the sources that are currently throttled. */
  sources(nowMs: number): readonly string[] {
    for (const [source, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(source)
    return [...this.#untilMs.keys()]
  }
}

/**
 * Returns a function that sets the throttled sources of a server in the kernel. If the kernel does not support this,
 * all connections pass.
 */
function dropperOf(server: Server): (sources: readonly string[]) => void {
  let pit = -1
  return (sources) => {
    const native = loadNative()
    const fd = descriptorOf(server)
    if (fd !== null && sources.length > 0) {
      if (pit < 0) pit = native.tcpPit(fd)
      if (pit < 0 || native.tcpChoose(fd, encodeFilter(rushFilter(sources))) === 0) return
    }
    if (pit >= 0) native.tcpClose(pit)
    pit = -1
  }
}

/**
 * Returns a BPF program that diverts three of four connections from the given sources to a listener that never accepts
 * them. An IPv6 source is a /64.
 */
export function rushFilter(sources: readonly string[]): Instruction[] {
  return [...sources.flatMap(slow), statement(RETURN, SERVER)]
}

function slow(source: string): readonly Instruction[] {
  const ip = parseIp(source)
  if (ip === undefined) return []
  const word = (shift: bigint) => Number(BigInt.asUintN(32, ip.bits >> shift))
  return ip.family === 'ipv4'
    ? whereAll([isVersion(4), isWord(12, word(0n))], chance(8))
    : whereAll([isVersion(6), isWord(8, word(96n)), isWord(12, word(64n))], chance(7))
}

type Test = Readonly<{ load: readonly Instruction[]; k: number }>

function isVersion(version: 4 | 6): Test {
  return { load: [statement(LOAD_BYTE, NETWORK), statement(AND, VERSION)], k: version << 4 }
}

function isWord(at: number, k: number): Test {
  return { load: [statement(LOAD_WORD, NETWORK + at)], k }
}

/** Returns BPF instructions that run `decide` if all conditions match, and otherwise continue after it. */
function whereAll(tests: readonly Test[], decide: readonly Instruction[]): readonly Instruction[] {
  return tests.reduceRight(
    (rest, { load, k }) => [...load, { code: JUMP_EQUAL, jt: 0, jf: rest.length, k }, ...rest],
    decide,
  )
}

/**
 * Returns BPF instructions that accept packets with TTL 255 and one in four of the others. The parameter is the offset
 * of the TTL or hop limit in the IP header.
 */
function chance(hopsAt: number): readonly Instruction[] {
  return [
    statement(LOAD_BYTE, NETWORK + hopsAt),
    { code: JUMP_EQUAL, jt: 2, jf: 0, k: MOST_HOPS },
    statement(LOAD_WORD, CHANCE),
    { code: JUMP_GREATER_OR_EQUAL, jt: 1, jf: 0, k: 2 ** 32 / ONE_IN },
    statement(RETURN, SERVER),
    statement(RETURN, PIT),
  ]
}
