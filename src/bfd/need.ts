// SPDX-License-Identifier: Apache-2.0
/** The BFD settings that BGP peers ask for, and how peers with the same address share a session. No I/O. */
import type { BfdTimers, Role } from './state.ts'

export type BfdProfileTimers = Readonly<{
  transmitMs: number
  receiveMs: number
  detectMult: number
  /** Between echoes that we send, and between those that we accept; null: no echoes. */
  echoMs: number | null
  passive: boolean
  /** The minimum TTL of received packets over several hops. */
  minTtl: number
}>

export type BfdNeed = Readonly<{
  /** The name of the BGPPeer. */
  name: string
  /** The peer's address, in canonical text, without scope. */
  address: string
  /** Our own address for the session. */
  local: string
  /** The interface of a single hop (RFC 5881); null: several hops (RFC 5883). */
  link: string | null
  /** The device of the VRF. */
  device: string | null
  /** The name of the BFDProfile, for people. */
  profile: string
  timers: BfdProfileTimers
}>

/** Needs that share a session: the one whose settings apply, and the names of all. */
export type SharedNeed = Readonly<{ need: BfdNeed; names: readonly string[] }>

/** RFC 5881 §5: the TTL does not change over one hop. */
const ONE_HOP_TTL = 255

/** Groups the needs by session. If they have different profiles, that of the first BGPPeer by name applies. */
export function shareNeeds(needs: readonly BfdNeed[]): ReadonlyMap<string, SharedNeed> {
  const sorted = needs.toSorted((left, right) => (left.name < right.name ? -1 : left.name > right.name ? 1 : 0))
  const shared = new Map<string, SharedNeed>()
  for (const [place, [need, ...others]] of Map.groupBy(sorted, placeOf)) {
    if (need) shared.set(place, { need, names: [need.name, ...others.map(({ name }) => name)] })
  }
  return shared
}

/** The key of the session: needs with the same key share it. */
export function placeOf(need: BfdNeed): string {
  return `${sideOf(need)} ${need.local}`
}

/** The key of the peer, whichever of our addresses it talks to. */
export function sideOf({ address, link, device }: BfdNeed): string {
  return `${address} ${link ?? ''} ${device ?? ''}`
}

/** The timers and the role of the session. RFC 5883 §3: there are no echoes over several hops. */
export function settingsOf({ link, timers }: BfdNeed): Readonly<{ timers: BfdTimers; role: Role }> {
  const { transmitMs, receiveMs, detectMult, echoMs, passive } = timers
  return {
    timers: { desiredMinTxUs: transmitMs * 1000, requiredMinRxUs: receiveMs * 1000, detectMult },
    role: { passive, echoUs: link === null ? 0 : (echoMs ?? 0) * 1000 },
  }
}

/** Packets that arrive with a lower TTL are dropped. */
export function minTtlOf({ link, timers }: BfdNeed): number {
  return link === null ? timers.minTtl : ONE_HOP_TTL
}

/** A text for people, as in `192.0.2.1 by eth0`. */
export function describeNeed({ address, link, device }: BfdNeed): string {
  const by = link ?? device
  return by === null ? address : `${address} by ${by}`
}
