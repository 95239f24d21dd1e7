// SPDX-License-Identifier: Apache-2.0
/**
 * Common interface for the third-party BGP routers used in interoperability tests: FRR, BIRD, GoBGP, ExaBGP and
 * OpenBGPD. All state is read from the router's output.
 */
import type { Host } from '../host.ts'

export type Family = 'ipv4' | 'ipv6'
export type Kind = 'frr' | 'bird' | 'gobgp' | 'exabgp' | 'openbgpd'

/** Configuration of one BGP neighbor on a test router. Absent fields use the router's defaults. */
export type NeighborPlan = Readonly<{
  address: string
  localAddress: string
  remoteAs: number
  /** Local AS number for this session. Defaults to the router's AS number. */
  localAs?: number
  families: readonly Family[]
  password?: string
  /** Maximum number of hops to the neighbor, enforced with GTSM (RFC 5082). */
  ttlSecurityHops?: number
  /** Maximum number of hops to a neighbor that is not directly connected. */
  multihop?: number
  /** Whether the router waits for the neighbor to connect. This is the default only for ExaBGP. */
  isPassive?: boolean
  port?: number
  holdS?: number
  connectRetryS?: number
  /** Whether IPv4 routes may have an IPv6 next hop (RFC 8950). */
  hasExtendedNextHop?: boolean
  /** BFD settings for this neighbor. Supported only by FRR and BIRD. */
  bfd?: BfdPlan
}>

/** BFD settings of a test router. The interval applies to both transmit and receive. */
export type BfdPlan = Readonly<{
  intervalMs: number
  multiplier: number
  isPassive?: boolean
  /** Echo transmit and receive interval. Supported only by FRR. */
  echoMs?: number
  /** Minimum TTL for multihop BFD. Supported only by FRR. */
  minimumTtl?: number
}>

export type RouterPlan = Readonly<{
  asn: number
  /** BGP identifier, as an IPv4 address. */
  routerId: string
  neighbors: readonly NeighborPlan[]
  /** Additional raw configuration lines: inside `router bgp` for FRR, and at the end of the file for other routers. */
  extra?: readonly string[]
}>

/** A BGP path as reported by a test router. Null means that the attribute is not reported. */
export type SeenRoute = Readonly<{
  prefix: string
  nextHops: readonly string[]
  asPath: readonly number[]
  origin: string
  med: number | null
  localPref: number | null
  /** Standard communities as `a:b`. Large communities use `a:b:c`. */
  communities: readonly string[]
  largeCommunities: readonly string[]
  /** Address of the neighbor from which the path was received. */
  peer: string
  /**
   * Whether the path is retained during a graceful restart of the neighbor (RFC 4724), as reported by FRR and GoBGP.
   */
  stale: boolean
}>

export type SeenSession = Readonly<{
  isUp: boolean
  /** Session state in the router's terminology. */
  state: string
  /** Opaque value that changes each time the session is established. Empty while the session is down. */
  upSince: string
  /** Address families for which End-of-RIB was received in this session. */
  endOfRib: readonly Family[]
  /** Number of UPDATE messages or routes received from the neighbor. Some routers accumulate it across sessions. */
  updates: number
}>

export const DOWN: SeenSession = { isUp: false, state: 'none', upSince: '', endOfRib: [], updates: 0 }

/** Host on which a test router runs, and its working directory, which must be accessible to other users. */
export type Place = Readonly<{ host: Host; directory: string; name: string }>

export interface Router {
  readonly kind: Kind
  readonly name: string
  readonly host: Host
  /** Starts the router and resolves once it accepts commands. It can be started again after `stop`. */
  start(plan: RouterPlan): Promise<void>
  /** Stops the router and resolves once all its processes have exited. */
  stop(signal?: NodeJS.Signals): Promise<void>
  /** Sends a signal, such as SIGSTOP, to all processes of the router. */
  signal(signal: NodeJS.Signals): void
  /** Returns all received IPv4 and IPv6 paths. */
  routes(): Promise<readonly SeenRoute[]>
  /** Returns the state of the session with the neighbor at this address. */
  session(address: string): Promise<SeenSession>
  /** Runs a command in the router's CLI and returns its output. */
  command(text: string): Promise<string>
  /** Sends a ROUTE-REFRESH to the neighbor (RFC 2918). GoBGP only re-evaluates its stored routes. */
  refresh(address: string): Promise<void>
  /** Returns the router's log since its last start. */
  log(): string
  /** Returns the state and log tail of the router's processes, for error messages. */
  describe(): string
}
