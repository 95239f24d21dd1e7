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
import { setEvictingOldest } from '../lib/bounded-map.ts'
import { getClientRateLimitKey } from '../lib/connection-limiter.ts'
import { parseIp } from '../net/ip.ts'
import {
  BPF_AND,
  BPF_JUMP_EQUAL,
  BPF_JUMP_GREATER_OR_EQUAL,
  BPF_LOAD_BYTE,
  BPF_LOAD_WORD,
  BPF_RETURN,
  type BpfInstruction,
  buildBpfStatement,
  encodeBpfProgram,
} from './bpf-filter.ts'
import { loadNativeAddon } from './native-addon.ts'
import { getSocketDescriptor } from './socket-descriptor.ts'

const WINDOW_MS = 1000
/**
 * Number of connections per window at which a source is throttled. It exceeds the needs of a busy API server or a
 * memberlist member.
 */
const MAX_CONNECTIONS_PER_WINDOW = 128
const THROTTLE_DURATION_MS = 10_000
const ACCEPT_ONE_IN = 4
/** Maximum number of throttled sources. A new source replaces the oldest. */
const MAX_THROTTLED_SOURCES = 32

/**
 * Special BPF offsets of the IP header and of a random number (linux/filter.h). Ordinary offsets address the TCP
 * payload.
 */
const SKF_NET_OFF = 0xfff0_0000
const SKF_RANDOM_OFF = 0xffff_f038
const IP_VERSION_MASK = 0xf0
const MAX_TTL = 255
/** Byte offsets of the source address and of the TTL or hop limit in the IP headers. */
const IPV4_HEADER = { sourceAt: 12, ttlAt: 8 } as const
const IPV6_HEADER = { sourceAt: 8, ttlAt: 7 } as const
/** Return values of the filter, which select the listener that receives the connection (see `tcpSetAcceptFilter`). */
const SERVER = 0
const SINK = 1

/**
 * Applies the per-source accept rate limit to a server. Call it before the server listens. Unix sockets are exempt,
 * because they check the peer's user ID.
 */
export function limitAcceptRate(server: Server): void {
  const limiter = new AcceptRateLimiter()
  const setThrottledSources = createThrottler(server)
  let timer: NodeJS.Timeout | undefined

  // Passes the throttled sources to the kernel. It repeats while there are any, so that expired ones are removed.
  const updateKernelFilter = () => {
    clearTimeout(timer)
    const nowMs = performance.now()
    limiter.forgetExpiredSources(nowMs)

    const sources = limiter.listThrottledSources(nowMs)
    setThrottledSources(sources)
    if (sources.length > 0) timer = setTimeout(updateKernelFilter, WINDOW_MS).unref()
  }

  server.on('connection', ({ remoteAddress }: Socket) => {
    if (remoteAddress === undefined) return
    const isNewlyThrottled = limiter.recordConnection(getClientRateLimitKey(remoteAddress), performance.now())
    if (isNewlyThrottled) updateKernelFilter()
  })

  server.once('close', () => {
    clearTimeout(timer)
    setThrottledSources([])
  })
}

/** Counts connections per source and identifies the sources that exceed the rate limit. */
export class AcceptRateLimiter {
  /** Number of connections from each source in the current window. */
  readonly #counts = new Map<string, number>()
  readonly #throttledUntilMs = new Map<string, number>()
  #windowStartMs = 0

  /** Records a connection. Returns true if its source becomes throttled as a result. */
  recordConnection(source: string, nowMs: number): boolean {
    if (nowMs - this.#windowStartMs >= WINDOW_MS) {
      this.#counts.clear()
      this.#windowStartMs = nowMs
    }

    const count = (this.#counts.get(source) ?? 0) + 1
    this.#counts.set(source, count)
    if (count < MAX_CONNECTIONS_PER_WINDOW) return false

    // Start the throttling of the source, or extend it.
    const wasThrottled = this.#throttledUntilMs.has(source)
    setEvictingOldest(this.#throttledUntilMs, {
      key: source,
      value: nowMs + THROTTLE_DURATION_MS,
      maxSize: MAX_THROTTLED_SOURCES,
    })
    return !wasThrottled
  }

  /** Forgets the sources whose throttling has expired, so that `recordConnection` can report them again. */
  forgetExpiredSources(nowMs: number): void {
    for (const [source, untilMs] of this.#throttledUntilMs) {
      if (untilMs <= nowMs) this.#throttledUntilMs.delete(source)
    }
  }

  /** Returns the sources that are currently throttled. */
  listThrottledSources(nowMs: number): readonly string[] {
    return [...this.#throttledUntilMs].filter(([, untilMs]) => untilMs > nowMs).map(([source]) => source)
  }
}

/**
 * Returns a function that sets the throttled sources of a server in the kernel. If the kernel does not support this,
 * all connections pass.
 *
 * Connections are dropped by diverting them to a sink: a second listener on the same port that never accepts them. A
 * BPF filter chooses between the server and the sink. The sink exists only while a source is throttled.
 */
function createThrottler(server: Server): (sources: readonly string[]) => void {
  // The descriptor of the listener that never accepts its connections. It is negative while there is no such listener.
  let sink = -1
  return (sources) => {
    const native = loadNativeAddon()
    const fd = getSocketDescriptor(server)
    if (fd !== null && sources.length > 0) {
      if (sink < 0) sink = native.tcpOpenSink(fd)
      if (sink < 0) return

      const result = native.tcpSetAcceptFilter(fd, encodeBpfProgram(buildAcceptThrottleBpfFilter(sources)))
      if (result === 0) return
    }

    // There is nothing to throttle, or the filter could not be set.
    if (sink >= 0) native.tcpClose(sink)
    sink = -1
  }
}

/**
 * Returns a BPF program that rate limits the given source addresses by diverting three of four of their TCP connections
 * to a listener that never accepts them. An IPv6 source is a /64.
 */
export function buildAcceptThrottleBpfFilter(sources: readonly string[]): BpfInstruction[] {
  return [...sources.flatMap(buildSourceFilter), buildBpfStatement(BPF_RETURN, SERVER)]
}

/** Returns BPF instructions that throttle the connections of one source, and fall through for any other source. */
function buildSourceFilter(source: string): readonly BpfInstruction[] {
  const ip = parseIp(source)
  if (ip === undefined) return []

  if (ip.family === 'ipv4') {
    const conditions = [matchIpVersion(4), matchWord(IPV4_HEADER.sourceAt, Number(ip.bits))]
    return guardWithConditions(conditions, buildRandomDrop(IPV4_HEADER.ttlAt))
  }

  // An IPv6 source is a /64, which is the first two 32-bit words of the address.
  const firstWord = Number(BigInt.asUintN(32, ip.bits >> 96n))
  const secondWord = Number(BigInt.asUintN(32, ip.bits >> 64n))
  const conditions = [
    matchIpVersion(6),
    matchWord(IPV6_HEADER.sourceAt, firstWord),
    matchWord(IPV6_HEADER.sourceAt + 4, secondWord),
  ]
  return guardWithConditions(conditions, buildRandomDrop(IPV6_HEADER.ttlAt))
}

/** A condition that holds if the `load` instructions leave the value `expected` in the accumulator. */
type BpfCondition = Readonly<{ load: readonly BpfInstruction[]; expected: number }>

function matchIpVersion(version: 4 | 6): BpfCondition {
  return {
    load: [buildBpfStatement(BPF_LOAD_BYTE, SKF_NET_OFF), buildBpfStatement(BPF_AND, IP_VERSION_MASK)],
    expected: version << 4,
  }
}

function matchWord(ipHeaderOffset: number, expected: number): BpfCondition {
  return { load: [buildBpfStatement(BPF_LOAD_WORD, SKF_NET_OFF + ipHeaderOffset)], expected }
}

/** Returns BPF instructions that run `decide` if all conditions match, and otherwise skip those instructions. */
function guardWithConditions(
  conditions: readonly BpfCondition[],
  decide: readonly BpfInstruction[],
): readonly BpfInstruction[] {
  // The program is built from its end, because a failed condition jumps over everything that follows it.
  return conditions.reduceRight(
    (rest, { load, expected }) => [...load, { code: BPF_JUMP_EQUAL, jt: 0, jf: rest.length, k: expected }, ...rest],
    decide,
  )
}

/**
 * Returns BPF instructions that accept packets with TTL 255 and one in four of the others. The parameter is the offset
 * of the TTL or hop limit in the IP header.
 */
function buildRandomDrop(ttlOffset: number): readonly BpfInstruction[] {
  return [
    // If the TTL is 255, skip two instructions and return SERVER.
    buildBpfStatement(BPF_LOAD_BYTE, SKF_NET_OFF + ttlOffset),
    { code: BPF_JUMP_EQUAL, jt: 2, jf: 0, k: MAX_TTL },
    // Draw a random 32-bit number. Return SERVER if it is in the lowest quarter, and otherwise skip to SINK.
    buildBpfStatement(BPF_LOAD_WORD, SKF_RANDOM_OFF),
    { code: BPF_JUMP_GREATER_OR_EQUAL, jt: 1, jf: 0, k: 2 ** 32 / ACCEPT_ONE_IN },
    buildBpfStatement(BPF_RETURN, SERVER),
    buildBpfStatement(BPF_RETURN, SINK),
  ]
}
