// SPDX-License-Identifier: Apache-2.0
/**
 * The document `status` (`/api/v1/status`): the whole cluster as the controller that answers knows it. `metallb status`
 * prints it, and the page draws it. It is plain JSON. Times are ISO 8601. `null` always means "not known here".
 *
 * Lists have those with trouble first, and are then sorted by name.
 */

import type { Problem } from '../lib/problem.ts'
import type { ModelPart } from '../model/reach.ts'
import type { Finding, Remedy } from './finding.ts'

export type StatusDocument = Overview &
  Readonly<{
    /** All that has to be mended, each cause once. `doctor` and `explain` show the same findings. */
    findings: readonly Finding[]
    /** Why some checks were not possible. */
    unchecked: readonly string[]
  }>

/** The state of the cluster, before it is judged. */
export type Overview = Readonly<{
  /** When the document was made. */
  at: string
  /** Version of the controller that answers. */
  version: string
  /** Whether the controller that answers leads. Another one does not know who announces what. */
  leads: boolean
  /** Name of the leading controller's Pod, or its host name; null without a leader, and without Kubernetes. */
  leader: string | null
  /** Whether there are valid pools; without them nothing is decided. */
  configured: boolean
  /** Parts of the configuration that stay as they were, because of an error. */
  heldBack: readonly HeldBackPart[]
  /** Warnings about the configuration, and errors that hold nothing back. */
  warnings: readonly Problem[]
  nodes: readonly NodeRow[]
  pools: readonly PoolRow[]
  /** Reserved addresses, then kept ones; absent if there are none. */
  promised?: readonly PromisedRow[]
  /** All Services of type LoadBalancer that this load balancer handles. */
  services: readonly ServiceRow[]
  /** BGP sessions, as the speakers report them. */
  sessions: readonly SessionRow[] | null
  /** Addresses that a station outside the cluster claims as well, in the last minutes. */
  conflicts: readonly ConflictRow[] | null
  /** What the speakers hear when they ask the links for the addresses; absent if none is announced on Layer 2. */
  look?: LookSummary
  /** The search for open connections; absent if it is not switched on. */
  connections?: ConnectionsSummary
  /** Services that several clusters share; empty if no Service here is one of them. */
  globalServices: readonly GlobalServiceRow[] | null
}>

/** Numbers of addresses, up to five minutes old; what is wrong is told at once. */
export type LookSummary = Readonly<{
  /** Another node hears the owner's answer, and no other. */
  seen: number
  wrong: number
  unchecked: number
  /** No other speaker of ours hears the owner's node, so only strangers were asked for. */
  inside: number
  /** Sentences about machines that answer for many addresses. */
  warnings: readonly string[]
}>

/** The results of the second look in words. */
export const CHECK_WORDS = {
  seen: 'seen from outside',
  unchecked: 'not checked yet',
  inside: 'not checked from outside',
} as const

/** `3 seen from outside, 1 not checked yet`. */
export function lookText({ seen, wrong, unchecked, inside }: LookSummary): string {
  const parts = { [CHECK_WORDS.seen]: seen, wrong, [CHECK_WORDS.unchecked]: unchecked, [CHECK_WORDS.inside]: inside }
  return Object.entries(parts)
    .flatMap(([words, count]) => (count === 0 ? [] : `${count} ${words}`))
    .join(', ')
}

export type ConnectionsSummary = Readonly<{
  /** Connections that were found on another node, since the nodes have their rules. Up to ten seconds old. */
  found: number
  /** The number of nodes that search. */
  searching: number
  /** The nodes with a speaker that do not. */
  without: readonly string[]
  /** Those of them whose speaker runs without `--connections=find`. */
  unaware: readonly string[]
}>

/** `kept on 3 of 3 nodes, 12 found on another node`. */
export function connectionsText({ found, searching, without }: ConnectionsSummary): string {
  return `kept on ${searching} of ${searching + without.length} nodes, ${found} found on another node`
}

export type HeldBackPart = Readonly<{
  part: ModelPart
  /** The nodes on which it is held back; null: all. */
  nodes: readonly string[] | null
  /** One sentence, such as "the pools stay as they were, because of an error". */
  message: string
  /** The errors that hold it back. */
  errors: readonly Problem[]
}>

export type NodeRow = Readonly<{
  name: string
  /** Whether Kubernetes hears from the node. */
  ready: boolean
  /** Whether a speaker runs there. */
  speaker: boolean | null
  /** Present if the speaker's Pod does not run: its state, such as `ImagePullBackOff`. */
  pod?: string
  /** It carries the label exclude-from-external-load-balancers, and the label counts. */
  excluded: boolean
  /** The node is about to go, so that its routes are drained. */
  leaving: 'deleted' | 'shuttingDown' | null
  /** It hands over what it announces: the value of its annotation metallb.io/drain, or `cordoned`; null: it does not. */
  drained: string | null
  /** Condition NetworkUnavailable. */
  networkUnavailable: boolean
  /** Present if the node is not ready and has the taint out-of-service. */
  outOfService?: true
  /** The internal addresses of the node. */
  addresses: readonly string[]
  /** Number of Services that it answers for on Layer 2, and that it sends routes for. */
  announces: Readonly<Record<AnnouncedBy['protocol'], number>> | null
}>

export type PoolRow = Readonly<{
  name: string
  /** Ranges and prefixes as the IPAddressPool has them. */
  addresses: readonly string[]
  /** Whether Services that name no pool get addresses from it. */
  autoAssign: boolean
  /** IPv4 addresses that end with .0 and .255 are never assigned. */
  avoidBuggyIps: boolean
  /** Null: the pool has no addresses of this family. */
  ipv4: PoolFill | null
  ipv6: PoolFill | null
  /** The addresses that new Services get next, up to three of each family. Only the leader knows them. */
  next?: readonly string[]
}>

/** An AddressReservation, or the addresses that are kept for a deleted Service. */
export type PromisedRow = Readonly<{
  /** Name of the AddressReservation. */
  name: string
  addresses: readonly string[]
  /** For whom, and until when: `kept for shop/web until …`. */
  what: string
  /** Why the reservation cannot be used; '' if it can. */
  refusal: string
}>

export type PoolFill = Readonly<{
  /** Addresses in use. A shared one counts once. */
  used: number
  /** Null: more than can ever be used. */
  total: number | null
}>

/** `3 of 10 IPv4 addresses in use`. */
export function fillText({ used, total }: PoolFill, family: string): string {
  return `${used}${total === null ? '' : ` of ${total}`} ${family} addresses in use`
}

/** `the next free addresses are …`; '' if none is known. */
export function nextText({ next = [] }: Pick<PoolRow, 'next'>): string {
  return next.length === 0 ? '' : `the next free address${next.length === 1 ? ' is' : 'es are'} ${next.join(', ')}`
}

/** Those with trouble first. */
export const SERVICE_STATES = [
  'pending',
  'taken',
  'silent',
  'disputed',
  'refused',
  'elsewhere',
  'assigned',
  'announced',
] as const

/**
 * - `pending`: it has no address.
 * - `taken`: it has the address of a node, a gateway, a name server or a network.
 * - `silent`: it has an address, and no node announces it.
 * - `disputed`: another node or another machine answers for its address on Layer 2.
 * - `elsewhere`: it has an address, and this cluster has withdrawn its routes, because other clusters serve it.
 * - `refused`: it keeps its address, but what it asks for now was refused.
 * - `assigned`: it has an address. Whether a node announces it is not known, or not yet.
 * - `announced`: at least one node announces it.
 */
export type ServiceState = (typeof SERVICE_STATES)[number]

export type ServiceRow = Readonly<{
  /** `namespace/name` */
  service: string
  state: ServiceState
  addresses: readonly string[]
  pool: string | null
  /** Code of docs/errors.md; null if nothing is wrong. */
  code: string | null
  /** The sentence that belongs to the code, as in the Service's conditions; '' if nothing is wrong. */
  message: string
  /** `message` without its advice, if a speaker has reported it. */
  cause?: string
  /** `message` as text and command; absent if it has no command. */
  remedy?: Remedy
  /** Since when it is in this state, if its conditions say so. */
  since: string | null
  /** What keeps clients out, but may be intended; absent if nothing does. */
  remarks?: readonly string[]
  /** On Layer 2: whether another node has heard the owner's answer (LookSummary). Absent if the answers are wrong. */
  check?: 'seen' | 'unchecked' | 'inside'
  /** Who announces it. Empty: nobody. */
  announcers: readonly AnnouncedBy[] | null
}>

const MOST_REMARKS = 8

/** The remarks on these Services, each once, after the names of the Services. */
export function remarksIn(rows: readonly ServiceRow[]): readonly string[] {
  const all = rows.flatMap(({ service, remarks = [] }) => remarks.map((remark) => ({ service, remark })))
  const lines = Array.from(
    Map.groupBy(all, ({ remark }) => remark),
    ([remark, [first, ...others]]) => {
      return `${first?.service}${others.length > 0 ? ` and ${others.length} more` : ''}: ${remark}`
    },
  )
  const left = lines.length - MOST_REMARKS
  return left > 0 ? [...lines.slice(0, MOST_REMARKS), `and ${left} more remarks: status -o json has all`] : lines
}

/** Whether somebody has to do something about this Service. */
export function isTrouble({ state }: Pick<ServiceRow, 'state'>): boolean {
  return ['pending', 'taken', 'silent', 'disputed', 'refused'].includes(state)
}

/** A GlobalService, as the fleet controller of this cluster sees it. */
export type GlobalServiceRow = Readonly<{
  /** `namespace/name` */
  service: string
  /** The address that the clusters share; '' if each has its own. */
  address: string
  /** The clusters that clients reach, with commas between them; '' if none, or if no fleet controller says so. */
  traffic: string
  /** Why these, in a sentence; '' if no fleet controller says so. */
  message: string
}>

/** The state of a session whose speaker cannot report it any more. */
export const UNKNOWN_STATE = 'Unknown'

export type SessionRow = Readonly<{
  node: string
  /** Name of the BGPPeer. */
  peer: string
  /** Address of the router, or the interface to it. */
  router: string
  /** '' for the default one. */
  vrf: string
  /** `Established`, or the state in which it is instead. */
  state: string
  /** `up`, `down`, or `N/A` without BFD. */
  bfd: string
  /** Why the session is down, as far as the speaker knows. If it is up: what was left out or is lacking, or ''. */
  message: string
}>

export type ConflictRow = Readonly<{
  /** `namespace/name` of the Service whose address it is. */
  service: string
  /** The address that another host claims. */
  address: string
  /** Which station claims which address, on which node and interface. */
  message: string
  since: string | null
  lastSeen: string | null
}>

/** The document `moves` (`/api/v1/moves`): which nodes began to announce which Services, the latest first. */
export type MovesDocument = Readonly<{
  at: string
  version: string
  /** As far back as the API server keeps events, which is an hour by default. */
  moves: readonly MoveRow[] | null
}>

export type MoveRow = Readonly<{ at: string; service: string; node: string; protocol: AnnouncedBy['protocol'] }>

/** A speaker that says that it announces a Service, by its node. */
export type AnnouncedBy = Readonly<{ node: string; protocol: 'layer2' | 'bgp' }>
