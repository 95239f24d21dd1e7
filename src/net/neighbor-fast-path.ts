// SPDX-License-Identifier: Apache-2.0
/**
 * Interface of the low-level ARP/NDP responder that layer 2 mode uses. It has a Linux implementation and an in-memory
 * one for the simulator; the same contract tests cover both.
 */
import type { Link } from './links.ts'

/** Address resolution protocol: `arp` for IPv4, or `ndp` (Neighbor Discovery) for IPv6. */
export type NeighborProtocol = 'arp' | 'ndp'

/** Returns the address resolution protocol, ARP or NDP, for an IP address in canonical text form. */
export function getNeighborProtocol(ip: string): NeighborProtocol {
  return ip.includes(':') ? 'ndp' : 'arp'
}

/** The interfaces on which the ARP/NDP responder replies for an address: all, or a list of interface indexes. */
export type LinkSelection = 'all' | readonly number[]

/**
 * Sets the interfaces on which the responder replies for an IP address, given in canonical text form. Null withdraws
 * the address. On `fallbackLinks`, the frames that concern the address go to `onFallbackFrame` and get no reply.
 */
export type ResponderAddressUpdate = Readonly<{
  ip: string
  links: LinkSelection | null
  fallbackLinks?: readonly number[]
}>

export const ARP_DROP_REASONS = [
  'operation',
  'destination',
  'notAnnounced',
  'notOnInterface',
  'malformed',
  'suspended',
] as const
/**
 * Reason why a received ARP frame got no reply, in order: not a request; not addressed to this host; address not
 * announced; address not announced on this interface; malformed (wrong protocol, truncated or VLAN-tagged); responder
 * suspended or passive.
 */
export type ArpDropReason = (typeof ARP_DROP_REASONS)[number]

export const NDP_DROP_REASONS = [...ARP_DROP_REASONS, 'hopLimit', 'checksum', 'option', 'source'] as const
/**
 * Reason why a received NDP frame got no reply. In addition to the ARP reasons: a hop limit other than 255; a wrong
 * checksum; an option that has length 0, overruns the packet or lacks an Ethernet address; a source that is multicast,
 * or is unspecified but has a link-layer option.
 */
export type NdpDropReason = (typeof NDP_DROP_REASONS)[number]

export type NeighborDropCounters = Readonly<{
  arp: Readonly<Record<ArpDropReason, number>>
  ndp: Readonly<Record<NdpDropReason, number>>
}>

/**
 * ARP and NDP counters: requests and replies per address since this node started announcing it, and drops since
 * startup. Frames dropped by the kernel filter are not counted.
 */
export type NeighborCounters = Readonly<{
  addresses: readonly Readonly<{ ip: string; requests: number; replies: number }>[]
  drops: NeighborDropCounters
}>

/**
 * Result of sending an ARP or NDP frame. `lost`: the interface is not attached, is down or has a full queue.
 * `suspended`: the responder is passive, or suspended until `confirm` is called.
 */
export type FrameSendResult = 'sent' | 'lost' | 'suspended'

/**
 * An address conflict: a host with another MAC address uses, or is about to use, an address that this node announces.
 */
type NeighborAddressConflict = Readonly<{ ip: string; mac: string; index: number }>

export type NeighborFastPathListener = Readonly<{
  /**
   * Called after the process or its event loop stalled for `pausedMs`. The listener must check which addresses this
   * node still owns and then call `confirm`. Until then, `send` sends nothing.
   *
   * Requests are still answered, including the queued ones, unless another host has claimed one of the addresses. A
   * further stall before `confirm` is reported only if another host made such a claim during that stall.
   */
  onSuspended(pausedMs: number): void
  /** Called when another host claims an announced address. Calls are rate limited. */
  onConflict(conflict: NeighborAddressConflict): void
  /**
   * Called with a valid frame that requests or uses an address on one of its `fallbackLinks`. Calls are rate limited
   * for each interface.
   */
  onFallbackFrame?(index: number, frame: Uint8Array): void
}>

/** An interface, by index, together with the protocol (ARP or NDP) that is served on it. */
export type InterfaceWithNeighborProtocol = Readonly<{ protocol: NeighborProtocol; index: number }>

/**
 * Replies to ARP requests and neighbor solicitations for the addresses that this node announces, independently of the
 * event loop. Its methods throw OperationalError.
 */
export interface NeighborFastPath {
  listen(listener: NeighborFastPathListener): void
  /** Starts replying on an interface, which needs a MAC address and, for NDP, an IPv6 link-local address. */
  attach(protocol: NeighborProtocol, link: Link): void
  /** Stops replying on an interface. It is not an error if the interface no longer exists. */
  detach(attachment: InterfaceWithNeighborProtocol): void
  /** Updates the claimed addresses. All changes for one protocol take effect atomically between two frames. */
  update(changes: readonly ResponderAddressUpdate[]): void
  /** Sends a complete Ethernet frame on an attached interface. */
  send(attachment: InterfaceWithNeighborProtocol, frame: Uint8Array): FrameSendResult
  /** Ends the suspension that follows a process pause (`onSuspended`). */
  confirm(): void
  /**
   * Resets the watchdog: the caller must call again within `withinMs`. If it is late, the responder stops replying and
   * `onSuspended` follows. 0, the initial value, disables the watchdog. It has no effect after `close`.
   */
  heartbeat(withinMs: number): void
  /**
   * Turns passive mode on or off. In passive mode, any other host that has the address wins, and `send` sends nothing.
   * A request is answered only if it is broadcast or multicast, and the same MAC address has sent such a request in the
   * last 1.5 s. The first of these requests must be at least 150 ms old.
   */
  setPassive(isPassive: boolean): void
  /** Returns the counters, with IPv4 addresses before IPv6 addresses and each in ascending order. */
  counters(): NeighborCounters
  /** Withdraws all addresses and stops. No reply is sent after this returns. */
  close(): void
}

/**
 * Packet socket for ARP and NDP probes on one interface. It sends complete Ethernet frames and receives the replies to
 * any host's requests.
 */
export interface ArpNdpProbeSocket {
  /** Sends a frame without any delivery guarantee. */
  send(frame: Uint8Array): void
  /** Returns the next received reply, or null if there is none. The buffer is valid until the next call. */
  receive(): Uint8Array | null
  close(): void
}
