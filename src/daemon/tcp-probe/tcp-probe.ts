// SPDX-License-Identifier: Apache-2.0
/**
 * Connects to an address many times per second and measures the longest outage. It sends raw frames to bypass
 * netfilter: on a cluster node, kube-proxy would route a normal connection directly to the Pods, so it would succeed
 * even if no node announced the address.
 */
import { setInterval } from 'node:timers/promises'
import type { TcpProbeResult } from '../../findings/tcp-probe-result.ts'
import { AddressProbe } from '../../l2/address-probe.ts'
import { filterExcludedLinks, type InterfaceNamePattern } from '../../l2/interface-filter.ts'
import { selectProbeSource } from '../../l2/probe-sender-address.ts'
import { systemClock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { hasEbpfDataPlane } from '../../net/data-plane.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import { openArpNdpProbeSocket } from '../../os/packet-sockets.ts'
import { type NextHop, readLatestMac, resolveNextHop } from './next-hop.ts'
import { SynSender } from './syn-sender.ts'

export type TcpProbeOptions = Readonly<{
  /** An IPv4 address. */
  ip: Ip
  port: number
  durationMs: number
  intervalMs: number
  links: readonly Link[]
  excludeInterfaces: readonly InterfaceNamePattern[]
  signal?: AbortSignal
  /** Whether this host is a node of the cluster. */
  isNode?: boolean
}>

/** Time without a reply after which the next hop is resolved again, as a client's neighbor cache would do. */
const ARP_RETRY_MS = 1000
/**
 * Load balancing does not forward a SYN with this TTL. It might otherwise forward the SYN to the sending node, which
 * drops packets from its own address.
 */
const UNBALANCED_TTL = 20
/** Minimum share of the SYNs that must have been sent. With fewer, an outage could hide in the gaps. */
const MIN_SENT_RATIO = 0.95
/** The range is so large that, at 100 attempts a second, conntrack has forgotten a port before it is used again. */
const SOURCE_PORTS = { first: 32_768, count: 28_000 }

/**
 * One TCP connection attempt of the probe: when it was sent, in milliseconds on an arbitrary clock, and whether
 * it was accepted.
 */
export type TcpProbeAttempt = Readonly<{ atMs: number; isAccepted: boolean }>

/** Runs a TCP probe. Throws an OperationalError if no attempt succeeds, or if the signal aborts it. */
export async function probeTcpEndpoint(options: TcpProbeOptions): Promise<TcpProbeResult> {
  const address = formatIp(options.ip)
  // In a speaker Pod, the memberlist bind address is the node's address.
  const hints = { nodeAddress: process.env['METALLB_ML_BIND_ADDR'] ?? null, isServiceAddress: () => false }
  const selectSource = (link: Link, target: string) => selectProbeSource(link, target, hints)
  const links = filterExcludedLinks(options.links, options.excludeInterfaces).values()

  const log = createLog('none')
  const arp = new AddressProbe({ links, selectSource, openSocket: openArpNdpProbeSocket, log })
  const sender = new SynSender({ clock: systemClock, log, sourcePorts: SOURCE_PORTS })

  try {
    const nextHop = await resolveNextHop(arp, address)
    const keptLinks = [nextHop.link]
    arp.close(keptLinks)

    const source = parseIp(selectSource(nextHop.link, nextHop.ip) ?? '')
    if (!source) throw new OperationalError({ code: 'noAddress' }, `${nextHop.link.name} has no address to send from`)
    const bypassesTc = hasEbpfDataPlane(options.links)

    const attempts = await sendSynProbes({ arp, sender, nextHop, source, bypassesTc }, options)
    const failed = attempts.filter(({ isAccepted }) => !isAccepted).length
    const hasAnySucceeded = failed < attempts.length
    if (hasAnySucceeded) {
      return { attempts: attempts.length, failed, longestOutageMs: computeLongestOutageMs(attempts) }
    }

    const caveat = bypassesTc
      ? "; this node's eBPF data plane may hide the replies, so probe from outside the cluster"
      : ''
    throw new OperationalError(
      { code: 'refused' },
      `all connection attempts to ${address}:${options.port} failed${caveat}`,
    )
  } finally {
    sender.closeSockets()
    arp.close()
  }
}

type ProbeContext = Readonly<{
  arp: AddressProbe
  sender: SynSender
  nextHop: NextHop
  source: Ip
  bypassesTc: boolean
}>

/**
 * Sends a SYN at every interval, without waiting for the earlier replies. Like a client, it follows a failover: it uses
 * the MAC address of the latest ARP reply, and asks again after ARP_RETRY_MS without an accepted SYN.
 *
 * Returns the attempts in the order of sending. A SYN that could not be sent does not count as an attempt. Throws an
 * OperationalError if the signal aborts, or if too few SYNs could be sent.
 */
async function sendSynProbes(
  { arp, sender, nextHop, source, bypassesTc }: ProbeContext,
  { ip, port, durationMs, intervalMs, signal, isNode }: TcpProbeOptions,
): Promise<readonly TcpProbeAttempt[]> {
  const { link } = nextHop
  let { mac } = nextHop
  const untilMs = performance.now() + durationMs
  let arpDueMs = performance.now() + ARP_RETRY_MS

  const connect = async (atMs: number): Promise<readonly TcpProbeAttempt[]> => {
    const { type } = await sender.send({
      link,
      source,
      mac,
      ip,
      port,
      bypassesTc,
      // This TTL keeps load balancing from forwarding the SYN back to this node.
      ...(isNode && { ttl: UNBALANCED_TTL }),
    })
    if (type === 'synAck') arpDueMs = Math.max(arpDueMs, atMs + ARP_RETRY_MS)
    return type === 'notSent' ? [] : [{ atMs, isAccepted: type === 'synAck' }]
  }

  const attempts = []
  for await (const _ of setInterval(intervalMs)) {
    if (signal?.aborted) throw new OperationalError({ code: 'aborted' }, 'the probe was interrupted')
    const nowMs = performance.now()
    if (nowMs > untilMs) break

    mac = readLatestMac(arp, nextHop) ?? mac
    if (nowMs > arpDueMs) {
      arp.sendProbe(nextHop.ip, [link])
      arpDueMs = nowMs + ARP_RETRY_MS
    }
    attempts.push(connect(nowMs))
  }

  const sent = (await Promise.all(attempts)).flat()
  if (sent.length >= attempts.length * MIN_SENT_RATIO) return sent
  const message = `this host could send only ${sent.length} of ${attempts.length} SYNs on ${link.name}; check that it still has the address ${formatIp(source)} and free file descriptors`
  throw new OperationalError({ code: 'notSent' }, message)
}

/**
 * Returns the longest outage that the probe observed in milliseconds, measured from the last accepted connection
 * attempt before a loss to the next accepted attempt. Losses at the start or end are measured to the first or last
 * attempt. Returns 0 if no attempt was lost.
 */
export function computeLongestOutageMs(attempts: readonly TcpProbeAttempt[]): number {
  let longestMs = 0
  // Before any attempt has been accepted, an outage is measured from the first attempt.
  let lastAcceptedMs = attempts[0]?.atMs ?? 0
  let wasPreviousLost = false

  for (const { atMs, isAccepted } of attempts) {
    // An outage includes the accepted attempt that ends it.
    const isPartOfOutage = !isAccepted || wasPreviousLost
    if (isPartOfOutage) longestMs = Math.max(longestMs, atMs - lastAcceptedMs)

    if (isAccepted) lastAcceptedMs = atMs
    wasPreviousLost = !isAccepted
  }

  return Math.round(longestMs)
}
