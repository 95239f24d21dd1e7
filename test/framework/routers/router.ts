// SPDX-License-Identifier: Apache-2.0
/**
 * Common interface for the third-party BGP routers used in interoperability tests: FRR, BIRD, GoBGP, ExaBGP and
 * OpenBGPD. All state is read from the router's output.
 */
import type { NetnsHost } from '../netns/netns-host.ts'

export type RouterAddressFamily = 'ipv4' | 'ipv6'
export type RouterKind = 'frr' | 'bird' | 'gobgp' | 'exabgp' | 'openbgpd'

/** Configuration of one BGP neighbor on a test router. Absent fields use the router's defaults. */
export type RouterNeighborConfig = Readonly<{
  address: string
  localAddress: string
  remoteAs: number
  /** Local AS number for this session. Defaults to the router's AS number. */
  localAs?: number
  families: readonly RouterAddressFamily[]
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
  bfd?: RouterBfdConfig
}>

/** BFD settings of a test router. The interval applies to both transmit and receive. */
export type RouterBfdConfig = Readonly<{
  intervalMs: number
  multiplier: number
  isPassive?: boolean
  /** Echo transmit and receive interval. Supported only by FRR. */
  echoMs?: number
  /** Minimum TTL for multihop BFD. Supported only by FRR. */
  minimumTtl?: number
}>

export type RouterConfig = Readonly<{
  asn: number
  /** BGP identifier, as an IPv4 address. */
  routerId: string
  neighbors: readonly RouterNeighborConfig[]
  /** Additional raw configuration lines: inside `router bgp` for FRR, and at the end of the file for other routers. */
  extra?: readonly string[]
}>

/** A BGP path as reported by a test router. Null means that the attribute is not reported. */
export type ReceivedRoute = Readonly<{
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

export type RouterSessionState = Readonly<{
  isUp: boolean
  /** Session state in the router's terminology. */
  state: string
  /** Opaque value that changes each time the session is established. Empty while the session is down. */
  upSince: string
  /** Address families for which End-of-RIB was received in this session. */
  endOfRib: readonly RouterAddressFamily[]
  /** Number of UPDATE messages or routes received from the neighbor. Some routers accumulate it across sessions. */
  updates: number
}>

export const NO_SESSION: RouterSessionState = { isUp: false, state: 'none', upSince: '', endOfRib: [], updates: 0 }

/** Host on which a test router runs, and its working directory, which must be accessible to other users. */
export type RouterLocation = Readonly<{ host: NetnsHost; directory: string; name: string }>

export interface TestRouter {
  readonly kind: RouterKind
  readonly name: string
  readonly host: NetnsHost
  /** Starts the router and resolves once it accepts commands. It can be started again after `stop`. */
  start(config: RouterConfig): Promise<void>
  /** Stops the router and resolves once all its processes have exited. */
  stop(signal?: NodeJS.Signals): Promise<void>
  /** Sends a signal, such as SIGSTOP, to all processes of the router. */
  signal(signal: NodeJS.Signals): void
  /** Returns all received IPv4 and IPv6 paths. */
  listRoutes(): Promise<readonly ReceivedRoute[]>
  /** Returns the state of the session with the neighbor at this address. */
  getSession(address: string): Promise<RouterSessionState>
  /** Runs a command in the router's CLI and returns its output. */
  runCommand(text: string): Promise<string>
  /** Sends a ROUTE-REFRESH to the neighbor (RFC 2918). GoBGP only re-evaluates its stored routes. */
  refresh(address: string): Promise<void>
  /** Returns the router's log since its last start. */
  readLog(): string
  /** Returns the state and log tail of the router's processes, for error messages. */
  describe(): string
}
