// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the BFD session configuration that a BGP peer requests, and groups peers with the same address into one
 * shared session. Performs no I/O.
 */
import { compareStrings } from '../lib/compare.ts'
import type { BfdRole, BfdTimers } from './state-variables.ts'

export type BfdProfileTimers = Readonly<{
  transmitMs: number
  receiveMs: number
  detectMult: number
  /** Interval in milliseconds between sent echo packets, and between accepted ones. Null disables the echo function. */
  echoMs: number | null
  passive: boolean
  /** Minimum TTL of received packets in a multihop session. */
  minTtl: number
}>

/** BFD session parameters that one BGPPeer requests on this node. */
export type BfdSessionConfig = Readonly<{
  /** Name of the BGPPeer that requests the session. */
  name: string
  /** IP address of the peer in canonical form, without a zone ID. */
  address: string
  /** Local IP address of the session. */
  local: string
  /** Interface of a single-hop session (RFC 5881), or null for a multihop session (RFC 5883). */
  link: string | null
  /** VRF device name, or null for the default VRF. */
  device: string | null
  /** Name of the BFDProfile, used only for display. */
  profile: string
  timers: BfdProfileTimers
}>

/**
 * Configuration of a BFD session that several BGPPeers share: the effective settings and the names of all those peers.
 */
export type SharedBfdConfig = Readonly<{ config: BfdSessionConfig; names: readonly string[] }>

/** TTL required on single-hop BFD packets, which are not forwarded by any router (RFC 5881 §5). */
const SINGLE_HOP_TTL = 255

/**
 * Groups BFD session configs by session key. If the peers of a session use different profiles, the BGPPeer whose name
 * sorts first takes precedence.
 */
export function groupConfigsBySession(configs: readonly BfdSessionConfig[]): ReadonlyMap<string, SharedBfdConfig> {
  const sorted = configs.toSorted((a, b) => compareStrings(a.name, b.name))

  const shared = new Map<string, SharedBfdConfig>()
  for (const [key, group] of Map.groupBy(sorted, formatBfdSessionKey)) {
    const [config] = group
    if (config) shared.set(key, { config, names: group.map(({ name }) => name) })
  }
  return shared
}

/** Returns the key that identifies a BFD session. Configs with equal keys share one session. */
function formatBfdSessionKey(config: BfdSessionConfig): string {
  return `${formatRemoteEndpointKey(config)} ${config.local}`
}

/** Returns a key for the remote end of a BFD session (address, interface and VRF), independent of the local address. */
export function formatRemoteEndpointKey({ address, link, device }: BfdSessionConfig): string {
  return `${address} ${link ?? ''} ${device ?? ''}`
}

/**
 * Converts a BFD session config to the timers and role of the state machine. Echo is disabled for multihop sessions
 * (RFC 5883 §3).
 */
export function toFsmSettings({ link, timers }: BfdSessionConfig): Readonly<{ timers: BfdTimers; role: BfdRole }> {
  const { transmitMs, receiveMs, detectMult, echoMs, passive } = timers
  return {
    timers: { desiredMinTxUs: transmitMs * 1000, requiredMinRxUs: receiveMs * 1000, detectMult },
    role: { passive, echoUs: link === null ? 0 : (echoMs ?? 0) * 1000 },
  }
}

/** Returns the minimum TTL for received BFD packets. Packets with a lower TTL are dropped. */
export function getMinReceiveTtl({ link, timers }: BfdSessionConfig): number {
  return link === null ? timers.minTtl : SINGLE_HOP_TTL
}

/** Formats the peer of a BFD session for log messages, for example `192.0.2.1 via eth0`. */
export function describeBfdPeer({ address, link, device }: BfdSessionConfig): string {
  const via = link ?? device
  return via === null ? address : `${address} via ${via}`
}
