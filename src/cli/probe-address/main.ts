// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb probe-address`, which connects to an address many times per second and reports the longest
 * outage. It sends raw frames to bypass netfilter: on a cluster node, kube-proxy would route a normal connection
 * directly to the Pods, so it would succeed even if no node announced the address.
 */
import { setInterval } from 'node:timers/promises'
import { ipv4ToNumber } from '../../l2/neighbor-protocols.ts'
import { OperationalError } from '../../lib/errors.ts'
import { writeTerminalSafeOutput } from '../../lib/terminal-escape.ts'
import { parseIp } from '../../net/ip.ts'
import type { ArpNdpProbeSocket } from '../../net/neighbor-fast-path.ts'
import { startLinkMonitor } from '../../os/link-monitor.ts'
import { openTcpCaptureSocket } from '../../os/packet-sockets.ts'
import { createUsageError } from '../exit-codes-and-output.ts'
import { type NextHopMacTracker, resolveNextHop } from './next-hop.ts'
import { encodeTcpSegment, parseSynAckPort, type TcpEndpoint } from './tcp-syn.ts'

/**
 * Flags of `probe-address`: `for` is the duration in seconds, and `every` is the interval between attempts in
 * milliseconds.
 */
export type ProbeOptions = Readonly<{ for: number; every: number }>

/**
 * Time within which a SYN that `probe-address` sends must be acknowledged. After it, a client would give up or
 * retransmit the SYN, which would hide the loss.
 */
const CONNECT_TIMEOUT_MS = 1000
const FIRST_SOURCE_PORT = 32_768
const SOURCE_PORT_COUNT = 28_000

/**
 * One TCP connection attempt of `probe-address`: when it was sent, in milliseconds on an arbitrary clock, and whether
 * it was accepted.
 */
export type TcpProbeAttempt = { readonly atMs: number; isAccepted: boolean }

/**
 * Runs `metallb probe-address`: connects to the endpoint repeatedly and prints a summary such as `1500 connections, 3
 * failed, longest gap 40 ms`. Throws an OperationalError if no attempt succeeds.
 */
export async function main(endpoint: string, options: ProbeOptions): Promise<void> {
  const { ip, port } = parseEndpoint(endpoint)
  const links = startLinkMonitor()
  // In a speaker Pod, the memberlist bind address is the node's address.
  const nextHop = await resolveNextHop(ip, links.list(), process.env['METALLB_ML_BIND_ADDR'] ?? null)
  links.close()
  const tcp = openTcpCaptureSocket(ip, nextHop.link)
  const from = { mac: nextHop.link.mac ?? '', ip: ipv4ToNumber(nextHop.source) }
  const attempts = await sendSynProbes({ nextHop, tcp, from, to: { ip, port } }, options)
  tcp.close()
  nextHop.close()
  const failed = attempts.filter(({ isAccepted }) => !isAccepted).length
  if (failed === attempts.length)
    throw new OperationalError({ code: 'refused' }, `all connection attempts to ${endpoint} failed`)
  writeTerminalSafeOutput(
    `${attempts.length} connections, ${failed} failed, longest gap ${computeLongestOutageMs(attempts)} ms\n`,
  )
}

type ProbeContext = Readonly<{
  nextHop: NextHopMacTracker
  tcp: ArpNdpProbeSocket
  from: Omit<TcpEndpoint, 'port'>
  to: Omit<TcpEndpoint, 'mac'>
}>

async function sendSynProbes(
  { nextHop, tcp, from, to }: ProbeContext,
  options: ProbeOptions,
): Promise<readonly TcpProbeAttempt[]> {
  const attempts: TcpProbeAttempt[] = []
  const untilMs = performance.now() + options.for * 1000
  let [lastReplyMs, lastArpRequestMs] = [performance.now(), 0]
  for await (const _ of setInterval(options.every)) {
    const nowMs = performance.now()
    for (let frame = tcp.receive(); frame; frame = tcp.receive()) {
      const port = parseSynAckPort(frame)
      const attempt = port === null ? undefined : attempts[findAttemptIndex(port, attempts.length)]
      if (port !== null) tcp.send(encodeTcpSegment('reset', { ...from, port }, { ...to, mac: nextHop.mac }))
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
    tcp.send(encodeTcpSegment('open', { ...from, port }, { ...to, mac: nextHop.mac }))
  }
  return attempts
}

/**
 * Returns the index of the latest connection attempt of `probe-address` that used the given source port, out of `count`
 * attempts so far.
 */
function findAttemptIndex(port: number, count: number): number {
  const first = port - FIRST_SOURCE_PORT
  return first + Math.floor((count - 1 - first) / SOURCE_PORT_COUNT) * SOURCE_PORT_COUNT
}

function parseEndpoint(endpoint: string): Omit<TcpEndpoint, 'mac'> {
  const [, address = '', port = ''] = /^(.+):(\d+)$/.exec(endpoint) ?? []
  const ip = parseIp(address)
  if (ip?.family !== 'ipv4' || Number(port) < 1 || Number(port) > 65_535)
    throw createUsageError(`invalid endpoint ${endpoint}: expected an IPv4 address and port, such as 192.0.2.1:80`)
  return { ip: Number(ip.bits), port: Number(port) }
}

/**
 * Returns the longest outage that `probe-address` observed in milliseconds, measured from the last accepted connection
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
