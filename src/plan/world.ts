// SPDX-License-Identifier: Apache-2.0

import type { Cidr } from '../lib/prefix.ts'
import type { UnusableInterface } from '../lib/unusable-interface.ts'
import type { Model } from '../model/model.ts'
import type { GateKey, MixedGates } from './gate.ts'
import type { NodeNetworks } from './networks.ts'

/** A speaker with --l2-failback. `turn`: a later return has a higher one. `waits`: it has not been settled since. */
export type Seniority = Readonly<{ turn: number; waits: boolean }>

/** What limits our own node from the loss of the carrier on its memberlist's link until it reaches a peer again. */
export type LinkOutage = Readonly<{
  /** The name of the interface. */
  link: string
  /**
   * What the node knows about the other speakers.
   *
   * - `listed`: the memberlist is as it was before the outage.
   * - `announcing`: the speaker started without carrier, or a peer was seen to take over one of its addresses.
   * - `unreachable`: the attempt to rejoin has timed out, and no peer was heard since.
   */
  peers: 'listed' | 'announcing' | 'unreachable'
  /** The interfaces on which the node may still answer. */
  intactLinks: readonly string[] | 'all'
  /** Interfaces that lost their carrier and have it again. The node may have missed a takeover on them. Absent: none. */
  restoredLinks?: readonly string[]
  /** What the peers last heard about this node. */
  published?: Readonly<{ node: string; isDrained: boolean; seniority: Seniority | undefined }> | undefined
  /** The networks in which the node has an address, but none on the intact interfaces. */
  lostNetworks: readonly Cidr[]
  /** The node announces no BGP routes. */
  withholdsRoutes: boolean
}>

/** Everything except the Service itself that decides which node announces it. */
export type World = Readonly<{
  model: Model
  /** Names of nodes whose speaker is alive. */
  speakers: ReadonlySet<string>
  /** The interfaces of each node. An absent node has every interface that an advertisement may name. */
  interfaces: ReadonlyMap<string, Pick<ReadonlySet<string>, 'has'>>
  /** The interfaces of each node that have no carrier; absent: none. */
  unplugged?: ReadonlyMap<string, ReadonlySet<string>>
  /** The interfaces of each node on which its responder cannot answer; absent: none. */
  unusable?: ReadonlyMap<string, readonly UnusableInterface[]>
  /** The networks in which the nodes have an address; absent: not known. */
  networks?: NodeNetworks
  /**
   * A MetalLB speaker is in the memberlist. Its Layer 2 election ignores carriers, networks and the out-of-service taint.
   * All speakers must elect the same node, so ours ignore them too.
   */
  hasLegacySpeaker?: boolean
  /**
   * MetalLB's rule is in force: a terminating endpoint that still serves counts like a ready one. All speakers must elect the
   * same node, so this holds while any member is MetalLB's speaker or runs with --prefer-ready-endpoints=false.
   */
  treatsTerminatingAsReady?: boolean
  /** Nodes whose speaker is alive but cannot answer on Layer 2; absent: none. */
  mute?: ReadonlySet<string>
  /**
   * Nodes that fail a health gate while another one passes it. An absent gate is passed by no node or failed by no
   * node, and keeps none from announcing. Without this field all gates are absent.
   */
  failing?: Pick<ReadonlyMap<GateKey, ReadonlySet<string>>, 'get'>
  /** The addresses for which no health gate counts on Layer 2; absent: none. */
  mixedGates?: Pick<MixedGates, 'has'>
  /** Nodes that announce only what no other node can, because somebody drains them; absent: none. */
  drained?: ReadonlySet<string>
  /**
   * Nodes whose speakers do not know who is drained, such as MetalLB's; absent: none. They expect the drained node to
   * answer on Layer 2, so they would not take over from it.
   */
  unaware?: ReadonlySet<string>
  /** By node; absent: a speaker of the ring runs without --l2-failback, so a node that comes back wins again at once. */
  seniority?: ReadonlyMap<string, Seniority> | undefined
  /** Nodes that have a BGP session with no router, so they announce no routes; absent: none. */
  unheard?: ReadonlySet<string>
  /** The strict Services that our own node may announce now, by `namespace/name`; absent: their annotations say so. */
  permits?: Pick<ReadonlySet<string>, 'has'>
  /** Absent: the link of our own node's memberlist works. */
  linkOutage?: LinkOutage | undefined
  /** --ignore-exclude-lb. */
  ignoreExcludeLabel: boolean
  /** Our own node is about to leave and still announces by BGP what it did. The reasons why it leaves are ignored. */
  draining?: boolean
}>

/** The world as one node sees it: a plan says what `node` does. `restsOn` is told what the answer rests on. */
export type Site = Readonly<{ world: World; node: string; restsOn?: ((...grounds: Ground[]) => void) | undefined }>

/** Reports whether a cached plan may change because `node` joined, left or changed, given the new cluster state. */
export type GroundTest = (node: string, world: World) => boolean

/** A dependency of a cached plan: the name of a node that must not change, or a predicate over changed nodes. */
export type Ground = string | GroundTest
