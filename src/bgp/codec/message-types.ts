// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the types of decoded BGP messages (RFC 4271 §4). The state machine decides what a message means for the
 * session.
 */
import type { Ip } from '../../net/ip.ts'
import type { Cidr } from '../../net/prefix.ts'

/** Supported BGP address families: AFI 1 and 2 with SAFI 1 (unicast). */
export type AddressFamily = 'ipv4' | 'ipv6'

/** One capability of a BGP OPEN (RFC 5492). Unsupported capabilities are kept as `unknown` for logging. */
export type BgpCapability =
  | Readonly<{ type: 'multiprotocol'; family: AddressFamily }>
  | Readonly<{ type: 'otherFamily'; afi: number; safi: number }>
  | Readonly<{ type: 'routeRefresh' }>
  | Readonly<{ type: 'enhancedRouteRefresh' }>
  /** Prefixes of `family` may have an IPv6 next hop (RFC 8950). */
  | Readonly<{ type: 'extendedNextHop'; family: AddressFamily }>
  | Readonly<{ type: 'extendedMessage' }>
  | GracefulRestartCapability
  | Readonly<{ type: 'fourOctetAs'; asn: number }>
  /** FQDN of the speaker, used only for display (draft-walton-bgp-hostname). */
  | Readonly<{ type: 'hostname'; host: string; domain: string }>
  | Readonly<{ type: 'softwareVersion'; version: string }>
  | Readonly<{ type: 'unknown'; code: number; value: Uint8Array }>

/** Graceful restart capability of a BGP OPEN (RFC 4724 §3). `notification` is the N bit of RFC 8538. */
export type GracefulRestartCapability = Readonly<{
  type: 'gracefulRestart'
  restarting: boolean
  notification: boolean
  restartSeconds: number
  families: readonly Readonly<{ family: AddressFamily; preserved: boolean }>[]
}>

export type OpenMessage = Readonly<{
  type: 'open'
  /** The 2-octet My Autonomous System field. It is 23456 (AS_TRANS) if the AS number needs four octets. */
  asn: number
  holdSeconds: number
  /** BGP identifier: an IPv4 address as a non-zero number (RFC 6286). */
  routerId: number
  capabilities: readonly BgpCapability[]
}>

export type AsPathSegment = Readonly<{
  type: 'sequence' | 'set' | 'confedSequence' | 'confedSet'
  asns: readonly number[]
}>

/**
 * Path attributes of a BGP route, except for its next hops, which are in `ReachableNlri`. Absent attributes are
 * undefined. Unknown transitive attributes are kept with their flags, sorted by type code.
 */
export type PathAttributes = Readonly<{
  origin?: 'igp' | 'egp' | 'incomplete'
  /** AS_PATH, with any AS4_PATH already merged into it (RFC 6793 §4.2.3). */
  asPath?: readonly AsPathSegment[]
  med?: number
  localPref?: number
  atomicAggregate?: true
  aggregator?: Readonly<{ asn: number; address: number }>
  /** Standard communities (RFC 1997) in ascending order. */
  communities?: readonly number[]
  originatorId?: number
  clusterList?: readonly number[]
  /** Large communities (RFC 8092) as `A:B:C`. */
  largeCommunities?: readonly string[]
  unknown?: readonly Readonly<{ flags: number; code: number; value: Uint8Array }>[]
}>

/**
 * Announced prefixes of one address family that share a next hop. If `nextHops` has two entries, the second is
 * link-local (RFC 2545 §3). IPv4 prefixes may have IPv6 next hops (RFC 8950). An IPv4 next hop for IPv6 prefixes is
 * sent as ::ffff:a.b.c.d.
 */
export type ReachableNlri = Readonly<{ family: AddressFamily; nextHops: readonly Ip[]; prefixes: readonly Cidr[] }>
export type WithdrawnNlri = Readonly<{ family: AddressFamily; prefixes: readonly Cidr[] }>

/**
 * A BGP UPDATE message. `reach` and `unreach` cover both the IPv4 fields of RFC 4271 and the multiprotocol attributes
 * of RFC 4760. `reach` has at most one entry for the IPv4 NLRI field and one for MP_REACH_NLRI. `unreach` has at most
 * one entry per family. Every entry has prefixes, and only negotiated families occur. A prefix in both lists is
 * reachable, so apply `unreach` first (RFC 4271 §4.3). If `endOfRib` is set, everything else is empty (RFC 4724 §2).
 */
export type UpdateMessage = Readonly<{
  type: 'update'
  reach: readonly ReachableNlri[]
  unreach: readonly WithdrawnNlri[]
  attributes: PathAttributes
  endOfRib: AddressFamily | null
  /**
   * Most severe error that does not reset the session (RFC 7606), or null. Its treatment is already applied: with
   * `treatAsWithdraw` all prefixes are in `unreach`, and discarded attributes are absent.
   */
  updateError: Readonly<{ treatment: 'treatAsWithdraw' | 'attributeDiscard'; reason: string }> | null
}>

/**
 * A BGP NOTIFICATION message (RFC 4271 §4.5). `reason` is the shutdown communication of a Cease (RFC 9003, formerly
 * 8203), sanitized for printing on a terminal. The reason is sent only if `data` is empty and the subcode is
 * Administrative Shutdown or Administrative Reset. The encoder truncates it to 255 bytes at a character boundary.
 */
export type NotificationMessage = Readonly<{
  type: 'notification'
  code: number
  subcode: number
  data: Uint8Array
  reason: string
}>
type KeepaliveMessage = Readonly<{ type: 'keepalive' }>
/** A BGP ROUTE-REFRESH message (RFC 2918). RFC 7313 defines the subtypes other than 0. */
export type RouteRefreshMessage = Readonly<{
  type: 'routeRefresh'
  afi: number
  safi: number
  family: AddressFamily | null
  subtype: number
}>

export type BgpMessage = OpenMessage | UpdateMessage | NotificationMessage | KeepaliveMessage | RouteRefreshMessage

/**
 * Decode result for a malformed BGP message, which resets the session. The fields are the contents of the NOTIFICATION
 * to send.
 */
export type MalformedMessage = Readonly<{
  malformed: Readonly<{ code: number; subcode: number; data: Uint8Array; reason: string }>
}>

/** Negotiated capabilities that affect how BGP messages are encoded and decoded. */
export type CodecOptions = Readonly<{
  /** True if AS numbers have four octets in AS_PATH and AGGREGATOR (RFC 6793). */
  fourOctetAs: boolean
  families: ReadonlySet<AddressFamily>
  /** Address families whose prefixes may have an IPv6 next hop (RFC 8950). */
  extendedNextHop: ReadonlySet<AddressFamily>
  /** Maximum message size in bytes: 4,096, or 65,535 with extended messages (RFC 8654). */
  maxBytes: number
  /** True for an iBGP peer, which may send LOCAL_PREF, ORIGINATOR_ID and CLUSTER_LIST (RFC 7606 §7.5, 7.9, 7.10). */
  internal: boolean
}>

/** BGP codec options that apply until the OPEN messages have been exchanged. */
export const INITIAL_CODEC_OPTIONS: CodecOptions = {
  fourOctetAs: false,
  families: new Set(['ipv4']),
  extendedNextHop: new Set(),
  maxBytes: 4096,
  internal: false,
}
