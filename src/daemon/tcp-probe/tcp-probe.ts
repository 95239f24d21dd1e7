// SPDX-License-Identifier: Apache-2.0
/**
 * Connects to an address many times per second and measures the longest outage. It sends raw frames to bypass
 * netfilter: on a cluster node, kube-proxy would route a normal connection directly to the Pods, so it would succeed
 * even if no node announced the address.
 */
import { setInterval } from 'node:timers/promises'
import type { TcpProbeResult } from '../../diagnostics/tcp-probe-result.ts'
import { ipv4ToNumber } from '../../l2/neighbor-protocols.ts'
import { OperationalError } from '../../lib/errors.ts'
import { formatIp, type Ip } from '../../net/ip.ts'
import { encodeIpToBytes } from '../../net/ip-bytes.ts'
import type { Link } from '../../net/links.ts'
import type { ArpNdpProbeSocket } from '../../net/neighbor-fast-path.ts'
import { openTcpCaptureSocket } from '../../os/packet-sockets.ts'
import { type NextHopMacTracker, resolveNextHop } from './next-hop.ts'
import { encodeTcpSegment, parseTcpSynReply, type TcpEndpoint } from './tcp-syn.ts'

export type TcpProbeOptions = Readonly<{
  /** An IPv4 address. */
  ip: Ip
  port: number
  durationMs: number
  intervalMs: number
  links: readonly Link[]
  signal?: AbortSignal
}>

/**
 * Time within which a SYN that the probe sends must be acknowledged. After it, a client would give up or
 * retransmit the SYN, which would hide the loss.
 */
const CONNECT_TIMEOUT_MS = 1000
/** Bounds the work per interval, so that a flood from the probed address cannot block a speaker's event loop. */
const MAX_FRAMES_PER_INTERVAL = 1000
const FIRST_SOURCE_PORT = 32_768
const SOURCE_PORT_COUNT = 28_000

/**
 * One TCP connection attempt of the probe: when it was sent, in milliseconds on an arbitrary clock, and whether
 * it was accepted.
 */
export type TcpProbeAttempt = { readonly atMs: number; isAccepted: boolean }

/** Runs a TCP probe. Throws an OperationalError if no attempt succeeds, or if the signal aborts it. */
export async function probeTcpEndpoint(options: TcpProbeOptions): Promise<TcpProbeResult> {
  const to = { ip: encodeIpToBytes(options.ip), port: options.port }
  // In a speaker Pod, the memberlist bind address is the node's address.
  const nextHop = await resolveNextHop(
    Number(options.ip.bits),
    options.links,
    process.env['METALLB_ML_BIND_ADDR'] ?? null,
  )
  let tcp: ArpNdpProbeSocket | undefined
  try {
    tcp = openTcpCaptureSocket(Number(options.ip.bits), nextHop.link)
    const source = encodeIpToBytes({ family: 'ipv4', bits: BigInt(ipv4ToNumber(nextHop.source)) })
    const from = { mac: nextHop.link.mac ?? '', ip: source }
    const attempts = await sendSynProbes({ nextHop, tcp, from, to }, options)
    const failed = attempts.filter(({ isAccepted }) => !isAccepted).length
    if (failed < attempts.length)
      return { attempts: attempts.length, failed, longestOutageMs: computeLongestOutageMs(attempts) }
    throw new OperationalError(
      { code: 'refused' },
      `all connection attempts to ${formatIp(options.ip)}:${to.port} failed`,
    )
  } finally {
    tcp?.close()
    nextHop.close()
  }
}

type ProbeContext = Readonly<{
  nextHop: NextHopMacTracker
  tcp: ArpNdpProbeSocket
  from: Omit<TcpEndpoint, 'port'>
  to: Omit<TcpEndpoint, 'mac'>
}>

async function sendSynProbes(
  { nextHop, tcp, from, to }: ProbeContext,
  options: TcpProbeOptions,
): Promise<readonly TcpProbeAttempt[]> {
  const attempts: TcpProbeAttempt[] = []
  const encode = (type: 'open' | 'reset', port: number) =>
    encodeTcpSegment(type, { from: { ...from, port }, to: { ...to, mac: nextHop.mac }, sequence: port << 8 })
  const untilMs = performance.now() + options.durationMs
  let [lastReplyMs, lastArpRequestMs] = [performance.now(), 0]
  for await (const _ of setInterval(options.intervalMs)) {
    if (options.signal?.aborted) throw new OperationalError({ code: 'aborted' }, 'the probe was interrupted')
    const nowMs = performance.now()
    for (let count = 0; count < MAX_FRAMES_PER_INTERVAL; count++) {
      const frame = tcp.receive()
      if (!frame) break
      const reply = parseTcpSynReply(frame)
      const port = reply?.type === 'synAck' ? reply.localPort : null
      const attempt = port === null ? undefined : attempts[findAttemptIndex(port, attempts.length)]
      if (port !== null) tcp.send(encode('reset', port))
      if (!attempt || nowMs - attempt.atMs > CONNECT_TIMEOUT_MS) continue
      attempt.isAccepted = true
      lastReplyMs = nowMs
    }
    nextHop.processArpUpdates()
    if (nowMs - lastReplyMs > CONNECT_TIMEOUT_MS && nowMs - lastArpRequestMs > CONNECT_TIMEOUT_MS) {
      nextHop.sendArpRequest()
      lastArpRequestMs = nowMs
    }
    if (nowMs > untilMs + CONNECT_TIMEOUT_MS) break
    if (nowMs > untilMs) continue // Stop sending, but wait for the replies that are still in flight.
    const port = FIRST_SOURCE_PORT + (attempts.length % SOURCE_PORT_COUNT)
    attempts.push({ atMs: nowMs, isAccepted: false })
    tcp.send(encode('open', port))
  }
  return attempts
}

/**
 * Returns the index of the latest connection attempt of the probe that used the given source port, out of `count`
 * attempts so far.
 */
function findAttemptIndex(port: number, count: number): number {
  const first = port - FIRST_SOURCE_PORT
  return first + Math.floor((count - 1 - first) / SOURCE_PORT_COUNT) * SOURCE_PORT_COUNT
}

/**
 * Returns the longest outage that the probe observed in milliseconds, measured from the last accepted connection
 * attempt before a loss to the next accepted attempt. Losses at the start or end are measured to the first or last
 * attempt. Returns 0 if no attempt was lost.
 */
export function computeLongestOutageMs(attempts: readonly Readonly<TcpProbeAttempt>[]): number {
  let longest = 0
  let sinceMs = attempts[0]?.atMs ?? 0
  let hasLost = false
  for (const { atMs, isAccepted } of attempts) {
    if (!isAccepted) hasLost = true
    if (hasLost) longest = Math.max(longest, atMs - sinceMs)
    if (!isAccepted) continue
    sinceMs = atMs
    hasLost = false
  }
  return Math.round(longest)
}
