// SPDX-License-Identifier: Apache-2.0
/**
 * Answers for an address on its fallback interfaces (fallback-interfaces.ts). Clients may be there, but so may another
 * host that has the same address. The node therefore announces nothing there, and answers only if all of these hold:
 *
 * - The client has had to repeat its request.
 * - No other host has used the address on that link lately. A client's first request makes this node probe for such a
 *   host, because it cannot see the unicast reply that the client gets.
 * - The request is not part of a duplicate address detection, whose sender would give up the address.
 */
import type { Clock } from '../lib/clock.ts'
import { Listeners } from '../lib/listeners.ts'
import type { Log } from '../lib/log.ts'
import { formatIp } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { getNeighborProtocol, type NeighborFastPath, type NeighborProtocol } from '../net/neighbor-fast-path.ts'
import { encodeProbe } from './address-probe.ts'
import { decodeArpFrame, encodeArpFrame } from './arp.ts'
import { decodeNdpFrame, encodeNdpFrame } from './ndp.ts'

/** A client that asks again sooner has not waited for a reply, and neither has the probe. */
const MIN_REPEAT_MS = 500
/** Hosts repeat an unanswered request after 1 s, and some routers after 2 s. */
const MAX_REPEAT_GAP_MS = 3000
const MIN_PROBE_INTERVAL_MS = 1000
/** How long an address is left to another host after its last frame. This outlasts a reboot of that host. */
const YIELD_TO_HOST_MS = 300_000
/** How long an address is left to a speaker, which gives it up without notice. */
const YIELD_TO_SPEAKER_MS = 2000
/** For this long after a move, an unknown host may be the previous announcer. */
const MAX_OVERLAP_MS = 5000
/** The dummy address of RFC 7600, which no host has. */
const DUMMY_IPV4_ADDRESS = '192.0.0.8'

type FallbackResponderOptions = Readonly<{
  fastPath: Pick<NeighborFastPath, 'send'>
  clock: Clock
  log: Log
  isLocalMac(mac: string): boolean
}>

/** The state of one address on one fallback interface. */
type AddressState = { readonly sinceMs: number; probedMs: number; yieldsUntilMs: number }

/** A fallback interface of at least one address. `hasClients` is set once this node has answered a client there. */
export type FallbackUse = Readonly<{ name: string; hasClients: boolean }>

/** What a frame says: the address that its sender uses, and the address that it asks for, if it is a request. */
type NeighborMessage = Readonly<{
  mac: string
  usedIp: string
  request: Readonly<{ ip: string; encodeReply(localMac: string): Uint8Array }> | null
}>

export class FallbackResponder {
  readonly #options: FallbackResponderOptions
  /** The fallback interfaces that have addresses, by name. */
  readonly #interfaces = new Map<string, { readonly addresses: Map<string, AddressState>; hasClients: boolean }>()
  /** The clients that are asking, by interface, address and MAC address. The least recent one comes first. */
  readonly #requests = new Map<string, Readonly<{ firstMs: number; lastMs: number }>>()
  readonly #changeListeners = new Listeners()
  #isPeerMac: (mac: string) => boolean = () => false

  constructor(options: FallbackResponderOptions) {
    this.#options = options
  }

  /** Adds a listener that is called when the result of `list` has changed. */
  onChange(listener: () => void): void {
    this.#changeListeners.add(listener)
  }

  /** Sets the predicate that recognizes the MAC addresses of the other speakers. */
  recognizePeers(isPeerMac: (mac: string) => boolean): void {
    this.#isPeerMac = isPeerMac
  }

  /** Returns the interfaces that are a fallback for at least one address. */
  list(): readonly FallbackUse[] {
    return Array.from(this.#interfaces, ([name, { hasClients }]) => ({ name, hasClients }))
  }

  /** Replaces the fallback interfaces of an address. */
  set(ip: string, names: readonly string[]): void {
    let hasListChanged = false

    for (const [name, { addresses }] of this.#interfaces) {
      if (!names.includes(name)) addresses.delete(ip)
      if (addresses.size > 0) continue

      this.#interfaces.delete(name)
      hasListChanged = true
    }

    const sinceMs = this.#options.clock.monotonicMs()
    for (const name of names) {
      hasListChanged ||= !this.#interfaces.has(name)
      const { addresses } = this.#interfaces.getOrInsertComputed(name, () => ({
        addresses: new Map(),
        hasClients: false,
      }))
      addresses.getOrInsert(ip, { sinceMs, probedMs: -Infinity, yieldsUntilMs: -Infinity })
    }

    if (hasListChanged) this.#changeListeners.emit()
  }

  /** Handles an ARP or NDP frame that has arrived on a fallback interface. */
  receive(link: Link, frame: Uint8Array): void {
    const message = parseArpMessage(frame) ?? parseNdpMessage(frame)
    if (!message) return

    this.#yieldToSender(link, message)
    this.#handleRequest(link, message)
  }

  /** Leaves an address to the sender of a frame, if the sender uses it. */
  #yieldToSender({ name }: Link, { mac, usedIp }: NeighborMessage): void {
    const { clock, log, isLocalMac } = this.#options
    const state = this.#interfaces.get(name)?.addresses.get(usedIp)
    if (!state) return

    // This node hears itself if the interface that announces the address is on the same link.
    const nowMs = clock.monotonicMs()
    const mayBeSpeaker = isLocalMac(mac) || this.#isPeerMac(mac) || nowMs - state.sinceMs < MAX_OVERLAP_MS
    if (!mayBeSpeaker && state.yieldsUntilMs < nowMs) {
      log.info(`not answering for ${usedIp} on ${name}, because the host ${mac} has that address there`, {
        ips: [usedIp],
        interface: name,
        mac,
      })
    }

    const durationMs = mayBeSpeaker ? YIELD_TO_SPEAKER_MS : YIELD_TO_HOST_MS
    state.yieldsUntilMs = Math.max(state.yieldsUntilMs, nowMs + durationMs)
  }

  #handleRequest(link: Link, { mac, request }: NeighborMessage): void {
    const { clock, isLocalMac } = this.#options
    const iface = this.#interfaces.get(link.name)
    const state = request && iface?.addresses.get(request.ip)
    const nowMs = clock.monotonicMs()
    if (!iface || !request || !state || nowMs < state.yieldsUntilMs || isLocalMac(mac)) return

    const { ip } = request
    const protocol = getNeighborProtocol(ip)
    const send = (frame: Uint8Array) => this.#options.fastPath.send({ protocol, index: link.index }, frame)

    const source = selectSenderAddress(link, protocol)
    if (source !== null && nowMs - state.probedMs >= MIN_PROBE_INTERVAL_MS) {
      state.probedMs = nowMs
      send(encodeProbe(link, source, { ip, to: null }))
    }

    // Requests from before another host was last heard do not count, because that host has answered them.
    const firstMs = this.#recordRequest(`${link.name} ${ip} ${mac}`, state.yieldsUntilMs)
    if (nowMs - firstMs < MIN_REPEAT_MS) return

    const result = send(request.encodeReply(link.mac ?? ''))
    if (result !== 'sent' || iface.hasClients) return

    iface.hasClients = true
    this.#changeListeners.emit()
  }

  /** Records a client's request, and returns since when the client has been asking, but no time before `notBeforeMs`. */
  #recordRequest(client: string, notBeforeMs: number): number {
    const nowMs = this.#options.clock.monotonicMs()
    for (const [key, { lastMs }] of this.#requests) {
      if (nowMs - lastMs <= MAX_REPEAT_GAP_MS) break
      this.#requests.delete(key)
    }

    const previous = this.#requests.get(client)
    const firstMs = previous && previous.firstMs >= notBeforeMs ? previous.firstMs : nowMs
    this.#requests.delete(client)
    this.#requests.set(client, { firstMs, lastMs: nowMs })
    return firstMs
  }
}

/**
 * Returns the sender address of a probe, or null if there is no harmless one (probe-sender-address.ts). The node's IPv4
 * addresses belong to other networks, and another host may have them on this link.
 */
function selectSenderAddress({ linkLocal, linkLocalMayFloat }: Link, protocol: NeighborProtocol): string | null {
  if (protocol === 'arp') return DUMMY_IPV4_ADDRESS
  return linkLocalMayFloat ? null : linkLocal
}

/** Returns null for anything but ARP, and for a probe of duplicate address detection (RFC 5227 §2.1.1). */
function parseArpMessage(bytes: Uint8Array): NeighborMessage | null {
  const frame = decodeArpFrame(bytes)
  if ('malformed' in frame || frame.senderIp === 0) return null

  const { operation, senderMac, senderIp, targetIp } = frame
  const encodeReply = (localMac: string) => {
    const from = { source: localMac, senderMac: localMac, senderIp: targetIp }
    const to = { destination: senderMac, targetMac: senderMac, targetIp: senderIp }
    return encodeArpFrame({ operation: 'reply', ...from, ...to })
  }

  const request = operation === 'request' ? { ip: formatIpv4(targetIp), encodeReply } : null
  return { mac: senderMac, usedIp: formatIpv4(senderIp), request }
}

/** Returns null for anything but NDP, and for a probe of duplicate address detection (RFC 4862 §5.4.2). */
function parseNdpMessage(bytes: Uint8Array): NeighborMessage | null {
  const frame = decodeNdpFrame(bytes)
  if ('malformed' in frame || frame.sourceIp === '::') return null

  const { target, sourceIp } = frame
  const mac = frame.linkLayer ?? frame.source
  if (frame.type === 'advertisement') return { mac, usedIp: target, request: null }

  // Without the Override flag, the reply of a host that has the address wins in any order (RFC 4861 §7.2.8).
  const encodeReply = (localMac: string) => {
    const from = { source: localMac, sourceIp: target, linkLayer: localMac }
    const to = { destination: mac, destinationIp: sourceIp }
    const flags = { router: false, solicited: true, override: false }
    return encodeNdpFrame({ type: 'advertisement', target, ...from, ...to, ...flags })
  }
  return { mac, usedIp: sourceIp, request: { ip: target, encodeReply } }
}

function formatIpv4(bits: number): string {
  return formatIp({ family: 'ipv4', bits: BigInt(bits) })
}
