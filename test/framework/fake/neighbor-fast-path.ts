// SPDX-License-Identifier: Apache-2.0
/** In-memory ARP/NDP fast path. It replies on simulated links as the native implementation does on Linux. */
import {
  type ArpFrame,
  BROADCAST_MAC,
  decodeArpFrame as decodeArp,
  encodeArpFrame as encodeArp,
} from '../../../src/l2/arp.ts'
import {
  decodeNdpFrame as decodeNdp,
  encodeNdpFrame as encodeNdp,
  getSolicitedNodeGroup,
  type NdpFrame,
} from '../../../src/l2/ndp.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import { formatIp, parseIp } from '../../../src/net/ip.ts'
import type { Link } from '../../../src/net/links.ts'
import {
  type ArpDropReason,
  type FrameSendResult,
  type InterfaceWithNeighborProtocol,
  type LinkSelection,
  type NdpDropReason,
  type NeighborCounters,
  type NeighborFastPath,
  type NeighborFastPathListener,
  type NeighborProtocol,
  type ResponderAddressUpdate,
} from '../../../src/net/neighbor-fast-path.ts'
import { SimClock } from './clock.ts'
import { SimWatchdog } from './watchdog.ts'

type Address = { reach: LinkSelection; fallbackLinks: readonly number[]; requests: number; replies: number }
/** Result of processing a frame: the reply or the drop reason, and the address that the sender claims. */
type FrameResult<Drop> = Readonly<{
  drop?: Drop
  reply?: Uint8Array
  claimed?: Readonly<{ ip: string; mac: string }>
  /** The address of a valid request that gets no reply. */
  requested?: string
}>

const ARP_ZERO = { operation: 0, destination: 0, notAnnounced: 0, notOnInterface: 0, malformed: 0, suspended: 0 }
const ALL_NODES = { destination: '33:33:00:00:00:01', destinationIp: 'ff02::1' } as const

const ETHER_TYPE_OFFSET = 12
const ETHER_TYPE_ARP = 0x0806
const ETHER_TYPE_IPV6 = 0x86dd

const MIN_ARP_FRAME_BYTES = 42
const ARP_SENDER_IP_OFFSET = 28
const ARP_TARGET_IP_OFFSET = 38

const MIN_NDP_FRAME_BYTES = 78
const NEXT_HEADER_OFFSET = 20
const ICMPV6_TYPE_OFFSET = 54
const NDP_TARGET_OFFSET = 62
const NEXT_HEADER_ICMPV6 = 58
const NEIGHBOR_SOLICITATION = 135
const NEIGHBOR_ADVERTISEMENT = 136

/** In passive mode, a multicast request gets a reply once its sender has been asking for this long. */
const MIN_REPEAT_DURATION_MS = 150
/** A request after a longer pause starts a new series of requests. */
const MAX_REPEAT_GAP_MS = 1500

export class SimNeighborFastPath implements NeighborFastPath {
  /** Every frame sent, in order. */
  readonly sent: { index: number; frame: Uint8Array }[] = []
  /** Packet tap that sees each sent frame other than a reply, such as a gratuitous ARP. */
  onSend: (index: number, frame: Uint8Array) => void = () => {}
  readonly #attached: Readonly<Record<NeighborProtocol, Map<number, Link>>> = { arp: new Map(), ndp: new Map() }
  readonly #addresses = new Map<string, Address>()
  readonly #drops: { arp: Record<ArpDropReason, number>; ndp: Record<NdpDropReason, number> } = {
    arp: { ...ARP_ZERO },
    ndp: { ...ARP_ZERO, hopLimit: 0, checksum: 0, option: 0, source: 0 },
  }
  readonly #watchdog: SimWatchdog
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** When each MAC address first and last sent a request in passive mode. */
  readonly #requestedMs = new Map<string, Readonly<{ firstMs: number; lastMs: number }>>()
  #isPassive = false
  #listener: NeighborFastPathListener | undefined
  #suspended = false
  /** Whether another host has claimed an address since the suspension began. */
  #isReplaced = false

  /** `clock` is the clock of the process's JavaScript timers. By default, time does not advance. */
  constructor(clock: Pick<Clock, 'monotonicMs'> = new SimClock()) {
    this.#clock = clock
    this.#watchdog = new SimWatchdog(clock)
  }

  listen(listener: NeighborFastPathListener): void {
    this.#listener = listener
  }

  attach(protocol: NeighborProtocol, link: Link): void {
    this.#attached[protocol].set(link.index, link)
  }

  detach({ protocol, index }: InterfaceWithNeighborProtocol): void {
    this.#attached[protocol].delete(index)
  }

  update(changes: readonly ResponderAddressUpdate[]): void {
    for (const { ip, links, fallbackLinks = [] } of changes) {
      if (links === null) {
        this.#addresses.delete(ip)
      } else {
        const counters = this.#addresses.get(ip) ?? { requests: 0, replies: 0 }
        this.#addresses.set(ip, { ...counters, reach: links, fallbackLinks })
      }
    }
  }

  send({ protocol, index }: InterfaceWithNeighborProtocol, frame: Uint8Array): FrameSendResult {
    if (!this.#attached[protocol].has(index)) return 'lost'
    if (this.#isSuspended || this.#isPassive) return 'suspended'

    this.sent.push({ index, frame: frame.slice() })
    this.onSend(index, frame)
    return 'sent'
  }

  confirm(): void {
    this.#suspended = false
    this.#isReplaced = false
  }

  heartbeat(withinMs: number): void {
    const stalledMs = this.#watchdog.heartbeat(withinMs)
    if (stalledMs > 0) this.wakeAfter(stalledMs, { isClaimed: this.#isReplaced })
  }

  setPassive(isPassive: boolean): void {
    this.#isPassive = isPassive
  }

  counters(): NeighborCounters {
    const addresses = [...this.#addresses].map(([ip, { requests, replies }]) => ({ ip, requests, replies }))
    return {
      addresses: addresses.toSorted((a, b) => (toSortKey(a.ip) < toSortKey(b.ip) ? -1 : 1)),
      drops: { arp: { ...this.#drops.arp }, ndp: { ...this.#drops.ndp } },
    }
  }

  close(): void {
    this.#addresses.clear()
    this.#attached.arp.clear()
    this.#attached.ndp.clear()
  }

  /**
   * Simulates the process resuming after a suspension. `isClaimed` means that the queued frames include another host's
   * claim of an address. If the watchdog has already expired, the next heartbeat reports the suspension instead.
   */
  wakeAfter(pausedMs: number, { isClaimed = false } = {}): void {
    this.#isReplaced ||= isClaimed
    if (this.#watchdog.overdueMs > 0 || (this.#suspended && !isClaimed)) return

    this.#suspended = true
    this.#listener?.onSuspended(pausedMs)
  }

  /**
   * Processes a frame received on a link. The kernel's packet filter is applied first, and frames that it rejects are
   * not counted.
   */
  receive(index: number, bytes: Uint8Array): void {
    const arp = this.#attached.arp.get(index)
    if (arp && this.#passesArpFilter(bytes)) {
      const drop = this.#serve(arp, bytes, () => this.#evaluateArp(arp, bytes))
      if (drop) this.#drops.arp[drop]++
    }

    const ndp = this.#attached.ndp.get(index)
    if (ndp && this.#passesNdpFilter(bytes)) {
      const drop = this.#serve(ndp, bytes, () => this.#evaluateNdp(ndp, bytes))
      if (drop) this.#drops.ndp[drop]++
    }
  }

  get #isSuspended(): boolean {
    return this.#suspended || this.#watchdog.overdueMs > 0
  }

  #serve<Drop>(link: Link, bytes: Uint8Array, evaluate: () => FrameResult<Drop>): Drop | 'suspended' | undefined {
    if (this.#isReplaced || this.#watchdog.overdueMs > 0) return 'suspended'

    const { drop, reply, claimed, requested } = evaluate()
    if (reply) this.sent.push({ index: link.index, frame: reply })

    const isFallback = (ip = '') => this.#addresses.get(ip)?.fallbackLinks.includes(link.index)
    if (isFallback(requested) || isFallback(claimed?.ip)) this.#listener?.onFallbackFrame?.(link.index, bytes)

    if (claimed && this.#isAnnouncedOn(claimed.ip, link) && !this.#isLocalMac(claimed.mac)) {
      if (this.#suspended) this.#isReplaced = true
      else this.#listener?.onConflict({ ...claimed, index: link.index })
    }
    return drop
  }

  #isLocalMac(mac: string): boolean {
    return Object.values(this.#attached).some((links) => [...links.values()].some((link) => link.mac === mac))
  }

  #passesArpFilter(bytes: Uint8Array): boolean {
    if (bytes.length < MIN_ARP_FRAME_BYTES) return false

    const view = new DataView(bytes.buffer, bytes.byteOffset)
    if (view.getUint16(ETHER_TYPE_OFFSET) !== ETHER_TYPE_ARP) return false

    const isAnnouncedAt = (offset: number) => this.#addresses.has(formatIpv4(view.getUint32(offset)))
    return isAnnouncedAt(ARP_SENDER_IP_OFFSET) || isAnnouncedAt(ARP_TARGET_IP_OFFSET)
  }

  #evaluateArp(link: Link, bytes: Uint8Array): FrameResult<ArpDropReason> {
    const frame = decodeArpCached(bytes)
    if ('malformed' in frame) return { drop: frame.malformed === 'operation' ? 'operation' : 'malformed' }

    const claimed = { ip: formatIpv4(frame.senderIp), mac: frame.senderMac }
    if (frame.operation !== 'request') return { drop: 'operation', claimed }
    if (frame.destination !== BROADCAST_MAC && frame.destination !== link.mac) return { drop: 'destination', claimed }

    const requested = formatIpv4(frame.targetIp)
    const drop = this.#countRequest(requested, link, frame)
    return drop ? { drop, claimed, requested } : { reply: buildArpReplyCached(link, frame), claimed }
  }

  #passesNdpFilter(bytes: Uint8Array): boolean {
    if (bytes.length < MIN_NDP_FRAME_BYTES) return false

    const view = new DataView(bytes.buffer, bytes.byteOffset)
    const isIcmpv6 =
      view.getUint16(ETHER_TYPE_OFFSET) === ETHER_TYPE_IPV6 && bytes[NEXT_HEADER_OFFSET] === NEXT_HEADER_ICMPV6
    const type = bytes[ICMPV6_TYPE_OFFSET]
    const isNdp = isIcmpv6 && (type === NEIGHBOR_SOLICITATION || type === NEIGHBOR_ADVERTISEMENT)

    const targetBits = (view.getBigUint64(NDP_TARGET_OFFSET) << 64n) | view.getBigUint64(NDP_TARGET_OFFSET + 8)
    return isNdp && this.#addresses.has(formatIp({ family: 'ipv6', bits: targetBits }))
  }

  #evaluateNdp(link: Link, bytes: Uint8Array): FrameResult<NdpDropReason> {
    const frame = decodeNdp(bytes)
    if ('malformed' in frame) {
      const { malformed } = frame
      const hasOwnCounter = malformed === 'hopLimit' || malformed === 'checksum' || malformed === 'option'
      return { drop: hasOwnCounter ? malformed : 'malformed' }
    }

    const mac = frame.linkLayer ?? frame.source
    if (frame.type === 'advertisement') {
      const isInvalid = frame.solicited && frame.destinationIp.startsWith('ff')
      return { drop: 'operation', ...(isInvalid ? {} : { claimed: { ip: frame.target, mac } }) }
    }

    // A solicitation from the unspecified address is a duplicate address detection probe (RFC 4862 §5.4.2).
    const isProbe = frame.sourceIp === '::'
    const hasMulticastSource = frame.sourceIp.startsWith('ff') || isMulticastMac(frame.source)
    if (hasMulticastSource || (isProbe && frame.linkLayer)) return { drop: 'source' }

    const claimed = { ip: isProbe ? frame.target : frame.sourceIp, mac }
    if (!isAddressedToLink(frame, link)) return { drop: 'destination', claimed }

    const drop = this.#countRequest(frame.target, link, frame)
    return drop
      ? { drop, claimed, requested: frame.target }
      : { reply: buildNeighborAdvertisement(link, frame), claimed }
  }

  /** Counts a request and its reply, or returns the reason why it gets no reply. */
  #countRequest(
    ip: string,
    link: Link,
    frame: ArpFrame | NdpFrame,
  ): 'suspended' | 'notAnnounced' | 'notOnInterface' | undefined {
    const address = this.#addresses.get(ip)
    if (!address) return 'notAnnounced'
    if (!this.#isAnnouncedOn(ip, link)) return 'notOnInterface'
    if (this.#isPassive) {
      const isRepeated = this.#recordPassiveRequest(frame)
      if (!isRepeated) return 'suspended'
    }

    address.requests++
    address.replies++
    return undefined
  }

  /** Records a request in passive mode, and returns whether its sender has repeated it long enough to get a reply. */
  #recordPassiveRequest({ source, destination }: ArpFrame | NdpFrame): boolean {
    if (!isMulticastMac(destination)) return false

    const previous = this.#requestedMs.get(source)
    const nowMs = this.#clock.monotonicMs()
    const firstMs = previous && nowMs - previous.lastMs <= MAX_REPEAT_GAP_MS ? previous.firstMs : nowMs
    this.#requestedMs.set(source, { firstMs, lastMs: nowMs })

    return nowMs - firstMs >= MIN_REPEAT_DURATION_MS
  }

  #isAnnouncedOn(ip: string, { index }: Link): boolean {
    const reach = this.#addresses.get(ip)?.reach
    return reach === 'all' || (reach?.includes(index) ?? false)
  }
}

/** Returns a key that sorts IPv4 before IPv6, each in ascending order. */
function toSortKey(ip: string): bigint {
  return (parseIp(ip)?.bits ?? 0n) + (ip.includes(':') ? 1n << 128n : 0n)
}

function formatIpv4(number: number): string {
  return formatIp({ family: 'ipv4', bits: BigInt(number) })
}

/** Decoded frames and replies are cached, because simulated clients send the same few requests millions of times. */
const decodeCache = new WeakMap<Uint8Array, ReturnType<typeof decodeArp>>()
const replyCache = new WeakMap<ArpFrame, Map<string, Uint8Array>>()

function decodeArpCached(bytes: Uint8Array): ReturnType<typeof decodeArp> {
  const frame = decodeCache.get(bytes) ?? decodeArp(bytes)
  decodeCache.set(bytes, frame)
  return frame
}

function buildArpReplyCached({ mac }: Link, frame: ArpFrame): Uint8Array {
  const localMac = mac ?? ''
  const repliesByMac = replyCache.get(frame) ?? new Map<string, Uint8Array>()
  const reply = repliesByMac.get(localMac) ?? encodeArpReply(localMac, frame)

  repliesByMac.set(localMac, reply)
  replyCache.set(frame, repliesByMac)
  return reply
}

function encodeArpReply(localMac: string, frame: ArpFrame): Uint8Array {
  const reply = { destination: frame.senderMac, source: localMac, operation: 'reply', senderMac: localMac } as const
  return encodeArp({ ...reply, senderIp: frame.targetIp, targetMac: frame.senderMac, targetIp: frame.senderIp })
}

function isMulticastMac(mac: string): boolean {
  return (Number.parseInt(mac, 16) & 1) === 1
}

function isAddressedToLink(frame: NdpFrame, { mac }: Link): boolean {
  const group = getSolicitedNodeGroup(frame.target)
  if (frame.destinationIp === group.destinationIp) {
    return frame.destination === mac || frame.destination === group.destination
  }
  return frame.destinationIp === frame.target && frame.sourceIp !== '::' && frame.destination === mac
}

function buildNeighborAdvertisement({ mac }: Link, frame: NdpFrame): Uint8Array {
  const isProbe = frame.sourceIp === '::'
  const to = { destination: frame.linkLayer ?? frame.source, destinationIp: frame.sourceIp }
  return encodeNdp({
    type: 'advertisement',
    ...(isProbe ? ALL_NODES : to),
    source: mac ?? '',
    sourceIp: frame.target,
    target: frame.target,
    linkLayer: mac,
    router: false,
    solicited: !isProbe,
    override: true,
  })
}
