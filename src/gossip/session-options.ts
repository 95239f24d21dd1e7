// SPDX-License-Identifier: Apache-2.0
/** The options and the interface of a member of the ring. */
import type { Clock } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import type { Network, SocketAddress } from '../lib/sockets.ts'
import type { GossipConfig } from './config.ts'
import type { Member, MemberView } from './member.ts'
import type { GossipDrop } from './messages.ts'

/** Another member with our name, as some member describes it. */
export type Namesake = SocketAddress & Pick<MemberView, 'incarnation' | 'meta'>

export type GossipOptions = Readonly<{
  /** The name of the Kubernetes node. */
  name: string
  /** For UDP and TCP. Others are told it, so it cannot be 0.0.0.0 or ::. Port 0 chooses one that is free for both. */
  bind: SocketAddress
  config: GossipConfig
  key: Uint8Array | null
  /** '' is none. */
  label: string
  /** At most 512 bytes. */
  meta: Uint8Array
  network: Network
  clock: Clock
  random: () => number
  log: Log
  /**
   * Until `appear`, this member only learns who is there: it leaves itself out of push/pulls, answers no ping, and sends
   * no packet.
   */
  isHidden?: boolean
  /** While this returns true, no member is probed and no suspicion expires: this node's own link is down. */
  isDetectionSuspended?: () => boolean
  /** Members that count as alive from the start, without telling others. */
  known?: readonly Omit<Member, 'state' | 'sinceMs'>[]
  /** Possible addresses of members: strangers cannot take their places. Their number limits the message size. */
  hosts?: () => ReadonlySet<string>
  /** MetalLB's by default. memberlist accepts no member whose delegate version it does not know. */
  versions?: Uint8Array
}>

/** Receives the events of the ring, and is asked which members surely live. */
export type GossipListener = Readonly<{
  /** Another member joined, is suspected, failed, left, came back, or changed its metadata. */
  onChange(member: MemberView): void
  /** A member took us for dead, and we have refuted it. */
  onAccused?(from: string): void
  /** It may be an earlier process of ours, of whose end some member has not heard. */
  onNamesake?(namesake: Namesake): void
  /** The `detour` of a live member has changed. */
  onDetour?(member: MemberView): void
  /** Somebody has sent something by TCP that cannot be read. Any stranger can cause this. */
  onUnreadable?(): void
  hasProofOfLife(name: string): boolean
  /** Asked when a suspect would be dead, and every 3 s as long as the answer is true. */
  hasFreshProof?(member: MemberView): boolean
}>

export type GossipCounters = Readonly<{
  drops: Readonly<Record<GossipDrop, number>>
  sent: number
  received: number
  healthScore: number
  queued: number
}>

/** Membership in a ring. */
export type Gossip = Readonly<{
  /** The bound address. */
  local: SocketAddress
  listen(listener: GossipListener): void
  /** Whether no other member can hear of this one yet. */
  isHidden: boolean
  /** While hidden: the metadata of an earlier member with our name that the others still take for alive; else null. */
  predecessor: Uint8Array | null
  /** Ends the hiding, and tells the known members at once. */
  appear(): void
  /** Exchanges all known states with these members at the same time. Returns how many answered. Never rejects. */
  join(peers: readonly SocketAddress[]): Promise<number>
  /** Whether a member with our own name and key answers there within `timeoutMs`. */
  hasNamesakeAt(place: SocketAddress, timeoutMs: number): Promise<boolean>
  /** Whether this member answers a ping by TCP within `timeoutMs`. */
  answers(name: string, timeoutMs: number): Promise<boolean>
  /** The namesake is gone: tells the members that take it for us, and where we are. */
  replace(namesake: Namesake): void
  /** All known members, including ourselves, and the dead until they are forgotten. */
  members(): readonly MemberView[]
  /** Changes our metadata, with a new incarnation, and sends it at once. */
  setMeta(meta: Uint8Array): void
  /** A faster check has found the member dead: accepts that and sends it at once. */
  declareDead(name: string): void
  /** Takes the members that died within the last `withinMs` for alive again: this node's own link was at fault. */
  revokeRecentDeaths(withinMs: number): void
  /** Exchanges all known states with up to three live members; false: none of them answered. */
  resync(): Promise<boolean>
  /** Tells all members that we leave. Resolves when that is sent, or after `timeoutMs`. We answer until `close`. */
  leave(timeoutMs: number): Promise<void>
  /** Closes the sockets without a message. The others then find us dead, unless we have left. */
  close(): void
  counters(): GossipCounters
}>
